package placement

import (
	"cmp"
	"math"
	"slices"

	"muster/gres"
	"muster/internal/bitset"
)

// Candidate is a host that a job may use, with what is free there.
type Candidate struct {
	Host     *Host
	Free     Resources
	Index    int   // the caller's own number of the host
	Place    int   // in the cluster file; neighbours are contiguous
	Kind     int32 // the caller's number of Host.Likeness; 0: not known
	Required bool  // the job must have it (--nodelist, counted features)
}

// IsLike tells whether two candidates are sure to take the same of any job. That saves working it out for each of
// hundreds of idle nodes.
func (c *Candidate) IsLike(o *Candidate) bool {
	a := &c.Free
	b := &o.Free
	return c.Kind == o.Kind && c.Kind != 0 && a.Cores == b.Cores && a.MemoryMB == b.MemoryMB && len(a.Devices) == 0 && a.Sockets == b.Sockets
}

// Placed is one node of a placement: the candidate's place in the list, and what
// the job takes there.
type Placed struct {
	At int
	NodeShare
	Beside *bitset.Set // cores of others that the job has besides those of Take
	Shards *bitset.Set // those among which the job gets its shards, or whose GPUs; nil: all that are free
}

// Placer chooses nodes for jobs. It keeps its working memory between calls and
// must not be used by two goroutines at once.
type Placer struct {
	caps  []int // tasks that each candidate can take
	order []int
	picks []int
	lacks []int64 // tasks, then each item of Gres.Job: see supply
	cost  NodeShare
	// For jobs that ask for devices by job:
	devices []int // see devicesOf
	share   gres.Spec
	extra   []int64
	room    []int // tasks that each picked node can take
}

// Place chooses nodes for a need from candidates that are in order of preference.
// It is false when the candidates do not suffice; then fit is how many of them
// could take a part of the job. The nodes of a placement are in the order of the cluster file.
func (pl *Placer) Place(n *Requirements, cands []Candidate) (placed []Placed, fit int, ok bool) {
	types := gpuTypes(n, cands)
	if len(types) < 2 {
		return pl.place(n, cands)
	}
	for _, typ := range types {
		of, some, ok := pl.place(ofType(n, typ), cands)
		fit = max(fit, some)
		if ok && (placed == nil || rather(n, cands, of, placed)) {
			placed = of
		}
		if n.MinNodes > 1 && !n.Grows() && placed != nil && heaviest(cands, placed) <= cands[0].Host.Node.Weight {
			break // no other type can do better
		}
	}
	return placed, fit, placed != nil
}

// rather tells whether a placement is better than one on GPUs of a type of which more are free.
func rather(n *Requirements, cands []Candidate, a, b []Placed) bool {
	switch {
	case len(a) == 1 && len(b) == 1:
		return a[0].At < b[0].At
	case n.Grows() && len(a) != len(b):
		return len(a) > len(b)
	case len(a) == 1 || len(b) == 1:
		return len(a) == 1
	}
	return heaviest(cands, a) < heaviest(cands, b)
}

// heaviest is the highest weight of the nodes of a placement.
func heaviest(cands []Candidate, placed []Placed) (weight uint32) {
	for i := range placed {
		weight = max(weight, cands[placed[i].At].Host.Node.Weight)
	}
	return weight
}

// place is Place of a need that takes devices as they come.
func (pl *Placer) place(n *Requirements, cands []Candidate) (placed []Placed, fit int, ok bool) {
	if at, fast := pl.single(n, cands); fast {
		if at < 0 {
			return nil, 0, false
		}
		return []Placed{{At: at, NodeShare: pl.cost.clone()}}, 1, true
	}
	fit = pl.measure(n, cands)
	if len(n.Counts) == 0 {
		placed, ok = pl.placeOn(n, cands, n.MinNodes, n.MaxNodes)
		return placed, fit, ok
	}
	for _, c := range slices.Backward(n.Counts) {
		placed, ok = pl.placeOn(n, cands, int(c), int(c))
		if ok {
			return placed, fit, true
		}
	}
	return nil, fit, false
}

func (t *NodeShare) clone() NodeShare {
	c := *t
	c.Devices = slices.Clone(t.Devices)
	return c
}

// single is the common case of a job that fits on one node: the first candidate
// that takes all of it. fast is false when the job needs the general way.
func (pl *Placer) single(n *Requirements, cands []Candidate) (at int, fast bool) {
	if n.MinNodes > 1 || n.MaxNodes > 1 || len(n.Counts) > 0 || n.Contiguous || n.Spread || !zero(n.Gres.Job) {
		return -1, false
	}
	want := n.TotalTasks(1)
	for i := range cands {
		if cands[i].Required {
			return -1, false
		}
	}
	for i := range cands {
		c := &cands[i]
		if (i == 0 || !c.IsLike(&cands[i-1])) && pl.fitsWhole(n, c, want) {
			return i, true
		}
	}
	return -1, n.MaxNodes == 1 || len(cands) == 1 && n.Tasks > 0
}

