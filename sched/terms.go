package sched

import (
	"cmp"

	"muster/accounting"
	"muster/job"
	"muster/partition"
)

// preemption is what the cluster, the QOS and the partition say of a running job:
// what happens to it, and for how many seconds it is exempt and warned.
func (v *View) preemption(j *job.Job, part int) (mode partition.PreemptMode, exempt, grace uint32) {
	var p *partition.Partition
	if part >= 0 {
		p = v.Partitions[part].Partition
	}
	return PreemptionOf(v.Policy, v.Registry, j, p)
}

// PreemptionOf is View.preemption for those who have no view. The book and the job's partition may be nil.
func PreemptionOf(policy *partition.Policy, book *accounting.Registry, j *job.Job, p *partition.Partition) (mode partition.PreemptMode, exempt, grace uint32) {
	var own, ofPartition *accounting.QOS
	if book != nil {
		if own = book.LookupQOS(j.QOS); p != nil {
			ofPartition = book.LookupQOS(p.QOS)
		}
	}
	mode = policy.Preempt.Mode
	if own != nil && policy.Preempt.Type == partition.PreemptByQOS {
		mode, grace = cmp.Or(own.PreemptMode, mode), own.GraceTime
	}
	if p != nil && policy.Preempt.Type == partition.PreemptByTier {
		named, _ := partition.ParsePreemptMode(p.PreemptMode)
		mode, grace = cmp.Or(named, mode), p.GraceTime
	}
	if mode == partition.PreemptSuspend {
		grace = 0 // it loses nothing
	}
	return mode, exemptTime(own, ofPartition, policy.Preempt.ExemptTime), grace
}

// exemptTime is the first that is set: of the partition's QOS, of the job's (the other way round with
// OverPartQOS), of the cluster (sacctmgr(1), PreemptExemptTime).
func exemptTime(own, ofPartition *accounting.QOS, ofCluster uint32) uint32 {
	order := [2]*accounting.QOS{ofPartition, own}
	if own != nil && own.Flags.Has(accounting.OverPartQOS) {
		order = [2]*accounting.QOS{own, ofPartition}
	}
	for _, q := range order {
		if q == nil {
			continue
		}
		if n, ok := q.PreemptExemptTime.Get(); ok {
			return uint32(min(n, 1<<31))
		}
	}
	return ofCluster
}
