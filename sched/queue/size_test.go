package queue

import (
	"testing"

	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
)

func TestSize(t *testing.T) {
	oneNode := job.Size{MinNodes: 1}
	twoNodes := job.Size{MinNodes: 2}
	const half = wholePartition / 2
	for _, c := range []struct {
		name    string
		request job.Request
		want    int64
	}{
		{"one of 128 cores", job.Request{Size: oneNode}, 7},
		{"one of 32 GPUs", job.Request{Size: oneNode, GRES: job.GRESRequest{PerNode: gpus(1)}}, 31},
		{"too large", job.Request{Size: job.Size{MinNodes: 5}}, wholePartition},

		{"-n64", job.Request{Size: job.Size{Tasks: 64}}, half},
		{"-N2 -c32", job.Request{Size: job.Size{MinNodes: 2, CPUsPerTask: 32}}, half},
		{"-N2 --ntasks-per-node=32", job.Request{Size: job.Size{MinNodes: 2, TasksPerNode: 32}}, half},
		{"-N2 --exclusive", job.Request{Size: twoNodes, Placement: job.Placement{Sharing: job.Exclusive}}, half},
		{"-N2-4 --exclusive", job.Request{Size: job.Size{MinNodes: 2, MaxNodes: 4}, Placement: job.Placement{Sharing: job.Exclusive}}, half},
		{"-N2 --gres=gpu:8", job.Request{Size: twoNodes, GRES: job.GRESRequest{PerNode: gpus(8)}}, half},
		{"-N2 --gres=gpu:h100:8", job.Request{Size: twoNodes, GRES: job.GRESRequest{PerNode: gres.Spec{{Name: "gpu", Type: "h100", Count: 8}}}}, half},
		{"--gpus=16", job.Request{GRES: job.GRESRequest{PerJob: gpus(16)}}, half},
		{"-n16 --gpus-per-task=1", job.Request{Size: job.Size{Tasks: 16}, GRES: job.GRESRequest{PerTask: gpus(1)}}, half},
		{"-N2 --gres=gpu:1 --cpus-per-gpu=32", job.Request{Size: twoNodes, GRES: job.GRESRequest{PerNode: gpus(1), CPUsPerGPU: 32}}, half},
		{"-N2 --mem=0", job.Request{Size: twoNodes, Memory: job.Memory{Per: job.MemoryPerNode}}, half},
		{"-n4 --mem-per-cpu=128000", job.Request{Size: job.Size{Tasks: 4}, Memory: job.Memory{Per: job.MemoryPerCPU, MB: 128_000}}, half},
	} {
		t.Run(c.name, func(t *testing.T) {
			v := newTestView(partition.OrderBalanced, 4)
			p := &v.Partitions[0]
			req := placement.NewRequirements(&c.request, p.Partition, v.Policy)
			if got := newSizer(v, p).size(*req); got != c.want {
				t.Errorf("got size %d, want %d", got, c.want)
			}
		})
	}
}
