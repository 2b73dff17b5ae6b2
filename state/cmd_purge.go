package state

import "muster/job"

// maxPurgeBatch is the maximum number of records that one Purge removes, so that purging a huge
// array does not stall other commands. The next Purge continues with the rest.
const maxPurgeBatch = 2000

// Purge removes finished jobs from memory. Their records remain in the ledger.
type Purge struct {
	Jobs []job.ID `wire:"1"`
}

// Kind implements Command.
func (*Purge) Kind() Kind { return KindPurge }

func (c *Purge) apply(m *Machine) Result {
	res := Result{}
	left := maxPurgeBatch
	for _, id := range c.Jobs {
		r := m.work.jobs.Get(uint64(id))
		if r == nil {
			continue
		}
		if reason := m.checkPurge(r); reason != "" {
			res.Skipped = append(res.Skipped, Skip{Job: id, Code: InUse, Text: reason})
			continue
		}
		if r.Array.JobID == 0 {
			m.remove(r)
			res.Jobs = append(res.Jobs, r.ID)
			left--
			if left == 0 {
				break
			}
			continue
		}
		for _, task := range m.purgeableTasks(r, left) {
			m.remove(task)
			res.Jobs = append(res.Jobs, task.ID)
			left--
		}
		if left == 0 {
			break
		}
	}
	return res
}

// checkPurge returns why a job must stay in memory, or "" if it can be purged.
func (m *Machine) checkPurge(r *jobRow) string {
	first, _ := m.work.OutboxRange()
	use := m.work.ArrayCounts(r.Array.JobID)
	switch {
	case !r.IsTerminal():
		return "the job has not ended"
	case r.Array.JobID != 0 && use.Pending+use.Active > 0:
		return "other tasks of the array have not ended"
	case r.lastOutbox >= first:
		return "the job's record is not yet in every voter's ledger"
	case m.work.deferred.Len() > 0 && (m.isDependedOn(r.ID) || m.isDependedOn(r.Array.JobID) || m.isDependedOn(r.Het.Leader)):
		return "jobs that depend on the job have not been reevaluated yet"
	}
	return ""
}

// isDependedOn reports whether a pending job waits for the job or array id or any of its tasks.
func (m *Machine) isDependedOn(id job.ID) bool {
	return id != 0 && m.work.hasDependents(keyRange{slotKey(id, slotWhole), slotKey(id, slotLast)})
}

// purgeableTasks returns up to limit records of the array that r belongs to, with the record that
// carries the array's own ID last. It returns nil if any task's record is still in the outbox.
func (m *Machine) purgeableTasks(r *jobRow, limit int) []*jobRow {
	first, _ := m.work.OutboxRange()
	var list []*jobRow
	var arrayRow *jobRow
	for j := range m.work.ArrayJobs(r.Array.JobID) {
		task := m.work.jobs.Get(uint64(j.ID))
		switch {
		case task.lastOutbox >= first:
			return nil
		case j.ID == j.Array.JobID:
			arrayRow = task
		case len(list) < limit:
			list = append(list, task)
		}
	}
	if arrayRow != nil && len(list) < limit {
		list = append(list, arrayRow)
	}
	return list
}
