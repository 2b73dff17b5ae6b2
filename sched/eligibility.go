package sched

import (
	"cmp"
	"slices"
	"strings"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/sched/fit"
	"muster/sched/view"
)

// checkEligibility returns everything other than free resources that keeps a job from starting,
// the decisive reason first, or nil. It sets j.queries, j.tasks and j.lacksQuota.
func (c *cycle) checkEligibility(j *candidate) []job.PendingReason {
	var reasons []job.PendingReason
	isHeld := false
	for i := range j.components {
		own := c.checkRules(&j.components[i], j.classes[i])
		isHeld = isHeld || len(own) > 0
		if reason := c.limits.checkMinimum(&j.components[i], j.classes[i]); reason.IsSet() {
			if len(own) == 0 {
				c.limits.noteWaiting(j.entry, waitsForLimit, nil)
			}
			own = append(own, reason)
		}
		reasons = concat(reasons, own)
	}
	if reason := c.checkBorrowing(j); reason.IsSet() {
		reasons = append(slices.Clip(reasons), reason)
	}
	if j.pending.Summary.InArray && !c.setTaskAllowance(j) {
		isHeld = true
		reasons = append(reasons, c.throttles.reason(j.pending))
	}

	unavailable := c.prepareQueries(j)
	j.lacksQuota = reasons != nil && !isHeld && unavailable == nil
	if reasons == nil || unavailable != nil {
		return concat(reasons, unavailable)
	}
	// A user who lifts the hold wants to know what the job will wait for next.
	if !c.budget.SkipReasons && !j.isHeterogeneous() && j.queries[0] != nil && j.pending.Class.Invalid == "" {
		reasons = concat(reasons, c.finder.Lacks(j.queries[0]))
	}
	return reasons
}

// concat joins lists that may be shared. It copies only if both have elements.
func concat(a, b []job.PendingReason) []job.PendingReason {
	if len(a) == 0 {
		return slices.Clip(b)
	}
	return append(slices.Clip(a), b...)
}

// setTaskAllowance sets j.tasks for a record of an array, and reports whether it is positive.
func (c *cycle) setTaskAllowance(j *candidate) bool {
	pending := 1
	if j.isArray() {
		pending = j.pending.Job.Array.Pending.Len()
	}
	j.tasks = min(pending, c.throttles.allowance(j.pending))
	j.tasks -= j.progress.tasksDone()
	if j.hasLaterTasks() {
		j.tasks = min(j.tasks, int(j.entry.Tasks))
	}
	return j.tasks > 0
}

// prepareQueries sets j.queries, with nil for a partition that does not exist. It returns the
// reasons for which the job's advance reservations cannot be used.
func (c *cycle) prepareQueries(j *candidate) []job.PendingReason {
	var reasons []job.PendingReason
	j.queries = j.queries[:0]
	for i, cp := range j.classes {
		var r *partition.Reservation
		waits := false
		if cp.special {
			var reason job.PendingReason
			r, reason = c.findReservation(j.components[i].Job, int(cp.index))
			if reason.IsSet() {
				reasons = append(reasons, reason)
			}
			waits = c.waitsForSwitches(j.components[i].Job)
		}
		var q *fit.Query
		if cp.index >= 0 {
			q = c.queryFor(cp, r, waits)
			if q.Partition.MaxNodes != nil && c.view.QOS(j.components[i].Job.QOS).WaivedLimits().MaxNodes {
				target := q.Target
				target.WaivesMaxNodes = true
				q = c.queryOfCycle(target)
			}
		}
		j.queries = append(j.queries, q)
	}
	if j.entry.Guaranteed && reasons == nil {
		c.limitRangeToClaim(j)
	}
	return reasons
}

// checkRules returns the reasons for which a job's own state or its partition holds it.
func (c *cycle) checkRules(p *view.PendingJob, cp *classPartition) []job.PendingReason {
	reasons := p.Holds(c.now)
	part := int(cp.index)
	// Like Slurm, let the deadline of a held job pass.
	if p.Summary.HasDeadline && p.Job.Hold == job.NotHeld && c.view.MissesDeadline(p.Job, part, c.now) {
		if !slices.Contains(c.plan.Expired, p.Job.ID) {
			c.plan.Expired = append(c.plan.Expired, p.Job.ID)
		}
		reasons = append(reasons, job.ReasonDeadLine.With("it can no longer finish before its deadline"))
	}
	if cp.admitsAll || cp.admitsSome && c.admission.hasAccess(c.view, p, part) {
		return reasons
	}

	if p.Class.Invalid != "" {
		reasons = append(reasons, job.ReasonBadConstraints.With(p.Class.Invalid))
	}
	if part < 0 {
		return append(reasons, job.ReasonPartitionDown.Withf("partition %s does not exist", strings.Join(p.Job.Request.Partitions, ",")))
	}
	return moveBeginTimeBack(concat(reasons, c.checkPartition(p.Job, part)))
}

