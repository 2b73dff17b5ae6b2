package profile

import (
	"cmp"
	"math/bits"

	"muster/job"
	"muster/partition/placement"
	"muster/sched/view"
)

// gridScan finds the earliest column in which a job can start. It reads the timelines that the gap
// index does not rule out, records in which columns each node could begin to hold its share, and
// tries the columns in which enough nodes can.
type gridScan struct {
	profile *Profile
	grid    *grid
	demand  *Demand
}

func (s *gridScan) earliest(w Window, try TryFunc) job.Time {
	from := s.grid.column(w.From)
	last := s.grid.column(cmp.Or(w.Before, view.Never))
	// The first column with just enough supply usually fits. If it does not, look ever further.
	for enough := s.minSupply(); !s.profile.Exhausted(w); enough = enough.times(16) {
		from = s.firstLicensedColumn(from, last)
		if from >= last {
			break
		}
		complete, end := s.findOpenings(from, last, enough)
		if start := s.tryColumns(from, end, w, try); start != view.Never {
			return start
		}
		from = complete
	}
	return view.Never
}

func (s *gridScan) minSupply() supply {
	d := s.demand
	return supply{nodes: int64(d.MinNodes), cores: d.Totals.Cores, gpus: d.Totals.GPUs}
}

// firstLicensedColumn returns the first column in [from, end) with free licenses, or end.
func (s *gridScan) firstLicensedColumn(from, end int) int {
	want := s.demand.Licenses
	for column := from; column < end; column++ {
		start := s.grid.starts[column]
		if _, ok := s.profile.ChooseLicenses(want.List, want.Any, nil, start, view.EndOf(start, s.demand.Limit)); ok {
			return column
		}
	}
	return end
}

// findOpenings records the openings in columns [from, last). Once a column has enough supply, it
// ignores later columns. The columns before end are worth trying, and those before complete have
// all their openings recorded.
func (s *gridScan) findOpenings(from, last int, enough supply) (complete, end int) {
	g := s.grid
	d := s.demand
	o := &g.openings
	o.reset()
	complete = last
	end = last
	length := view.Duration(d.Limit)
	nextCheck := enough.nodes // summing the columns is too costly to do after every node
	for word := d.Nodes.firstWord; word <= d.Nodes.lastWord && from < complete; word++ {
		set := g.mayHaveGap(d.Filter, word, d.Nodes.Mask[word], g.starts[complete-1], length)
		for set != 0 {
			node := word*64 + bits.TrailingZeros64(set)
			s.readTimeline(node, s.profile.popIdentical(word, &set), from, complete)
			if o.count < nextCheck {
				continue
			}
			nextCheck = o.count + 1 + o.count/8
			column := o.firstColumnWith(enough, from, complete)
			if column == complete {
				continue
			}
			end = column + 1
			complete = end
			if d.FirstFit {
				complete = column
			}
			if complete == from {
				break
			}
			set = g.mayHaveGap(d.Filter, word, set, g.starts[complete-1], length)
		}
	}
	return complete, end
}

// readTimeline records the openings that begin in columns [from, end) for a set of identical nodes,
// of which node is one.
func (s *gridScan) readTimeline(node int, identical uint64, from, end int) {
	s.profile.Steps++
	g := s.grid
	f := s.demand.Filter
	own := &g.scale.nodes[node]
	want := gapNeed{Amount: f.min, gpuKinds: own.gpuKinds}
	if d := s.demand; d.NeedsReserve { // or each column would try again the nodes whose free resources are all reserved
		h := s.profile.view.Nodes[node].Host
		want.perGPU = d.Need.GPUReserve(h)
		want.unreserved = d.Need.LeastUnreserved(h, placement.Reserve{Cores: int(f.min.Cores), MemoryMB: f.min.MemoryMB}, d.MostGPUs)
	}
	want.Cores = max(1, want.Cores)
	if f.level.idle {
		want.Cores = max(want.Cores, own.cores)
	}
	r := gapRecorder{grid: g, node: node, identical: identical, length: view.Duration(s.demand.Limit), endColumn: end}
	seg := s.profile.nodes[node].seg
	latest := g.starts[end-1]

	at := max(g.starts[from], g.firstPossibleStart(f, node, s.demand.Limit))
	for {
		begin, until := seg.nextGap(at, latest, r.length, &want)
		if begin == view.Never {
			return
		}
		for begin < until && begin <= latest { // cut out advance reservations
			reserved, next := s.profile.calendar.stateAt(node, begin)
			next = min(next, until)
			if !reserved {
				r.record(begin, next, s.demand.Totals)
			}
			begin = next
		}
		at = until
	}
}

// tryColumns returns the start of the first column in [from, end) in which the job fits, or Never.
func (s *gridScan) tryColumns(from, end int, w Window, try TryFunc) job.Time {
	o := &s.grid.openings
	o.rewind(s.demand.Locality)
	want := s.minSupply()
	for column := from; column < end && !s.profile.Exhausted(w); column++ {
		o.advance(column)
		if o.suffices(want) && try(s.grid.starts[column], o.nodes) {
			return s.grid.starts[column]
		}
	}
	return view.Never
}

// supply is a number of nodes and the resources that they have free for a job's whole duration.
type supply struct{ nodes, cores, gpus int64 }

func (s supply) plus(o supply) supply {
	return supply{nodes: s.nodes + o.nodes, cores: s.cores + o.cores, gpus: s.gpus + o.gpus}
}

func (s supply) times(n int64) supply {
	return supply{nodes: s.nodes * n, cores: s.cores * n, gpus: s.gpus * n}
}

