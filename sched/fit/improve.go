package fit

import (
	"cmp"
	"iter"
	"slices"

	"muster/internal/bitset"
	"muster/partition/placement"
	"muster/sched/profile"
)

// Most searches fail, so a search only filters: it takes the first nodes that have room. Once a job
// is known to start now, its placement is repeated on the nodes in order of score.

const (
	// maxScoringSteps bounds the work of scoring in one cycle. Later jobs keep the nodes that the
	// search found. A step is scoring one node.
	maxScoringSteps = 2_000_000
	// stepsPerEvaluation is the cost of trying a node, or of one estimate of fragmentation.
	stepsPerEvaluation = 16
	// maxRailChoices bounds the sets of rails that are tried for one job.
	maxRailChoices = 4
)

// ranking holds the budget and the buffers for ordering nodes by score.
type ranking struct {
	steps       int
	shareChecks int // see maxShareChecks
	used, idle  profile.Mask
	runs        []scoredRun
}

// scoredRun represents one node, or the idle nodes in [first, end) if they all have the same score.
type scoredRun struct {
	score      score
	first, end int32
}

func compareRuns(a, b scoredRun) int {
	return cmp.Or(a.score.compare(&b.score), cmp.Compare(a.first, b.first))
}

// improve moves a slot that starts now to the best nodes.
func (f *Finder) improve(q *Query, s *Slot) {
	if q.Need.Share.IsSet() {
		f.improveWithShare(q, s)
	} else {
		f.improvePacking(q, s)
	}
}

// improvePacking moves a slot that starts now to the nodes with the best scores.
func (f *Finder) improvePacking(q *Query, s *Slot) {
	if countIn(s.Nodes, &f.power.off) > 0 {
		f.improveWithoutBoots(q, s)
	} else {
		f.improveScores(q, s)
	}
}

func (f *Finder) improveScores(q *Query, s *Slot) {
	ownOrder := q.namesNodes() || q.Partition.LLN || q.Need.Contiguous || q.exclusiveTopo() || q.prefersReservedNodes()
	if ownOrder || s.pool.hasCores() || f.scoringSteps() >= maxScoringSteps {
		return
	}
	defer f.discountSteps()() // scoring has its own budget, separate from that of backfill
	sc := f.newScorer(q, s)
	switch {
	case f.hasNothingToGain(&sc, s):
		f.avoidRiskyNodes(&sc, s)
	case len(s.Nodes) == 1:
		f.improveNode(&sc, s)
	default:
		f.improveNodes(&sc, s)
		f.alignRails(&sc, s)
	}
}

func (f *Finder) scoringSteps() int {
	if f.states.board == nil {
		return f.ranking.steps
	}
	return f.ranking.steps + f.states.board.Evaluations*stepsPerEvaluation
}

// hasNothingToGain reports whether scoring cannot improve on the nodes that the search found, apart
// from their failure risk. That is the case if the job fills them, gets well-linked GPUs there, and
// does not need scores to choose among blocks.
func (f *Finder) hasNothingToGain(sc *scorer, s *Slot) bool {
	if len(s.Nodes) == 1 && (sc.query.network != nil || sc.packing != nil) {
		return false
	}
	for i := range s.Nodes {
		a := &s.Nodes[i]
		h := f.host(a.Candidate)
		total := h.Total()
		takesAllGPUs := sc.wantsGPUs && h.CountAccelerators(&a.Resources) == h.CountAccelerators(&total)
		if a.Cores < h.Cores && !takesAllGPUs {
			return false
		}
		if sc.nearest != nil && f.states.linkDistance(a.Candidate, sc.linked) > 0 {
			return false
		}
	}
	return true
}

// improveNode moves a single-node job to the best-scoring node on which it fits.
func (f *Finder) improveNode(sc *scorer, s *Slot) {
	for node := range f.byScore(sc, s, nil) {
		if node == s.Nodes[0].Candidate && !sc.query.Need.WantsShards() || f.moveTo(sc, s, node) {
			return
		}
	}
}

