package state

import (
	"slices"

	"muster/internal/bitset"
	"muster/job"
)

// singletonKey returns the byDepend key of a singleton dependency: a hash of the job's name and
// user, with the top bit set so that it cannot collide with a job ID.
func singletonKey(j *job.Job) uint64 {
	return 1<<63 | nameHash(j.Request.Name, false)>>1 ^ uint64(j.Owner.UID)
}

// dependencyKey returns the byDepend key of dependency d of job j.
func dependencyKey(j *job.Job, d *job.Dependency) uint64 {
	if d.Kind == job.DependSingleton {
		return singletonKey(j)
	}
	return uint64(d.On)
}

// appendDependencies appends a byDepend entry for each job that the pending job j is waiting for.
func appendDependencies(dst []indexEntry, j *job.Job) []indexEntry {
	for i := range j.Deps {
		if d := &j.Deps[i]; d.State == job.DependUnfulfilled && d.Due == 0 {
			e := indexEntry{byDepend, indexKey{dependencyKey(j, d), uint64(j.ID)}}
			if !slices.Contains(dst[max(len(dst)-i, 0):], e) {
				dst = append(dst, e)
			}
		}
	}
	return dst
}

// nextDueTime returns when a pending job must be reevaluated because its begin time or a
// dependency delay expires, or 0 if never.
func nextDueTime(j *job.Job) job.Time {
	var t job.Time
	if j.Reason == job.ReasonBeginTime {
		t = j.Request.Timing.Begin
	}
	for i := range j.Deps {
		d := &j.Deps[i]
		isDelayed := d.State == job.DependUnfulfilled && d.Due != 0
		if isDelayed && (t == 0 || d.Due < t) {
			t = d.Due
		}
	}
	return t
}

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

// updateDependencies reevaluates the unfulfilled dependencies of a pending job. A failed
// dependency stays failed, regardless of what later happens to the other job.
func (m *Machine) updateDependencies(r *jobRow) {
	deps := slices.Clone(r.Deps)
	for i := range deps {
		if deps[i].State == job.DependUnfulfilled {
			deps[i].State = m.evalDependency(r, &deps[i])
		}
	}
	r.Deps = deps
}

// dependencyCounts counts, by progress, the jobs or array tasks that a dependency refers to.
type dependencyCounts struct {
	pending, active, completed, failed uint32
	start                              job.Time // latest start, or end for a job that never started; 0 if unknown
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
	m.work.jobIndex(byName).Ascend(from, func(k indexKey) bool {
		if k.a != name || uint32(k.b>>32) != r.Owner.UID {
			return false
		}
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
		if r.Array.Pending != nil {
			// splitCorresponding decides task by task; only tasks without a counterpart fail here.
			hasCounterpart := m.work.ArrayTask(d.On, uint32(r.Array.Pending.Next(0))) != nil
			return dependencyCounts{pending: 1}, hasCounterpart || !array.isFinished()
		}
	}
	switch {
	case task != job.NoTask:
		o := m.work.ArrayTask(d.On, task)
		if o == nil {
			return t, false
		}
		t.add(o)
		return t, true
	case isArray:
		return dependencyCounts{pending: array.Pending, active: array.Active, completed: array.Completed, failed: array.Failed}, true
	}
	o := m.work.Job(d.On)
	if o == nil {
		return t, false
	}
	t.add(o)
	for _, id := range o.Het.IDs {
		if c := m.work.Job(id); c != nil && id != o.ID {
			t.add(c)
		}
	}
	return t, true
}

func (t *dependencyCounts) add(o *job.Job) {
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
	case o.State == job.Completed:
		t.completed++
	default:
		t.failed++
	}
}

// processWakeups reevaluates the dependents of the jobs that started or ended during the current
// command, repeating until nothing changes. It terminates because each further round ends jobs
// permanently.
func (m *Machine) processWakeups() {
	for i := 0; i < len(m.wakeups); i++ { // the loop body may append to the slice
		if o := m.work.jobs.Get(uint64(m.wakeups[i])); o != nil {
			m.wakeDependents(o)
		}
	}
	m.wakeups = m.wakeups[:0]
}

