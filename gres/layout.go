package gres

import (
	"math/bits"
	"slices"

	"muster/internal/bitset"
)

// maxExactSearch is the largest number of free devices for which Choose tries all sets.
const maxExactSearch = 16

// maxLayoutDevices is the most devices of one kind that a Layout holds, so that a set fits a
// uint64.
const maxLayoutDevices = 64

// Layout holds the interconnect and CPU affinity of a node's devices of one kind, in the form that
// Choose needs. It is immutable.
type Layout struct {
	index      []int         // device numbers, ascending
	cores      []*bitset.Set // cores of each affinity domain; nil means all
	domain     []int         // affinity domain of each device
	bandwidth  [][]int       // between two devices; 0 if unknown
	nic        []int         // bandwidth from each device to its nearest fabric NIC
	peers      []uint64      // for each device, the set of interchangeable devices, including itself
	links      [][]Link      // between two devices; nil if unknown
	fabricNICs int           // number of fabric NICs on the node
}

// newLayout builds the layout of the first 64 devices with the given name and type. Links are used
// only if all these devices have a row in the link matrix.
func newLayout(v *Inventory, name, typ string) *Layout {
	l := &Layout{}
	var rows []int
	row, known := 0, true
	for i := range v.Devices {
		d := &v.Devices[i]
		if d.Name == name && d.Type == typ && len(l.index) < maxLayoutDevices {
			l.index = append(l.index, d.Index)
			l.domain = append(l.domain, l.internDomain(d.Cores))
			rows = append(rows, row)
			known = known && d.IsLinked()
		}
		if d.IsLinked() {
			row++
		}
	}
	if !known {
		row = 0
	}
	l.fillBandwidths(v, rows, row)
	for i := range l.index {
		var set uint64
		for k := range l.index {
			if i == k || l.interchangeable(i, k) {
				set |= 1 << k
			}
		}
		l.peers = append(l.peers, set)
	}
	return l
}

// fillBandwidths sets the fields that describe links. rows are the devices' rows in the link
// matrix, in which numDevices device rows precede the NIC rows.
func (l *Layout) fillBandwidths(v *Inventory, rows []int, numDevices int) {
	l.nic = make([]int, len(rows))
	for range rows {
		l.bandwidth = append(l.bandwidth, make([]int, len(rows)))
	}
	n := numDevices + len(v.NICs)
	if numDevices == 0 || len(v.Links) != n*n {
		return
	}
	for i, row := range rows {
		l.links = append(l.links, make([]Link, len(rows)))
		for k, other := range rows {
			if i != k {
				l.links[i][k] = v.Links[row*n+other]
				l.bandwidth[i][k] = l.links[i][k].Bandwidth()
			}
		}
	}
	for k := range v.NICs {
		if v.NICRole(k) != RoleFabric {
			continue
		}
		l.fabricNICs++
		for i, row := range rows {
			l.nic[i] = max(l.nic[i], v.Links[row*n+numDevices+k].Bandwidth())
		}
	}
}

// internDomain returns the affinity domain with the given cores, adding it if it is new.
func (l *Layout) internDomain(cores *bitset.Set) int {
	for i, c := range l.cores {
		if sameSet(c, cores) {
			return i
		}
	}
	l.cores = append(l.cores, cores)
	return len(l.cores) - 1
}

// interchangeable reports whether two devices have the same cores, the same NIC bandwidth and the
// same links to every other device.
func (l *Layout) interchangeable(i, k int) bool {
	if l.nic[i] != l.nic[k] || l.domain[i] != l.domain[k] {
		return false
	}
	for x := range l.index {
		if x != i && x != k && l.bandwidth[i][x] != l.bandwidth[k][x] {
			return false
		}
	}
	return true
}

func sameSet(a, b *bitset.Set) bool {
	if a == nil || b == nil {
		return a == b
	}
	return slices.Equal(a.Words(), b.Words())
}

// Selection is the input of Layout.Choose: a job's request for devices of one kind on one node.
type Selection struct {
	Free     *bitset.Set // numbers of the free devices
	Count    int
	Cores    *bitset.Set // free cores of the node; nil to ignore CPU affinity
	NumCores int         // number of cores that the job needs
	Fabric   bool        // the job spans nodes and should be near fabric NICs
	// CoresFirst ranks having enough nearby free cores above link bandwidth.
	CoresFirst  bool
	SocketCores int // cores per socket; 0 if unknown
	// Rails counts, by device number, the job's nodes that can provide that device. In a
	// rail-optimized network, devices with the same number reach each other through one switch.
	Rails []int
}