// moveTo moves a slot to a node, if the job fits there for its whole duration.
func (f *Finder) moveTo(sc *scorer, s *Slot, node int) bool {
	q := sc.query
	f.ranking.steps += stepsPerEvaluation
	if q.excluded.Has(node) || f.isBlocked(q, node, s.Start, s.End) {
		return false
	}
	f.candidates = f.candidates[:0]
	f.addCandidate(q, node, false, s.Start, s.End)
	nodes, ok := f.selector.choose(q, f.candidates)
	if !ok {
		return false
	}
	if h := f.host(node); sc.packing != nil && q.usesShardsOn(h) {
		// If a reservation needs the best GPU, Allocate chooses another.
		gpu := int(sc.packing.BestFit(f.states.freeID(node)).Device)
		hasRoom := int64(f.allocator.shardsFree(node, gpu, s.Start, s.End)) >= nodes[0].Devices[h.ShardKind()]
		if hasRoom && f.mayShareGPU(q, node, gpu, s.End) {
			nodes[0].Shards = h.Shards.SubsetAt(gpu, h.Kinds[h.ShardKind()].Index)
		}
	}
	s.Nodes = nodes
	return true
}

// improveNodes repeats the placement of a multi-node job on better-scoring nodes. Topology-aware
// selection chooses leaves by their number of candidates and ignores the score order, so the first
// attempts exclude nodes with poor scores.
func (f *Finder) improveNodes(sc *scorer, s *Slot) {
	for _, keep := range [...]nodeFilter{keepsNodesIdle, keepsBlocksIdle, hasBestLinks} {
		if sc.acceptsAll(s.Nodes, keep) {
			return
		}
		if sc.query.network == nil {
			break
		}
		if f.replace(sc, s, keep) {
			return
		}
	}
	f.replace(sc, s, nil)
}

// nodeFilter reports whether a node with the given score may be used.
type nodeFilter func(node int, x score) bool

func hasBestLinks(_ int, x score) bool    { return x.linkLoss == 0 }
func keepsBlocksIdle(_ int, x score) bool { return x.linkLoss == 0 && x.breaksBlock == 0 }
func keepsNodesIdle(_ int, x score) bool  { return x.linkLoss == 0 && !x.idle }

func (sc *scorer) acceptsAll(nodes []placement.Assignment, keep nodeFilter) bool {
	for i := range nodes {
		if x, _ := sc.score(nodes[i].Candidate); !keep(nodes[i].Candidate, x) {
			return false
		}
	}
	return true
}

// alignRails looks for other nodes if a slot's nodes have too few rails in common. It takes the
// best GPUs of one node and considers only nodes on which the same GPU indexes are free.
func (f *Finder) alignRails(sc *scorer, s *Slot) {
	count := wholeGPUs(f.host(s.Nodes[0].Candidate), &s.Nodes[0])
	common := f.allocator.freeGPUs(s.Nodes[0].Candidate)
	for i := range s.Nodes {
		a := &s.Nodes[i]
		count = min(count, wholeGPUs(f.host(a.Candidate), a))
		common.Intersect(f.allocator.freeGPUs(a.Candidate))
	}
	if common.Len() >= count {
		return
	}
	for _, a := range s.Nodes[:min(len(s.Nodes), maxRailChoices)] {
		rails := f.allocator.bestRails(&a, count)
		hasRails := func(node int, x score) bool {
			missing := rails.Clone()
			missing.Subtract(f.allocator.freeGPUs(node))
			f.ranking.steps += stepsPerEvaluation
			return keepsBlocksIdle(node, x) && missing.Empty()
		}
		if rails != nil && f.replace(sc, s, hasRails) {
			return
		}
	}
}

// replace places a job on the nodes that keep accepts, in order of score. It changes the slot only
// if the new placement is no worse as a whole.
func (f *Finder) replace(sc *scorer, s *Slot, keep nodeFilter) bool {
	q := sc.query
	nodes, ok := f.placeAmong(q, f.byScore(sc, s, keep), s.Start, s.End)
	f.ranking.steps += len(f.candidates) * stepsPerEvaluation
	if !ok || q.Need.PrefersMoreNodes() && len(nodes) < len(s.Nodes) || !sc.footprint(nodes).within(sc.footprint(s.Nodes)) {
		return false
	}
	s.Nodes = nodes
	return true
}

// footprint summarizes the properties of a whole placement that take precedence over per-node
// scores.
type footprint struct {
	nodes, notPreferred, blockGPUs int
	ranks                          placement.Rank // sum over all nodes
	units                          int            // blocks, block groups or switches that the job spans
	largestShare                   int64          // GPUs on one node
}

