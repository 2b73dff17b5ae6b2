package state

// maxPurgeBatch is the maximum number of records that one Purge removes, so that purging a huge
// array does not stall other commands. The next Purge continues with the rest.
const purgeBound = 2000

func (c *Purge) apply(m *Machine) Result {
	res := Result{}
	left := purgeBound
	for _, id := range c.Jobs {
		r := m.work.jobs.Get(uint64(id))
		if r == nil {
			continue
		}
		if why := m.keep(r); why != "" {
			res.Skipped = append(res.Skipped, Skip{Job: id, Code: InUse, Text: why})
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
		for _, one := range m.purgeList(r, left) {
			m.remove(one)
			res.Jobs = append(res.Jobs, one.ID)
			left--
		}
		if left == 0 {
			break
		}
	}
	return res
}

// checkPurge returns why a job must stay in memory, or "" if it can be purged.
func (m *Machine) keep(r *jobRow) string {
	first, _ := m.work.OutboxRange()
	use := m.work.ArrayUse(r.Array.JobID)
	switch {
	case !r.Terminal():
		return "the job has not ended"
	case r.Array.JobID != 0 && use.Waiting+use.Active > 0:
		return "other tasks of the array have not ended"
	case r.out >= first:
		return "its record is not in the ledger of all voters yet"
	}
	return ""
}

// purgeableTasks returns up to limit records of the array that r belongs to, with the record that
// carries the array's own ID last. It returns nil if any task's record is still in the outbox.
func (m *Machine) purgeList(r *jobRow, most int) []*jobRow {
	first, _ := m.work.OutboxRange()
	var list []*jobRow
	var own *jobRow
	for j := range m.work.Array(r.Array.JobID) {
		one := m.work.jobs.Get(uint64(j.ID))
		switch {
		case one.out >= first:
			return nil
		case j.ID == j.Array.JobID:
			own = one
		case len(list) < most:
			list = append(list, one)
		}
	}
	if own != nil && len(list) < most {
		list = append(list, own)
	}
	return list
}