func (c *cycle) checkPartition(j *job.Job, part int) []job.PendingReason {
	var reasons []job.PendingReason
	p := &c.view.Partitions[part]
	if reason := p.StateReason(); reason != job.ReasonNone {
		reasons = append(reasons, reason.Withf("partition %s is not starting jobs", p.Name))
	}
	requester := c.view.Requester(j, -1)
	requester.Waived = c.view.QOS(j.QOS).WaivedLimits()
	if reason, detail := p.CheckJob(j.Request, &requester); reason != job.ReasonNone {
		if reason == job.ReasonPartitionNodeLimit && len(p.Nodes) == 0 {
			reason = job.ReasonPartitionConfig // as in Slurm
		}
		reasons = append(reasons, reason.With(detail))
	}
	return reasons
}

// moveBeginTimeBack puts the partition's reasons before the begin time, as Slurm does: a user
// should not wait for the hour only to learn that the partition is down.
func moveBeginTimeBack(reasons []job.PendingReason) []job.PendingReason {
	begin := slices.IndexFunc(reasons, func(r job.PendingReason) bool { return r.Reason == job.ReasonBeginTime })
	for last := len(reasons) - 1; begin >= 0 && last > begin; last-- {
		switch reasons[last].Reason {
		case job.ReasonPartitionDown, job.ReasonPartitionInactive, job.ReasonPartitionConfig, job.ReasonPartitionNodeLimit:
			return slices.Concat(reasons[:begin], reasons[begin+1:last+1], reasons[begin:begin+1], reasons[last+1:])
		}
	}
	return reasons
}

// admissionCache remembers which subjects have access to each restricted partition.
type admissionCache struct {
	subjects []bitset.Set // by partition
}

func (a *admissionCache) hasAccess(v *view.View, p *view.PendingJob, part int) bool {
	if a.subjects == nil {
		a.subjects = make([]bitset.Set, len(v.Partitions))
	}
	subject := int(p.Summary.Subject)
	if a.subjects[part].Has(subject) {
		return true
	}
	target := &v.Partitions[part]
	requester := v.Requester(p.Job, -1)
	if reason, _ := target.CheckAccess(&requester); reason != job.ReasonNone {
		return false
	}
	// Groups and the UID are not part of the subject, and the leader updates the groups job by job.
	dependsOnJob := requester.UID == 0 || len(target.AllowGroups) > 0 || target.DisableRoot
	if subject != 0 && !dependsOnJob {
		a.subjects[part].Add(subject)
	}
	return true
}

// findReservation returns the advance reservation that a job asks for, or why it cannot run there
// now. Of several active ones it chooses the oldest, so that the job's promise survives the start
// of another. If none is active, it returns the next along with the reason.
func (c *cycle) findReservation(j *job.Job, part int) (*partition.Reservation, job.PendingReason) {
	if j.Request.Reservation == "" {
		return nil, job.PendingReason{}
	}
	names := strings.Split(j.Request.Reservation, ",")
	requester := c.view.Requester(j, part)
	var active, next, denied *partition.Reservation
	for _, r := range c.view.Reservations {
		over := r.End != 0 && r.End <= c.now && !r.Recurs()
		if over || !slices.Contains(names, r.Name) {
			continue
		}
		// A repaired node in a reservation could otherwise not be tested before the reservation ends.
		if !r.AcceptsJobsFrom(&requester) && j.Request.HealthTest == nil {
			denied = r
			continue
		}
		usable := r.Active(c.now) || r.HasFlag(partition.FlagFlex)
		if usable && (active == nil || r.Start < active.Start) {
			active = r
		}
		if next == nil || r.Start < next.Start {
			next = r
		}
	}
	switch {
	case active != nil:
		return active, job.PendingReason{}
	case next != nil:
		return next, job.ReasonReservation.Withf("reservation %s has not started", next.Name)
	case denied != nil && denied.NeedsGroupsOf(&requester):
		return nil, job.ReasonSystemFailure.With(partition.GroupsUnknown(requester.User))
	case denied != nil:
		return nil, job.ReasonReservationInvalid.Withf("it may not use reservation %s", denied.Name)
	}
	return nil, job.ReasonReservationDeleted.Withf("reservation %s no longer exists", j.Request.Reservation)
}

// defaultSwitchWait is how many seconds a job waits for its --switches limit if it names no time
// (slurm.conf(5), max_switch_wait).
const defaultSwitchWait = 300

// switchWaitEnd returns when a job stops insisting on its --switches limit.
func switchWaitEnd(j *job.Job) job.Time {
	return j.Times.Eligible + cmp.Or(job.Time(j.Request.Placement.SwitchWait), defaultSwitchWait)*view.Second
}

func (c *cycle) waitsForSwitches(j *job.Job) bool {
	if j.Request.Placement.Switches == 0 {
		return false
	}
	c.alarm.set(switchWaitEnd(j))
	return c.now < switchWaitEnd(j)
}
