package service

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"muster/api"
	"muster/internal/english"
	"muster/internal/taskset"
	"muster/job"
	"muster/slurm"
	"muster/slurm/format"
	"muster/state"
)

// JobTarget is the result of resolving one job ID given by a user: the matching job records and
// the state.Target that addresses them in a command.
type JobTarget struct {
	Name    string     // as printed by scancel and scontrol
	Records []*job.Job // a requeuing job appears as pending; see job.Job.AsPending
	State   state.Target
	// Component is set if the ID has the form JOB+OFFSET and so names one component of a
	// heterogeneous job.
	Component bool
	// Array is set if the ID names a whole array, including tasks that have started.
	Array bool

	named *taskset.Set // the tasks that Name lists, or nil
}

// maxFindWork limits the effort of resolving the job IDs of one request, beyond visiting every job
// twice. A unit is one job record or about 16 bytes of task sets.
const maxFindWork = 4 << 20

// ErrTooMuchWork is returned by a JobFinder whose request has exceeded maxFindWork.
var ErrTooMuchWork = api.Errorf(api.ErrInvalid, "the job IDs of one request may take at most %d steps to resolve; name each job once, or send several requests", maxFindWork)

// JobFinder resolves the job IDs of one request against a snapshot. Work accumulates the cost,
// which is limited per request.
type JobFinder struct {
	Snapshot *state.Snapshot
	Work     int
	// Visibility hides jobs, which are then treated as if they did not exist.
	Visibility Visibility
}

// charge adds to Work and returns ErrTooMuchWork if that exceeds the limit.
func (f *JobFinder) charge(units int) error {
	f.Work += units
	if f.Work > maxFindWork+2*f.Snapshot.JobCount() {
		return ErrTooMuchWork
	}
	return nil
}

// ExpandName expands a scontrol argument of the form name=NAME into the sorted IDs of all jobs
// with that name. Any other argument is returned unchanged.
func (f *JobFinder) ExpandName(arg string) ([]string, error) {
	name, ok := strings.CutPrefix(arg, jobNamePrefix)
	if !ok {
		return []string{arg}, nil
	}
	ids := make(map[job.ID]bool)
	for j := range f.Snapshot.JobsByName(name) {
		if f.Visibility.CanSeeJob(j) {
			ids[cmp.Or(j.Array.JobID, j.Het.Leader, j.ID)] = true
		}
		if err := f.charge(1); err != nil {
			return nil, err
		}
	}
	if len(ids) > MaxTargets {
		return nil, api.Errorf(api.ErrInvalid, "more than %d jobs are named %q; select them by job ID", MaxTargets, name)
	}
	out := make([]string, 0, len(ids))
	for _, id := range slices.Sorted(maps.Keys(ids)) {
		out = append(out, id.String())
	}
	return out, nil
}

// jobNamePrefix marks an argument that selects jobs by name instead of by ID.
const jobNamePrefix = "name="

// PendingArrayFailure is like Failure, but if the target consists only of pending array tasks it
// lists all pending tasks of that array. Slurm keeps them in a single record, and commands such as
// requeue report on that record.
func (t *JobTarget) PendingArrayFailure(reason *api.Error) *api.Failure {
	if len(t.Records) == 1 && t.Records[0].IsArrayMeta() {
		all := JobTarget{Name: t.Records[0].Array.JobID.String(), Records: t.Records}
		return all.Failure(reason)
	}
	return t.Failure(reason)
}

// Failure returns a failure with the given reason for this target. Array tasks are formatted as
// ID_[indices]. The text is cut to MaxTextLen bytes, because a reply may repeat it for every job.
func (t *JobTarget) Failure(reason *api.Error) *api.Failure {
	out := &api.Failure{Target: t.Name, Errno: reason.Errno, Text: english.Truncate(reason.Text, MaxTextLen)}
	id, rest, ok := strings.Cut(t.Name, "_")
	if ok {
		out.Target = id + "_[" + strings.Trim(rest, "[]") + "]"
		out.PerTask = true
	} else if len(t.Records) > 0 && t.Records[0].Array.JobID != 0 {
		out.Target = t.Records[0].Array.JobID.String() + "_[" + slurm.AbbreviateIndices(TargetOfRecords(t.Records).Tasks) + "]"
		out.PerTask = true
	}
	return out
}

