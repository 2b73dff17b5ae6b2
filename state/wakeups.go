package state

import (
	"slices"

	"muster/internal/paged"
	"muster/internal/taskset"
	"muster/job"
)

// The byDepend key of a dependency on a job consists of the job's ID and a slot, so that the end
// of an array task wakes only the jobs that it can affect.
const (
	slotBits      = 24
	slotWhole     = 0 // the job, or the array as a whole
	slotCorr      = 1 // the corresponding tasks; the dependent is a meta record
	slotFirstTask = 2 // plus the index: one task
	slotLast      = 1<<slotBits - 1
	singletonBit  = 1 << 63
)

func slotKey(on job.ID, slot uint64) uint64 { return uint64(on)<<slotBits | slot }

func taskKey(array job.ID, task uint32) uint64 {
	return slotKey(array, min(slotFirstTask+uint64(task), slotLast))
}

// singletonKey returns the byDepend key of a singleton dependency: a hash of the job's name and
// user, with the top bit set so that it cannot collide with a job's key.
func singletonKey(j *job.Job) uint64 {
	return singletonBit | nameHash(j.Request.Name, false)>>1 ^ uint64(j.Owner.UID)
}

// appendDependencies appends the sorted byDepend entries of the pending job j.
func appendDependencies(dst []indexEntry, j *job.Job) []indexEntry {
	at := len(dst)
	add := func(key uint64) { dst = append(dst, indexEntry{byDepend, indexKey{key, uint64(j.ID)}}) }
	for i := range j.Deps {
		d := &j.Deps[i]
		isCorr := d.Kind == job.DependAfterCorr && j.Array.JobID != 0
		switch {
		case d.State != job.DependUnfulfilled || d.Due != 0:
		case d.Kind == job.DependSingleton:
			add(singletonKey(j))
		case isCorr && j.IsArrayMeta():
			add(slotKey(d.On, slotCorr))
			add(slotKey(d.On, slotWhole)) // d.On need not be an array
		case isCorr:
			add(taskKey(d.On, j.Array.Task))
			add(slotKey(d.On, slotWhole))
		case d.Task != job.NoTask:
			add(taskKey(d.On, d.Task))
		default:
			add(slotKey(d.On, slotWhole))
		}
	}
	sortEntries(dst[at:])
	return dst[:at+len(slices.Compact(dst[at:]))]
}

// keyRange is an inclusive range of byDepend keys that refer to one job or singleton name.
type keyRange struct {
	first uint64 `wire:"1"`
	last  uint64 `wire:"2"`
}

// wakeup asks for the jobs that wait on a range of keys to be reevaluated.
type wakeup struct {
	keys keyRange
	// tasks lists, for slotCorr, the tasks that have ended. nil means that any may have.
	tasks *taskset.Set
}

// deferredWakeup is a wakeup that did not fit into the budget of its entry. Tick processes them in
// order.
type deferredWakeup struct {
	keys keyRange `wire:"1"`
	// nextKey and nextJob are the position in byDepend at which to continue.
	nextKey uint64 `wire:"2"`
	nextJob uint64 `wire:"3"`
	hash    Hash   `wire:"-"`
}

func (w *deferredWakeup) isUnstarted() bool { return w.nextKey == w.keys.first && w.nextJob == 0 }

// hasDependents reports whether any job waits on a key in the range.
func (s *Snapshot) hasDependents(keys keyRange) bool {
	_, ok := s.nextDependent(indexKey{a: keys.first}, keys.last)
	return ok
}

// nextDependent returns the first byDepend entry at or after from whose key is at most last.
func (s *Snapshot) nextDependent(from indexKey, last uint64) (next indexKey, ok bool) {
	btreeOf(s.jobIndex(byDepend)).Ascend(from, func(k indexKey) bool {
		next, ok = k, k.a <= last
		return false
	})
	return next, ok
}

// NeedsTick reports whether a Tick at the given time would have work to do.
func (s *Snapshot) NeedsTick(now job.Time) bool {
	due, ok := btreeOf(s.jobIndex(byDue)).Min()
	return s.deferred.Len() > 0 || ok && due.a <= uint64(now)
}

// queueWakeup queues a wakeup for the end of the current command, if any job waits on its keys.
func (t *tables) queueWakeup(first, last uint64, tasks *taskset.Set) {
	if keys := (keyRange{first, last}); t.work.hasDependents(keys) {
		t.wakeups = append(t.wakeups, wakeup{keys, tasks})
	}
}

// wakeDependents queues the wakeups for a job that has just started or ended.
func (t *tables) wakeDependents(r *jobRow, wasPending bool) {
	if btreeOf(t.work.jobIndex(byDepend)).Len() == 0 {
		return
	}
	wake := func(key uint64) { t.queueWakeup(key, key, nil) }
	array := r.Array.JobID
	if r.ID != array {
		wake(slotKey(r.ID, slotWhole))
	}
	if r.Het.Leader != 0 {
		wake(slotKey(r.Het.Leader, slotWhole))
	}
	if r.IsTerminal() {
		wake(singletonKey(&r.Job))
	}
	if array == 0 {
		return
	}
	tasks := r.Tasks()
	t.queueWakeup(taskKey(array, uint32(tasks.Next(0))), taskKey(array, uint32(tasks.Max())), nil)
	counts := t.work.ArrayCounts(array)
	corr := slotKey(array, slotCorr)
	switch {
	case counts.isFinished():
		wake(corr)
	case r.IsTerminal():
		t.queueWakeup(corr, corr, tasks)
	}
	if counts.isFinished() || wasPending && counts.Pending == 0 {
		wake(slotKey(array, slotWhole))
	}
}

