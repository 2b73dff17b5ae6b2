package sched

import (
	"maps"
	"slices"

	"muster/job"
	"muster/sched/explain"
	"muster/sched/fit"
)

var (
	behindOthers = []job.PendingReason{explain.BehindOthers, fit.LacksResources}
	plannedLimit = job.ReasonPriority.With("it has no planned start yet, because the planned starts ahead of it exhaust a limit of its association or QOS")
)

// noteShortages determines what a job lacks now, before its own reservation counts as taken.
func (c *cycle) noteShortages(j *candidate) {
	if q := j.queries[j.stuck]; !c.budget.SkipReasons && c.finder.Infeasible(q) == nil {
		c.finder.Shortages(q)
	}
	if j.hasSeveralPartitions() {
		j.progress.eligible = append(j.progress.eligible, j)
	}
}

// resourceReasons returns why an eligible job does not fit now. As in Slurm, the first such job in
// a partition waits for Resources, and the others for Priority.
func (c *cycle) resourceReasons(j *candidate) []job.PendingReason {
	if c.budget.SkipReasons || j.hasLaterTasks() {
		return nil
	}
	q := j.queries[j.stuck]
	if reasons := c.finder.Infeasible(q); reasons != nil && j.reserved == nil {
		if stuck := j.components[j.stuck].Job; reasons[0].Unavailable > 0 && stuck.AvoidedNodes() != nil {
			return []job.PendingReason{stuck.RejectionReason()}
		}
		return reasons
	}
	reasons := c.finder.Shortages(q)
	if reasons[0].Reason == job.ReasonResources {
		if c.contended.Has(q.Target.Partition) {
			reasons = behindOthers
		}
		c.contended.Add(q.Target.Partition)
		if j.reserved != nil {
			if awaited := c.finder.AwaitedReservation(j.reserved[0].query, &j.reserved[0].slot); awaited.IsSet() {
				reasons = append([]job.PendingReason{awaited}, reasons...)
			}
		}
	}
	if j.limitFull && j.reserved == nil {
		reasons = append(slices.Clip(reasons), plannedLimit)
	}
	return reasons
}

// leavePending reports a job that remains pending in one of its partitions.
func (c *cycle) leavePending(j *candidate, reasons []job.PendingReason) {
	if j.hasLaterTasks() {
		return
	}
	if j.progress != nil && j.progress.reservedTasks > 0 {
		j.reserved = c.timetable.byJob[j.id()][:1]
	}
	if j.promise != nil && len(reasons) > 0 && j.reserved == nil && j.promise.old.Partition == c.partitionName(j) {
		j.notePromiseLost(reasons[0].Describe(), nil)
	}
	best := j
	if j.hasSeveralPartitions() {
		p := j.progress
		c.mergePartition(j, reasons)
		if p.evaluated < p.partitions {
			return
		}
		c.finishPartitions(p, j.task)
		delete(c.progress, j.entry.Index)
		best = p.best
		reasons = p.reasons
	}

	d := Diagnosis{Job: j.id()}
	if best != nil && best.reserved != nil {
		first := c.firstReservation(best)
		d.Planned = first[0].slot.Start
		d.Tentative = first[0].tentative
		for i := 0; !c.budget.SkipReasons && i < len(first); i++ {
			d.Nodes = append(d.Nodes, c.view.NodeIDs(first[i].slot.Nodes)...)
		}
	}
	if !c.budget.SkipReasons {
		d.Reasons = reasons
	} else if d.Planned == 0 || c.budget.Quick {
		return
	}
	c.plan.Diagnoses = append(c.plan.Diagnoses, d)
}

func (c *cycle) partitionName(j *candidate) string {
	if j.classes[0].index < 0 {
		return ""
	}
	return c.view.Partitions[j.classes[0].index].Name
}

// firstReservation returns the bookings of a job's earliest planned start.
func (c *cycle) firstReservation(j *candidate) []*booking {
	if !j.isArray() {
		return j.reserved
	}
	first := j.reserved[0]
	for _, b := range c.timetable.byJob[j.id()] {
		if b.slot.Start < first.slot.Start {
			first = b
		}
	}
	return []*booking{first}
}

// Equal reports whether two diagnoses say the same.
func (d *Diagnosis) Equal(o *Diagnosis) bool {
	return d.Job == o.Job && d.Planned == o.Planned && d.Tentative == o.Tentative && slices.Equal(d.Reasons, o.Reasons) && slices.Equal(d.Nodes, o.Nodes)
}

// Differences returns the diagnoses in current that old does not have, and the jobs that only old
// mentions. It walks both lists in step, and needs maps only for jobs that moved in the queue.
func Differences(old, current []Diagnosis) (changed []Diagnosis, gone []job.ID) {
	onlyOld := map[job.ID]*Diagnosis{}
	onlyCurrent := map[job.ID]*Diagnosis{}
	compare := func(was, is *Diagnosis) {
		if !is.Equal(was) {
			changed = append(changed, *is)
		}
	}
	for len(old)+len(current) > 0 {
		switch {
		case len(old) > 0 && len(current) > 0 && old[0].Job == current[0].Job:
			compare(&old[0], &current[0])
			old = old[1:]
			current = current[1:]
		case len(current) > 0 && onlyOld[current[0].Job] != nil:
			compare(onlyOld[current[0].Job], &current[0])
			delete(onlyOld, current[0].Job)
			current = current[1:]
		case len(old) > 0 && onlyCurrent[old[0].Job] != nil:
			compare(&old[0], onlyCurrent[old[0].Job])
			delete(onlyCurrent, old[0].Job)
			old = old[1:]
		default:
			old = moveFirst(old, onlyOld)
			current = moveFirst(current, onlyCurrent)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(onlyCurrent)) {
		changed = append(changed, *onlyCurrent[id])
	}
	return changed, slices.Sorted(maps.Keys(onlyOld))
}

// moveFirst moves the first diagnosis of a list, if there is one, into a map.
func moveFirst(list []Diagnosis, to map[job.ID]*Diagnosis) []Diagnosis {
	if len(list) == 0 {
		return nil
	}
	to[list[0].Job] = &list[0]
	return list[1:]
}

// Standing returns the diagnoses that hold after the plan: its own and, if it was truncated, the
// earlier ones of the jobs that it did not reach and that are still pending.
func (p *Plan) Standing(earlier []Diagnosis, isPending func(job.ID) bool) []Diagnosis {
	if !p.Truncated {
		return p.Diagnoses
	}
	_, unreached := Differences(earlier, p.Diagnoses)
	all := slices.Clone(p.Diagnoses)
	for _, d := range earlier {
		if _, found := slices.BinarySearch(unreached, d.Job); found && isPending(d.Job) {
			all = append(all, d)
		}
	}
	return all
}
