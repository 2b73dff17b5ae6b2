package placement

import (
	"cmp"
	"math"
	"slices"

	"muster/gres"
	"muster/internal/bitset"
)

// Candidate is a host that a job may use, with its free resources.
type Candidate struct {
	Host     *Host
	Free     Resources
	Index    int   // caller-defined index of the host
	Position int   // position in cluster.toml, which defines contiguity
	Class    int32 // caller-defined ID of Host.EquivalenceKey; 0 if unknown
	Required bool  // the job must use this host (--nodelist, feature counts)
	Fallback bool  // use this host only if the others do not suffice (--prefer, FLEX reservations)
}

// sameTier reports whether neither the job nor the administrator prefers one of two candidates.
func (c *Candidate) sameTier(o *Candidate) bool {
	return c.Required == o.Required && c.Fallback == o.Fallback && c.Host.Rank == o.Host.Rank
}

// IsEquivalent reports whether two candidates are certain to have the same capacity for any job.
// It avoids repeating the computation for hundreds of idle nodes.
func (c *Candidate) IsEquivalent(o *Candidate) bool {
	a := &c.Free
	b := &o.Free
	sameClass := c.Class == o.Class && c.Class != 0
	sameFree := a.Cores == b.Cores && a.MemoryMB == b.MemoryMB && a.Sockets == b.Sockets
	return sameClass && sameFree && len(a.Devices) == 0
}

// Assignment is one node of a placement and the job's share of it.
type Assignment struct {
	Candidate int // index in the candidate list
	NodeShare
	SharedCores *bitset.Set // cores shared with other jobs, in addition to those in NodeShare
	Shards      *bitset.Set // shards from which to allocate the job's shards or GPUs; nil means any
}

// Placer chooses nodes for jobs. The zero value is ready to use. A Placer reuses its buffers
// between calls and is not safe for concurrent use.
type Placer struct {
	capacity  []int   // tasks that each candidate can run
	order     []int   // usable candidates, in the order in which to try them
	picks     []int   // candidates picked so far
	shortfall []int64 // tasks, then each item of GRES.Job, that the picked nodes lack
	scratch   NodeShare
	// Buffers for jobs with per-job GRES.
	devices        []int // see jobGRESCapacity
	share          gres.Spec
	extra          []int64
	pickedCapacity []int // tasks that each picked node can run
}

// Place chooses nodes for a job from candidates given in order of preference, and returns them in
// the order of cluster.toml. If the candidates do not suffice, ok is false and fit is the number
// of candidates that could run part of the job.
func (pl *Placer) Place(req *Requirements, cands []Candidate) (placed []Assignment, fit int, ok bool) {
	placed, fit, ok = pl.placeOnBestType(req, cands)
	if ok && req.Share.IsSet() {
		for i := range placed {
			req.Enlarge(&cands[placed[i].Candidate], &placed[i].NodeShare)
		}
	}
	return placed, fit, ok
}

func (pl *Placer) placeOnBestType(req *Requirements, cands []Candidate) (placed []Assignment, fit int, ok bool) {
	types := gpuTypes(req, cands)
	if len(types) < 2 {
		return pl.place(req, cands)
	}
	narrowed := *req
	for _, typ := range types {
		narrowed.GRES = req.GRES.WithGPUType(cmp.Or(typ, gres.NoType)) // GPUs without a type are a type of their own
		typed, usable, ok := pl.place(&narrowed, cands)
		fit = max(fit, usable)
		if ok && (placed == nil || isBetterPlacement(req, cands, typed, placed)) {
			placed = typed
		}
		fixedMultiNode := req.MinNodes > 1 && !req.PrefersMoreNodes()
		if fixedMultiNode && placed != nil && maxRank(cands, placed) <= cands[0].Host.Rank {
			break // no other type can do better
		}
	}
	return placed, fit, placed != nil
}

// isBetterPlacement reports whether placement a is preferred to b, whose GPU type has more free
// GPUs.
func isBetterPlacement(req *Requirements, cands []Candidate, a, b []Assignment) bool {
	switch {
	case len(a) == 1 && len(b) == 1:
		return a[0].Candidate < b[0].Candidate
	case req.PrefersMoreNodes() && len(a) != len(b):
		return len(a) > len(b)
	case len(a) == 1 || len(b) == 1:
		return len(a) == 1
	}
	return maxRank(cands, a) < maxRank(cands, b)
}

// maxRank returns the highest node rank in a placement.
func maxRank(cands []Candidate, placed []Assignment) (rank Rank) {
	for i := range placed {
		rank = max(rank, cands[placed[i].Candidate].Host.Rank)
	}
	return rank
}

