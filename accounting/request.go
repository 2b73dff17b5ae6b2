package accounting

import (
	"muster/gres"
	"muster/job"
	"muster/partition"
)

// MinRequestedAnywhere returns a lower bound on the CPUs, nodes and GRES of a job, including its spare
// nodes, that holds in every partition.
func MinRequestedAnywhere(q *job.Request) InUse {
	q = q.WithSpares()
	nodes := q.Size.LeastNodes()
	u := InUse{CPUs: uint64(max(1, q.Size.MinCPUs)), Nodes: uint64(nodes)}
	for _, it := range q.GRESOn(nodes) {
		u.Others = u.Others.PlusGRES(it.Name, it.Type, it.Count)
	}
	return u
}

// MinRequested returns a lower bound on a job's resources and billing in partition p, derived from
// its request and the defaults before placement. p is nil if the partition does not exist. A job that
// asks for all memory of its nodes has a MemoryMB of 0; see Policy.GrantsAllMemory.
func MinRequested(q *job.Request, p *partition.Partition, pol *partition.Policy) InUse {
	u := MinRequestedAnywhere(q)
	u.Submitted = 1
	if licenses, err := partition.ParseLicenses(q.Licenses); err == nil && !licenses.Any {
		for _, l := range licenses.List {
			u.Others = u.Others.With("license/"+l.Name, uint64(l.Count))
		}
	}
	gpus := u.Get(gres.GPUTRES)
	u.CPUs = max(u.CPUs, gpus*uint64(pol.CPUsPerGPUFor(q, p)))
	switch m := pol.MemoryFor(q, p); m.Per {
	case job.MemoryPerNode:
		u.MemoryMB = m.MB * u.Nodes
	case job.MemoryPerCPU:
		u.MemoryMB = m.MB * u.CPUs
	case job.MemoryPerGPU:
		u.MemoryMB = m.MB * gpus
	}
	return u.BilledIn(p, pol)
}

// BilledIn returns u with the billing of its other resources in partition p, which may be nil.
func (u InUse) BilledIn(p *partition.Partition, pol *partition.Policy) InUse {
	u.Billing = u.CPUs
	if p != nil && len(p.Billing) > 0 {
		u.Billing = weightedBilling(&u, p.Billing, pol.Priority.Billing).Seconds()
	}
	return u
}