// wakeCorresponding queues the wakeups that resolve the new aftercorr dependencies of meta record
// r for the tasks that have already ended. It must be called before r is stored.
func (t *tables) wakeCorresponding(r *jobRow) {
	for i := range r.Deps {
		d := &r.Deps[i]
		counts := t.work.ArrayCounts(d.On)
		if d.Kind == job.DependAfterCorr && r.IsArrayMeta() && counts.Completed+counts.Failed > 0 {
			key := slotKey(d.On, slotCorr)
			t.wakeups = append(t.wakeups, wakeup{keys: keyRange{key, key}})
		}
	}
}

// processWakeups reevaluates the dependents of the jobs that started or ended during the current
// command, and then those of the jobs that this cancels. It defers what exceeds the budget.
func (m *Machine) processWakeups() {
	for len(m.wakeups) > 0 {
		round := mergeWakeups(m.wakeups)
		m.wakeups = nil
		for _, w := range round {
			if m.unstarted[w.keys] {
				continue // a deferred wakeup covers it
			}
			if _, done := m.runWakeup(w, indexKey{a: w.keys.first}); !done {
				// It starts over, so that it covers later events and cannot be queued many times.
				m.work.counters.Wakeup++
				m.putDeferred(m.work.counters.Wakeup, &deferredWakeup{keys: w.keys, nextKey: w.keys.first})
			}
		}
	}
}

// mergeWakeups returns one wakeup per key range, in the order of first appearance.
func mergeWakeups(list []wakeup) []wakeup {
	if len(list) == 1 {
		return list
	}
	var merged []wakeup
	tasks := map[keyRange][]*taskset.Set{}
	for _, w := range list {
		if tasks[w.keys] == nil {
			merged = append(merged, wakeup{keys: w.keys})
		}
		tasks[w.keys] = append(tasks[w.keys], w.tasks)
	}
	for i := range merged {
		if sets := tasks[merged[i].keys]; !slices.Contains(sets, nil) {
			merged[i].tasks = taskset.Union(sets...)
		}
	}
	return merged
}

// runWakeup reevaluates the dependents of w, starting at the byDepend entry from. If the budget
// runs out, it returns the entry at which to continue.
func (m *Machine) runWakeup(w wakeup, from indexKey) (next indexKey, done bool) {
	if m.isOverBudget() {
		return from, false
	}
	if w.keys.first&singletonBit != 0 {
		m.wakeSingleton(w.keys.first)
		return from, true
	}
	var ended *endedTasks
	if w.keys.first&slotLast == slotCorr {
		var searchWork int
		ended, searchWork = m.work.endedTasks(job.ID(w.keys.first>>slotBits), w.tasks)
		defer m.charge(searchWork) // afterwards, so that a long search cannot prevent all progress
	}
	for {
		k, ok := m.work.nextDependent(from, w.keys.last)
		switch {
		case !ok:
			return from, true
		case m.isOverBudget():
			return k, false
		case ended != nil:
			m.splitCorresponding(k.jobID(), ended)
		default:
			m.reevaluate(k.jobID())
		}
		m.charge(4 * lookupWork)
		from = indexKey{k.a, k.b + 1}
	}
}

// wakeSingleton reevaluates the earliest job that waits on a singleton key. It either becomes
// eligible or blocks the others.
func (m *Machine) wakeSingleton(key uint64) {
	var first *job.Job
	for j := range m.work.jobsForKeys(m.work.keysEqual(byDepend, key)) {
		m.charge(lookupWork)
		if first == nil || j.SLUID < first.SLUID {
			first = j
		}
	}
	if first != nil {
		m.reevaluate(first.ID)
	}
}

// putDeferred stores deferred wakeup n, or deletes it if w is nil.
func (m *Machine) putDeferred(n uint64, w *deferredWakeup) {
	if old := m.work.deferred.Get(n); old != nil {
		m.work.hash.sub(old.hash)
		if old.isUnstarted() {
			delete(m.unstarted, old.keys)
		}
	}
	if w != nil {
		w.hash = m.hasher.hashRecord(tableWakeups, n, w)
		m.work.hash.add(w.hash)
		if w.isUnstarted() {
			m.unstarted[w.keys] = true
		}
	}
	paged.Set(&m.work.deferred, m.epoch, n, w)
}

// processDeferred runs deferred wakeups, oldest first, until the budget runs out.
func (m *Machine) processDeferred() {
	for !m.isOverBudget() {
		n, ok := paged.First(&m.work.deferred)
		if !ok {
			return
		}
		w := m.work.deferred.Get(n)
		next, done := m.runWakeup(wakeup{keys: w.keys}, indexKey{w.nextKey, w.nextJob})
		if !done {
			m.putDeferred(n, &deferredWakeup{keys: w.keys, nextKey: next.a, nextJob: next.b})
			return
		}
		m.putDeferred(n, nil)
		m.charge(recordWork)
	}
}

// processDueJobs reevaluates the pending jobs whose begin time or dependency delay has expired,
// until the budget runs out.
func (m *Machine) processDueJobs() {
	var ids []job.ID
	for k := range m.work.keysBelow(byDue, uint64(m.work.now)+1) {
		if m.changes == nil && len(ids)*recordWork >= m.budget {
			break
		}
		ids = append(ids, k.jobID())
	}
	for _, id := range ids {
		if m.isOverBudget() {
			break
		}
		r := m.edit(id)
		m.updateDependencies(r)
		m.putPending(r)
	}
	m.processWakeups()
}
