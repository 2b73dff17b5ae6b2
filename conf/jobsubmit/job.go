package jobsubmit

import (
	"errors"
	"fmt"
	"slices"

	"go.starlark.net/starlark"
)

// Job is the script's view of a job. The script may modify the fields before Update; the rest are
// read-only.
type Job struct {
	Account     string
	QOS         string
	Partitions  []string
	TimeLimit   int64 // minutes; if none was requested, the longest the job could get
	Comment     string
	Constraint  string
	Reservation string

	Update    bool // true for an update of a pending job, false for a submission
	User      string
	UID       uint32
	Groups    []string // nil if they are unknown
	Name      string
	Nodes     uint32 // maximum node count requested
	Tasks     uint32
	CPUs      uint32   // per task
	Memory    uint64   // MB per node, CPU or GPU, as requested; 0 if not requested
	Devices   []string // names of the requested GRES
	Container string   // image or bundle; "" for none
	Script    string   // batch script; "" for salloc, srun and updates
}

// jobValue exposes a Job to Starlark, with its fields as attributes.
type jobValue struct{ job *Job }

var _ starlark.HasSetField = (*jobValue)(nil)

// String implements starlark.Value.
func (v *jobValue) String() string { return "job of " + v.job.User }

// Type implements starlark.Value.
func (v *jobValue) Type() string { return "job" }

// Freeze implements starlark.Value. It does nothing, because the value does not outlive its run.
func (v *jobValue) Freeze() {}

// Truth implements starlark.Value.
func (v *jobValue) Truth() starlark.Bool { return true }

// Hash implements starlark.Value.
func (v *jobValue) Hash() (uint32, error) { return 0, fmt.Errorf("unhashable type: job") }

// stringFields returns the writable string fields by attribute name.
func (j *Job) stringFields() map[string]*string {
	return map[string]*string{"account": &j.Account, "qos": &j.QOS, "comment": &j.Comment, "constraint": &j.Constraint, "reservation": &j.Reservation}
}

// AttrNames implements starlark.HasAttrs.
func (v *jobValue) AttrNames() []string {
	return []string{"account", "comment", "constraint", "container", "cpus_per_task", "devices", "groups", "memory_mb", "name", "nodes", "partitions", "qos",
		"reservation", "script", "tasks", "time_limit", "uid", "update", "user"}
}

// Attr implements starlark.HasAttrs.
func (v *jobValue) Attr(name string) (starlark.Value, error) {
	j := v.job
	if text := j.stringFields()[name]; text != nil {
		return starlark.String(*text), nil
	}
	switch name {
	case "partitions":
		return frozenList(j.Partitions), nil
	case "time_limit":
		return starlark.MakeInt64(j.TimeLimit), nil
	case "update":
		return starlark.Bool(j.Update), nil
	case "user":
		return starlark.String(j.User), nil
	case "uid":
		return starlark.MakeUint64(uint64(j.UID)), nil
	case "groups":
		if j.Groups == nil {
			return nil, errGroupsUnknown
		}
		return frozenList(j.Groups), nil
	case "name":
		return starlark.String(j.Name), nil
	case "nodes":
		return starlark.MakeUint64(uint64(j.Nodes)), nil
	case "tasks":
		return starlark.MakeUint64(uint64(j.Tasks)), nil
	case "cpus_per_task":
		return starlark.MakeUint64(uint64(j.CPUs)), nil
	case "memory_mb":
		return starlark.MakeUint64(j.Memory), nil
	case "devices":
		return frozenList(j.Devices), nil
	case "container":
		return starlark.String(j.Container), nil
	case "script":
		return starlark.String(j.Script), nil
	}
	return nil, nil // the interpreter reports the missing attribute
}

// SetField implements starlark.HasSetField.
func (v *jobValue) SetField(name string, to starlark.Value) error {
	j := v.job
	if text := j.stringFields()[name]; text != nil {
		s, ok := starlark.AsString(to)
		if !ok || len(s) > maxStringLen || sanitize(s) != s {
			return fmt.Errorf("%s: want a single-line string of at most %d bytes", name, maxStringLen)
		}
		*text = s
		return nil
	}
	switch name {
	case "partitions":
		names, err := toNames(to)
		if err != nil {
			return fmt.Errorf("partitions: %w", err)
		}
		j.Partitions = names
	case "time_limit":
		var minutes int64
		if err := starlark.AsInt(to, &minutes); err != nil || minutes < 1 || minutes > Unlimited {
			return fmt.Errorf("time_limit: want minutes (at least 1) or UNLIMITED")
		}
		j.TimeLimit = minutes
	default:
		if slices.Contains(v.AttrNames(), name) {
			return fmt.Errorf("%s is read-only", name)
		}
		return starlark.NoSuchAttrError("a job has no field " + name)
	}
	return nil
}

func frozenList(items []string) *starlark.List {
	out := make([]starlark.Value, len(items))
	for i, s := range items {
		out[i] = starlark.String(s)
	}
	l := starlark.NewList(out)
	l.Freeze() // in-place changes would be lost; scripts must assign a new list
	return l
}

// toNames converts a Starlark iterable into 1 to 64 non-empty strings.
func toNames(v starlark.Value) ([]string, error) {
	it, ok := v.(starlark.Iterable)
	if !ok {
		return nil, fmt.Errorf("want a list of names, not %s", v.Type())
	}
	var out []string
	all := it.Iterate()
	defer all.Done()
	for x := starlark.Value(nil); all.Next(&x); {
		s, ok := starlark.AsString(x)
		if !ok || s == "" || len(out) == 64 {
			return nil, fmt.Errorf("want up to 64 names")
		}
		out = append(out, s)
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("want at least one name")
	}
	return out, nil
}

var errGroupsUnknown = errors.New("the groups of the user are unknown")
