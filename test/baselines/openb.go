package main

import (
	"cmp"
	"math/rand"
	"slices"
	"strings"

	"muster/sched/sim/trace"
)

// gpuWhole is the capacity of one GPU, in thousandths.
const gpuWhole = 1000

// Openb holds the nodes and one pod list of the openb traces, with names replaced by numbers.
type Openb struct {
	nodes    []gpuNode // with nothing allocated
	pods     []gpuPod  // sorted by name
	kinds    []gpuKind // most frequent first
	typical  int       // kinds[:typical] are the typical kinds
	capacity int64     // total GPU capacity, in thousandths
}

// gpuNode holds a node's free resources.
type gpuNode struct {
	cpu, mib int64
	free     []int64 // per GPU, in thousandths
	model    uint64  // bit that identifies the GPU model
}

// gpuKind is a class of pods with the same request. As in the paper, memory is ignored.
type gpuKind struct {
	cpu    int64
	num    int
	milli  int64
	models uint64 // bit set of acceptable models
	count  int64  // number of such pods in the list
}

type gpuPod struct {
	kind int32
	mib  int64
}

// typicalShare is the percentage of all pods that the typical kinds cover.
const typicalShare = 95

// NewOpenb prepares a node list and a pod list for simulation.
func NewOpenb(nodes []trace.GPUNode, pods []trace.GPUPod) *Openb {
	o := &Openb{}
	models := map[string]uint64{}
	for _, n := range nodes {
		bit, ok := models[n.Model]
		if !ok {
			bit = 1 << len(models)
			models[n.Model] = bit
		}
		free := make([]int64, n.GPUs)
		for i := range free {
			free[i] = gpuWhole
		}
		o.nodes = append(o.nodes, gpuNode{n.CPU, n.MiB, free, bit})
		o.capacity += int64(n.GPUs) * gpuWhole
	}
	o.classifyPods(pods, models)
	return o
}

// classifyPods groups the pods into kinds, sorted by frequency and then by first appearance.
func (o *Openb) classifyPods(pods []trace.GPUPod, models map[string]uint64) {
	at := map[gpuKind]int32{}
	podKind := make([]int32, len(pods))
	for i, p := range pods {
		k := gpuKind{cpu: p.CPU, num: p.GPUs, milli: p.Milli, models: ^uint64(0)}
		if p.Models != "" {
			k.models = 0
			for name := range strings.SplitSeq(p.Models, "|") {
				k.models |= models[name]
			}
		}
		n, ok := at[k]
		if !ok {
			n = int32(len(o.kinds))
			at[k] = n
			o.kinds = append(o.kinds, k)
		}
		o.kinds[n].count++
		podKind[i] = n
	}
	order := make([]int32, len(o.kinds))
	for i := range order {
		order[i] = int32(i)
	}
	slices.SortStableFunc(order, func(a, b int32) int { return cmp.Compare(o.kinds[b].count, o.kinds[a].count) })
	rank := make([]int32, len(order))
	sorted := make([]gpuKind, len(order))
	for i, k := range order {
		rank[k] = int32(i)
		sorted[i] = o.kinds[k]
	}
	o.kinds = sorted
	covered := int64(0)
	for covered*100 < int64(len(pods))*typicalShare && o.typical < len(o.kinds) {
		covered += o.kinds[o.typical].count
		o.typical++
	}
	for i, p := range pods {
		o.pods = append(o.pods, gpuPod{rank[podKind[i]], p.MiB})
	}
}

// demand returns a pod's GPU request, in thousandths.
func (o *Openb) demand(p *gpuPod) int64 {
	k := &o.kinds[p.kind]
	return int64(k.num) * k.milli
}

// arrivals returns one seed's pod sequence: the shuffled list, followed by random samples from it
// until demand would exceed percent of capacity. If the list alone exceeds that, random pods are
// removed instead. The random numbers match those of the paper's program.
func (o *Openb) arrivals(seed int64, percent int64) []gpuPod {
	r := rand.New(rand.NewSource(seed))
	r.Int()
	list := slices.Clone(o.pods)
	r.Shuffle(len(list), func(a, b int) { list[a], list[b] = list[b], list[a] })
	total := int64(0)
	for i := range list {
		total += o.demand(&list[i])
	}
	limit := o.capacity * percent / 100
	if total > limit {
		for total > limit {
			at := r.Intn(len(list))
			total -= o.demand(&list[at])
			list = slices.Delete(list, at, at+1)
		}
		return list
	}
	for {
		p := o.pods[r.Intn(len(o.pods))]
		if total+o.demand(&p) > limit {
			return list
		}
		total += o.demand(&p)
		list = append(list, p)
	}
}

// shuffledNodes returns a copy of the empty nodes in random order.
func (o *Openb) shuffledNodes(r *rand.Rand) []gpuNode {
	out := make([]gpuNode, len(o.nodes))
	for i, at := range r.Perm(len(o.nodes)) {
		out[i] = o.nodes[at]
		out[i].free = slices.Clone(o.nodes[at].free)
	}
	return out
}
