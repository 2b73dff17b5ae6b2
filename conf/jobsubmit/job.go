package jobsubmit

import (
	"fmt"
	"slices"

	"go.starlark.net/starlark"
)

// Job is what a program sees of a job. It may set what stands before Update.
type Job struct {
	Account     string
	QOS         string
	Partitions  []string
	TimeLimit   int64 // minutes; the longest that it could get if it names none
	Comment     string
	Constraint  string
	Reservation string

	Update  bool // a waiting job is being changed; else it is submitted
	User    string
	UID     uint32
	Groups  []string
	Name    string
	Nodes   uint32 // the most that it names
	Tasks   uint32
	CPUs    uint32 // of a task
	Memory  uint64 // MB, by node, CPU or GPU as it was given; 0: none named
	Devices []string
	Script  string // "" where there is none: of salloc and srun, and in changes
}

// value is a Job in the program: its fields are attributes.
type value struct{ job *Job }

var _ starlark.HasSetField = (*value)(nil)

// String implements starlark.Value.
func (v *value) String() string { return "job of " + v.job.User }

// Type implements starlark.Value.
func (v *value) Type() string { return "job" }

// Freeze implements starlark.Value: a run ends with its job.
func (v *value) Freeze() {}

// Truth implements starlark.Value.
func (v *value) Truth() starlark.Bool { return true }

// Hash implements starlark.Value.
func (v *value) Hash() (uint32, error) { return 0, fmt.Errorf("a job is no key") }

// texts are the fields that hold a text and may be set.
func (j *Job) texts() map[string]*string {
	return map[string]*string{"account": &j.Account, "qos": &j.QOS, "comment": &j.Comment, "constraint": &j.Constraint, "reservation": &j.Reservation}
}

// AttrNames implements starlark.HasAttrs.
func (v *value) AttrNames() []string {
	return []string{"account", "comment", "constraint", "cpus_per_task", "devices", "groups", "memory_mb", "name", "nodes", "partitions", "qos",
		"reservation", "script", "tasks", "time_limit", "uid", "update", "user"}
}

// Attr implements starlark.HasAttrs.
func (v *value) Attr(name string) (starlark.Value, error) {
	j := v.job
	if text := j.texts()[name]; text != nil {
		return starlark.String(*text), nil
	}
	switch name {
	case "partitions":
		return list(j.Partitions), nil
	case "time_limit":
		return starlark.MakeInt64(j.TimeLimit), nil
	case "update":
		return starlark.Bool(j.Update), nil
	case "user":
		return starlark.String(j.User), nil
	case "uid":
		return starlark.MakeUint64(uint64(j.UID)), nil
	case "groups":
		return list(j.Groups), nil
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
		return list(j.Devices), nil
	case "script":
		return starlark.String(j.Script), nil
	}
	return nil, nil // the interpreter says that there is no such field
}

// SetField implements starlark.HasSetField.
func (v *value) SetField(name string, to starlark.Value) error {
	j := v.job
	if text := j.texts()[name]; text != nil {
		s, ok := starlark.AsString(to)
		if !ok || len(s) > longest || plain(s) != s {
			return fmt.Errorf("%s: want a text of one line, at most %d bytes", name, longest)
		}
		*text = s
		return nil
	}
	switch name {
	case "partitions":
		names, err := texts(to)
		if err != nil {
			return fmt.Errorf("partitions: %w", err)
		}
		j.Partitions = names
	case "time_limit":
		var minutes int64
		if err := starlark.AsInt(to, &minutes); err != nil || minutes < 1 || minutes > Unlimited {
			return fmt.Errorf("time_limit: want minutes, from 1 on, or UNLIMITED")
		}
		j.TimeLimit = minutes
	default:
		if slices.Contains(v.AttrNames(), name) {
			return fmt.Errorf("%s can't be set", name)
		}
		return starlark.NoSuchAttrError("a job has no field " + name)
	}
	return nil
}

func list(of []string) *starlark.List {
	out := make([]starlark.Value, len(of))
	for i, s := range of {
		out[i] = starlark.String(s)
	}
	l := starlark.NewList(out)
	l.Freeze() // a change of it would be lost: partitions are set as a whole
	return l
}

// texts reads a list of names.
func texts(v starlark.Value) ([]string, error) {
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