func (s supply) covers(o supply) bool {
	return s.nodes >= o.nodes && s.cores >= o.cores && s.gpus >= o.gpus
}

// openings holds the nodes on which a job could start in each column, and their supply, as
// differences from the previous column.
type openings struct {
	toggles    []toggle
	lastToggle [numColumns + 1]int32 // by column: 1 + index in toggles, or 0
	delta      [numColumns + 1]supply
	count      int64 // openings recorded

	// The state of the column that advance has reached.
	nodes      Mask
	supply     supply
	locality   Locality
	perLeaf    []int // open nodes; counted only if locality needs more than one
	fullLeaves int   // leaves with enough open nodes
}

// toggle adds nodes of a word to the open set, or removes them.
type toggle struct {
	nodes    uint64
	word     int32
	previous int32 // in the same column, encoded like lastToggle
}

func (o *openings) reset() {
	o.toggles = o.toggles[:0]
	o.count = 0
	clear(o.lastToggle[:])
	clear(o.delta[:])
}

// firstColumnWith returns the first column in [from, end) with enough supply, or end.
func (o *openings) firstColumnWith(enough supply, from, end int) int {
	var sum supply
	for column := from; column < end; column++ {
		sum = sum.plus(o.delta[column])
		if sum.covers(enough) {
			return column
		}
	}
	return end
}

// rewind moves before the first column.
func (o *openings) rewind(locality Locality) {
	clear(o.nodes)
	o.supply = supply{}
	o.locality = locality
	o.fullLeaves = 0
	if locality.MinNodes > 1 {
		o.perLeaf = append(o.perLeaf[:0], make([]int, locality.Leaves)...)
	}
}

// advance moves to a column from the one before it.
func (o *openings) advance(column int) {
	o.supply = o.supply.plus(o.delta[column])
	for i := o.lastToggle[column]; i != 0; i = o.toggles[i-1].previous {
		t := &o.toggles[i-1]
		o.nodes[t.word] ^= t.nodes
		for set := t.nodes; set != 0 && o.locality.MinNodes > 1; {
			o.countInLeaf(int(t.word)*64 + popLowest(&set))
		}
	}
}

// countInLeaf updates the counts for a node that was just toggled.
func (o *openings) countInLeaf(node int) {
	count := &o.perLeaf[o.locality.LeafOf[node]]
	if *count >= o.locality.MinNodes {
		o.fullLeaves--
	}
	if o.nodes.Has(node) {
		*count++
	} else {
		*count--
	}
	if *count >= o.locality.MinNodes {
		o.fullLeaves++
	}
}

func (o *openings) suffices(want supply) bool {
	return o.supply.covers(want) && (o.locality.MinNodes <= 1 || o.fullLeaves > 0)
}

// gapRecorder turns the gaps of identical nodes into openings.
type gapRecorder struct {
	grid      *grid
	node      int
	identical uint64
	length    job.Time // of the job
	endColumn int      // later columns are of no interest
}

// columns returns the range of columns in which the job can start and still fit into [from, to).
func (r *gapRecorder) columns(from, to job.Time) (first, end int, ok bool) {
	if view.AddTime(from, r.length) > to {
		return 0, 0, false
	}
	first = r.grid.column(from)
	end = numColumns
	if to != view.Never {
		end = r.grid.column(to - r.length + 1)
	}
	return first, end, first < min(r.endColumn, end)
}

// record adds a gap. It tracks cores and GPUs only if the job has a total of them.
func (r *gapRecorder) record(from, to job.Time, totals Totals) {
	first, end, ok := r.columns(from, to)
	if !ok {
		return
	}
	o := &r.grid.openings
	n := int64(bits.OnesCount64(r.identical))
	for _, column := range [...]int{first, end} {
		o.toggles = append(o.toggles, toggle{nodes: r.identical, word: int32(r.node / 64), previous: o.lastToggle[column]})
		o.lastToggle[column] = int32(len(o.toggles))
	}
	o.delta[first].nodes += n
	o.delta[end].nodes -= n
	o.count += n
	if totals.Cores > 0 {
		r.recordLayers(&r.grid.coreGaps, from, to, 0, func(column int, amount int64) { o.delta[column].cores += n * amount })
	}
	if totals.GPUs > 0 {
		r.recordLayers(&r.grid.gpuGaps, from, to, 0, func(column int, amount int64) { o.delta[column].gpus += n * amount })
	}
}

// recordLayers reports how the amount that stays free for the job's duration changes by start
// column. It slices the amount above floor into layers: first the layer that lasts for all of
// [from, to), then recursively those on top of it.
func (r *gapRecorder) recordLayers(resource *gapIndex, from, to job.Time, floor int64, add func(column int, amount int64)) {
	first, end, ok := r.columns(from, to)
	if !ok {
		return
	}
	seg := r.grid.profile.nodes[r.node].seg
	amount := func(i int) int64 { return resource.amount(r.node, seg.at(i)) }
	low := seg.find(from)
	high := seg.find(to - 1)
	least := amount(low)
	for i := low + 1; i <= high; i++ {
		least = min(least, amount(i))
	}
	least = max(least, floor)
	add(first, least-floor)
	add(end, floor-least)

	for i := low; i <= high; i++ {
		begin := i
		for i <= high && amount(i) > least {
			i++
		}
		if i == begin {
			continue
		}
		until := to
		if i <= high {
			until = seg.starts[i]
		}
		r.recordLayers(resource, max(from, seg.starts[begin]), until, least, add)
	}
}
