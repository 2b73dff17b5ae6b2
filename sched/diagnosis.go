package sched

import (
	"maps"
	"slices"

	"muster/job"
	"muster/sched/cycle"
	"muster/sched/fit"
)

var behindOthers = []job.PendingReason{fit.BehindOthers, fit.LacksResources}

// noteShortages determines what a job lacks now, before its own reservation counts as taken.
func (bf *backfiller) noteShortages(j *cycle.Candidate) {
	c := bf.cycle
	if q := j.Queries[j.Stuck]; !c.Budget.SkipReasons && c.Finder.Infeasible(q) == nil {
		c.Finder.Shortages(q)
	}
	if j.HasSeveralPartitions() {
		j.Progress.Eligible = append(j.Progress.Eligible, j)
	}
}

// resourceReasons returns why an eligible job does not fit now. As in Slurm, the first such job in
// a partition waits for Resources, and the others for Priority.
func (bf *backfiller) resourceReasons(j *cycle.Candidate) []job.PendingReason {
	c := bf.cycle
	if c.Budget.SkipReasons {
		return nil
	}
	q := j.Queries[j.Stuck]
	if reasons := c.Finder.Infeasible(q); reasons != nil && j.Reserved == nil {
		if stuck := j.Components[j.Stuck].Job; reasons[0].Unavailable > 0 && stuck.AvoidedNodes() != nil {
			return []job.PendingReason{stuck.RejectionReason()}
		}
		return reasons
	}
	reasons := c.Finder.Shortages(q)
	if reasons[0].Reason == job.ReasonResources {
		if j.HasLaterTasks() && !bf.contended.Has(q.Target.Partition) {
			j.Progress.WaitsFirst = true
		}
		if bf.contended.Has(q.Target.Partition) && (j.Progress == nil || !j.Progress.WaitsFirst) {
			reasons = behindOthers
		}
		bf.contended.Add(q.Target.Partition)
		if j.Reserved != nil {
			if awaited := c.Finder.AwaitedReservation(j.Reserved[0].Query, &j.Reserved[0].Slot); awaited.IsSet() {
				reasons = append([]job.PendingReason{awaited}, reasons...)
			}
		}
	}
	if j.LimitFull && j.Reserved == nil {
		reasons = append(slices.Clip(reasons), cycle.PlannedLimitFull)
	}
	return reasons
}

// leavePending reports a job that remains pending in one of its partitions.
func (bf *backfiller) leavePending(j *cycle.Candidate, reasons []job.PendingReason) {
	c := bf.cycle
	if j.HasLaterTasks() {
		return
	}
	if j.Progress != nil && j.Progress.ReservedTasks > 0 {
		j.Reserved = c.Timetable.ByJob[j.ID()][:1]
	}
	if j.Promise != nil && len(reasons) > 0 && j.Reserved == nil && j.Promise.Old.Partition == bf.partitionName(j) {
		j.NotePromiseLost(reasons[0].Describe(), nil)
	}
	best := j
	if j.HasSeveralPartitions() {
		p := j.Progress
		bf.mergePartition(j, reasons)
		if p.Evaluated < p.Partitions {
			return
		}
		bf.finishPartitions(p, j.Task)
		delete(c.Progress, j.Entry.Index)
		best = p.Best
		reasons = p.Reasons
	}

	d := Diagnosis{Job: j.ID()}
	if best != nil && best.Reserved != nil {
		first := bf.firstReservation(best)
		d.Planned = first[0].Slot.Start
		d.Tentative = first[0].Tentative
		for i := 0; !c.Budget.SkipReasons && i < len(first); i++ {
			d.Nodes = append(d.Nodes, c.View.NodeIDs(first[i].Slot.Nodes)...)
		}
	}
	if !c.Budget.SkipReasons {
		d.Reasons = reasons
		d.Kept = bf.keptAtHorizon(j)
	} else if d.Planned == 0 || c.Budget.Quick {
		return
	}
	bf.plan.Diagnoses = append(bf.plan.Diagnoses, d)
}

// keptAtHorizon returns the devices of a job's open-ended reservation.
func (bf *backfiller) keptAtHorizon(j *cycle.Candidate) (kept []KeptDevices) {
	for _, b := range bf.cycle.Timetable.OpenEnded() {
		if b.Entry.Index != j.Entry.Index {
			continue
		}
		for _, a := range b.Slot.Nodes {
			for k, count := range a.Devices {
				if count > 0 {
					kept = append(kept, KeptDevices{Node: bf.cycle.View.Nodes[a.Candidate].Host.Node.ID, Kind: uint32(k), Count: uint64(count)})
				}
			}
		}
	}
	return kept
}

func (bf *backfiller) partitionName(j *cycle.Candidate) string {
	if j.Classes[0].Index < 0 {
		return ""
	}
	return bf.cycle.View.Partitions[j.Classes[0].Index].Name
}

// firstReservation returns the bookings of a job's earliest planned start.
func (bf *backfiller) firstReservation(j *cycle.Candidate) []*cycle.Booking {
	if !j.IsArray() {
		return j.Reserved
	}
	first := j.Reserved[0]
	for _, b := range bf.cycle.Timetable.ByJob[j.ID()] {
		if b.Slot.Start < first.Slot.Start {
			first = b
		}
	}
	return []*cycle.Booking{first}
}

// Equal reports whether two diagnoses say the same.
func (d *Diagnosis) Equal(o *Diagnosis) bool {
	return d.Job == o.Job && d.Planned == o.Planned && d.Tentative == o.Tentative &&
		slices.Equal(d.Reasons, o.Reasons) && slices.Equal(d.Nodes, o.Nodes) && slices.Equal(d.Kept, o.Kept)
}

// Differences returns the diagnoses in current that old does not have, and the jobs that only old
// mentions. It walks both lists in step, and needs maps only for jobs that moved in the queue.
func Differences(old, current []Diagnosis) (changed []*Diagnosis, gone []job.ID) {
	onlyOld := map[job.ID]*Diagnosis{}
	onlyCurrent := map[job.ID]*Diagnosis{}
	compare := func(was, is *Diagnosis) {
		if !is.Equal(was) {
			changed = append(changed, is)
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
		changed = append(changed, onlyCurrent[id])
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

// DiagnosisOf returns the diagnosis of a job, or nil.
func (p *Plan) DiagnosisOf(id job.ID) *Diagnosis {
	for i := len(p.Diagnoses) - 1; i >= 0; i-- {
		if p.Diagnoses[i].Job == id {
			return &p.Diagnoses[i]
		}
	}
	return nil
}
