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

// JobTarget is what one job name stands for at present: records, and how the state
// is told of them.
type JobTarget struct {
	Name    string // as scancel and scontrol print it
	Records []*job.Job
	State   state.Target
	// Component: one part of a heterogeneous job is named, by JOB+OFFSET.
	Component bool
	// Array: the job's own id names an array as a whole, whatever of it has started.
	Array bool
}

// maxTaskWork bounds the array indices that one call may name, in steps of work.
const maxTaskWork = 64 << 20

// JobFinder looks the names of one call up and counts what that costs.
type JobFinder struct {
	Snapshot *state.Snapshot
	Work     int
	sluids   state.SLUIDs
}

// Named lists what a word of scontrol names: itself, or with name= or jobname= all
// jobs of that name, in the order of their ids.
func (f *JobFinder) Named(word string) ([]string, error) {
	name, ok := strings.CutPrefix(word, nameIs)
	if !ok {
		return []string{word}, nil
	}
	ids := make(map[job.ID]bool)
	for j := range f.Snapshot.JobsNamed(name) {
		ids[cmp.Or(j.Array.JobID, j.Het.Leader, j.ID)] = true
	}
	if len(ids) > MaxTargets {
		return nil, api.Errorf(api.ErrInvalid, "more than %d jobs have the name %q: name them by their ids", MaxTargets, name)
	}
	out := make([]string, 0, len(ids))
	for _, id := range slices.Sorted(maps.Keys(ids)) {
		out = append(out, id.String())
	}
	return out, nil
}

// nameIs stands before the name of a job where a job id may stand.
const nameIs = "name="

// Refusal is failure for a verb that takes waiting tasks for the one record that
// Slurm keeps of them: it names all that wait.
func (t *JobTarget) Refusal(text string) *api.Failure {
	if len(t.Records) == 1 && t.Records[0].IsArrayRest() {
		all := JobTarget{Name: t.Records[0].Array.JobID.String(), Records: t.Records}
		return all.Failure(text)
	}
	return t.Failure(text)
}

// Failure is the answer for a target that was not changed.
func (t *JobTarget) Failure(text string) *api.Failure {
	out := &api.Failure{Target: t.Name, Text: text}
	id, rest, ok := strings.Cut(t.Name, "_")
	if ok {
		out.Target = id + "_[" + strings.Trim(rest, "[]") + "]"
		out.Listed = true
	} else if len(t.Records) > 0 && t.Records[0].Array.JobID != 0 {
		var indices bitset.Set
		for _, j := range t.Records {
			if j.IsArrayRest() {
				indices.Union(j.Array.Waiting)
			} else {
				indices.Add(int(j.Array.Task))
			}
		}
		out.Target = t.Records[0].Array.JobID.String() + "_[" + slurm.FormatIndices(&indices) + "]"
		out.Listed = true
	}
	return out
}

// Unchanged is the answer for a target that a command left as it was; nil if it
// changed at least one record.
func (t *JobTarget) Unchanged(r *state.Result) *api.Failure {
	switch {
	case r.Code != state.OK:
		return t.Failure(ResultText(r.Code, r.Text))
	}
	if skipped := t.Skipped(r); len(skipped) > 0 && len(skipped) >= len(t.Records) {
		return t.Failure(ResultText(skipped[0].Code, skipped[0].Text))
	}
	return nil
}

// Answer is what a change of the target came to.
func (t *JobTarget) Answer(result *state.Result) []api.Failure {
	if f := t.Unchanged(result); f != nil {
		return []api.Failure{*f}
	}
	return nil
}

// Skipped are the records of the target that a command left as they were. It may have met
// others, which listings have forgotten.
func (t *JobTarget) Skipped(r *state.Result) []state.Skip {
	return slices.DeleteFunc(slices.Clone(r.Skipped), func(s state.Skip) bool {
		return s.Job != t.State.Job && !slices.ContainsFunc(t.Records, func(j *job.Job) bool { return j.ID == s.Job })
	})
}

// JoinFailures puts the answers for tasks of one array together that say the same, by their first tasks.
func JoinFailures(parts []api.Failure) []api.Failure {
	var out []api.Failure
	var tasks []*bitset.Set
	for _, p := range parts {
		n, err := slurm.ParseJobName(p.Target)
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
			n, _ := slurm.ParseJobName(f.Target)
			return n.Tasks.Next(0)
		}
		return first(a) - first(b)
	})
	return out
}

