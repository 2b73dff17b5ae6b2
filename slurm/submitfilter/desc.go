package submitfilter

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/conf/settings"
	"muster/job"
	"muster/slurm"
	"muster/slurm/opt"
	"muster/state"
)

// maxFieldBytes bounds the strings that a script writes. Admission has lower limits for most fields.
const maxFieldBytes = 64 << 10

// Submission is a job, or a component of one, as its user submitted it.
type Submission struct {
	api.SubmitJob
	Script      []byte // empty for salloc and srun
	Environment []byte
	Offset      uint32 // index of the component; job.NoTask unless the job is heterogeneous
	Immediate   bool
	Grants      Grants
}

// Grants holds what a script has set and a user may not.
type Grants struct {
	AdminComment string
	SiteFactor   int32
	MinCPUs      uint32 // in total, even if the tasks need fewer
	// Priority, Nice and Reboot are set if the request's value comes from the script.
	Priority, Nice, Reboot bool
}

// Submit calls slurm_job_submit. If the script accepts the job, its changes are made to s; they still need
// validation. An error is a *ScriptError, an *api.Error or that of ctx, and leaves s unchanged.
func (r *Runner) Submit(ctx context.Context, script settings.JobSubmitScript, snap *state.Snapshot, owner *job.Owner, s *Submission) (*Verdict, error) {
	c := newCall(snap, owner, s)
	c.read = func(f *field) any { return f.get(s) }
	if err := r.run(ctx, script, "slurm_job_submit", c, owner.UID); err != nil {
		return nil, err
	}
	if c.verdict.Code != 0 {
		return &c.verdict, nil
	}
	if value, ok := c.written["mem_per_tres"]; ok { // goes last, because it yields to the memory that remains set
		c.remember(lookupField("mem_per_tres"), value)
	}
	changed := *s
	isResized := false
	for _, f := range c.changedFields(func(f *field) bool { return f.set != nil }) {
		if err := f.set(&changed, c.written[f.name]); err != nil {
			return nil, invalidWrite(f, c.written[f.name], err)
		}
		isResized = isResized || f.sizes
	}
	opt.ResolveStaging(&changed.Request)
	if isResized {
		if err := opt.DeriveCounts(&changed.Request); err != nil {
			return nil, api.Reject(api.ErrDenied, api.CodeGRES).WithHint("after the changes of the job submit script: " + err.Error())
		}
	}
	if c.written["environment"] != nil {
		changed.Environment = slurm.JoinEnvironment(nil, c.variables...)
	}
	*s = changed
	return &c.verdict, nil
}

// Modify calls slurm_job_modify for an update of j by the user uid. If the script accepts it, Modify returns
// the assignments of scontrol update to make instead of pairs. Errors are those of Submit.
func (r *Runner) Modify(ctx context.Context, script settings.JobSubmitScript, snap *state.Snapshot, j *job.Job, uid uint32, pairs []api.Pair) ([]api.Pair, *Verdict, error) {
	c := newCall(snap, j.Owner, &Submission{})
	c.record = j
	pairs = lastAssignments(pairs)
	c.read = func(f *field) any { return f.readUpdate(pairs, j) }
	if err := r.run(ctx, script, "slurm_job_modify", c, uid); err != nil {
		return nil, nil, err
	}
	if c.verdict.Code != 0 {
		return nil, &c.verdict, nil
	}
	out := slices.Clone(pairs)
	for _, f := range c.changedFields(func(f *field) bool { return f.update != "" }) {
		out = slices.DeleteFunc(out, f.isSetBy)
		if p, ok := c.assignment(f); ok {
			out = append(out, p)
		}
	}
	return out, &c.verdict, nil
}

