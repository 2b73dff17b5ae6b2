package admit

import (
	"muster/job"
	"muster/partition/placement"
)

// setCPUs sets a pending job's CPU count from NumCPUs=. As in Slurm the count may exceed what its
// tasks need, and the task count does not change. A count from an earlier update persists until
// NumCPUs= is given again.
func (u *jobUpdate) setCPUs(s *job.Size) {
	before := &u.job.Request.Size
	s.MinCPUs = s.LeastCPUs()
	switch {
	case u.numCPUs > 0:
		s.MinCPUs = u.numCPUs
	case before.MinCPUs > before.LeastCPUs():
		s.MinCPUs = max(s.MinCPUs, before.MinCPUs)
	}
	if limit := u.maxNodeCPUs(); limit > 0 && s.MinCPUs > s.LeastCPUs() { // use enough nodes to hold that many CPUs
		s.MinNodes = max(s.MinNodes, (s.MinCPUs+limit-1)/limit)
	}
}

// maxNodeCPUs returns the CPU count of the largest node in the job's first partition.
func (u *jobUpdate) maxNodeCPUs() uint32 {
	var limit uint32
	if len(u.request.Partitions) == 0 {
		return 0
	}
	if p := u.snap.Partition(u.request.Partitions[0]); p != nil {
		for _, id := range p.Nodes {
			if n := u.snap.Node(id); n != nil {
				h := placement.NewHost(n)
				limit = max(limit, uint32(h.Cores*h.Threads))
			}
		}
	}
	return limit
}
