package placement

import (
	"testing"

	"pgregory.net/rapid"

	"muster/gres"
	"muster/job"
	"muster/partition"
)

// serverWith returns an idle host with 64,000 MB.
func serverWith(cores, threads, gpus int) Candidate {
	n := &partition.Node{Declared: partition.Hardware{
		Sockets: 1, CoresPerSocket: uint16(cores), ThreadsPerCore: uint16(threads), CPUs: uint32(cores * threads), MemoryMB: 64_000,
	}}
	for i := range gpus {
		n.GRES.Devices = append(n.GRES.Devices, gres.Device{Name: gres.GPU, Index: i})
	}
	return Candidate{Host: NewHost(n), Free: Resources{Cores: cores, MemoryMB: 64_000, Devices: []int64{int64(gpus)}}}
}

func policyWithReserves(perCPU uint64, isRecommended bool) *partition.Policy {
	policy := &partition.Policy{
		SharePerGPU: true, GPUNodeReserves: true, AllocCores: true, TrackMemory: true, DefMemory: job.Memory{Per: job.MemoryPerCPU, MB: perCPU},
	}
	if isRecommended {
		policy.DefMemoryCeiling = perCPU
	}
	return policy
}

// startOn places a job with a number of GPUs on c and takes its resources. It returns its memory, or 0 if it does not fit.
func startOn(c *Candidate, policy *partition.Policy, count int) int64 {
	var r job.Request
	if count > 0 {
		r.GRES.PerNode = gpus(uint64(count))
	}
	req := NewRequirements(&r, &partition.Partition{}, policy)
	placed, _, _ := new(Placer).Place(req, []Candidate{*c})
	if len(placed) == 0 {
		return 0
	}
	c.Free.Cores -= placed[0].Cores
	c.Free.MemoryMB -= placed[0].MemoryMB
	c.Free.Devices[0] -= int64(count)
	c.Free.Reserved = req.GPUReserve(c.Host).Times(c.Free.Devices[0])
	return placed[0].MemoryMB
}

func TestPlace_PlainJobRunsBesideAllGPUsWithTheRecommendedMemory(t *testing.T) {
	for cores := 2; cores <= 70; cores++ {
		for threads := 1; threads <= 2; threads++ {
			for count := 1; count < min(cores, 9); count++ {
				policy := policyWithReserves(uint64(64_000/(cores*threads)), true)
				singles := make([]int, count)
				for i := range singles {
					singles[i] = 1
				}
				for _, jobs := range [][]int{{count, 0}, {0, count}, append(singles, 0), append([]int{0}, singles...)} {
					c := serverWith(cores, threads, count)
					for i, n := range jobs {
						if startOn(&c, policy, n) == 0 {
							t.Fatalf("%d cores of %d threads, jobs with %v GPUs: job %d does not fit into %+v", cores, threads, jobs, i, c.Free)
						}
					}
				}
			}
		}
	}
}

func TestPlace_RoomForSmallJobGrowsOnlyForTheRecommendedMemory(t *testing.T) {
	for name, c := range map[string]struct {
		policy   *partition.Policy
		memoryMB int64
	}{
		"the site's default":          {policyWithReserves(16_000, false), 60_000},
		"the recommended default":     {policyWithReserves(16_000, true), 48_000},
		"a low recommended default":   {policyWithReserves(1000, true), 60_000},
		"more than this node's cores": {policyWithReserves(40_000, true), 48_000},
	} {
		if got := startOn(new(serverWith(4, 1, 1)), c.policy, 1); got != c.memoryMB {
			t.Errorf("%s: the GPU has %d MB, want %d", name, got, c.memoryMB)
		}
	}
}

func TestLeastUnreserved_RulesOutExactlyTheSharesThatLeaveNoReserve(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		between := func(name string, low, high int) int { return rapid.IntRange(low, high).Draw(t, name) }
		cores, count := between("cores", 1, 64), between("GPUs", 1, 8)
		h := serverWith(cores, 1, count).Host
		req := NewRequirements(&job.Request{}, &partition.Partition{}, policyWithReserves(500, false))
		idle := between("idle GPUs", 0, count)
		free := Resources{Cores: between("free cores", 1, cores), MemoryMB: int64(between("free memory", 1, 64_000)), Devices: []int64{int64(idle)}}
		free.Reserved = req.GPUReserve(h).Times(int64(idle))
		var share NodeShare
		share.Cores, share.MemoryMB = between("cores wanted", 1, free.Cores), int64(between("memory wanted", 1, int(free.MemoryMB)))
		share.Devices = []int64{int64(between("GPUs wanted", 0, idle))}

		least := req.LeastUnreserved(h, Reserve{Cores: share.Cores, MemoryMB: share.MemoryMB}, share.Devices[0])
		isEnough := free.Cores-free.Reserved.Cores >= least.Cores && free.MemoryMB-free.Reserved.MemoryMB >= least.MemoryMB
		if leaves := req.LeavesReserve(h, &free, &share); isEnough != leaves {
			t.Fatalf("%+v must be unreserved of %+v, but LeavesReserve = %v for %+v", least, free, leaves, share)
		}
	})
}