func (pl *Placer) fitsWhole(n *Requirements, c *Candidate, want int) bool {
	if c.Free.Cores == 0 || c.Free.Cores*c.Host.Threads < n.MinCPUs || n.PerNode > 0 && want > n.PerNode {
		return false
	}
	return n.Cost(c.Host, &c.Free, want, nil, &pl.cost) && n.Inside(&pl.cost, &c.Free)
}

// measure works out what each candidate can take and how many can take something.
func (pl *Placer) measure(n *Requirements, cands []Candidate) int {
	pl.caps = pl.caps[:0]
	pl.devices = pl.devices[:0]
	fit := 0
	want := n.Tasks
	if want == 0 {
		want = max(1, n.PerNode)
	}
	tasks := 0
	for i := range cands {
		if i == 0 || !cands[i].IsLike(&cands[i-1]) {
			tasks = n.Capacity(cands[i].Host, &cands[i].Free, want, &pl.cost)
		}
		c := tasks
		if len(n.Gres.Job) > 0 {
			c = pl.measureDevices(n, &cands[i], c)
		}
		if n.Tasks == 0 && c < want {
			c = 0 // ntasks-per-node tasks on each node or none
		}
		if c > 0 {
			fit++
		}
		pl.caps = append(pl.caps, c)
	}
	return fit
}

// placeOn places on at least low and at most high nodes (0: no limit).
func (pl *Placer) placeOn(n *Requirements, cands []Candidate, low, high int) ([]Placed, bool) {
	high = n.usableNodes(low, high)
	if n.Contiguous {
		return pl.contiguous(n, cands, low, high)
	}
	pl.order = pl.order[:0]
	required := false
	for i := range cands {
		if pl.caps[i] > 0 {
			pl.order = append(pl.order, i)
			required = required || cands[i].Required
		} else if cands[i].Required {
			return nil, false
		}
	}
	if high == 1 || low == 1 && !n.Grows() && !zero(n.Gres.Job) { // devices are nearest on one node
		if placed, ok := pl.one(n, cands); ok || high == 1 {
			return placed, ok
		}
	}
	prefer := func(better func(i int) int64) ([]Placed, bool) {
		slices.SortStableFunc(pl.order, func(a, b int) int {
			return cmp.Or(cmp.Compare(first(&cands[b]), first(&cands[a])), cmp.Compare(better(b), better(a)))
		})
		return pl.pick(n, cands, low, high)
	}
	if required {
		slices.SortStableFunc(pl.order, func(a, b int) int { return cmp.Compare(first(&cands[b]), first(&cands[a])) })
	}
	placed, ok := pl.pick(n, cands, low, high)
	if !ok && high > 0 && high < len(pl.order) { // in order of preference the nodes were too small for so few
		placed, ok = prefer(func(i int) int64 { return int64(pl.caps[i]) })
		if !ok && !zero(n.Gres.Job) {
			placed, ok = prefer(func(i int) int64 { return int64(pl.devicesOf(n, i)[0]) })
			if !ok {
				placed, ok = prefer(func(i int) int64 { return pl.partOf(n, i) })
			}
		}
	}
	if !ok && n.CoresNear {
		return pl.unevenly(n, cands, low, high)
	}
	return placed, ok
}

// one places on a single node: the first that suffices.
func (pl *Placer) one(n *Requirements, cands []Candidate) ([]Placed, bool) {
	required := slices.IndexFunc(cands, func(c Candidate) bool { return c.Required })
	for _, i := range pl.order {
		if required >= 0 && (i != required || slices.ContainsFunc(cands[i+1:], func(c Candidate) bool { return c.Required })) {
			continue
		}
		pl.picks = append(pl.picks[:0], i)
		if pl.caps[i] < n.Tasks || !pl.enoughDevices(n) {
			continue
		}
		if placed, ok := pl.deal(n, cands); ok {
			return placed, true
		}
	}
	return nil, false
}

func first(c *Candidate) int {
	if c.Required {
		return 1
	}
	return 0
}

// contiguous tries each run of neighbours, and each start in it.
func (pl *Placer) contiguous(n *Requirements, cands []Candidate, low, high int) ([]Placed, bool) {
	byPlace := make([]int, 0, len(cands))
	required := 0
	for i := range cands {
		byPlace = append(byPlace, i)
		required += first(&cands[i])
	}
	slices.SortFunc(byPlace, func(a, b int) int { return cmp.Compare(cands[a].Place, cands[b].Place) })
	for start := 0; start < len(byPlace); start++ {
		pl.order = pl.order[:0]
		pl.lackAll(n)
		seen, enough := 0, false
		for k := start; high == 0 || len(pl.order) < high; k++ {
			if k == len(byPlace) || pl.caps[byPlace[k]] == 0 || k > start && cands[byPlace[k]].Place != cands[byPlace[k-1]].Place+1 {
				if !enough { // then no part of this run is
					start = max(start, k-1)
				}
				break
			}
			i := byPlace[k]
			pl.order = append(pl.order, i)
			seen += first(&cands[i])
			enough = pl.supply(n, i) && seen >= required && len(pl.order) >= low
			if !enough {
				continue
			}
			if placed, ok := pl.pick(n, cands, len(pl.order), len(pl.order)); ok {
				return placed, true
			}
		}
	}
	return nil, false
}