// lastAssignments keeps the last assignment of each field, as Slurm's scontrol does. The script sees only that
// one, so the others must have no effect.
func lastAssignments(pairs []api.Pair) (last []api.Pair) {
	member := func(p api.Pair) string { return strings.Replace(p.Name, "MinMemoryCPU", "MinMemoryNode", 1) }
	for _, p := range pairs {
		last = append(slices.DeleteFunc(last, func(earlier api.Pair) bool { return member(earlier) == member(p) }), p)
	}
	return last
}

// changedFields returns the fields to which the script gave a new value. It warns about those that are not
// supported, and leaves them out.
func (c *call) changedFields(isSupported func(*field) bool) (changed []*field) {
	for _, f := range c.order {
		before, after := c.read(f), c.written[f.name]
		switch {
		case before == after:
		case isSupported(f):
			c.verdict.Changes = append(c.verdict.Changes, describeChange(f.name, before, after))
			changed = append(changed, f)
		default:
			c.ignore(f.name, "Muster does not support it")
			c.tellUser("warning: the job submit script set " + f.name + ", which is not supported and has no effect")
		}
	}
	return changed
}

func describeChange(name string, before, after any) string {
	return sanitize(fmt.Sprintf("%s %.80s -> %.80s", name, describe(before), describe(after)))
}

func describe(value any) string {
	switch v := value.(type) {
	case string:
		return v
	case float64:
		if v != noVal16 && v != noVal && v != noVal64 {
			return strconv.FormatFloat(v, 'f', -1, 64)
		}
	}
	return "(unset)"
}

func invalidWrite(f *field, value any, err error) error {
	hint := sanitize(fmt.Sprintf("the job submit script set %s to %.80s: %v", f.name, describe(value), err))
	code := f.invalid
	if code == 0 {
		code = api.CodeUnspecified
	}
	return api.Reject(api.ErrDenied, code).WithHint(hint)
}

// get returns the current value of a field of job_desc, or nil if there is no such field.
func (c *call) get(name string) any {
	name = ownName(name)
	if f := lookupField(name); f != nil {
		if value, ok := c.written[name]; ok {
			return value
		}
		return c.read(f)
	}
	switch name {
	case "user_id":
		return float64(c.owner.UID)
	case "group_id":
		return float64(c.owner.GID)
	case "user_name":
		return orNil(c.owner.User)
	case "pn_min_memory":
		if perCPU, ok := c.get("min_mem_per_cpu").(float64); ok {
			return perCPU + memPerCPU
		}
		if perNode := c.get("min_mem_per_node"); perNode != nil {
			return perNode
		}
		return noVal64
	case "default_account", "default_qos", "assoc_qos", "assoc_comment":
		return c.associationField(name)
	}
	return nil
}

// associationField returns a field that depends on the current account and partition of job_desc.
func (c *call) associationField(name string) any {
	registry := c.snap.Registry()
	user := registry.User(c.owner.User)
	if user == nil {
		return nil
	}
	if name == "default_account" {
		return orNil(user.DefaultAccount)
	}
	account, ok := c.get("account").(string)
	if !ok {
		account = user.DefaultAccount
	}
	partition, _ := c.get("partition").(string)
	assoc := registry.AssocForJob(strings.ToLower(account), c.owner.User, partition)
	switch {
	case assoc == nil:
		return nil
	case name == "default_qos":
		return orNil(registry.Effective(assoc).DefaultQOS)
	case name == "assoc_qos":
		return orNil(strings.Join(slices.Sorted(slices.Values(registry.AllowedQOS(assoc))), ","))
	}
	return orNil(assoc.Comment)
}

