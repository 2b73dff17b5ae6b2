package state

import (
	"slices"

	"muster/internal/taskset"
	"muster/job"
)

// dependencyOutcome returns the combined state of all dependencies of a job.
func dependencyOutcome(j *job.Job) job.DependState {
	if len(j.Deps) == 0 {
		return job.DependFulfilled
	}
	var count [3]int
	for i := range j.Deps {
		count[j.Deps[i].State]++
	}
	switch {
	case j.AnyDep && count[job.DependFulfilled] > 0:
		return job.DependFulfilled
	case j.AnyDep && count[job.DependFailed] == len(j.Deps):
		return job.DependFailed
	case !j.AnyDep && count[job.DependFailed] > 0:
		return job.DependFailed
	case !j.AnyDep && count[job.DependFulfilled] == len(j.Deps):
		return job.DependFulfilled
	}
	return job.DependUnfulfilled
}

// updateDependencies reevaluates the unfulfilled dependencies of a pending job and reports whether
// any changed. A failed dependency stays failed, regardless of what later happens to the other job.
func (m *Machine) updateDependencies(r *jobRow) (changed bool) {
	m.charge(lookupWork * len(r.Deps))
	for i := range r.Deps {
		d := r.Deps[i]
		if d.State != job.DependUnfulfilled {
			continue
		}
		d.State = m.evalDependency(r, &d)
		if d == r.Deps[i] {
			continue
		}
		if !changed { // the list is shared with other records
			r.Deps = slices.Clone(r.Deps)
			changed = true
		}
		r.Deps[i] = d
	}
	return changed
}

// dependencyCounts counts, by progress, the jobs or array tasks that a dependency refers to.
type dependencyCounts struct {
	pending, active, failed uint32
	start                   job.Time // latest start, or end for a job that never started; 0 if unknown
}

func (t *dependencyCounts) isFinished() bool { return t.pending+t.active == 0 }

// evalDependency returns the current state of one dependency. A job that is no longer in memory
// has ended, which fulfills after and afterany. For the other types it counts as failed, because
// its end state is not known here; the submit handler consults the ledger and omits dependencies
// that are already fulfilled.
func (m *Machine) evalDependency(r *jobRow, d *job.Dependency) job.DependState {
	if d.Kind == job.DependSingleton {
		return m.evalSingleton(r)
	}
	t, found := m.countDependency(r, d)
	switch d.Kind {
	case job.DependAfter:
		return m.evalAfter(d, !found || t.pending == 0, t.start)
	case job.DependAfterAny, job.DependAfterBurstBuffer:
		if !found || t.isFinished() {
			return job.DependFulfilled
		}
		return job.DependUnfulfilled
	}
	switch {
	case !found:
		return job.DependFailed
	case !t.isFinished():
		return job.DependUnfulfilled
	case (t.failed == 0) == (d.Kind != job.DependAfterNotOK):
		return job.DependFulfilled
	}
	return job.DependFailed
}

// evalAfter evaluates an "after" dependency. The delay counts from the start of the last job
// depended on, regardless of what happens to those jobs later. For a whole array that time is
// unknown, so it counts from when all tasks are first seen to have started.
func (m *Machine) evalAfter(d *job.Dependency, started bool, start job.Time) job.DependState {
	if d.Due == 0 {
		if !started {
			return job.DependUnfulfilled
		}
		if start == 0 {
			start = m.work.now
		}
		d.Due = start + job.Time(d.Delay)*60_000
	}
	if m.work.now < d.Due {
		return job.DependUnfulfilled
	}
	return job.DependFulfilled
}

// evalSingleton evaluates a singleton dependency. It is fulfilled if no other job with the same
// name and user is running, and no earlier one is pending. The tasks of an array count as one job,
// as do the components of a heterogeneous job.
func (m *Machine) evalSingleton(r *jobRow) job.DependState {
	name := nameHash(r.Request.Name, false)
	from := indexKey{name, uint64(r.Owner.UID) << 32}
	res := job.DependFulfilled
	btreeOf(m.work.jobIndex(byName)).Ascend(from, func(k indexKey) bool {
		if k.a != name || uint32(k.b>>32) != r.Owner.UID {
			return false
		}
		m.charge(lookupWork)
		o := m.work.Job(k.jobID())
		sameArray := r.Array.JobID != 0 && o.Array.JobID == r.Array.JobID
		sameHetJob := r.Het.Leader != 0 && o.Het.Leader == r.Het.Leader
		sameJob := o.ID == r.ID || sameArray || sameHetJob
		goesFirst := o.State != job.Pending || o.SLUID < r.SLUID
		if !sameJob && goesFirst && o.Request.Name == r.Request.Name {
			res = job.DependUnfulfilled
			return false
		}
		return true
	})
	return res
}

