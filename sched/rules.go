package sched

import (
	"fmt"
	"slices"
	"strings"

	"muster/accounting"
	"muster/job"
	"muster/partition"
	"muster/sched/limits"
)

// rules lists everything but resources that holds a waiting job, the binding
// reason first; nil lets it go on.
func (c *cycle) rules(w *PendingJob, part int) []PendingReason {
	whys := c.rulesButLimits(w, part)
	if part < 0 {
		return whys
	}
	p := &c.view.Partitions[part]
	if why := c.barred(w, p.Partition, p.TimeLimitFor(w.Job.Request)); why.Reason != job.ReasonNone {
		if whys = append(whys, why); len(whys) == 1 {
			c.waitsUnderLimits(true, nil)
		}
	}
	return whys
}

// rulesButLimits is rules without the limits of accounts and QOS.
func (c *cycle) rulesButLimits(w *PendingJob, part int) []PendingReason {
	j := w.Job
	whys := w.own(c.now)
	if (w.Info == nil || w.Info.Due) && j.Hold == job.NotHeld && c.view.late(j, part, c.now) { // Slurm does not look at held ones
		if !slices.Contains(c.plan.Expired, j.ID) { // a job is looked at in each of its partitions
			c.plan.Expired = append(c.plan.Expired, j.ID)
		}
		whys = append(whys, PendingReason{job.ReasonDeadLine, "it can no longer finish before its deadline"})
	}
	if w.Class.Bad != "" {
		whys = append(whys, PendingReason{job.ReasonBadConstraints, w.Class.Bad})
	}
	if part < 0 {
		return append(whys, PendingReason{job.ReasonPartitionDown, fmt.Sprintf("partition %s does not exist", strings.Join(j.Request.Partitions, ","))})
	}
	p := &c.view.Partitions[part]
	if !c.shapeOf(w.Class).opens(part) {
		whys = c.closedTo(whys, j, p)
	}
	return beginBehindPartition(whys)
}

// barred tells why the limits of accounts and QOS keep a job from starting in a partition,
// wherever that would be.
func (c *cycle) barred(w *PendingJob, p *partition.Partition, limit job.Minutes) PendingReason {
	if c.ledger == nil {
		return PendingReason{}
	}
	if k := w.Info; k != nil {
		if k.AnyWall {
			limit = 0
		}
		return c.checkMinimum(w, k.Subject, k.Least, p, limit)
	}
	if w.Job.Request.Timing.ByAdmin {
		limit = 0
	}
	payer := limits.SubjectOf(w.Job)
	return c.checkMinimum(w, &payer, limits.MinimumUsage(w.Job), p, limit)
}

// billingKey identifies the jobs that have the same minimum billing.
type billingKey struct {
	class     *Class
	partition *partition.Partition
}

// checkMinimum checks a job's minimum usage against its limits. Billing depends on the partition,
// so it is added here, and only if it is limited.
func (c *cycle) checkMinimum(w *PendingJob, subject *limits.Subject, usage accounting.InUse, p *partition.Partition, limit job.Minutes) PendingReason {
	if c.ledger.LimitsBilling(subject, p.Name) {
		key := billingKey{w.Class, p}
		billing, cached := c.minBilling[key]
		if !cached {
			billing = accounting.MinRequested(w.Class.Request, p, c.view.Policy).Billing
			put(&c.minBilling, key, billing)
		}
		usage.Billing = billing
	}
	return PendingReason(c.ledger.CheckMinimum(subject, &usage, p.Name, limit))
}

// closedTo adds what keeps a job out of a partition that does not let in all who ask for
// the same.
func (c *cycle) closedTo(whys []PendingReason, j *job.Job, p *Partition) []PendingReason {
	if r := p.StateReason(); r != job.ReasonNone {
		whys = append(whys, PendingReason{r, fmt.Sprintf("partition %s is not starting jobs", p.Name)})
	}
	if j.Request.Placement.Sharing == job.ExclusiveTopo && c.networkOf(p) == nil {
		whys = append(whys, PendingReason{job.ReasonBadConstraints, fmt.Sprintf("--exclusive=topo requires a topology, but partition %s has none", p.Name)})
	}
	who := c.view.askerOf(j)
	who.Waived = c.view.qosOf(j).WaivedLimits()
	if r, detail := p.CheckJob(j.Request, &who); r != job.ReasonNone {
		whys = append(whys, PendingReason{r, detail})
	}
	return whys
}

// askerOf is who asks for a job, as partitions and reservations look at it.
func (v *View) askerOf(j *job.Job) partition.Requester {
	who := partition.Requester{Account: j.Account, QOS: j.QOS}
	if v.Registry != nil {
		who.Accounts = v.Registry
	}
	if j.Owner != nil {
		who.UID, who.User, who.Groups = j.Owner.UID, j.Owner.User, j.Owner.GroupNames
	}
	return who
}

// requesterIn returns a job's requester in the partition with the given index, or in any partition
// if that is negative.
func (v *View) requesterIn(j *job.Job, part int) partition.Requester {
	requester := v.askerOf(j)
	if part >= 0 {
		requester.Partition = v.Partitions[part].Name
	}
	return requester
}

// beginBehindPartition puts the begin time behind what the partition says, as Slurm
// does: a user should not wait for the hour only to learn that the partition is down.
func beginBehindPartition(whys []PendingReason) []PendingReason {
	begin := slices.IndexFunc(whys, func(w PendingReason) bool { return w.Reason == job.ReasonBeginTime })
	if begin < 0 {
		return whys
	}
	for at := len(whys) - 1; at > begin; at-- {
		switch whys[at].Reason {
		case job.ReasonPartitionDown, job.ReasonPartitionInactive, job.ReasonPartitionConfig, job.ReasonPartitionNodeLimit:
			why := whys[begin]
			copy(whys[begin:at], whys[begin+1:at+1])
			whys[at] = why
			return whys
		}
	}
	return whys
}