func (sc *scorer) footprint(nodes []placement.Assignment) footprint {
	fp := footprint{nodes: len(nodes)}
	var units bitset.Set
	for i := range nodes {
		a := &nodes[i]
		x, _ := sc.score(a.Candidate)
		fp.ranks += x.rank
		if x.notPreferred {
			fp.notPreferred++
		}
		if x.blocksGPUs {
			fp.blockGPUs++
		}
		fp.largestShare = max(fp.largestShare, sc.states.of(a.Candidate).host.CountAccelerators(&a.Resources))
		for _, unit := range sc.query.network.unitsOf(a.Candidate) {
			units.Add(unit)
		}
	}
	fp.units = units.Len()
	return fp
}

func (fp footprint) within(o footprint) bool {
	asPreferred := fp.notPreferred <= o.notPreferred && fp.ranks <= o.ranks && fp.blockGPUs <= o.blockGPUs
	asEqual := fp.nodes < o.nodes || fp.largestShare <= o.largestShare
	return asPreferred && asEqual && fp.nodes <= o.nodes && fp.units <= o.units
}

// byScore yields the nodes that may have room for a slot and have the ranks of its nodes, best
// first. If keep is not nil, it yields only the nodes that keep accepts.
func (f *Finder) byScore(sc *scorer, s *Slot, keep nodeFilter) iter.Seq[int] {
	return func(yield func(int) bool) {
		r := &f.ranking
		first, end := f.cluster.rankRangeOf(s.Nodes)
		unbeatable := score{rank: f.host(first).Rank}
		yieldRun := func(run *scoredRun) bool {
			if run.end == run.first+1 {
				return yield(int(run.first))
			}
			for node := range r.idle.Range(int(run.first), int(run.end)) {
				if !yield(node) {
					return false
				}
			}
			return true
		}

		r.runs = r.runs[:0]
		best := 0
		for node, runEnd := range f.runsOfPeers(sc, s, first, end) {
			r.steps++
			x, ok := sc.score(node)
			if !ok || keep != nil && !keep(node, x) {
				continue
			}
			run := scoredRun{score: x, first: int32(node), end: int32(runEnd)}
			if sc.packing == nil && x == unbeatable {
				if !yieldRun(&run) {
					return
				}
				continue
			}
			r.runs = append(r.runs, run)
			if compareRuns(run, r.runs[best]) < 0 {
				best = len(r.runs) - 1
			}
		}

		// Most jobs take the best run, so yield it before sorting.
		if len(r.runs) == 0 || !yieldRun(&r.runs[best]) {
			return
		}
		r.steps += len(r.runs) * stepsPerEvaluation
		slices.SortFunc(r.runs, compareRuns)
		for i := range r.runs[1:] {
			if !yieldRun(&r.runs[i+1]) {
				return
			}
		}
	}
}

// runsOfPeers yields ranges of nodes in [first, end) that may have room for a slot and have equal
// scores: each used node alone, and then the runs of idle nodes of the same kind and leaf.
func (f *Finder) runsOfPeers(sc *scorer, s *Slot, first, end int) iter.Seq2[int, int] {
	q := sc.query
	r := &f.ranking
	peers := q.Nodes.Mask
	if q.filter != nil {
		peers = f.profile.FreeNow(q.Nodes, q.filter, s.End)
	}
	f.profile.SplitIdle(peers, r.used, r.idle)
	return func(yield func(int, int) bool) {
		for node := range r.used.Range(first, end) {
			hasCores := q.filter != nil || int64(f.profile.Node(node).CoresAt(f.now)) >= q.perNode.Cores
			if hasCores && !q.excluded.Has(node) && !yield(node, node+1) {
				return
			}
		}
		for node := r.idle.Next(first); node < end; {
			runEnd := f.cluster.runEnds[node]
			if q.network != nil {
				runEnd = min(runEnd, q.network.runEnds[node])
			}
			runEnd = sc.endOfEqualRisk(node, runEnd)
			if !yield(node, runEnd) {
				return
			}
			node = r.idle.Next(runEnd)
		}
	}
}

// runEnds returns, for each index below n, the end of the run of neighbors that are the same.
func runEnds(n int, same func(a, b int) bool) []int {
	ends := make([]int, n)
	for i := n - 1; i >= 0; i-- {
		ends[i] = i + 1
		if i+1 < n && same(i, i+1) {
			ends[i] = ends[i+1]
		}
	}
	return ends
}