// place implements Place without restricting the job to one GPU type.
func (pl *Placer) place(req *Requirements, cands []Candidate) (placed []Assignment, fit int, ok bool) {
	if at, done := pl.placeOnFirstFit(req, cands); done {
		if at < 0 {
			return nil, 0, false
		}
		return []Assignment{{Candidate: at, NodeShare: pl.scratch.clone()}}, 1, true
	}
	fit = pl.measureCapacities(req, cands)
	if len(req.NodeCounts) == 0 {
		placed, ok = pl.placeOn(req, cands, req.MinNodes, req.MaxNodes)
		return placed, fit, ok
	}
	for _, c := range slices.Backward(req.NodeCounts) {
		placed, ok = pl.placeOn(req, cands, int(c), int(c))
		if ok {
			return placed, fit, true
		}
	}
	return nil, fit, false
}

func (s *NodeShare) clone() NodeShare {
	c := *s
	c.Devices = slices.Clone(s.Devices)
	return c
}

// placeOnFirstFit is the fast path for a job that fits on one node. It returns the first candidate
// that holds the whole job, or -1. done is false if the general search is needed.
func (pl *Placer) placeOnFirstFit(req *Requirements, cands []Candidate) (at int, done bool) {
	multiNode := req.MinNodes > 1 || req.MaxNodes > 1 || len(req.NodeCounts) > 0
	if multiNode || req.Contiguous || req.Spread || !isEmpty(req.GRES.Job) {
		return -1, false
	}
	want := req.TotalTasks(1)
	for i := range cands {
		if cands[i].Required {
			return -1, false
		}
	}
	for i := range cands {
		c := &cands[i]
		if (i == 0 || !c.IsEquivalent(&cands[i-1])) && pl.fitsWhole(req, c, want) {
			return i, true
		}
	}
	return -1, req.MaxNodes == 1 || len(cands) == 1 && req.Tasks > 0
}

func (pl *Placer) fitsWhole(req *Requirements, c *Candidate, want int) bool {
	if c.Free.Cores == 0 || c.Free.Cores*c.Host.Threads < req.MinCPUs {
		return false
	}
	if req.TasksPerNode > 0 && want > req.TasksPerNode {
		return false
	}
	return req.ComputeShare(c.Host, &c.Free, want, nil, &pl.scratch) && req.FitsIn(&pl.scratch, &c.Free)
}

// measureCapacities computes how many tasks each candidate can run and returns the number of
// usable candidates.
func (pl *Placer) measureCapacities(req *Requirements, cands []Candidate) int {
	pl.capacity = pl.capacity[:0]
	pl.devices = pl.devices[:0]
	fit := 0
	want := req.Tasks
	if want == 0 {
		want = max(1, req.TasksPerNode)
	}
	tasks := 0
	for i := range cands {
		if i == 0 || !cands[i].IsEquivalent(&cands[i-1]) {
			tasks = req.Capacity(cands[i].Host, &cands[i].Free, want, &pl.scratch)
		}
		c := tasks
		if len(req.GRES.Job) > 0 {
			c = pl.measureJobGRES(req, &cands[i], c)
		}
		if req.Tasks == 0 && c < want {
			c = 0 // each node must run all --ntasks-per-node tasks
		}
		if c > 0 {
			fit++
		}
		pl.capacity = append(pl.capacity, c)
	}
	return fit
}

// placeOn places the job on low to high nodes; a high of 0 means no limit.
func (pl *Placer) placeOn(req *Requirements, cands []Candidate, low, high int) ([]Assignment, bool) {
	high = req.usableNodes(low, high)
	if req.Contiguous {
		return pl.placeContiguous(req, cands, low, high)
	}
	pl.order = pl.order[:0]
	required := false
	for i := range cands {
		if pl.capacity[i] > 0 {
			pl.order = append(pl.order, i)
			required = required || cands[i].Required
		} else if cands[i].Required {
			return nil, false
		}
	}
	// Per-job GRES are best connected on a single node.
	prefersOneNode := low == 1 && !req.PrefersMoreNodes() && !isEmpty(req.GRES.Job)
	if high == 1 || prefersOneNode {
		if placed, ok := pl.placeOnOne(req, cands); ok || high == 1 {
			return placed, ok
		}
	}
	prefer := func(better func(i int) int64) ([]Assignment, bool) {
		slices.SortStableFunc(pl.order, func(a, b int) int {
			return cmp.Or(cmp.Compare(requiredRank(&cands[b]), requiredRank(&cands[a])), cmp.Compare(better(b), better(a)))
		})
		return pl.pick(req, cands, low, high)
	}
	if required {
		slices.SortStableFunc(pl.order, func(a, b int) int { return cmp.Compare(requiredRank(&cands[b]), requiredRank(&cands[a])) })
	}
	if req.SplitsGRES() {
		if placed, ok := pl.placeBalanced(req, cands, low, high); ok {
			return placed, true
		}
	}
	placed, ok := pl.pick(req, cands, low, high)
	if !ok && high > 0 && high < len(pl.order) { // the preferred nodes were too small for the node limit
		placed, ok = prefer(func(i int) int64 { return int64(pl.capacity[i]) })
		if !ok && !isEmpty(req.GRES.Job) {
			placed, ok = prefer(func(i int) int64 { return int64(pl.jobGRESCapacity(req, i)[0]) })
			if !ok {
				placed, ok = prefer(func(i int) int64 { return pl.jobFraction(req, i) })
			}
		}
	}
	if !ok && req.EnforceBinding {
		return pl.placeUnevenly(req, cands, low, high)
	}
	return placed, ok
}

