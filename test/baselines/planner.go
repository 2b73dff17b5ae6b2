package main

import (
	"fmt"
	"math/bits"
	"math/rand"
	"slices"
	"strings"

	"muster/conf/settings"
	"muster/gres"
	"muster/job"
	"muster/sched/sim"
	"muster/sched/sim/trace"
)

// plannerPolicy is the FGD table's policy that runs the real state machine and scheduler. Unlike
// the other policies, it does not know the mix of pods in advance and uses the pods seen so far.
const plannerPolicy = "planner"

// Pods request thousandths of CPUs and GPUs, while jobs request whole cores and shards. Requests
// are rounded up.
const (
	coreMilli  = 50 // thousandths of a CPU per simulated core
	shardMilli = 10 // thousandths of a GPU per shard
	// podsPerPlan is the number of pods submitted between scheduling cycles. They are placed in
	// arrival order.
	podsPerPlan = 50
)

// plannerRun implements FGDRun for plannerPolicy.
func (o *Openb) plannerRun(seed int64) ([]float64, error) {
	pods := o.arrivals(seed, fgdMaxDemand)
	requests := make([]job.Request, len(pods))
	for i := range pods {
		requests[i] = o.request(&pods[i])
	}
	cluster := shardedCluster(o.shuffledNodes(rand.New(rand.NewSource(seed))))
	started, err := sim.Fill(cluster, slices.Collect(slices.Chunk(requests, podsPerPlan)))
	if err != nil {
		return nil, err
	}
	next := -1
	return o.allocationCurve(pods, func(*gpuPod) bool {
		next++
		return started[next]
	}), nil
}

func shardedCluster(nodes []gpuNode) settings.Cluster {
	list := make([]trace.GPUNode, len(nodes))
	for i, n := range nodes {
		list[i] = trace.GPUNode{Name: fmt.Sprint("n", i), CPU: n.cpu / coreMilli * 1000, MiB: n.mib, GPUs: len(n.free), Model: modelNames(n.model)}
	}
	c := sim.GPUCluster(list)
	for i := range c.Nodes {
		c.Nodes[i].GRES.Counts = []gres.Item{{Name: gres.Shard, Count: uint64(list[i].GPUs * gpuWhole / shardMilli)}}
	}
	return c
}

// modelNames formats a bit set of GPU models as a constraint expression.
func modelNames(set uint64) string {
	var names []string
	for ; set != 0; set &= set - 1 {
		names = append(names, fmt.Sprint("model", bits.TrailingZeros64(set)))
	}
	if names == nil {
		return "none"
	}
	return strings.Join(names, "|")
}

func (o *Openb) request(p *gpuPod) job.Request {
	k := &o.kinds[p.kind]
	cores := max(1, (k.cpu+coreMilli-1)/coreMilli)
	r := job.Request{
		Size:   job.Size{Tasks: 1, CPUsPerTask: uint16(cores), MinCPUs: uint32(cores), MinNodes: 1, MaxNodes: 1},
		Memory: job.Memory{Per: job.MemoryPerNode, MB: uint64(max(1, p.mib))},
	}
	switch {
	case k.num == 0:
		return r
	case k.milli < gpuWhole:
		r.GRES.PerNode = gres.Spec{{Name: gres.Shard, Count: uint64((k.milli + shardMilli - 1) / shardMilli)}}
	default:
		r.GRES.PerNode = gres.Spec{{Name: "gpu", Count: uint64(k.num)}}
	}
	if k.models != ^uint64(0) {
		r.Placement.Constraint = modelNames(k.models)
	}
	return r
}
