package admit

import (
	"muster/api"
	"muster/job"
)

// setCPUs sets a pending job's CPU count from NumCPUs=. As in Slurm the count may exceed what its
// tasks need, and the task count does not change. A count from an earlier update persists until
// NumCPUs= is given again.
func (u *jobUpdate) setCPUs(s *job.Size) {
	before := &u.old.Request.Size
	s.MinCPUs = s.LeastCPUs()
	switch {
	case u.numCPUs > 0:
		s.MinCPUs = u.numCPUs
	case before.MinCPUs > before.LeastCPUs():
		s.MinCPUs = max(s.MinCPUs, before.MinCPUs)
	}
	if limit, _ := u.countCPUs(&u.request); limit > 0 && s.MinCPUs > s.LeastCPUs() { // use enough nodes to hold that many CPUs
		s.MinNodes = max(s.MinNodes, (s.MinCPUs+limit-1)/limit)
	}
	if !u.callerIsOperator() && s.MinCPUs > before.MinCPUs {
		s.ByAdmin = false // CPUs added by the user are subject to limits again
	}
}

// checkResize applies the rules that only updates have, as in Slurm. The node count may be raised above the task count,
// but the task count may not be lowered below the node count. Only a new job may wait for its partition to get more CPUs.
func (s *submission) checkResize(req *job.Request) error {
	size, before := &req.Size, &s.old.Request.Size
	if size.Tasks != 0 && size.Tasks < size.MinNodes && size.Tasks != before.Tasks {
		return api.Reject(api.ErrInvalid, api.CodeTaskCount)
	}
	if _, total := s.countCPUs(req); len(req.Partitions) > 0 && size.MinCPUs > max(before.MinCPUs, total) {
		return api.Reject(api.ErrInvalid, api.CodePartitionConfig)
	}
	return nil
}

// countCPUs returns the CPUs of the largest node, and of all nodes, in the job's first partition.
func (s *submission) countCPUs(req *job.Request) (largest, total uint32) {
	if len(req.Partitions) == 0 || s.snap.Partition(req.Partitions[0]) == nil {
		return 0, 0
	}
	for _, kind := range s.snap.NodeKinds(s.snap.Partition(req.Partitions[0])) {
		cpus := uint32(kind.Host.Cores * kind.Host.Threads)
		largest = max(largest, cpus)
		total += cpus * uint32(kind.Count)
	}
	return largest, total
}