// FailureIfUnchanged returns the failure to report if a command changed none of the target's
// records or hit a limit, and nil otherwise.
func (t *JobTarget) FailureIfUnchanged(r *state.Result) *api.Failure {
	if r.Code != state.OK {
		return t.Failure(Rejection(r.Code, r.Text))
	}
	if i := slices.IndexFunc(r.Skipped, func(s state.Skip) bool { return s.Code == state.TooLarge || s.Code == state.Conflict }); i >= 0 {
		return t.Failure(Rejection(r.Skipped[i].Code, r.Skipped[i].Text))
	}
	if slices.ContainsFunc(r.Skipped, func(s state.Skip) bool { return s.Code == state.Denied }) {
		return t.Failure(api.Reject(api.ErrState, api.CodeDenied))
	}
	if skipped := t.Skipped(r); len(skipped) > 0 && len(skipped) >= len(t.Records) {
		return t.Failure(Rejection(skipped[0].Code, skipped[0].Text))
	}
	return nil
}

// Failures is like FailureIfUnchanged but returns a slice for use in a reply.
func (t *JobTarget) Failures(result *state.Result) []api.Failure {
	if f := t.FailureIfUnchanged(result); f != nil {
		return []api.Failure{*f}
	}
	return nil
}

// Skipped returns the entries of r.Skipped that belong to this target. The command may also have
// skipped records that job listings no longer show.
func (t *JobTarget) Skipped(r *state.Result) []state.Skip {
	if len(r.Skipped) == 0 {
		return nil
	}
	own := map[job.ID]bool{t.State.Job: true}
	for _, j := range t.Records {
		own[j.ID] = true
	}
	return slices.DeleteFunc(slices.Clone(r.Skipped), func(s state.Skip) bool { return !own[s.Job] })
}

// PartFailure is a failure together with the part of a target that it is about.
type PartFailure struct {
	Part    *JobTarget
	Failure api.Failure
}

// listedTasks returns the array tasks that the failure lists, or nil if it does not list tasks in
// full.
func (p *PartFailure) listedTasks() *taskset.Set {
	switch {
	case !p.Failure.PerTask:
		return nil
	case p.Part.named != nil:
		return p.Part.named
	}
	if tasks := TargetOfRecords(p.Part.Records).Tasks; tasks != nil && !slurm.NeedsAbbreviation(tasks) {
		return tasks
	}
	return nil
}

// JoinFailures merges failures of tasks of one array that have the same text, and sorts them by
// first task. Failures that do not list array tasks in full come first, unchanged.
func JoinFailures(parts []PartFailure) []api.Failure {
	type group struct {
		failure api.Failure
		array   job.ID
		sets    []*taskset.Set
		first   int
	}
	var out []api.Failure
	var groups []*group
	byText := map[string]*group{}
	for _, p := range parts {
		tasks := p.listedTasks()
		if tasks == nil {
			out = append(out, p.Failure)
			continue
		}
		g := byText[p.Failure.Text]
		if g == nil {
			g = &group{failure: p.Failure, array: p.Part.State.Job, first: tasks.Next(0)}
			byText[p.Failure.Text] = g
			groups = append(groups, g)
		}
		g.sets = append(g.sets, tasks)
		g.first = min(g.first, tasks.Next(0))
	}
	slices.SortFunc(groups, func(a, b *group) int { return a.first - b.first })
	for _, g := range groups {
		g.failure.Target = g.array.String() + "_[" + slurm.AbbreviateIndices(taskset.Union(g.sets...)) + "]"
		out = append(out, g.failure)
	}
	return out
}

