package cycle

import (
	"cmp"
	"slices"
	"strings"

	"muster/accounting"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/sched/fit"
	"muster/sched/view"
)

// CheckEligibility returns everything other than free resources that keeps a job from starting,
// the decisive reason first, or nil. It sets j.Queries, j.Tasks and j.LacksQuota.
func (c *State) CheckEligibility(j *Candidate) []job.PendingReason {
	var reasons []job.PendingReason
	isHeld := false
	for i := range j.Components {
		own := c.CheckRules(&j.Components[i], j.Classes[i])
		isHeld = isHeld || len(own) > 0
		if reason := c.Limits.CheckMinimum(&j.Components[i], j.Classes[i]); reason.IsSet() {
			if len(own) == 0 {
				c.Limits.noteWaiting(j.Entry, waitsForLimit, nil)
			}
			own = append(own, reason)
		}
		reasons = JoinReasons(reasons, own)
	}
	if reason := c.Guarantees.CheckBorrowing(j); reason.IsSet() {
		reasons = append(slices.Clip(reasons), reason)
	}
	if j.Pending.Summary.InArray && !c.SetTaskAllowance(j) {
		isHeld = true
		reasons = append(reasons, c.Throttles.Reason(j.Pending))
	}

	unavailable := c.PrepareQueries(j)
	j.LacksQuota = reasons != nil && !isHeld && unavailable == nil
	if reasons == nil || unavailable != nil {
		return JoinReasons(reasons, unavailable)
	}
	// A user who lifts the hold wants to know what the job will wait for next.
	if !c.Budget.SkipReasons && !j.IsHeterogeneous() && j.Queries[0] != nil && j.Pending.Class.Invalid == "" {
		reasons = JoinReasons(reasons, c.Finder.Lacks(j.Queries[0]))
	}
	return reasons
}

// JoinReasons joins lists that may be shared. It copies only if both have elements.
func JoinReasons(a, b []job.PendingReason) []job.PendingReason {
	if len(a) == 0 {
		return slices.Clip(b)
	}
	return append(slices.Clip(a), b...)
}

// SetTaskAllowance sets j.Tasks for a record of an array, and reports whether it is positive.
func (c *State) SetTaskAllowance(j *Candidate) bool {
	pending := 1
	if j.IsArray() {
		pending = j.Pending.Job.Array.Pending.Len()
	}
	j.Tasks = min(pending, c.Throttles.allowance(j.Pending))
	j.Tasks -= j.Progress.TasksDone()
	if j.HasLaterTasks() {
		j.Tasks = min(j.Tasks, int(j.Entry.Tasks))
	}
	return j.Tasks > 0
}

// PrepareQueries sets j.Queries, with nil for a partition that does not exist. It returns the
// reasons for which the job's advance reservations cannot be used.
func (c *State) PrepareQueries(j *Candidate) []job.PendingReason {
	var reasons []job.PendingReason
	j.Queries = j.Queries[:0]
	for i, cp := range j.Classes {
		var r *partition.Reservation
		waits := false
		if cp.special {
			var reason job.PendingReason
			r, reason = c.FindReservation(j.Components[i].Job, int(cp.Index))
			if reason.IsSet() {
				reasons = append(reasons, reason)
			}
			waits = c.WaitsForSwitches(j.Components[i].Job)
		}
		var q *fit.Query
		if cp.Index >= 0 {
			q = c.QueryFor(cp, r, waits)
			if q.Partition.MaxNodes != nil && c.View.QOS(j.Components[i].Job.QOS).WaivedLimits().MaxNodes {
				target := q.Target
				target.WaivesMaxNodes = true
				q = c.queryOfCycle(target)
			}
		}
		j.Queries = append(j.Queries, q)
	}
	if j.Entry.Guaranteed && reasons == nil {
		c.Guarantees.limitRangeToClaim(j)
	}
	return reasons
}

// CheckRules returns the reasons for which a job's own state or its partition holds it.
func (c *State) CheckRules(p *view.PendingJob, cp *ClassPartition) []job.PendingReason {
	reasons := p.Holds(c.Now)
	part := int(cp.Index)
	// Like Slurm, let the deadline of a held job pass.
	if p.Summary.HasDeadline && p.Job.Hold == job.NotHeld && c.View.MissesDeadline(p.Job, part, c.Now) {
		if !slices.Contains(c.Expired, p.Job.ID) {
			c.Expired = append(c.Expired, p.Job.ID)
		}
		reasons = append(reasons, job.ReasonDeadLine.With("it can no longer finish before its deadline"))
	}
	if cp.admitsAll || cp.admitsSome && c.admission.hasAccess(c.View, p, part) {
		return reasons
	}

	if p.Class.Invalid != "" {
		reasons = append(reasons, job.ReasonBadConstraints.With(p.Class.Invalid))
	}
	if part < 0 {
		return append(reasons, job.ReasonPartitionDown.Withf("partition %s does not exist", strings.Join(p.Job.Request.Partitions, ",")))
	}
	return moveBeginTimeBack(JoinReasons(reasons, c.checkPartition(p.Job, part)))
}

