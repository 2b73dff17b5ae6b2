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

// putDeferred stores deferred wakeup n, or deletes it if w is nil.
func (t *tables) putDeferred(n uint64, w *deferredWakeup) {
	if old := t.work.deferred.Get(n); old != nil {
		t.work.hash.sub(old.hash)
		if old.isUnstarted() {
			delete(t.unstarted, old.keys)
		}
	}
	if w != nil {
		w.hash = t.hasher.hashRecord(tableWakeups, n, w)
		t.work.hash.add(w.hash)
		if w.isUnstarted() {
			t.unstarted[w.keys] = true
		}
	}
	paged.Set(&t.work.deferred, t.epoch, n, w)
}