// set handles a write to job_desc. text and number are the value as each of these types, or nil if Lua cannot
// convert it.
func (c *call) set(name string, text, number any) error {
	n, isNumber := number.(float64)
	if s, ok := text.(string); ok && name == "gres" && s != "" {
		text = "gres/" + strings.ReplaceAll(strings.ReplaceAll(","+s, ",gres/", ",")[1:], ",", ",gres/")
	}
	if name == "pn_min_memory" {
		name = "min_mem_per_node"
		if n >= memPerCPU && n < noVal64 {
			name = "min_mem_per_cpu"
			n -= memPerCPU
		}
	}
	f := lookupField(ownName(name))
	if f == nil || f.isReadOnly {
		c.ignore(name, "Slurm does not let scripts set it either")
		return nil
	}
	var value any
	switch s, isText := text.(string); {
	case len(s) > maxFieldBytes && f.name != "script":
		return fmt.Errorf("job_desc.%s: the value is longer than %d bytes", name, maxFieldBytes)
	case f.isOwn && (f.bits == 0 && n == noVal || f.bits == 64 && text == ""): // either unsets an option of either type
	case f.bits == 0 && isText:
		if f.name != "script" { // the C string ends here
			s, _, _ = strings.Cut(s, "\x00")
		}
		value = orNil(s)
	case f.bits == 0:
		return fmt.Errorf("job_desc.%s: string expected", name)
	case !isNumber || math.IsNaN(n):
		return fmt.Errorf("job_desc.%s: number expected", name)
	default:
		value = f.convert(n)
	}
	if f.rival != "" { // the two share one member of Slurm's structure
		c.remember(lookupField(f.rival), nil)
	}
	c.remember(f, value)
	return nil
}

// remember records the latest value of a field.
func (c *call) remember(f *field, value any) {
	c.written[f.name] = value
	c.order = append(slices.DeleteFunc(c.order, func(other *field) bool { return other == f }), f)
}

// convert returns n as Slurm stores it in the field: truncated, and wrapped around at the field's width.
func (f *field) convert(n float64) any {
	n = math.Trunc(n)
	switch {
	case f.isSigned:
		return n
	case f.bits < 64:
		return float64(uint64(int64(n)) & (1<<f.bits - 1))
	case f.rival != "" && (n < 0 || n >= noVal64), f.isOwn && n == noVal:
		return nil
	}
	return n
}

// isSetBy reports whether p assigns the field.
func (f *field) isSetBy(p api.Pair) bool {
	return f.update != "" && p.Name == f.update
}

// readUpdate returns the field's value in an update of j that consists of pairs.
func (f *field) readUpdate(pairs []api.Pair, j *job.Job) any {
	for _, p := range pairs {
		switch {
		case !f.isSetBy(p):
		case f.parse != nil:
			return f.parse(p, j)
		case f.bits == 0:
			return p.Value
		default:
			return parseNumber(p.Value, f.unset)
		}
	}
	return f.unset
}

// parseNumber returns the number or the yes or no in text. The update rejects other values later.
func parseNumber(text string, unset any) any {
	switch n, err := strconv.ParseInt(text, 10, 64); {
	case err == nil:
		return float64(n)
	case strings.EqualFold(text, "yes"):
		return 1.0
	case strings.EqualFold(text, "no"):
		return 0.0
	}
	return unset
}

// assignment returns the pair that gives the field its current value, or false if that is unset.
func (c *call) assignment(f *field) (api.Pair, bool) {
	p := api.Pair{Name: f.update}
	value := c.get(f.name)
	if f.update == "NumNodes" {
		low, high := c.get("min_nodes").(float64), c.get("max_nodes").(float64)
		if low == noVal {
			low = float64(max(1, c.record.Request.Size.MinNodes))
		}
		p.Value = describe(low)
		if high != noVal {
			p.Value += "-" + describe(high)
		}
		return p, c.get("min_nodes") != noVal || high != noVal
	}
	n, _ := value.(float64)
	switch {
	case value == f.unset:
		return p, false
	case f.format != nil:
		p.Value = f.format(n)
	case f.bits == 0:
		p.Value = asText(value)
		if strings.HasPrefix(f.name, "tres_per_") {
			p.Value = withSlashes(value)
		}
	default:
		p.Value = strconv.FormatFloat(n, 'f', -1, 64)
	}
	return p, true
}
