package fit

import (
	"cmp"

	"muster/gres"
	"muster/partition/placement"
	"muster/sched/profile"
)

// score says how well a node suits a job that starts now. Scores compare field by field, and lower
// is better. A score decides where a job starts, never whether.
type score struct {
	notPreferred bool           // the node lacks the features of --prefer
	rank         placement.Rank // power state and weight
	blocksGPUs   bool           // the job needs no GPU, and would take CPUs next to free ones
	linkLoss     int32          // how much farther apart its GPUs would be than on the best node of their type
	breaksBlock  int32          // size in nodes of the largest idle block or switch that contains the node
	// waste is the added GPU fragmentation for a job on part of one GPU node. For other jobs it is
	// the number of free GPUs, which gives a best fit.
	waste      int32
	idle       bool  // no job runs on the node
	idleInLeaf int32 // for an idle node, the idle nodes in its block or leaf switch
	risk       int32 // for a job on several nodes, the node's health.Status.Risk
	freeGPUs   int32
}

func (a *score) compare(b *score) int {
	switch {
	case a.notPreferred != b.notPreferred:
		return trueLast(a.notPreferred)
	case a.rank != b.rank:
		return cmp.Compare(a.rank, b.rank)
	case a.blocksGPUs != b.blocksGPUs:
		return trueLast(a.blocksGPUs)
	case a.linkLoss != b.linkLoss:
		return cmp.Compare(a.linkLoss, b.linkLoss)
	case a.breaksBlock != b.breaksBlock:
		return cmp.Compare(a.breaksBlock, b.breaksBlock)
	case a.waste != b.waste:
		return cmp.Compare(a.waste, b.waste)
	case a.idle != b.idle:
		return trueLast(a.idle)
	case a.idleInLeaf != b.idleInLeaf:
		return cmp.Compare(a.idleInLeaf, b.idleInLeaf)
	case a.risk != b.risk:
		return cmp.Compare(a.risk, b.risk)
	}
	return cmp.Compare(a.freeGPUs, b.freeGPUs)
}

// trueLast compares a with its negation.
func trueLast(a bool) int {
	if a {
		return 1
	}
	return -1
}

// scorer scores nodes for one job.
type scorer struct {
	query     *Query
	states    *nodeStates
	wantsGPUs bool
	linked    int          // whole GPUs per node that should be close together; 0 if fewer than two
	nearest   map[int]int  // by GPU type, the least link distance among that many GPUs of an idle node
	risky     profile.Mask // nodes with a risk; nil if there are none or the job has one node
	packing   *gres.Scorer // nil unless the job takes part of one node with free GPUs
}

// newScorer returns a scorer for a job whose shares are like those of the slot.
func (f *Finder) newScorer(q *Query, s *Slot) scorer {
	sc := scorer{query: q, states: &f.states}
	first := &s.Nodes[0]
	h := f.host(first.Candidate)
	sc.wantsGPUs = q.WantsGRES() && h.CountAccelerators(&first.Resources) > 0 || q.Need.WantsShards()

	for i := range s.Nodes {
		a := &s.Nodes[i]
		if count := wholeGPUs(f.host(a.Candidate), a); sc.wantsGPUs && count > 1 {
			sc.linked = max(sc.linked, count)
		}
	}
	if sc.linked > 0 {
		sc.nearest = f.states.nearestLinks(q.set.kinds, sc.linked)
	}

	if len(s.Nodes) > 1 {
		sc.risky = f.states.riskyNodes()
	}

	wholeNode := q.Need.WholeNodes || q.Need.Isolated
	if len(s.Nodes) == 1 && !wholeNode && f.cluster.fleet != nil && f.states.hasGPUCapacity(first.Candidate) {
		packing := f.states.scoreboard().ScorerFor(demandOf(q, h, &first.NodeShare))
		if packing.BestFit(f.states.freeID(first.Candidate)).Fits { // not if the GPUs are only counted
			sc.packing = packing
		}
	}
	return sc
}

// score is the scoring function. It returns false for some of the nodes that have no room.
func (sc *scorer) score(node int) (score, bool) {
	q := sc.query
	state := sc.states.of(node)
	s := score{
		notPreferred: q.isFallback(state.host),
		rank:         state.rank,
		blocksGPUs:   !sc.wantsGPUs && state.freeGPUs > 0,
		waste:        state.freeGPUs,
		idle:         state.idle,
		freeGPUs:     state.freeGPUs,
	}
	if sc.packing != nil {
		fit := sc.packing.BestFit(sc.states.freeID(node))
		if !fit.Fits {
			return s, false
		}
		s.waste = -fit.Score
	}
	if sc.nearest != nil {
		s.linkLoss = int32(max(0, sc.states.linkDistance(node, sc.linked)-sc.nearest[sc.states.cluster.gpuTypes[node]]))
	}
	if sc.risky != nil && sc.risky.Has(node) {
		s.risk = state.host.Node.Health.Risk(sc.states.now)
	}
	if state.idle && q.network != nil {
		s.breaksBlock, s.idleInLeaf = sc.states.idleAround(q.network, node)
	}
	return s, true
}

// isFallback reports whether a job uses a host only if those with its --prefer features are busy.
func (q *Query) isFallback(h *placement.Host) bool {
	return q.request().Placement.Prefer != "" && !hasFeatures(h, q.Target.Class.Prefer)
}

// wholeGPUs returns the accelerators of an assignment, without MIG slices.
func wholeGPUs(h *placement.Host, a *placement.Assignment) int {
	count := 0
	for _, k := range h.Accelerators {
		if !h.Kinds[k].Slice {
			count += int(a.Devices[k])
		}
	}
	return count
}

// demandOf converts a share of a node to the scoreboard's units.
func demandOf(q *Query, h *placement.Host, share *placement.NodeShare) gres.Demand {
	d := gres.Demand{CPUs: int64(share.Cores * h.Threads), Count: int(h.CountAccelerators(&share.Resources)), Share: gres.WholeDevice}
	if q.Need.TrackMemory {
		d.Memory = share.MemoryMB
	}
	// A default share depends on the node.
	if d.TakesCPUs = q.Need.Share.Cores; d.TakesCPUs {
		d.CPUs = 0
	}
	if d.TakesMemory = q.Need.Share.Memory && q.Need.TrackMemory; d.TakesMemory {
		d.Memory = 0
	}
	if k := h.ShardKind(); k >= 0 && d.Count == 0 && share.Devices[k] > 0 {
		d.Count = 1
		d.Share = int(share.Devices[k]) * gres.WholeDevice / h.Shards.PerGPU
	}
	return d
}
