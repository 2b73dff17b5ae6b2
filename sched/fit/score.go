package fit

import (
	"cmp"
	"iter"
	"slices"

	"muster/gres"
	"muster/job"
	"muster/partition/placement"
	"muster/sched/profile"
	"muster/sched/view"
)

// Among the nodes that have room, a job prefers the lowest weight (slurm.conf(5), Weight), and then
// the fewest free GPUs. That keeps free GPUs together, and keeps jobs without GPUs away from them.
// A single-node job that starts now may then be moved to a better node of the same weight by pack.

// sortByPreference orders the candidates of a query that does not use the grid. On a large cluster
// those are only special cases, and keep the order of the view.
func (f *Finder) sortByPreference(q *Query, candidates []placement.Candidate) {
	if !f.cluster.hasGPUs || f.profile.HasGrid() || q.request().Placement.Prefer != "" {
		return
	}
	slices.SortStableFunc(candidates, func(a, b placement.Candidate) int {
		return cmp.Or(cmp.Compare(a.Host.Node.Weight, b.Host.Node.Weight), cmp.Compare(a.Host.CountGPUs(&a.Free), b.Host.CountGPUs(&b.Free)))
	})
}

// byPreferenceNow yields the nodes that the grid has found free, in order of preference.
func (f *Finder) byPreferenceNow(q *Query, free profile.Mask, until job.Time) iter.Seq[int] {
	return func(yield func(int) bool) {
		for k := range f.cluster.weightStarts {
			first, end := f.cluster.weightRange(k)
			for node := range f.profile.ByFewestGPUs(free, q.filter, until, first, end) {
				if !yield(node) {
					return
				}
			}
		}
	}
}

// preferenceBoundaries yields each n for which all of candidates[:n] are preferred to the rest:
// they have a lower weight, or no free GPUs where the others have some.
func preferenceBoundaries(candidates []placement.Candidate) iter.Seq[int] {
	return func(yield func(int) bool) {
		for first := 0; first < len(candidates); {
			end := first
			withoutGPUs := 0
			leading := true // the nodes without free GPUs come first
			for ; end < len(candidates) && candidates[end].Host.Node.Weight == candidates[first].Host.Node.Weight; end++ {
				if c := &candidates[end]; c.Host.CountGPUs(&c.Free) == 0 {
					leading = leading && withoutGPUs == end-first
					withoutGPUs++
				}
			}
			splits := leading && withoutGPUs > 0 && first+withoutGPUs < end
			if splits && !yield(first+withoutGPUs) {
				return
			}
			if end < len(candidates) && !yield(end) {
				return
			}
			first = end
		}
	}
}

const (
	// demandSample is the number of running jobs, and of pending jobs, that stand for future demand.
	demandSample = 1024
	// stepsPerEvaluation is the cost of scoring one node state, in search steps.
	stepsPerEvaluation = 16
	// maxPackingSteps is the packer's own budget per cycle. Beyond it, jobs keep their first node.
	maxPackingSteps = 2_000_000
)

// packer limits GPU fragmentation. It scores a node by how well its remaining resources would serve
// future jobs (gres.Scoreboard, after Weng et al., "Beware of Fragmentation", USENIX ATC 2023).
// Packing decides where a job starts, never whether.
type packer struct {
	board  *gres.Scoreboard // nil until the first job is packed
	states []gres.FreeID    // by node; 0 if unknown
	idle   []gres.FreeID    // of idle nodes, by group
	buffer gres.NodeFree
	steps  int
}

func (p *packer) invalidate(node int) {
	if p.board != nil {
		p.states[node] = 0
	}
}

// mayPack reports whether any node of the same weight suits the job as well as that of the slot.
func (f *Finder) mayPack(q *Query, s *Slot) bool {
	if f.cluster.fleet == nil || len(s.Nodes) != 1 || len(f.host(s.Nodes[0].Candidate).Accelerators) == 0 {
		return false
	}
	wholeNode := q.Need.WholeNodes || q.Need.Isolated
	ownOrder := q.namesNodes() || q.Partition.LLN || q.request().Placement.Prefer != "" || q.prefersReservedNodes()
	return !wholeNode && !ownOrder && !s.pool.hasCores()
}

// pack moves a slot that starts now to the node with the best score. Ties go to the node with the
// fewest free GPUs.
func (f *Finder) pack(q *Query, s *Slot) {
	if !f.mayPack(q, s) {
		return
	}
	p := &f.packer
	if p.board == nil {
		p.board = gres.NewScoreboard(f.cluster.fleet.Mix(sampleDemand(f.view)))
		p.states = make([]gres.FreeID, len(f.view.Nodes))
		p.idle = make([]gres.FreeID, f.cluster.groupCount)
	}
	if p.steps+p.board.Evaluations*stepsPerEvaluation >= maxPackingSteps {
		return
	}

	first := s.Nodes[0].Candidate
	scorer := p.board.ScorerFor(demandOf(q, f.host(first), &s.Nodes[0].NodeShare))
	best := scorer.BestFit(f.stateOf(first))
	if !best.Fits { // the node's GPUs are only counted, not numbered
		return
	}
	f.moveTo(q, s, first, best) // selects the best of its GPUs

	k, _ := slices.BinarySearch(f.cluster.weightStarts, first+1)
	peers := q.Nodes.Mask
	if q.filter != nil {
		peers = f.profile.FreeNow(q.Nodes, q.filter, s.End)
	}
	for node := range peers.Range(f.cluster.weightRange(k - 1)) {
		p.steps++
		fit := scorer.BestFit(f.stateOf(node))
		if !fit.Fits || fit.Score < best.Score {
			continue
		}
		better := fit.Score > best.Score || f.freeGPUsNow(node) < f.freeGPUsNow(s.Nodes[0].Candidate)
		if better && f.moveTo(q, s, node, fit) {
			best = fit
		}
	}
}

