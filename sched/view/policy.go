package view

import (
	"cmp"
	"slices"
	"strings"

	"muster/accounting"
	"muster/job"
	"muster/partition"
	"muster/sched/priority"
)

// In this file, a negative partition index stands for a partition that does not exist.

// Preempts reports whether the cluster has a preemption policy.
func (v *View) Preempts() bool {
	return v.Policy.Preempt.Type != ""
}

// HasGuarantees reports whether any account has a GuaranteedTRES.
func (v *View) HasGuarantees() bool { return v.Capacity != nil }

// MayPreempt reports whether jobs can be preempted, by the policy or by right of a guarantee, or have nodes to give back.
func (v *View) MayPreempt() bool { return v.Preempts() || v.HasGuarantees() || v.HasGrownJobs }

// PreemptsByQOS reports whether the Preempt lists of the QOS select the victims.
func (v *View) PreemptsByQOS() bool {
	return v.Policy.Preempt.Type == partition.PreemptByQOS
}

// ComparesPriorities reports whether any rule of preemption depends on the priorities of jobs.
func (v *View) ComparesPriorities() bool {
	if v.Policy.Preempt.ByPriority || v.Policy.Preempt.Within {
		return true
	}
	return v.Registry != nil && slices.ContainsFunc(v.Registry.QOS, func(q *accounting.QOS) bool { return q.ByPriority || q.Within })
}

// QOS returns the named QOS, or nil.
func (v *View) QOS(name string) *accounting.QOS {
	if v.Registry == nil || name == "" {
		return nil
	}
	return v.Registry.LookupQOS(name)
}

// Tier returns the priority tier of a partition.
func (v *View) Tier(part int) int {
	if part < 0 {
		return 0
	}
	return int(v.Partitions[part].PriorityTier)
}

// PriorityVariesByPartition reports whether a job can have a different priority in each of its
// partitions (slurm.conf(5), PriorityJobFactor).
func (v *View) PriorityVariesByPartition() bool {
	p := &v.Policy.Priority
	return p.Multifactor && (p.Partition > 0 || len(p.TRES) > 0)
}

// PriorityIn returns a job's priority in a partition.
func (v *View) PriorityIn(j *job.Job, part int) uint32 {
	if !v.PriorityVariesByPartition() || part < 0 || len(j.PriorityOffsets) == 0 {
		return j.Priority
	}
	return priority.InPartition(j, v.Partitions[part].Name)
}

// Requester returns the identity by which partitions and advance reservations admit a job. If part
// is negative, it matches any partition.
func (v *View) Requester(j *job.Job, part int) partition.Requester {
	r := partition.Requester{Account: j.Account, QOS: j.QOS}
	if v.Registry != nil {
		r.Accounts = v.Registry
	}
	if j.Owner != nil {
		r.UID = j.Owner.UID
		r.User = j.Owner.User
		r.Groups = j.Owner.GroupNames
	}
	if part >= 0 {
		r.Partition = v.Partitions[part].Name
	}
	return r
}

// Attracts reports whether a job may start in an advance reservation now without being bound to
// it: the reservation is magnetic (scontrol(1), Flags=MAGNETIC), or is one of several that the job
// names. If part is negative, any partition matches.
func (v *View) Attracts(r *partition.Reservation, j *job.Job, part int, now job.Time) bool {
	names := j.Request.Reservation
	wanted := r.HasFlag(partition.FlagMagnetic)
	if names != "" {
		wanted = strings.Contains(names, ",") && slices.Contains(strings.Split(names, ","), r.Name)
	}
	if !wanted || !r.Active(now) || j.Owner == nil {
		return false
	}
	requester := v.Requester(j, part)
	return r.Permits(&requester) || names != "" && r.AcceptsJobsFrom(&requester)
}

// MissesDeadline reports whether a job that starts at start in a partition could run past its
// --deadline.
func (v *View) MissesDeadline(j *job.Job, part int, start job.Time) bool {
	t := &j.Request.Timing
	if t.Deadline == 0 {
		return false
	}
	limit := t.MinLimit
	if limit == 0 {
		limit = t.Limit
	}
	// A limit that comes only from the partition's MaxTime is lowered to meet the deadline.
	if limit == 0 && part >= 0 && v.Partitions[part].DefaultTime != 0 {
		limit = v.Partitions[part].TimeLimitFor(j.Request)
	}
	if limit == job.Unlimited {
		limit = 0
	}
	return start >= t.Deadline || start+Duration(limit) > t.Deadline
}

// StartLimit returns the time limit of a job that starts at start on resources that are free for
// the given time. The partition's MaxTime caps a job that was admitted by its --time-min, and the
// deadline caps every job.
func (v *View) StartLimit(j *job.Job, p *Partition, start job.Time, free job.Minutes) job.Minutes {
	t := &j.Request.Timing
	limit := free
	if t.MinLimit > 0 && p.MaxTime > 0 && !v.QOS(j.QOS).WaivedLimits().Time {
		limit = min(limit, p.MaxTime)
	}
	if t.Deadline == 0 {
		return limit
	}
	return job.Minutes(min(job.Time(limit), max(1, (t.Deadline-start)/Minute)))
}

// ReclaimTerms returns the minimum run time and the grace time, in seconds, of a running job whose resources
// are taken by right of a guarantee.
func (v *View) ReclaimTerms(j *job.Job) (minRunTime, grace uint32) {
	rule := &v.Policy.Preempt
	grace = rule.ReclaimGraceTime
	var partitionQOS *accounting.QOS
	if p := v.PartitionNamed(j.Alloc.Partition); p != nil {
		partitionQOS = v.QOS(p.QOS)
		grace = cmp.Or(p.GraceTime, grace)
	}
	qos := v.QOS(j.QOS)
	if qos != nil {
		grace = cmp.Or(qos.GraceTime, grace)
	}
	return ExemptTime(qos, partitionQOS, max(rule.ReclaimMinRunTime, rule.ExemptTime)), grace
}