func (c *State) checkPartition(j *job.Job, part int) []job.PendingReason {
	var reasons []job.PendingReason
	p := &c.View.Partitions[part]
	if reason := p.StateReason(); reason != job.ReasonNone {
		reasons = append(reasons, reason.Withf("partition %s is not starting jobs", p.Name))
	}
	requester := c.View.Requester(j, -1)
	requester.Waived = c.View.QOS(j.QOS).WaivedLimits()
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

// FindReservation returns the advance reservation that a job asks for, or why it cannot run there
// now. Of several active ones it chooses the oldest, so that the job's promise survives the start
// of another. If none is active, it returns the next along with the reason.
func (c *State) FindReservation(j *job.Job, part int) (*partition.Reservation, job.PendingReason) {
	if j.Request.Reservation == "" {
		return nil, job.PendingReason{}
	}
	names := strings.Split(j.Request.Reservation, ",")
	requester := c.View.Requester(j, part)
	var active, next, denied *partition.Reservation
	for _, r := range c.View.Reservations {
		over := r.End != 0 && r.End <= c.Now && !r.Recurs()
		if over || !slices.Contains(names, r.Name) {
			continue
		}
		// A repaired node in a reservation could otherwise not be tested before the reservation ends.
		if !r.AcceptsJobsFrom(&requester) && j.Request.HealthTest == nil {
			denied = r
			continue
		}
		usable := r.Active(c.Now) || r.HasFlag(partition.FlagFlex)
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

// SwitchWaitEnd returns when a job stops insisting on its --switches limit.
func SwitchWaitEnd(j *job.Job) job.Time {
	return j.Times.Eligible + cmp.Or(job.Time(j.Request.Placement.SwitchWait), defaultSwitchWait)*view.Second
}

// WaitsForSwitches reports whether a job still insists on its --switches limit, and sets the alarm for the end of that.
func (c *State) WaitsForSwitches(j *job.Job) bool {
	if j.Request.Placement.Switches == 0 {
		return false
	}
	c.Alarm.Set(SwitchWaitEnd(j))
	return c.Now < SwitchWaitEnd(j)
}

// CheckPlacingAgain returns the partition of a running job, or why the job would get no nodes there if it were pending.
func (c *State) CheckPlacingAgain(j *job.Job) (part int, reason job.PendingReason) {
	part = c.View.PartitionIndex(j.Alloc.Partition)
	if part < 0 {
		return part, job.ReasonPartitionDown.Withf("partition %s does not exist", j.Alloc.Partition)
	}
	if j.Hold.IsHeld() {
		return part, job.ReasonJobHeldUser.With("it is held, and would not start again")
	}
	if reasons := c.checkPartition(j, part); reasons != nil {
		return part, reasons[0]
	}
	return part, job.PendingReason{}
}

// RequeueQuery returns the query of a running job's next attempt, or why that attempt could not start.
func (c *State) RequeueQuery(j *job.Job) (*fit.Query, job.PendingReason) {
	part, reason := c.CheckPlacingAgain(j)
	if reason.IsSet() {
		return nil, reason
	}
	reservation, reason := c.FindReservation(j, part)
	request := *j.EffectiveRequest()
	request.Licenses = ""                                     // it holds them
	if size := &request.Size; size.MaxNodes > size.MinNodes { // a move must not cost it nodes
		size.MinNodes = max(size.MinNodes, uint32(len(j.Alloc.Workers())))
		size.NodeCounts = slices.DeleteFunc(slices.Clone(size.NodeCounts), func(n uint32) bool { return n < size.MinNodes })
	}
	target := fit.Target{Class: view.NewClass(&request), Partition: part, Reservation: reservation, UsesSparePools: c.View.MayUseSparePools(j, part)}
	return c.Finder.NewQuery(target), reason
}

// PolicyAllowsReservation applies the NoReserve flag and the MinPrioThreshold of sacctmgr(1).
func (c *State) PolicyAllowsReservation(p *view.PendingJob, partition string) bool {
	if qos := c.View.QOS(p.Job.QOS); qos != nil && qos.Flags.Has(accounting.NoReserve) {
		return false
	}
	return c.Limits.Tracker == nil || c.Limits.Tracker.MayReserve(p.Info.Subject, p.Summary.Priority, partition)
}
