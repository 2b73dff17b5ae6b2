package priority

import (
	"testing"

	"muster/gres"
	"muster/job"
	"muster/partition"
)

func TestShortness(t *testing.T) {
	const hour = agingStep
	const now = 1000 * hour
	for _, c := range []struct {
		limit      job.Minutes
		size       uint32
		waited     job.Time
		sixteenths uint64
	}{
		{1, 0, 0, 16},
		{10, 0, 0, 13},
		{60, unit, 0, 11},
		{1440, 0, 0, 6},
		{job.Unlimited, 0, 0, 0},
		{1440, 0, 24 * hour, 10},
		{1440, unit, 6 * hour, 10},
		{job.Unlimited, 0, 35 * hour, 15},
		{job.Unlimited, 0, 36 * hour, 16},
		{job.Unlimited, unit, 9 * hour, 16},
		{1440, unit, 999 * hour, 16},
	} {
		shape := Shape{initial: initialLevel(c.limit), size: c.size}
		if got := shape.Shortness(now-c.waited, now); got != c.sixteenths*(One/16) {
			t.Errorf("%+v: got factor %d", c, got)
		}
	}
}

func TestSizer_DominantShare(t *testing.T) {
	n := &partition.Node{Declared: partition.Hardware{Sockets: 1, CoresPerSocket: 32, ThreadsPerCore: 1, CPUs: 32, MemoryMB: 256_000}}
	for index := range 8 {
		n.GRES.Devices = append(n.GRES.Devices, gres.Device{Name: "gpu", Type: "h100", Index: index})
	}
	policy := &partition.Policy{TrackMemory: true, DefMemory: job.Memory{Per: job.MemoryPerCPU, MB: 1000}}
	sizer := NewSizer(policy, &partition.Partition{}, []*partition.Node{n, n, n, n})
	gpus := func(count uint64) gres.Spec { return gres.Spec{{Name: "gpu", Count: count}} }
	oneNode := job.Size{MinNodes: 1}
	twoNodes := job.Size{MinNodes: 2}
	const half = One / 2
	for _, c := range []struct {
		name    string
		request job.Request
		want    uint64
	}{
		{"one of 128 cores", job.Request{Size: oneNode}, One / 128},
		{"one of 32 GPUs", job.Request{Size: oneNode, GRES: job.GRESRequest{PerNode: gpus(1)}}, One / 32},
		{"too large", job.Request{Size: job.Size{MinCPUs: 500}}, One},

		{"-n64", job.Request{Size: job.Size{Tasks: 64, MinCPUs: 64}}, half},
		{"-N2 -c32", job.Request{Size: job.Size{MinNodes: 2, CPUsPerTask: 32, MinCPUs: 64}}, half},
		{"-N2 --ntasks-per-node=32", job.Request{Size: job.Size{MinNodes: 2, TasksPerNode: 32, MinCPUs: 64}}, half},
		{"-N2 --exclusive", job.Request{Size: twoNodes, Placement: job.Placement{Sharing: job.Exclusive}}, half},
		{"-N2-4 --exclusive", job.Request{Size: job.Size{MinNodes: 2, MaxNodes: 4}, Placement: job.Placement{Sharing: job.Exclusive}}, half},
		{"-N2 --gres=gpu:8", job.Request{Size: twoNodes, GRES: job.GRESRequest{PerNode: gpus(8)}}, half},
		{"-N2 --gres=gpu:h100:8", job.Request{Size: twoNodes, GRES: job.GRESRequest{PerNode: gres.Spec{{Name: "gpu", Type: "h100", Count: 8}}}}, half},
		{"--gpus=16", job.Request{GRES: job.GRESRequest{PerJob: gpus(16)}}, half},
		{"-n16 --gpus-per-task=1", job.Request{Size: job.Size{Tasks: 16}, GRES: job.GRESRequest{PerTask: gpus(1)}}, half},
		{"-N2 --gres=gpu:1 --cpus-per-gpu=32", job.Request{Size: twoNodes, GRES: job.GRESRequest{PerNode: gpus(1), CPUsPerGPU: 32}}, half},
		{"-N2 --mem=0", job.Request{Size: twoNodes, Memory: job.Memory{Per: job.MemoryPerNode}}, half},
		{"-n4 --mem-per-cpu=128000", job.Request{Size: job.Size{Tasks: 4, MinCPUs: 4}, Memory: job.Memory{Per: job.MemoryPerCPU, MB: 128_000}}, half},
	} {
		if got := sizer.dominantShare(&c.request); got != c.want {
			t.Errorf("%s: got share %d, want %d", c.name, got, c.want)
		}
	}
}