// Find resolves a job ID such as 12, 12_[1-3] or 12+1. The target has no records if no such job is
// in memory. The error is ErrTooMuchWork, or else describes a syntax error.
func (f *JobFinder) Find(text string) (JobTarget, error) {
	snap := f.Snapshot
	n, err := slurm.ParseJobSpec(text)
	if err != nil {
		return JobTarget{Name: text}, err
	}
	t := JobTarget{Name: text, State: state.Target{Job: n.ID, Tasks: n.Tasks}, named: n.Tasks}
	switch {
	case n.SLUID != 0:
		if j := snap.JobBySLUID(n.SLUID); j != nil {
			t.Records = []*job.Job{j}
			t.State = TargetOfRecord(j)
		}
	case n.HasHet:
		t.Records = findComponent(snap, n.ID, n.Offset)
		t.Component = true
		if len(t.Records) == 1 {
			t.State.Job = t.Records[0].ID
		}
	case n.Tasks != nil:
		t.Records = findTasks(snap, n.ID, n.Tasks)
	default:
		t.Records, t.State = ResolveWholeJob(snap, n.ID)
	}
	work := 1 + (n.Work+snap.SearchWork(n.ID, n.Tasks))/16
	for j := range snap.TaskRecords(n.ID, n.Tasks) { // includes the records that listings omit
		work += 1 + j.Array.Pending.Bytes()/64 // a command on the record copies and hashes its set
	}
	if err := f.charge(work); err != nil {
		return JobTarget{Name: text}, err
	}
	if !f.Visibility.CanSeeJobs(t.Records) { // a command on t would affect all its records
		t.Records = nil
		t.State = state.Target{Job: n.ID, Tasks: n.Tasks}
	}
	for i, j := range t.Records {
		t.Records[i] = j.AsPending()
	}
	return t, nil
}

// SplitByRequest groups the target's records so that each group has the same request, account, QOS
// and phase (pending, active or ended). Updating group by group preserves the fields that an
// update does not set, and keeps ended tasks from blocking the update of the others. Groups are in
// record order.
func (t *JobTarget) SplitByRequest() []JobTarget {
	var parts []JobTarget
	positions := map[updateKey]int{}
	for _, j := range t.Records {
		i, ok := positions[updateKeyFor(j)]
		if !ok {
			i = len(parts)
			positions[updateKeyFor(j)] = i
			parts = append(parts, JobTarget{Name: t.Name, Array: t.Array, named: t.named})
		}
		parts[i].Records = append(parts[i].Records, j)
	}
	if len(parts) == 1 && !t.Component {
		return []JobTarget{*t}
	}
	for i := range parts {
		parts[i].State = TargetOfRecords(parts[i].Records)
	}
	return parts
}

// updateKey is equal for the jobs that one update command can cover.
type updateKey struct {
	request       *job.Request // the state stores equal requests once
	revision      uint32
	account, qos  string
	limit         job.Minutes
	ended, active bool
	component     uint32 // components of a heterogeneous job are always updated separately
}

func updateKeyFor(j *job.Job) updateKey {
	return updateKey{j.Request, j.Revision, j.Account, j.QOS, j.Times.Limit, j.State.HasEnded(), j.State.IsActive(), j.Het.Offset}
}

// TargetOfRecord returns the state.Target that addresses exactly one record. For the pending
// remainder of an array, that is the set of tasks it holds.
func TargetOfRecord(j *job.Job) state.Target { return TargetOfTasks(j, nil) }

// TargetOfTasks is like TargetOfRecord but restricts an array's pending remainder to the tasks in
// only. nil means all tasks.
func TargetOfTasks(j *job.Job, only *taskset.Set) state.Target {
	switch {
	case j.IsArrayMeta() && only != nil:
		return state.Target{Job: j.Array.JobID, Tasks: j.Array.Pending.Intersect(only)}
	case j.Array.JobID != 0:
		return state.Target{Job: j.Array.JobID, Tasks: j.Tasks()}
	}
	return state.Target{Job: j.ID}
}

