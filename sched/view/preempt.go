package view

import (
	"cmp"
	"slices"

	"muster/accounting"
	"muster/job"
	"muster/partition"
)

// PreemptionOf returns how a running job is preempted: the mode, its exempt time and its grace time,
// both in seconds. registry and the job's partition p may be nil.
func PreemptionOf(policy *partition.Policy, registry *accounting.Registry, j *job.Job, p *partition.Partition) (mode partition.PreemptMode, exempt, grace uint32) {
	var jobQOS, partitionQOS *accounting.QOS
	if registry != nil {
		jobQOS = registry.LookupQOS(j.QOS)
		if p != nil {
			partitionQOS = registry.LookupQOS(p.QOS)
		}
	}
	mode = policy.Preempt.Mode
	if jobQOS != nil && policy.Preempt.Type == partition.PreemptByQOS {
		mode = cmp.Or(jobQOS.PreemptMode, mode)
		grace = jobQOS.GraceTime
	}
	if p != nil && policy.Preempt.Type == partition.PreemptByTier {
		partitionMode, _ := partition.ParsePreemptMode(p.PreemptMode)
		mode = cmp.Or(partitionMode, mode)
		grace = p.GraceTime
	}
	if mode == partition.PreemptSuspend {
		grace = 0 // the job loses no work
	}
	return mode, ExemptTime(jobQOS, partitionQOS, policy.Preempt.ExemptTime), grace
}

// ExemptTime returns the first PreemptExemptTime that is set: that of the partition's QOS, the job's
// QOS, or the cluster. OverPartQOS swaps the first two (sacctmgr(1)).
func ExemptTime(jobQOS, partitionQOS *accounting.QOS, clusterDefault uint32) uint32 {
	order := [...]*accounting.QOS{partitionQOS, jobQOS}
	if jobQOS != nil && jobQOS.Flags.Has(accounting.OverPartQOS) {
		slices.Reverse(order[:])
	}
	for _, qos := range order {
		if qos == nil {
			continue
		}
		if seconds, ok := qos.PreemptExemptTime.Get(); ok {
			return uint32(min(seconds, 1<<31))
		}
	}
	return clusterDefault
}

// HasSparePools reports whether any partition keeps a spare pool.
func (v *View) HasSparePools() bool {
	return slices.ContainsFunc(v.Partitions, func(p Partition) bool { return p.SpareNodes > 0 })
}

// MayUseSparePools reports whether a job in a partition may run on the nodes of spare pools, where
// recoveries preempt it. That holds for health tests, and for jobs that the cluster's policy can
// requeue or cancel. A negative partition index stands for a partition that does not exist.
func (v *View) MayUseSparePools(j *job.Job, part int) bool {
	if j.Request.HealthTest != nil {
		return true
	}
	if part < 0 || !v.Preempts() || j.Het.Leader != 0 || j.Request.Recovery.OnNodeFail.IsInPlace() {
		return false
	}
	p := v.Partitions[part].Partition
	mode, _, _ := PreemptionOf(v.Policy, v.Registry, j, p)
	if mode != partition.PreemptRequeue && mode != partition.PreemptCancel {
		return false
	}
	// The cluster's default mode also applies to jobs that no other job can preempt.
	if !v.PreemptsByQOS() {
		own, _ := partition.ParsePreemptMode(p.PreemptMode)
		return own != partition.PreemptUnset || slices.ContainsFunc(v.Partitions, func(o Partition) bool { return o.PriorityTier > p.PriorityTier })
	}
	qos := v.QOS(j.QOS)
	if qos == nil {
		return false
	}
	if qos.PreemptMode != partition.PreemptUnset {
		return true
	}
	for i := range v.Registry.QOS {
		if slices.Contains(v.Registry.QOS[i].Preempt, qos.Name) {
			return true
		}
	}
	return false
}