// sampleDemand yields the requests at the head of the queue, and an even sample of the jobs that
// run on nodes with GPUs.
func sampleDemand(v *view.View) iter.Seq[*job.Request] {
	allocsOn := func(n *view.Node) []view.NodeAlloc {
		if len(n.BusyDevices) == 0 || len(n.Host.Accelerators) == 0 {
			return nil
		}
		return n.Allocs
	}
	return func(yield func(*job.Request) bool) {
		for i := range min(len(v.Pending), demandSample) {
			if !yield(v.Pending[i].Class.Request) {
				return
			}
		}
		total := 0
		for i := range v.Nodes {
			total += len(allocsOn(&v.Nodes[i]))
		}
		stride := total/demandSample + 1
		next := 0
		for i := range v.Nodes {
			allocs := allocsOn(&v.Nodes[i])
			for ; next < len(allocs); next += stride {
				if !yield(allocs[next].Record.Request) {
					return
				}
			}
			next -= len(allocs)
		}
	}
}

// moveTo moves a slot to a node, if the job fits there for its whole duration.
func (f *Finder) moveTo(q *Query, s *Slot, node int, fit gres.Fit) bool {
	f.packer.steps += stepsPerEvaluation
	h := f.host(node)
	gpu := int(fit.Device)
	usesShards := q.usesShardsOn(h)
	if q.excluded.Has(node) || f.isBlocked(q, node, s.Start, s.End) || usesShards && !f.mayShareGPU(q, node, gpu, s.End) {
		return false
	}
	f.candidates = f.candidates[:0]
	f.addCandidate(q, node, false, s.Start, s.End)
	nodes, ok := f.selector.choose(q, f.candidates)
	if !ok {
		return false
	}
	if usesShards {
		if int64(f.allocator.shardsFree(node, gpu, s.Start, s.End)) < nodes[0].Devices[h.ShardKind()] {
			return false // this node divides its GPUs into fewer shards than the first
		}
		nodes[0].Shards = h.Shards.SubsetAt(gpu, h.Kinds[h.ShardKind()].Index)
	}
	s.Nodes = nodes
	return true
}

// demandOf converts a share of a node to the scoreboard's units.
func demandOf(q *Query, h *placement.Host, share *placement.NodeShare) gres.Demand {
	d := gres.Demand{CPUs: int64(share.Cores * h.Threads), Count: int(h.CountAccelerators(&share.Resources)), Share: gres.WholeDevice}
	if q.Need.TrackMemory {
		d.Memory = share.MemoryMB
	}
	if k := h.ShardKind(); k >= 0 && d.Count == 0 && share.Devices[k] > 0 {
		d.Count = 1
		d.Share = int(share.Devices[k]) * gres.WholeDevice / h.Shards.PerGPU
	}
	return d
}

func (f *Finder) freeGPUsNow(node int) int64 {
	f.profile.Node(node).FreeNow(&f.free)
	return f.host(node).CountAccelerators(&f.free)
}

// stateOf returns the scoreboard's ID for a node's free resources now.
func (f *Finder) stateOf(node int) gres.FreeID {
	id := &f.packer.states[node]
	if len(f.view.Nodes[node].Allocs) == 0 && !f.profile.Node(node).Modified() {
		id = &f.packer.idle[f.cluster.groups[node]]
	}
	if *id == 0 {
		*id = f.internState(node)
	}
	return *id
}

func (f *Finder) internState(node int) gres.FreeID {
	h := f.host(node)
	f.profile.Node(node).FreeNow(&f.free)
	state := &f.packer.buffer
	*state = gres.NodeFree{CPUs: int64(f.free.Cores * h.Threads), Memory: f.free.MemoryMB, Type: f.cluster.gpuTypes[node], Free: state.Free[:0]}
	if !f.view.Policy.TrackMemory {
		state.Memory = h.Total().MemoryMB
	}
	if h.ShardKind() >= 0 {
		for gpu := range h.Shards.GPUs {
			state.Free = append(state.Free, int32(f.allocator.shardsFreeNow(node, gpu)*gres.WholeDevice/h.Shards.PerGPU))
		}
	} else {
		for range min(h.CountAccelerators(&f.free), int64(len(h.Node.GRES.Devices))) {
			state.Free = append(state.Free, gres.WholeDevice)
		}
	}
	return f.packer.board.Intern(state)
}
