package state

import (
	"muster/internal/paged"
	"muster/internal/taskset"
	"muster/job"
)

// ArrayCounts counts the tasks of an array by progress, so that throttles and dependencies need
// not visit every task. It is derived from the job table.
type ArrayCounts struct {
	ID        job.ID
	Pending   uint32 // not started, whether in a meta record or in their own
	Active    uint32 // running, suspended or completing
	Running   uint32 // the Active tasks that count against the throttle, as against limits; see job.Job.UsesAllocation
	Completed uint32 // ended as COMPLETED
	Failed    uint32 // ended in any other state
	Groups    uint32 // meta records, in any state
	// LastEnd is the latest end time of any task so far.
	LastEnd job.Time
}

// updateArrayCounts updates an array's task counts when row old is replaced by updated. Either may
// be nil.
func (t *tables) updateArrayCounts(old, updated *jobRow) {
	r := updated
	if r == nil {
		r = old
	}
	if r.Array.JobID == 0 {
		return
	}
	u := t.work.ArrayCounts(r.Array.JobID)
	u.ID = r.Array.JobID
	if u.isFinished() {
		t.work.indices.delete(byFinish, u.finishKey())
	}
	if old != nil {
		*u.counterFor(&old.Job) -= old.tasks
		if old.UsesAllocation() {
			u.Running--
		}
		if old.IsArrayMeta() {
			u.Groups--
			t.work.taskSetBytes -= largeSetBytes(old.Array.Pending)
		}
	}
	if updated != nil {
		t.addToArray(&u, updated)
	}
	if u.isFinished() {
		t.work.indices.set(byFinish, u.finishKey())
	}
	next := &u
	if u.total() == 0 {
		next = nil
	}
	paged.Set(&t.work.arrays, t.epoch, uint64(u.ID), next)
}

// addToArray adds a record to the counts of its array.
func (t *tables) addToArray(u *ArrayCounts, r *jobRow) {
	*u.counterFor(&r.Job) += r.tasks
	if r.UsesAllocation() {
		u.Running++
	}
	if r.IsTerminal() {
		u.LastEnd = max(u.LastEnd, r.Times.End)
	}
	if r.IsArrayMeta() {
		u.Groups++
		t.work.taskSetBytes += largeSetBytes(r.Array.Pending)
	}
}

// total returns the number of tasks in memory.
func (u *ArrayCounts) total() uint32 { return u.Pending + u.Active + u.Completed + u.Failed }

// isFinished reports whether the array has tasks and all of them are terminal.
func (u *ArrayCounts) isFinished() bool { return u.Pending+u.Active == 0 && u.Completed+u.Failed > 0 }

// finishKey returns the byFinish key of a finished array.
func (u *ArrayCounts) finishKey() indexKey { return indexKey{uint64(u.LastEnd), uint64(u.ID)} }

// counterFor returns the counter that a record of the array contributes to.
func (u *ArrayCounts) counterFor(j *job.Job) *uint32 {
	switch {
	case j.State == job.Pending:
		return &u.Pending
	case !j.IsTerminal():
		return &u.Active
	case j.State == job.Completed:
		return &u.Completed
	}
	return &u.Failed
}

// largeSetBytes returns how much a task set counts toward maxTaskSetBytes.
func largeSetBytes(s *taskset.Set) int {
	if s.Bytes() <= smallTaskSetBytes {
		return 0
	}
	return s.Bytes()
}

// splitAccrual divides the accruing tasks of an array between part, which holds n tasks being
// split off, and left, which holds the remainder. Accruing tasks are split off first.
func splitAccrual(part, left *jobRow, n uint32) {
	all := left.Array.Accruing
	if all == 0 {
		return
	}
	part.Array.Accruing, left.Array.Accruing = 0, all-min(all, n)
	if all < n {
		part.Array.Accruing = all
	}
	if left.Array.Accruing == 0 {
		left.Times.Accrue = 0
	}
}
