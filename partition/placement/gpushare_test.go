package placement

import (
	"testing"

	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
)

// gpuServer returns an idle host with 32 cores on two sockets, and eight GPUs on the given number of those.
func gpuServer(sockets int) Candidate {
	n := &partition.Node{Declared: partition.Hardware{Sockets: 2, CoresPerSocket: 16, ThreadsPerCore: 2, CPUs: 64, MemoryMB: 256_000}}
	for i := range 8 {
		first := i % sockets * 16
		n.GRES.Devices = append(n.GRES.Devices, gres.Device{Name: gres.GPU, Index: i, Cores: bitset.Range(first, first+16)})
	}
	return Candidate{Host: NewHost(n), Free: Resources{Cores: 32, MemoryMB: 256_000, Devices: []int64{8}}}
}

func placeWithShare(r job.Request, p partition.Partition, cands ...Candidate) []Assignment {
	policy := &partition.Policy{SharePerGPU: true, AllocCores: true, TrackMemory: true, DefMemory: job.Memory{Per: job.MemoryPerCPU, MB: 1000}}
	placed, _, _ := new(Placer).Place(NewRequirements(&r, &p, policy), cands)
	return placed
}

func TestPlace_GPUShareYieldsToOtherJobs(t *testing.T) {
	all := job.Request{GRES: job.GRESRequest{PerJob: gpus(8)}}
	c := gpuServer(2)
	c.Free.Cores, c.Free.MemoryMB = 27, 200_000
	if got := placeWithShare(all, partition.Partition{}, c, c); len(got) != 1 || got[0].Cores != 27 || got[0].MemoryMB != 200_000 {
		t.Errorf("all GPUs: got %+v, want the rest of one node", got)
	}
	for ; c.Free.Devices[0] > 0; c.Free.Devices[0]-- {
		got := placeWithShare(job.Request{GRES: job.GRESRequest{PerJob: gpus(1)}}, partition.Partition{}, c)
		if len(got) != 1 || got[0].Cores < 3 || got[0].MemoryMB != 25_000 {
			t.Fatalf("one GPU of %+v: got %+v, want an equal part", c.Free, got)
		}
		c.Free.Cores -= got[0].Cores
		c.Free.MemoryMB -= got[0].MemoryMB
	}
	for _, c.Free = range []Resources{{Cores: 15, MemoryMB: 256_000, Devices: []int64{8}}, {Cores: 32, MemoryMB: 127_000, Devices: []int64{8}}} {
		if got := placeWithShare(all, partition.Partition{}, c); got != nil {
			t.Errorf("got %+v, which is less than half of the share", got)
		}
	}
}

func TestPlace_BoundGPUsShareTheirSockets(t *testing.T) {
	r := job.Request{GRES: job.GRESRequest{PerNode: gpus(2), Flags: "enforce-binding"}}
	for sockets, cores := range map[int]int{1: 4, 2: 8} {
		if got := placeWithShare(r, partition.Partition{}, gpuServer(sockets)); len(got) != 1 || got[0].Cores != cores {
			t.Errorf("GPUs on %d sockets: got %+v, want %d cores", sockets, got, cores)
		}
	}
}

func TestPlace_GivesTheShareOfTheGPUs(t *testing.T) {
	two := job.GRESRequest{PerNode: gpus(2)}
	for name, c := range map[string]struct {
		request   job.Request
		partition partition.Partition
		cpus      int
		memoryMB  int64
	}{
		"only GPUs":       {request: job.Request{GRES: two}, cpus: 16, memoryMB: 64_000},
		"all GPUs":        {request: job.Request{GRES: job.GRESRequest{PerNode: gpus(8)}}, cpus: 64, memoryMB: 256_000},
		"no GPUs":         {cpus: 2, memoryMB: 2000},
		"CPUs named":      {request: job.Request{GRES: two, Size: job.Size{CPUsPerTask: 4}}, cpus: 4, memoryMB: 64_000},
		"memory named":    {request: job.Request{GRES: two, Memory: job.Memory{Per: job.MemoryPerNode, MB: 500}}, cpus: 16, memoryMB: 500},
		"memory per CPU":  {request: job.Request{GRES: two, Memory: job.Memory{Per: job.MemoryPerCPU, MB: 50_000}}, cpus: 2, memoryMB: 100_000},
		"site's defaults": {request: job.Request{GRES: two}, partition: partition.Partition{GPUDefaults: job.GPUDefaults{CPUs: 2, MemoryMB: 100}}, cpus: 4, memoryMB: 200},
		"site's limits": {
			request: job.Request{GRES: two}, cpus: 8, memoryMB: 9000,
			partition: partition.Partition{MaxCPUsPerNode: new(uint32(8)), MaxMemory: job.Memory{Per: job.MemoryPerNode, MB: 9000}},
		},
	} {
		if got := placeWithShare(c.request, c.partition, gpuServer(2)); len(got) != 1 || got[0].CPUs != c.cpus || got[0].MemoryMB != c.memoryMB {
			t.Errorf("%s: got %+v, want %d CPUs and %d MB", name, got, c.cpus, c.memoryMB)
		}
	}
}
