package accounting

import (
	"muster/job"
	"muster/partition"
)

// MinRequested returns a lower bound on a job's resources and billing in partition p, derived from
// its request and the defaults before placement. p is nil if the partition does not exist.
func MinRequested(q *job.Request, p *partition.Partition, pol *partition.Policy) InUse {
	q = q.WithSpares()
	u := InUse{Submitted: 1, CPUs: uint64(q.Size.MinCPUs), Nodes: uint64(max(1, q.Size.MinNodes))}
	u.Others = MinRequestedGRES(q, u.Nodes)
	if licenses, err := partition.ParseLicenses(q.Licenses); err == nil && !licenses.Any {
		for _, l := range licenses.List {
			u.Others = u.Others.With("license/"+l.Name, uint64(l.Count))
		}
	}
	gpus := u.Get("gres/gpu")
	u.CPUs = max(u.CPUs, gpus*uint64(pol.CPUsPerGPUFor(q, p)))
	switch m := pol.MemoryFor(q, p); m.Per {
	case job.MemoryPerNode:
		u.MemoryMB = m.MB * u.Nodes
	case job.MemoryPerCPU:
		u.MemoryMB = m.MB * u.CPUs
	case job.MemoryPerGPU:
		u.MemoryMB = m.MB * gpus
	}
	u.Billing = u.CPUs
	if p != nil && len(p.Billing) > 0 {
		u.Billing = weightedBilling(&u, p.Billing, pol.Priority.Billing).Seconds()
	}
	return u
}
