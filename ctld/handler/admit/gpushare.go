package admit

import (
	"fmt"
	"math"
	"slices"
	"sort"

	"muster/accounting"
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/sched/fit"
)

// defaultGPUShare sets the most that def_share_per_gpu gives the job. Like the default time limit, that yields to the
// limits of its association and QOS.
func (s *submission) defaultGPUShare(req *job.Request) error {
	var largest job.GPUDefaults
	var partitions []*partition.Partition
	for _, name := range req.Partitions {
		p := s.snap.Partition(name)
		if cores, memory := s.cluster.Policy.GPUShareFor(req, p); p == nil || !cores && !memory {
			continue
		}
		partitions = append(partitions, p)
		for _, kind := range s.snap.NodeKinds(p) {
			h := kind.Host
			if gpus := h.InstalledGPUs(); gpus > 0 {
				largest.CPUs = max(largest.CPUs, uint16(min((int64(h.Cores*h.Threads)+gpus-1)/gpus, math.MaxUint16)))
				memory := h.MemoryForGPUs(s.cluster.Policy.GPUNodeReserves, s.cluster.Policy.SmallJobMemoryPerCPU())
				largest.MemoryMB = max(largest.MemoryMB, uint64((memory+gpus-1)/gpus))
			}
		}
	}
	share := largest
	for _, p := range partitions {
		if s.snap.Rules().Limits && share.MemoryMB > 0 {
			share = s.shareWithinLimits(*req, p, share)
		}
	}
	if share.CPUs < largest.CPUs/2 {
		s.messages = append(s.messages, fmt.Sprintf("the job's limits lower its default CPUs per GPU to %d", max(1, share.CPUs)))
	}
	if share.MemoryMB < largest.MemoryMB/2 {
		s.messages = append(s.messages, fmt.Sprintf("the job's limits lower its default memory per GPU to %d MB", share.MemoryMB))
	}
	req.GRES.MaxShare = share
	return nil
}

// shareWithinLimits lowers a share per GPU until the job's limits allow it in p, also beside jobs with the other GPUs that they allow.
// Where both count toward a limit, it gives up CPUs before memory, whose lack would kill the job.
func (s *submission) shareWithinLimits(req job.Request, p *partition.Partition, share job.GPUDefaults) job.GPUDefaults {
	policy := &s.cluster.Policy
	cores, memory := policy.GPUShareFor(&req, p)
	limitReq := s.limitRequestIn(p.Name, &req, accounting.LimitRequest{Account: s.account, User: s.owner.User, QOS: s.qos})
	req.GRES.MaxShare = job.GPUDefaults{MemoryMB: 1}
	least, fits := s.emptyCluster().Usage(fit.Trial{Request: &req, Partition: p.Name})
	if !fits {
		least = limitReq.Want
	}
	gpus := least.Get(gres.GPUTRES) * uint64(max(1, s.components)) // components must start together under the same limits
	withShare := func(cpus uint16, mb uint64) *accounting.LimitRequest {
		use := least
		if cores {
			use.CPUs = max(use.CPUs, gpus*uint64(cpus))
		}
		if memory {
			use.MemoryMB = max(use.MemoryMB, gpus*mb)
		}
		limitReq.Want = accounting.EnforcedUse(&req, use.BilledIn(p, policy))
		return &limitReq
	}
	rules := s.snap.Rules()
	isRefused := func(r *accounting.LimitRequest) bool { return rules.CheckAlone(r).Refused() }
	for _, exceeds := range []func(*accounting.LimitRequest) bool{isRefused, rules.ExceedsPartOfGPUs} {
		if isTheCause := exceeds(withShare(share.CPUs, share.MemoryMB)) && !exceeds(withShare(0, 1)); isTheCause {
			share.MemoryMB = uint64(sort.Search(int(share.MemoryMB), func(mb int) bool { return exceeds(withShare(0, uint64(mb+1))) }))
			share.CPUs = uint16(sort.Search(int(share.CPUs), func(cpus int) bool { return exceeds(withShare(uint16(cpus+1), share.MemoryMB)) }))
		}
	}
	return share
}

// forgetOneNode undoes preferOneNode, so that an update is checked as the user gave it.
func (s *submission) forgetOneNode(req *job.Request) error {
	req.GRES.FitsOneNode = false
	return nil
}

// preferOneNode applies gres.one_node. The program of a job that names only GPUs runs once, and sees only the GPUs of its
// first node.
func (s *submission) preferOneNode(req *job.Request) error {
	z, p := &req.Size, &req.Placement
	namesNodes := z.MinNodes > 1 || z.MaxNodes > 0 || len(z.NodeCounts) > 0 || len(p.Nodes) > 1 || p.Spread
	namesTasks := z.Tasks > 0 || z.TasksPerNode > 0 || z.TasksPerGPU > 0 || len(req.GRES.PerTask) > 0
	if !s.cluster.Policy.GRES.OneNode || namesNodes || namesTasks || req.GRES.PerJob.Count(gres.GPU) < 2 {
		return nil
	}
	single := *req
	single.GRES.FitsOneNode = true
	req.GRES.FitsOneNode = slices.ContainsFunc(req.Partitions, func(name string) bool {
		t := fit.Trial{Request: &single, Partition: name, Reservation: s.confiningReservation(req)}
		return s.snap.Partition(name) != nil && s.emptyCluster().Nodes(t) == 1 && s.allowsOneNode(&single, name)
	})
	return nil
}

// allowsOneNode reports whether the job's limits, such as those per node, let it run on one node of a partition.
func (s *submission) allowsOneNode(req *job.Request, partition string) bool {
	use, fits := s.emptyCluster().Usage(fit.Trial{Request: req, Partition: partition})
	limitReq := s.limitRequestIn(partition, req, accounting.LimitRequest{Account: s.account, User: s.owner.User, QOS: s.qos})
	limitReq.Want = accounting.EnforcedUse(req, use)
	return fits && !s.snap.Rules().CheckAlone(&limitReq).Refused()
}