// placeOnOne places the job on the first single node that suffices.
func (pl *Placer) placeOnOne(req *Requirements, cands []Candidate) ([]Assignment, bool) {
	required := slices.IndexFunc(cands, func(c Candidate) bool { return c.Required })
	for _, i := range pl.order {
		if required >= 0 && (i != required || slices.ContainsFunc(cands[i+1:], func(c Candidate) bool { return c.Required })) {
			continue
		}
		pl.picks = append(pl.picks[:0], i)
		if pl.capacity[i] < req.Tasks || !pl.hasEnoughJobGRES(req) {
			continue
		}
		if placed, ok := pl.distribute(req, cands); ok {
			return placed, true
		}
	}
	return nil, false
}

func requiredRank(c *Candidate) int {
	if c.Required {
		return 1
	}
	return 0
}

// placeContiguous tries every start position in every run of adjacent nodes.
func (pl *Placer) placeContiguous(req *Requirements, cands []Candidate, low, high int) ([]Assignment, bool) {
	byPosition := make([]int, 0, len(cands))
	required := 0
	for i := range cands {
		byPosition = append(byPosition, i)
		required += requiredRank(&cands[i])
	}
	slices.SortFunc(byPosition, func(a, b int) int { return cmp.Compare(cands[a].Position, cands[b].Position) })
	for start := 0; start < len(byPosition); start++ {
		pl.order = pl.order[:0]
		pl.resetShortfall(req)
		seen, enough := 0, false
		for k := start; high == 0 || len(pl.order) < high; k++ {
			endOfRun := k == len(byPosition) || pl.capacity[byPosition[k]] == 0 ||
				k > start && cands[byPosition[k]].Position != cands[byPosition[k-1]].Position+1
			if endOfRun {
				if !enough { // no later start in this run can suffice either
					start = max(start, k-1)
				}
				break
			}
			i := byPosition[k]
			pl.order = append(pl.order, i)
			seen += requiredRank(&cands[i])
			enough = pl.reduceShortfall(req, i) && seen >= required && len(pl.order) >= low
			if !enough {
				continue
			}
			if placed, ok := pl.pick(req, cands, len(pl.order), len(pl.order)); ok {
				return placed, true
			}
		}
	}
	return nil, false
}

// resetShortfall sets pl.shortfall to the job's whole demand.
func (pl *Placer) resetShortfall(req *Requirements) {
	pl.shortfall = append(pl.shortfall[:0], int64(req.Tasks))
	for _, it := range req.GRES.Job {
		pl.shortfall = append(pl.shortfall, int64(min(it.Count, math.MaxInt64)))
	}
}

// reduceShortfall subtracts a candidate's capacity from pl.shortfall and reports whether all tasks
// and per-job GRES are now covered.
func (pl *Placer) reduceShortfall(req *Requirements, cand int) bool {
	pl.shortfall[0] -= int64(pl.capacity[cand])
	for item, count := range pl.jobGRESCapacity(req, cand) {
		pl.shortfall[1+item] -= int64(count)
	}
	return slices.Max(pl.shortfall) <= 0
}

// pick takes candidates in pl.order until they suffice, then distributes the tasks and per-job
// GRES over them.
func (pl *Placer) pick(req *Requirements, cands []Candidate, low, high int) ([]Assignment, bool) {
	want := low
	if req.PrefersMoreNodes() {
		want = max(low, min(len(pl.order), cmp.Or(high, len(pl.order))))
	}
	pl.picks = pl.picks[:0]
	pl.resetShortfall(req)
	enough := false
	for _, i := range pl.order {
		if high > 0 && len(pl.picks) == high {
			break
		}
		if enough && len(pl.picks) >= want && !cands[i].Required {
			break
		}
		pl.picks = append(pl.picks, i)
		enough = pl.reduceShortfall(req, i)
	}
	if len(pl.picks) < low || !enough {
		return nil, false
	}
	for _, i := range pl.order[len(pl.picks):] {
		if cands[i].Required {
			return nil, false
		}
	}
	slices.SortFunc(pl.picks, func(a, b int) int { return cmp.Compare(cands[a].Position, cands[b].Position) })
	return pl.distribute(req, cands)
}

