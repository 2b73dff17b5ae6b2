package state

import (
	"slices"

	"muster/internal/paged"
	"muster/internal/taskset"
	"muster/job"
)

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
