package service

import (
	"cmp"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/internal/bitset"
	"muster/job"
	"muster/state"
)

// JobTarget is the result of resolving one job ID given by a user: the matching job records and
// the state.Target that addresses them in a command.
type JobTarget struct {
	Name    string // as printed by scancel and scontrol
	Records []*job.Job
	State   state.Target
	// Component is set if the ID has the form JOB+OFFSET and so names one component of a
	// heterogeneous job.
	Component bool
	// Array is set if the ID names a whole array, including tasks that have started.
	Array bool
}

// maxTaskWork limits the effort of resolving array indices in one request. A unit is one index or
// one bitset word.
const maxTaskWork = 64 << 20

// JobFinder resolves the job IDs of one request against a snapshot. Work accumulates the cost of
// resolving array indices, which is limited per request.
type JobFinder struct {
	Snapshot *state.Snapshot
	Work     int
	// Visibility hides jobs, which are then treated as if they did not exist.
	Visibility Visibility
	sluids     state.SLUIDFinder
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
func (t *JobTarget) PendingArrayFailure(text string) *api.Failure {
	if len(t.Records) == 1 && t.Records[0].IsArrayMeta() {
		all := JobTarget{Name: t.Records[0].Array.JobID.String(), Records: t.Records}
		return all.Failure(text)
	}
	return t.Failure(text)
}

// Failure returns a failure with the given text for this target. Array tasks are formatted as
// ID_[indices].
func (t *JobTarget) Failure(text string) *api.Failure {
	out := &api.Failure{Target: t.Name, Text: text}
	id, rest, ok := strings.Cut(t.Name, "_")
	if ok {
		out.Target = id + "_[" + strings.Trim(rest, "[]") + "]"
		out.PerTask = true
	} else if len(t.Records) > 0 && t.Records[0].Array.JobID != 0 {
		var indices bitset.Set
		for _, j := range t.Records {
			if j.IsArrayMeta() {
				indices.Union(j.Array.Pending)
			} else {
				indices.Add(int(j.Array.Task))
			}
		}
		out.Target = t.Records[0].Array.JobID.String() + "_[" + slurm.FormatIndices(&indices) + "]"
		out.PerTask = true
	}
	return out
}

// FailureIfUnchanged returns the failure to report if a command changed none of the target's
// records, or nil if it changed at least one.
func (t *JobTarget) FailureIfUnchanged(r *state.Result) *api.Failure {
	switch {
	case r.Code != state.OK:
		return t.Failure(ResultText(r.Code, r.Text))
	}
	if skipped := t.Skipped(r); len(skipped) > 0 && len(skipped) >= len(t.Records) {
		return t.Failure(ResultText(skipped[0].Code, skipped[0].Text))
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
	return slices.DeleteFunc(slices.Clone(r.Skipped), func(s state.Skip) bool {
		return s.Job != t.State.Job && !slices.ContainsFunc(t.Records, func(j *job.Job) bool { return j.ID == s.Job })
	})
}

// JoinFailures merges failures of tasks of one array that have the same text, and sorts them by
// first task. It returns parts unchanged if any of them is not an array task.
func JoinFailures(parts []api.Failure) []api.Failure {
	var out []api.Failure
	var tasks []*bitset.Set
	for _, p := range parts {
		n, err := slurm.ParseJobSpec(p.Target)
		if err != nil || n.Tasks == nil {
			return parts
		}
		i := slices.IndexFunc(out, func(f api.Failure) bool { return f.Text == p.Text })
		if i < 0 {
			i = len(out)
			out = append(out, p)
			tasks = append(tasks, new(bitset.Set))
		}
		tasks[i].Union(n.Tasks)
		id, _, _ := strings.Cut(p.Target, "_")
		out[i].Target = id + "_[" + slurm.FormatIndices(tasks[i]) + "]"
	}
	slices.SortFunc(out, func(a, b api.Failure) int {
		first := func(f api.Failure) int {
			n, _ := slurm.ParseJobSpec(f.Target)
			return n.Tasks.Next(0)
		}
		return first(a) - first(b)
	})
	return out
}

// Find resolves a job ID such as 12, 12_[1-3] or 12+1. The target has no records if no such job is
// in memory.
func (f *JobFinder) Find(text string) (JobTarget, error) {
	snap := f.Snapshot
	n, err := slurm.ParseJobSpec(text)
	if err != nil {
		return JobTarget{Name: text}, err
	}
	if n.Tasks != nil {
		f.Work += n.Tasks.Max()/64 + n.Tasks.Len()
		if f.Work > maxTaskWork {
			return JobTarget{Name: text}, errors.New("the request names too many array tasks; name fewer tasks or whole arrays")
		}
	}
	t := JobTarget{Name: text, State: state.Target{Job: n.ID, Tasks: n.Tasks}}
	switch {
	case n.SLUID != 0:
		if j := f.sluids.Job(snap, n.SLUID); j != nil {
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
	if !f.Visibility.CanSeeJobs(t.Records) { // a command on t would affect all its records
		t.Records = nil
		t.State = state.Target{Job: n.ID, Tasks: n.Tasks}
	}
	return t, nil
}

// SplitByRequest groups the target's records so that each group has the same request, account, QOS
// and phase (pending, active or ended). Updating group by group preserves the fields that an
// update does not set, and keeps ended tasks from blocking the update of the others. Groups are in
// record order.
func (t *JobTarget) SplitByRequest() []JobTarget {
	var parts []JobTarget
	for _, j := range t.Records {
		i := slices.IndexFunc(parts, func(p JobTarget) bool { return canUpdateTogether(p.Records[0], j) })
		if i < 0 {
			i = len(parts)
			parts = append(parts, JobTarget{Name: t.Name, Array: t.Array})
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

// canUpdateTogether reports whether one update command can cover both jobs. Components of a
// heterogeneous job are always updated separately.
func canUpdateTogether(a, b *job.Job) bool {
	samePhase := a.State.HasEnded() == b.State.HasEnded() && a.State.IsActive() == b.State.IsActive()
	sameAccounting := a.Account == b.Account && a.QOS == b.QOS
	if a.Het.Leader != 0 || !samePhase || !sameAccounting {
		return false
	}
	return a.Request == b.Request || reflect.DeepEqual(a.Request, b.Request)
}

// TargetOfRecord returns the state.Target that addresses exactly one record. For the pending
// remainder of an array, that is the set of tasks it holds.
func TargetOfRecord(j *job.Job) state.Target { return TargetOfTasks(j, nil) }

// TargetOfTasks is like TargetOfRecord but restricts an array's pending remainder to the tasks in
// only. nil means all tasks.
func TargetOfTasks(j *job.Job, only *bitset.Set) state.Target {
	switch {
	case j.IsArrayMeta():
		tasks := j.Array.Pending.Clone()
		if only != nil {
			tasks.Intersect(only)
		}
		return state.Target{Job: j.Array.JobID, Tasks: tasks}
	case j.Array.JobID != 0 && j.Array.Task != job.NoTask:
		return state.Target{Job: j.Array.JobID, Tasks: bitset.Of(int(j.Array.Task))}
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
	t := state.Target{Job: j.Array.JobID, Tasks: new(bitset.Set)}
	for _, j := range records {
		if j.IsArrayMeta() {
			t.Tasks.Union(j.Array.Pending)
		} else {
			t.Tasks.Add(int(j.Array.Task))
		}
	}
	return t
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

// findTasks returns the distinct records that hold the given tasks of an array.
func findTasks(snap *state.Snapshot, id job.ID, indices *bitset.Set) []*job.Job {
	var out []*job.Job
	seen := make(map[job.ID]bool)
	for i := range indices.All {
		if j := snap.ArrayTask(id, uint32(i)); j != nil && !seen[j.ID] && !j.IsUnlistedTask() {
			seen[j.ID] = true
			out = append(out, j)
		}
	}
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
		return []*job.Job{j}, state.Target{Job: j.Array.JobID, Tasks: bitset.Of(int(j.Array.Task))}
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

// AllFinished reports whether all records have ended and none is to be requeued.
func AllFinished(records []*job.Job) bool {
	for _, j := range records {
		if !j.State.HasEnded() || j.Flags&(job.Requeued|job.RequeueHold|job.SpecialExit) != 0 {
			return false
		}
	}
	return true
}

// JobDisplayID formats a record's ID as scancel does, for example 12, 12_3, 12_[4-9] or 12+1.
func JobDisplayID(j *job.Job) string {
	switch {
	case j.IsArrayMeta():
		return j.Array.JobID.String() + "_[" + slurm.FormatIndices(j.Array.Pending) + "]"
	case j.Array.JobID != 0 && j.Array.Task != job.NoTask:
		return j.Array.JobID.String() + "_" + job.ID(j.Array.Task).String()
	case j.Het.Leader != 0:
		return j.Het.Leader.String() + "+" + job.ID(j.Het.Offset).String()
	}
	return j.ID.String()
}