// Find looks a job's name up. No records: there is no such job in memory.
func (f *JobFinder) Find(text string) (JobTarget, error) {
	snap := f.Snapshot
	n, err := slurm.ParseJobName(text)
	if err != nil {
		return JobTarget{Name: text}, err
	}
	if n.Tasks != nil {
		f.Work += n.Tasks.Max()/64 + n.Tasks.Len()
		if f.Work > maxTaskWork {
			return JobTarget{Name: text}, errors.New("the call names too many array tasks: name fewer, or whole arrays")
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
		t.Records = component(snap, n.ID, n.Offset)
		t.Component = true
		if len(t.Records) == 1 {
			t.State.Job = t.Records[0].ID
		}
	case n.Tasks != nil:
		t.Records = tasks(snap, n.ID, n.Tasks)
	default:
		t.Records, t.State = ResolveWholeJob(snap, n.ID)
	}
	return t, nil
}

// Alike splits a target into records that a change finds in the same condition and with
// the same request: what a change does not name stays each record's own, and tasks that
// have ended keep none of the others from it. The parts are in the order of the records.
func (t *JobTarget) Alike() []JobTarget {
	var parts []JobTarget
	for _, j := range t.Records {
		i := slices.IndexFunc(parts, func(p JobTarget) bool {
			k := p.Records[0]
			return k.Het.Leader == 0 && k.State.Ended() == j.State.Ended() && k.State.Active() == j.State.Active() && k.Account == j.Account && k.QOS == j.QOS &&
				(k.Request == j.Request || reflect.DeepEqual(k.Request, j.Request))
		})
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

// TargetOfRecord names one record to the state: of the rest of an array, exactly
// the tasks that it holds.
func TargetOfRecord(j *job.Job) state.Target { return TargetOfTasks(j, nil) }

// TargetOfTasks is TargetOfRecord for those of the tasks that are in only; nil is all.
func TargetOfTasks(j *job.Job, only *bitset.Set) state.Target {
	switch {
	case j.IsArrayRest():
		tasks := j.Array.Waiting.Clone()
		if only != nil {
			tasks.Intersect(only)
		}
		return state.Target{Job: j.Array.JobID, Tasks: tasks}
	case j.Array.JobID != 0 && j.Array.Task != job.NoTask:
		return state.Target{Job: j.Array.JobID, Tasks: bitset.Of(int(j.Array.Task))}
	}
	return state.Target{Job: j.ID}
}

// TargetOfRecords is how the state is told of some tasks of an array, or of one component of a
// heterogeneous job.
func TargetOfRecords(records []*job.Job) state.Target {
	j := records[0]
	if j.Array.JobID == 0 {
		return state.Target{Job: j.ID, Alone: true}
	}
	t := state.Target{Job: j.Array.JobID, Tasks: new(bitset.Set)}
	for _, j := range records {
		if j.IsArrayRest() {
			t.Tasks.Union(j.Array.Waiting)
		} else {
			t.Tasks.Add(int(j.Array.Task))
		}
	}
	return t
}

// component finds one part of a heterogeneous job.
func component(snap *state.Snapshot, leader job.ID, offset uint32) []*job.Job {
	l := snap.Job(leader)
	if l == nil || int(offset) >= len(l.Het.IDs) {
		return nil
	}
	if j := snap.Job(l.Het.IDs[offset]); j != nil {
		return []*job.Job{j}
	}
	return nil
}

// tasks finds the records of some tasks of an array, each once.
func tasks(snap *state.Snapshot, id job.ID, indices *bitset.Set) []*job.Job {
	var out []*job.Job
	seen := make(map[job.ID]bool)
	for i := range indices.All {
		if j := snap.ArrayTask(id, uint32(i)); j != nil && !seen[j.ID] && !j.Forgotten() {
			seen[j.ID] = true
			out = append(out, j)
		}
	}
	return out
}

// ResolveWholeJob finds all records of an id: all of an array, all components of a
// heterogeneous job, or the one job. The id of one task that is not the array's
// own means that task alone.
func ResolveWholeJob(snap *state.Snapshot, id job.ID) ([]*job.Job, state.Target) {
	j := snap.Job(id)
	var out []*job.Job
	if j == nil || j.Array.JobID == id {
		for r := range snap.Array(id) {
			if !r.Forgotten() {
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

// AllFinished tells whether nothing more happens to any of the records.
func AllFinished(records []*job.Job) bool {
	for _, j := range records {
		if !j.State.Ended() || j.Flags&(job.Requeued|job.RequeueHold|job.SpecialExit) != 0 {
			return false
		}
	}
	return true
}

// JobDisplayID is how scancel names a record.
func JobDisplayID(j *job.Job) string {
	switch {
	case j.IsArrayRest():
		return j.Array.JobID.String() + "_[" + slurm.FormatIndices(j.Array.Waiting) + "]"
	case j.Array.JobID != 0 && j.Array.Task != job.NoTask:
		return j.Array.JobID.String() + "_" + job.ID(j.Array.Task).String()
	case j.Het.Leader != 0:
		return j.Het.Leader.String() + "+" + job.ID(j.Het.Offset).String()
	}
	return j.ID.String()
}