// countDependency counts the jobs or tasks that dependency d of r refers to. found is false if
// none of them is in memory.
func (m *Machine) countDependency(r *jobRow, d *job.Dependency) (t dependencyCounts, found bool) {
	task := d.Task
	array := m.work.ArrayCounts(d.On)
	isArray := array.total() > 0
	if d.Kind == job.DependAfterCorr && isArray && r.Array.JobID != 0 {
		task = r.Array.Task
		if r.IsArrayMeta() {
			return dependencyCounts{pending: 1}, true // splitCorresponding decides task by task
		}
	}
	switch {
	case task != job.NoTask:
		m.charge(lookupWork + int(array.Groups))
		o := m.work.ArrayTask(d.On, task)
		if o == nil {
			return t, false
		}
		t.add(o)
		return t, true
	case isArray:
		return dependencyCounts{pending: array.Pending, active: array.Active, failed: array.Failed}, true
	}
	o := m.work.Job(d.On)
	if o == nil {
		return t, false
	}
	t.add(o)
	m.charge(len(o.Het.IDs))
	for _, id := range o.Het.IDs {
		if c := m.work.Job(id); c != nil && id != o.ID {
			t.add(c)
		}
	}
	return t, true
}

func (t *dependencyCounts) add(o *job.Job) {
	o = o.AsPending()
	if o.State != job.Pending {
		begun := o.Times.Start
		if begun == 0 {
			begun = o.Times.End
		}
		t.start = max(t.start, begun)
	}
	switch {
	case o.State == job.Pending:
		t.pending++
	case !o.IsTerminal():
		t.active++
	case o.State != job.Completed:
		t.failed++
	}
}

// reevaluate updates the dependencies of pending job id.
func (m *Machine) reevaluate(id job.ID) {
	if r := m.edit(id); m.updateDependencies(r) {
		m.putPending(r)
	}
}

// endedTasks holds tasks of an array that have ended, by outcome.
type endedTasks struct {
	array             job.ID
	completed, failed *taskset.Set
	isFinal           bool // the whole array has ended, and completed lists all its successes
}

// endedTasks returns those records of an array that hold any of the given tasks and have ended,
// and the work of finding them. nil selects all tasks.
func (s *Snapshot) endedTasks(array job.ID, tasks *taskset.Set) (*endedTasks, int) {
	counts := s.ArrayCounts(array)
	work := s.SearchWork(array, tasks)
	var completed, failed TaskCollector
	for j := range s.TaskRecords(array, tasks) {
		work += lookupWork + j.Array.Pending.Bytes()/bytesPerWork
		switch {
		case !j.IsTerminal():
		case j.State == job.Completed:
			completed.Add(j)
		default:
			failed.Add(j)
		}
	}
	return &endedTasks{array: array, completed: completed.Set(), failed: failed.Set(), isFinal: tasks == nil && counts.isFinished()}, work
}

// finalSplitScale relaxes the limits on splitting once the array depended on has ended. Waiting
// for room is no longer possible then, because that array is about to be purged.
const finalSplitScale = 2

// splitCorresponding resolves the aftercorr dependency of meta record id on the ended tasks. It
// splits off at most one record per outcome. Without room for them, the tasks keep waiting until
// the whole array has ended.
func (m *Machine) splitCorresponding(id job.ID, ended *endedTasks) {
	scale := 1
	if ended.isFinal {
		scale = finalSplitScale
	}
	r := m.work.jobs.Get(uint64(id))
	all := r.Array.Pending
	m.charge(len(r.Deps) + (all.Bytes()+ended.completed.Bytes()+ended.failed.Bytes())/bytesPerWork)
	if dependencyOutcome(&r.Job) != job.DependUnfulfilled {
		return // the other dependencies have decided for all tasks
	}
	noRoom := ""
	if tasks := all.Intersect(ended.completed); !tasks.Empty() {
		noRoom = m.checkSplit(r, tasks, scale)
		if noRoom == "" {
			isLast := tasks.Len() == all.Len()
			m.resolveCorresponding(m.splitOff(r, tasks), ended.array, job.DependFulfilled)
			if isLast {
				return
			}
			r = m.work.jobs.Get(uint64(id))
		}
	}
	tasks := r.Array.Pending // tasks without a counterpart fail as well
	if !ended.isFinal {
		tasks = tasks.Intersect(ended.failed)
	}
	if tasks.Empty() || m.checkSplit(r, tasks, scale) != "" {
		return
	}
	m.resolveCorresponding(m.splitOff(r, tasks), ended.array, job.DependFailed)
	if ended.isFinal && noRoom != "" && m.work.IsPending(id) {
		r = m.edit(id)
		r.Detail = "aftercorr could not be resolved task by task: " + noRoom
		m.put(r)
	}
}

// resolveCorresponding sets the state of the open aftercorr dependencies of r on an array, and
// stores r.
func (m *Machine) resolveCorresponding(r *jobRow, array job.ID, outcome job.DependState) {
	r.Deps = slices.Clone(r.Deps)
	for i := range r.Deps {
		if d := &r.Deps[i]; d.Kind == job.DependAfterCorr && d.On == array && d.State == job.DependUnfulfilled {
			d.State = outcome
		}
	}
	m.updateDependencies(r)
	m.putPending(r)
}