// lackAll begins a count of what a job still lacks.
func (pl *Placer) lackAll(n *Requirements) {
	pl.lacks = append(pl.lacks[:0], int64(n.Tasks))
	for _, it := range n.Gres.Job {
		pl.lacks = append(pl.lacks, int64(min(it.Count, math.MaxInt64)))
	}
}

// supply counts what a candidate can give, and tells whether the job has all its tasks and devices then.
func (pl *Placer) supply(n *Requirements, cand int) bool {
	pl.lacks[0] -= int64(pl.caps[cand])
	for item, count := range pl.devicesOf(n, cand) {
		pl.lacks[1+item] -= int64(count)
	}
	return slices.Max(pl.lacks) <= 0
}

// pick takes candidates in pl.order until they suffice, then deals the tasks and
// the job's devices out.
func (pl *Placer) pick(n *Requirements, cands []Candidate, low, high int) ([]Placed, bool) {
	want := low
	if n.Grows() {
		want = max(low, min(len(pl.order), cmp.Or(high, len(pl.order))))
	}
	pl.picks = pl.picks[:0]
	pl.lackAll(n)
	enough := false
	for _, i := range pl.order {
		if high > 0 && len(pl.picks) == high {
			break
		}
		if enough && len(pl.picks) >= want && !cands[i].Required {
			break
		}
		pl.picks = append(pl.picks, i)
		enough = pl.supply(n, i)
	}
	if len(pl.picks) < low || !enough {
		return nil, false
	}
	for _, i := range pl.order[len(pl.picks):] {
		if cands[i].Required {
			return nil, false
		}
	}
	slices.SortFunc(pl.picks, func(a, b int) int { return cmp.Compare(cands[a].Place, cands[b].Place) })
	return pl.deal(n, cands)
}

// deal gives each picked node its tasks: as many as it takes while one is left
// for each node after it (Slurm's block way), or evenly with --spread-job, with
// --ntasks-per-node, with whole nodes, and with --overcommit, where each node has a CPU for all
// that it gets.
func (pl *Placer) deal(n *Requirements, cands []Candidate) ([]Placed, bool) {
	shares := pl.dealDevices(n)
	pl.room = pl.room[:0]
	for k, i := range pl.picks {
		pl.room = append(pl.room, pl.caps[i])
		if shares != nil && n.Tasks > 0 && n.TasksPerGPU > 0 && shares[k].Count("gpu") > 0 {
			pl.room[k] = min(pl.caps[i], int(shares[k].Count("gpu"))*n.TasksPerGPU)
		}
	}
	return pl.dealTasks(n, cands, shares)
}

// dealTasks does so once the devices are dealt, and pl.room says how many tasks each node takes with them.
func (pl *Placer) dealTasks(n *Requirements, cands []Candidate, shares []gres.Spec) ([]Placed, bool) {
	nodes := len(pl.picks)
	out := make([]Placed, nodes)
	rest := n.Tasks
	var even []int
	if n.Tasks > 0 && (n.Spread || n.PerNode > 0 || n.Overcommit || n.Whole) {
		even = pl.evenly(n.Tasks)
	}
	for k, i := range pl.picks {
		t := pl.room[k]
		if n.Tasks > 0 {
			after := nodes - k - 1
			if even != nil {
				t = even[k]
			} else {
				t = max(1, min(t, rest-after))
			}
			rest -= t
		}
		var share gres.Spec
		if shares != nil {
			share = shares[k]
		}
		out[k].At = i
		if k > 0 && shares == nil && t == out[k-1].Tasks && cands[i].IsLike(&cands[out[k-1].At]) {
			out[k].NodeShare = out[k-1].NodeShare
		} else if !pl.gives(n, &cands[i], share, t, &out[k].NodeShare) {
			return nil, false
		}
	}
	return out, rest <= 0
}

// evenly deals so many tasks out to the picked nodes in turn, none more than it takes, and at
// least one to each.
func (pl *Placer) evenly(tasks int) []int {
	out := make([]int, len(pl.picks))
	rest := tasks - len(out)
	for k := range out {
		out[k] = 1
	}
	for before := rest + 1; rest > 0 && rest < before; {
		before = rest
		rounds := max(1, rest/max(1, len(out))) // at once: with --overcommit there may be billions
		for k, room := range pl.room {
			more := max(0, min(rounds, rest, room-out[k]))
			out[k] += more
			rest -= more
		}
	}
	return out
}