// own lists what holds a job by itself: a hold, dependencies, its begin time, and
// an earlier attempt that is not cleaned up.
func own(j *job.Job, now job.Time) []PendingReason {
	var whys []PendingReason
	switch {
	case j.Hold != job.NotHeld && j.Reason != job.ReasonNone && j.Detail != "":
		whys = append(whys, PendingReason{j.Reason, j.Detail}) // held for what happened to it
	case j.Hold == job.HeldByUser:
		whys = append(whys, PendingReason{job.ReasonJobHeldUser, "held by its owner; release it with scontrol release"})
	case j.Hold == job.HeldByAdmin, j.Priority == 0:
		whys = append(whys, PendingReason{job.ReasonJobHeldAdmin, "held by an administrator"})
	}
	if why := dependency(j); why.Reason != job.ReasonNone {
		whys = append(whys, why)
	}
	if j.Request.Timing.Begin > now {
		whys = append(whys, PendingReason{job.ReasonBeginTime, "its begin time has not been reached"})
	}
	if j.Flags&job.Completing != 0 {
		whys = append(whys, PendingReason{job.ReasonCleaning, "its previous attempt is still being cleaned up"})
	}
	if len(whys) == 0 && (j.Times.Eligible == 0 || j.Times.Eligible > now) { // state starts no other
		why := PendingReason{j.Reason, "it is not eligible to run yet"}
		if why.Reason == job.ReasonNone {
			why.Reason = job.ReasonBeginTime
		}
		whys = append(whys, why)
	}
	return whys
}

// dependency judges the conditions of a job as state has marked them.
func dependency(j *job.Job) PendingReason {
	var open, failed, met int
	on := job.ID(0)
	for _, d := range j.Deps {
		switch d.State {
		case job.DependFailed:
			failed++
		case job.DependFulfilled:
			met++
		default:
			if open++; on == 0 {
				on = d.On
			}
		}
	}
	switch {
	case len(j.Deps) == met, j.AnyDep && met > 0:
		return PendingReason{}
	case failed > 0 && !j.AnyDep, failed == len(j.Deps):
		return PendingReason{job.ReasonDependencyNeverSatisfied, "a job that it depends on did not end in the required state"}
	case on == 0:
		return PendingReason{job.ReasonDependency, "another job with the same name and user must finish first"}
	}
	return PendingReason{job.ReasonDependency, fmt.Sprintf("waiting for %d of %d dependencies, the first on job %d", open, len(j.Deps), on)}
}

// late tells whether a job would pass its deadline if it started at some time.
func (v *View) late(j *job.Job, part int, start job.Time) bool {
	t := &j.Request.Timing
	if t.Deadline == 0 {
		return false
	}
	limit := t.MinLimit
	if limit == 0 {
		limit = t.Limit
	}
	if limit == 0 && part >= 0 && v.Partitions[part].DefaultTime != 0 { // MaxTime alone gives way to the deadline
		limit = v.Partitions[part].TimeLimitFor(j.Request)
	}
	return limit != job.Unlimited && start+job.Time(limit)*60000 > t.Deadline || start >= t.Deadline
}

// startLimit is the time limit of a job that starts in a partition, where it has room for so long.
// One that the partition let in by its --time-min gets no more than MaxTime.
func (v *View) startLimit(j *job.Job, p *Partition, start job.Time, room job.Minutes) job.Minutes {
	if j.Request.Timing.MinLimit > 0 && p.MaxTime > 0 && !v.qosOf(j).WaivedLimits().Time {
		room = min(room, p.MaxTime)
	}
	return byDeadline(j, start, room)
}

// byDeadline lowers the limit of a job that starts now so that it ends by its deadline. That leaves
// it the least time that it asks for, or it would be late.
func byDeadline(j *job.Job, now job.Time, limit job.Minutes) job.Minutes {
	deadline := j.Request.Timing.Deadline
	if deadline == 0 {
		return limit
	}
	return job.Minutes(min(job.Time(limit), max(1, (deadline-now)/60000)))
}

// reservation finds the reservation that a job asks for: of several that are active the one that began
// first, so that its promise stands when another begins; else the next to come.
func (c *cycle) reservation(j *job.Job, part int) (*partition.Reservation, []PendingReason) {
	if j.Request.Reservation == "" {
		return nil, nil
	}
	names := strings.Split(j.Request.Reservation, ",")
	var active, next *partition.Reservation
	denied := ""
	for _, r := range c.view.Reservations {
		if !slices.Contains(names, r.Name) || r.End != 0 && r.End <= c.now && !r.Recurs() {
			continue
		}
		if who := c.view.requesterIn(j, part); !r.AcceptsJobsFrom(&who) {
			denied = r.Name
			continue
		}
		if (r.Active(c.now) || r.HasFlag(partition.FlagFlex)) && (active == nil || r.Start < active.Start) {
			active = r
		}
		if next == nil || r.Start < next.Start {
			next = r
		}
	}
	switch {
	case active != nil:
		return active, nil
	case next != nil:
		return next, []PendingReason{{job.ReasonReservation, fmt.Sprintf("reservation %s has not started", next.Name)}}
	case denied != "":
		return nil, []PendingReason{{job.ReasonReservationInvalid, fmt.Sprintf("it may not use reservation %s", denied)}}
	}
	return nil, []PendingReason{{job.ReasonReservationDeleted, fmt.Sprintf("reservation %s no longer exists", j.Request.Reservation)}}
}