// wakeDependents reevaluates the jobs that depend on o, its array or its heterogeneous job.
func (m *Machine) wakeDependents(o *jobRow) {
	for i, on := range [...]uint64{uint64(o.ID), uint64(o.Array.JobID), uint64(o.Het.Leader)} {
		if on == 0 || i > 0 && on == uint64(o.ID) {
			continue
		}
		for _, id := range m.dependents(on) {
			m.reevaluate(id, o)
		}
	}
	if o.IsTerminal() {
		// Only the earliest singleton matters: it either becomes eligible or blocks the others.
		if ids := m.dependents(singletonKey(&o.Job)); len(ids) > 0 {
			m.reevaluate(m.firstSubmitted(ids), o)
		}
	}
}

// firstSubmitted returns the job with the lowest SLUID.
func (m *Machine) firstSubmitted(ids []job.ID) job.ID {
	return slices.MinFunc(ids, func(a, b job.ID) int {
		x := m.work.jobs.Get(uint64(a))
		y := m.work.jobs.Get(uint64(b))
		return int(min(max(int64(x.SLUID)-int64(y.SLUID), -1), 1))
	})
}

// dependents returns the pending jobs that have an unfulfilled dependency with the given key.
func (m *Machine) dependents(on uint64) []job.ID {
	var ids []job.ID
	for k := range m.work.keysEqual(byDepend, on) {
		ids = append(ids, k.jobID())
	}
	return ids
}

// reevaluate updates the dependencies of pending job id after job o has started or ended.
func (m *Machine) reevaluate(id job.ID, o *jobRow) {
	r := m.edit(id)
	if r == nil || r.State != job.Pending {
		return
	}
	if r.Array.Pending != nil && o.Array.JobID != 0 && m.splitCorresponding(r, o) {
		r = m.edit(id)
		if r.State != job.Pending || r.Array.Pending == nil {
			return // no pending tasks are left in the array
		}
	}
	m.updateDependencies(r)
	m.putPending(r)
}

// splitCorresponding resolves aftercorr dependencies on the finished record o. It splits the tasks
// with the same indices as o off the pending array r, and reports whether there were any.
func (m *Machine) splitCorresponding(r *jobRow, o *jobRow) bool {
	if !o.IsTerminal() {
		return false
	}
	corr := func(d job.Dependency) bool { return d.Kind == job.DependAfterCorr && d.On == o.Array.JobID }
	if !slices.ContainsFunc(r.Deps, corr) {
		return false
	}
	tasks := bitset.Of()
	if o.Array.Pending != nil {
		tasks = o.Array.Pending.Clone()
	} else {
		tasks.Add(int(o.Array.Task))
	}
	tasks.Intersect(r.Array.Pending)
	if tasks.Empty() {
		return false
	}
	part := m.splitOff(r, tasks)
	part.Deps = slices.Clone(part.Deps)
	for i := range part.Deps {
		switch d := &part.Deps[i]; {
		case !corr(*d) || d.State != job.DependUnfulfilled:
		case o.State == job.Completed:
			d.State = job.DependFulfilled
		default:
			d.State = job.DependFailed
		}
	}
	m.updateDependencies(part)
	m.putPending(part)
	return true
}

// splitAllCorresponding calls splitCorresponding for the tasks that finished before array id was
// submitted.
func (m *Machine) splitAllCorresponding(id job.ID) {
	for _, d := range m.work.Job(id).Deps {
		if d.Kind != job.DependAfterCorr {
			continue
		}
		var finishedIDs []job.ID
		for o := range m.work.ArrayJobs(d.On) {
			if o.IsTerminal() {
				finishedIDs = append(finishedIDs, o.ID)
			}
		}
		for _, on := range finishedIDs {
			if r := m.work.jobs.Get(uint64(id)); r.State == job.Pending && r.Array.Pending != nil {
				m.splitCorresponding(r, m.work.jobs.Get(uint64(on)))
			}
		}
	}
}