// Choose returns the numbers of the best Count free devices, or nil if Count is 0 or too few are
// free. Sets are compared by, in order:
//   - the bandwidth of their slowest link, then of all their links;
//   - the rails shared with the job's other nodes;
//   - nearby free cores, up to the number needed;
//   - proximity to fabric NICs (distance from them for a single-node job);
//   - the bandwidth left among the remaining free devices;
//   - devices sharing a socket and NUMA domain, in the set and then in the remainder;
//   - the lowest device numbers.
//
// The search is exhaustive for up to 16 free devices and greedy beyond that.
func (l *Layout) Choose(w *Selection) *bitset.Set {
	best := l.search(w)
	if best == 0 {
		return nil
	}
	out := &bitset.Set{}
	for set := best; set != 0; set &= set - 1 {
		out.Add(l.index[lowestBit(set)])
	}
	return out
}

// SlowestLink returns the slowest link within the best set of count free devices. It returns the
// zero Link if count is below 2, too few devices are free or their links are unknown.
func (l *Layout) SlowestLink(free *bitset.Set, count int) Link {
	if count < 2 || !l.HasLinks() {
		return 0
	}
	var slowest Link
	for set := l.search(&Selection{Free: free, Count: count}); set != 0; set &= set - 1 {
		for more := set & (set - 1); more != 0; more &= more - 1 {
			link := l.links[lowestBit(set)][lowestBit(more)]
			if slowest == 0 || link.Bandwidth() < slowest.Bandwidth() {
				slowest = link
			}
		}
	}
	return slowest
}

// HasLinks reports whether the links between the devices are known.
func (l *Layout) HasLinks() bool { return l.links != nil }

// HasRails reports whether the node's devices reach the network through several fabric NICs.
func (l *Layout) HasRails() bool { return l.fabricNICs > 1 }

// search returns the best set for Choose as a bit mask over the layout's devices, or 0.
func (l *Layout) search(w *Selection) uint64 {
	s := &setSearch{layout: l, selection: w, left: w.Count}
	for i, n := range l.index {
		if w.Free.Has(n) {
			s.free |= 1 << i
		}
	}
	switch free := bits.OnesCount64(s.free); {
	case w.Count <= 0 || free < w.Count:
		return 0
	case free == w.Count:
		return s.free
	}
	for _, c := range l.cores {
		s.nearbyFree = append(s.nearbyFree, countNearbyFree(w.Cores, c))
	}
	if bits.OnesCount64(s.free) <= maxExactSearch {
		s.enumerate(s.free)
	} else {
		s.growGreedily()
	}
	return s.best
}

// AddNearbyCores adds to the set to the cores near the devices in index. A device without CPU
// affinity adds none.
func (l *Layout) AddNearbyCores(index, to *bitset.Set) {
	for i, n := range l.index {
		if c := l.cores[l.domain[i]]; c != nil && index.Has(n) {
			to.Union(c)
		}
	}
}

// AppendAffinities appends to list the nearby cores of each device in index, skipping devices
// without CPU affinity. The caller must not modify the sets.
func (l *Layout) AppendAffinities(list []*bitset.Set, index *bitset.Set) []*bitset.Set {
	for i, n := range l.index {
		if c := l.cores[l.domain[i]]; c != nil && index.Has(n) {
			list = append(list, c)
		}
	}
	return list
}

// colocatedPairs counts the pairs in a set that share a socket, plus those that share a NUMA
// domain. Behind an NVSwitch all links are equal, so only this distinguishes sets.
func (s *setSearch) colocatedPairs(set uint64) (pairs int) {
	if len(s.layout.cores) == 1 {
		return 0 // equal for all sets of one size
	}
	var byDomain, bySocket [maxLayoutDevices]uint8
	for ; set != 0; set &= set - 1 {
		domain := s.layout.domain[lowestBit(set)]
		pairs += int(byDomain[domain])
		byDomain[domain]++
		if cores := s.layout.cores[domain]; s.selection.SocketCores > 0 && !cores.Empty() {
			socket := min(cores.Next(0)/s.selection.SocketCores, maxLayoutDevices-1)
			pairs += int(bySocket[socket])
			bySocket[socket]++
		}
	}
	return pairs
}

// countNearbyFree returns how many free cores are near a device.
func countNearbyFree(free, near *bitset.Set) int {
	if free == nil {
		return 0
	}
	if near == nil {
		return free.Len()
	}
	both := free.Clone()
	both.Intersect(near)
	return both.Len()
}