// TargetOfRecords returns the state.Target that addresses the given tasks of one array, or a
// single component of a heterogeneous job.
func TargetOfRecords(records []*job.Job) state.Target {
	j := records[0]
	if j.Array.JobID == 0 {
		return state.Target{Job: j.ID, ComponentOnly: true}
	}
	var tasks state.TaskCollector
	for _, j := range records {
		tasks.Add(j)
	}
	return state.Target{Job: j.Array.JobID, Tasks: tasks.Set()}
}

// findComponent returns the component of a heterogeneous job at offset, or nil.
func findComponent(snap *state.Snapshot, leader job.ID, offset uint32) []*job.Job {
	l := snap.Job(leader)
	if l == nil || int(offset) >= len(l.Het.IDs) {
		return nil
	}
	if j := snap.Job(l.Het.IDs[offset]); j != nil {
		return []*job.Job{j}
	}
	return nil
}

// findTasks returns the records that hold the given tasks of an array, ordered by the first of
// those tasks that each holds.
func findTasks(snap *state.Snapshot, id job.ID, indices *taskset.Set) []*job.Job {
	var out []*job.Job
	firstOfMeta := map[job.ID]uint32{}
	for j := range snap.TaskRecords(id, indices) {
		if j.IsUnlistedTask() {
			continue
		}
		out = append(out, j)
		if j.IsArrayMeta() {
			firstOfMeta[j.ID] = uint32(j.Array.Pending.Intersect(indices).Next(0))
		}
	}
	first := func(j *job.Job) uint32 {
		if j.IsArrayMeta() {
			return firstOfMeta[j.ID]
		}
		return j.Array.Task
	}
	slices.SortFunc(out, func(a, b *job.Job) int { return cmp.Compare(first(a), first(b)) })
	return out
}

// ResolveWholeJob returns all records that an ID refers to: every task of an array, every
// component of a heterogeneous job, or a single job. The job ID of an individual array task refers
// to that task only.
func ResolveWholeJob(snap *state.Snapshot, id job.ID) ([]*job.Job, state.Target) {
	j := snap.Job(id)
	var out []*job.Job
	if j == nil || j.Array.JobID == id {
		for r := range snap.ArrayJobs(id) {
			if !r.IsUnlistedTask() {
				out = append(out, r)
			}
		}
		if len(out) > 0 {
			return out, state.Target{Job: id}
		}
	}
	switch {
	case j == nil:
		return nil, state.Target{Job: id}
	case j.Array.JobID != 0 && j.Array.Task != job.NoTask:
		return []*job.Job{j}, state.Target{Job: j.Array.JobID, Tasks: taskset.Of(int(j.Array.Task))}
	case len(j.Het.IDs) > 0:
		for _, id := range j.Het.IDs {
			if r := snap.Job(id); r != nil {
				out = append(out, r)
			}
		}
		return out, state.Target{Job: id}
	}
	return []*job.Job{j}, state.Target{Job: id}
}

// AllFinished reports whether all records have ended and staged out, and none is to be requeued.
func AllFinished(records []*job.Job) bool {
	for _, j := range records {
		if !j.HasOutcome() || j.IsRequeuing() {
			return false
		}
	}
	return true
}

// JobDisplayID formats a record's ID as scancel does, for example 12, 12_3, 12_[4-9] or 12+1.
// A record with a very long index list is identified by its SLUID.
func JobDisplayID(j *job.Job) string {
	switch {
	case j.IsArrayMeta() && slurm.NeedsAbbreviation(j.Array.Pending):
		return string(format.AppendSLUID(nil, j.SLUID))
	case j.IsArrayMeta():
		return j.Array.JobID.String() + "_[" + slurm.FormatIndices(j.Array.Pending) + "]"
	case j.Array.JobID != 0 && j.Array.Task != job.NoTask:
		return j.Array.JobID.String() + "_" + job.ID(j.Array.Task).String()
	case j.Het.Leader != 0:
		return j.Het.Leader.String() + "+" + job.ID(j.Het.Offset).String()
	}
	return j.ID.String()
}
