package state

import "muster/partition"

// PowerTimers returns the power timers of node n. A value set for the node takes precedence over
// the highest value among its partitions, which in turn overrides the cluster's value
// (slurm.conf(5), SuspendTime).
func (s *Snapshot) PowerTimers(n *partition.Node) partition.PowerTimers {
	var highest partition.PartitionPower
	for _, p := range s.partitions {
		if p.members.Has(int(n.ID)) {
			highest.SuspendTime = higher(highest.SuspendTime, p.Power.SuspendTime)
			highest.SuspendTimeout = higher(highest.SuspendTimeout, p.Power.SuspendTimeout)
			highest.ResumeTimeout = higher(highest.ResumeTimeout, p.Power.ResumeTimeout)
		}
	}
	defaults := s.cluster.Power.Timers
	return partition.PowerTimers{
		SuspendTime:    valueOr(n.SuspendTime, valueOr(highest.SuspendTime, defaults.SuspendTime)),
		SuspendTimeout: valueOr(highest.SuspendTimeout, defaults.SuspendTimeout),
		ResumeTimeout:  valueOr(highest.ResumeTimeout, defaults.ResumeTimeout),
	}
}

// higher returns the higher of two optional values.
func higher(a, b *uint32) *uint32 {
	if a == nil || b != nil && *b > *a {
		return b
	}
	return a
}

func valueOr(value *uint32, fallback uint32) uint32 {
	if value == nil {
		return fallback
	}
	return *value
}