// setSearch is the state of one Choose call. Sets are bit masks over the layout's devices.
type setSearch struct {
	layout     *Layout
	selection  *Selection
	free       uint64
	picked     uint64
	left       int   // devices still to pick
	nearbyFree []int // free cores in each affinity domain
	best       uint64
	score      score
}

// score ranks a set of devices. Scores compare lexicographically; higher is better.
type score [9]int

func (a *score) compare(b *score) int {
	for i := range a {
		if a[i] != b[i] {
			return a[i] - b[i]
		}
	}
	return 0
}

// enumerate tries every way to complete s.picked from the open devices. Among interchangeable
// devices it tries only the lowest-numbered.
func (s *setSearch) enumerate(open uint64) {
	if s.left == 0 {
		s.keepIfBest()
		return
	}
	if bits.OnesCount64(open) < s.left {
		return
	}
	i := lowestBit(open)
	s.picked |= 1 << i
	s.left--
	s.enumerate(open &^ (1 << i))
	s.picked &^= 1 << i
	s.left++
	s.enumerate(open &^ s.peers(i))
}

// peers returns the devices that are interchangeable with device i in this search.
func (s *setSearch) peers(i int) uint64 {
	peers := s.layout.peers[i]
	for set := peers; set != 0 && s.selection.Rails != nil; set &= set - 1 {
		if k := lowestBit(set); s.rail(k) != s.rail(i) {
			peers &^= 1 << k
		}
	}
	return peers
}

// rail returns the entry of Selection.Rails for device i.
func (s *setSearch) rail(i int) int {
	if number := s.layout.index[i]; number < len(s.selection.Rails) {
		return s.selection.Rails[number]
	}
	return 0
}

// keepIfBest scores s.picked and records it if it is the best set so far.
func (s *setSearch) keepIfBest() {
	r := s.scorePicked()
	c := r.compare(&s.score)
	winsTie := c == 0 && hasLowerNumbers(s.picked, s.best)
	if s.best == 0 || c > 0 || winsTie {
		s.best = s.picked
		s.score = r
	}
}

// hasLowerNumbers reports whether a precedes b, a set of the same size, in device number order.
func hasLowerNumbers(a, b uint64) bool {
	diff := a ^ b
	return diff != 0 && a>>lowestBit(diff)&1 == 1
}

// growGreedily starts from each free device and repeatedly adds the device that scores best,
// keeping the best result. Among interchangeable devices it tries only the first.
func (s *setSearch) growGreedily() {
	initial := *s
	for seeds := s.free; seeds != 0; seeds &^= s.peers(lowestBit(seeds)) {
		try := initial
		try.picked = seeds & -seeds
		for try.best = try.picked; bits.OnesCount64(try.picked) < s.selection.Count; try.picked = try.best {
			try.best = 0
			base := try.picked
			for set := s.free &^ base; set != 0; set &^= s.peers(lowestBit(set)) {
				try.picked = base | set&-set
				try.keepIfBest()
			}
		}
		s.picked = try.best
		s.keepIfBest()
	}
}

// scorePicked scores s.picked by the criteria of Choose.
func (s *setSearch) scorePicked() score {
	l := s.layout
	weakest := 0
	sum := 0
	rest := 0
	rails := 0
	nicBandwidth := 0
	var domains uint64
	for set := s.picked; set != 0; set &= set - 1 {
		i := lowestBit(set)
		domains |= 1 << l.domain[i]
		nicBandwidth += l.nic[i]
		rails += s.rail(i)
		for more := set & (set - 1); more != 0; more &= more - 1 {
			b := l.bandwidth[i][lowestBit(more)]
			if sum == 0 || b < weakest {
				weakest = b
			}
			sum += b
		}
	}
	for set := s.free &^ s.picked; set != 0; set &= set - 1 {
		row := l.bandwidth[lowestBit(set)]
		for more := set & (set - 1); more != 0; more &= more - 1 {
			rest += row[lowestBit(more)]
		}
	}
	if !s.selection.Fabric {
		nicBandwidth = -nicBandwidth
	}
	cores := 0
	for ; domains != 0; domains &= domains - 1 {
		cores += s.nearbyFree[lowestBit(domains)]
	}
	cores = min(cores, s.selection.NumCores)
	coresFirst := 0
	if s.selection.CoresFirst {
		coresFirst = cores
	}
	return score{coresFirst, weakest, sum, rails, cores, nicBandwidth, rest, s.colocatedPairs(s.picked), s.colocatedPairs(s.free &^ s.picked)}
}