// distribute assigns per-job GRES and tasks to the picked nodes. By default each node is filled
// while one task is left for every later node (Slurm's block distribution). Tasks are spread
// evenly with --spread-job, --ntasks-per-node, --overcommit, whole nodes or a total of GPUs.
func (pl *Placer) distribute(req *Requirements, cands []Candidate) ([]Assignment, bool) {
	shares := pl.distributeJobGRES(req)
	pl.pickedCapacity = pl.pickedCapacity[:0]
	for k, i := range pl.picks {
		pl.pickedCapacity = append(pl.pickedCapacity, pl.capacity[i])
		limitedByGPUs := shares != nil && req.Tasks > 0 && req.TasksPerGPU > 0
		if limitedByGPUs && shares[k].Count(gres.GPU) > 0 {
			pl.pickedCapacity[k] = min(pl.capacity[i], int(shares[k].Count(gres.GPU))*req.TasksPerGPU)
		}
	}
	if shares != nil && req.SplitsGRES() {
		pl.limitTasksByGPUs(req, shares)
	}
	if shares == nil && req.HasReserves && len(pl.picks) > 1 {
		pl.limitTasksByReserves(req, cands)
	}
	return pl.distributeTasks(req, cands, shares)
}

// limitTasksByReserves lowers pl.pickedCapacity to what the reserves of idle GPUs leave, provided that all tasks still fit.
func (pl *Placer) limitTasksByReserves(req *Requirements, cands []Candidate) {
	limited := slices.Clone(pl.pickedCapacity)
	sum := 0
	for k, i := range pl.picks {
		if free := cands[i].Free; free.Reserved != (Reserve{}) {
			free.Cores = max(0, free.Cores-free.Reserved.Cores)
			free.MemoryMB = max(0, free.MemoryMB-free.Reserved.MemoryMB)
			free.Reserved = Reserve{}
			limited[k] = req.Capacity(cands[i].Host, &free, limited[k], &pl.scratch)
		}
		if limited[k] == 0 {
			return
		}
		sum += limited[k]
	}
	if req.Tasks > 0 && sum >= req.Tasks {
		copy(pl.pickedCapacity, limited)
	}
}

// limitTasksByGPUs lowers pl.pickedCapacity so that tasks are divided in proportion to the GPUs in
// shares, provided that all tasks still fit.
func (pl *Placer) limitTasksByGPUs(req *Requirements, shares []gres.Spec) {
	gpus := int(req.GRES.Job[0].Count)
	limited := make([]int, len(shares))
	sum := 0
	for k, share := range shares {
		limited[k] = min(pl.pickedCapacity[k], (req.Tasks*int(share[0].Count)+gpus-1)/gpus)
		sum += limited[k]
	}
	if req.Tasks > 0 && sum >= req.Tasks {
		copy(pl.pickedCapacity, limited)
	}
}

// distributeTasks assigns the tasks, given each picked node's GRES in shares and its task capacity
// in pl.pickedCapacity.
func (pl *Placer) distributeTasks(req *Requirements, cands []Candidate, shares []gres.Spec) ([]Assignment, bool) {
	nodes := len(pl.picks)
	out := make([]Assignment, nodes)
	rest := req.Tasks
	var even []int
	spreadsEvenly := req.Spread || req.TasksPerNode > 0 || req.Overcommit || req.WholeNodes || req.SplitsGRES()
	if req.Tasks > 0 && spreadsEvenly {
		even = spreadEvenly(req.Tasks, pl.pickedCapacity)
	}
	for k, i := range pl.picks {
		t := pl.pickedCapacity[k]
		if req.Tasks > 0 {
			after := nodes - k - 1
			if even != nil {
				t = max(1, even[k])
			} else {
				t = max(1, min(t, rest-after))
			}
			rest -= t
		}
		var share gres.Spec
		if shares != nil {
			share = shares[k]
		}
		out[k].Candidate = i
		sameAsPrevious := k > 0 && shares == nil && t == out[k-1].Tasks
		if sameAsPrevious && cands[i].IsEquivalent(&cands[out[k-1].Candidate]) {
			out[k].NodeShare = out[k-1].NodeShare
		} else if !pl.canHost(req, &cands[i], share, t, &out[k].NodeShare) {
			return nil, false
		}
	}
	return out, rest <= 0
}
