package admit

import (
	"muster/job"
	"muster/partition/placement"
)

// setCPUs makes a waiting job ask for the CPUs of NumCPUs=, also for more than its tasks take;
// it keeps its tasks, as in Slurm. What an earlier update asked for stays until another one.
func (u *jobUpdate) setCPUs(s *job.Size) {
	before := &u.job.Request.Size
	s.MinCPUs = MinCPUs(s)
	switch {
	case u.numCPUs > 0:
		s.MinCPUs = u.numCPUs
	case before.MinCPUs > MinCPUs(before):
		s.MinCPUs = max(s.MinCPUs, before.MinCPUs)
	}
	if most := u.largestNode(); most > 0 && s.MinCPUs > MinCPUs(s) { // on as many nodes as have so many
		s.MinNodes = max(s.MinNodes, (s.MinCPUs+most-1)/most)
	}
}

// largestNode is the most CPUs that a node of the job's first partition has.
func (u *jobUpdate) largestNode() uint32 {
	var most uint32
	if len(u.request.Partitions) == 0 {
		return 0
	}
	if p := u.snap.Partition(u.request.Partitions[0]); p != nil {
		for _, id := range p.Nodes {
			if n := u.snap.Node(id); n != nil {
				h := placement.NewHost(n)
				most = max(most, uint32(h.Cores*h.Threads))
			}
		}
	}
	return most
}
