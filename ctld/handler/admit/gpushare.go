package admit

import (
	"fmt"
	"math"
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
				largest.MemoryMB = max(largest.MemoryMB, uint64((h.Total().MemoryMB+gpus-1)/gpus))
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

// shareWithinLimits lowers a share per GPU until the job's limits allow it in p. Where both count toward a limit, it gives
// up CPUs before memory, whose lack would kill the job.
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
	exceeds := func(cpus uint16, mb uint64) bool {
		use := least
		if cores {
			use.CPUs = max(use.CPUs, gpus*uint64(cpus))
		}
		if memory {
			use.MemoryMB = max(use.MemoryMB, gpus*mb)
		}
		limitReq.Want = accounting.EnforcedUse(&req, use.BilledIn(p, policy))
		return s.snap.Rules().CheckAlone(&limitReq).Refused()
	}
	if isTheCause := exceeds(share.CPUs, share.MemoryMB) && !exceeds(0, 1); isTheCause {
		share.MemoryMB = uint64(sort.Search(int(share.MemoryMB), func(mb int) bool { return exceeds(0, uint64(mb+1)) }))
		share.CPUs = uint16(sort.Search(int(share.CPUs), func(cpus int) bool { return exceeds(uint16(cpus+1), share.MemoryMB) }))
	}
	return share
}
