package sched

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/limits"
)

// overdue is how long a job that should have ended is still expected to hold its
// nodes, in milliseconds.
const overdue = 1000

// finder finds room for jobs. It knows what is free of each node over time, with what a plan
// has given away so far. Whether a job may start at all is not its business.
type finder struct {
	*Cache
	view      *View
	now       job.Time
	budget    Budget
	steps     int          // looks so far, see Budget.Steps
	lines     []line       // by place in view.Nodes
	licenses  line         // devices stand for licences, by place in view.Licenses
	kept      *keptPicture // nil: the view has no promises
	grid      *grid        // nil for a small cluster
	open      []uint64     // the nodes that a scan has found for the start that it tries; nil: no scan is under way
	overdraft overdraft
	calendar
	holdings holdings
	joins
	pools            map[*partition.Reservation]*pool
	shapes           map[*Class]*shape  // of classes without a number
	wake             job.Time           // see wakeAt
	waitsForSwitches bool               // the job that is looked at does
	taken            int                // counts what was given away or back, from 1 on
	others           bitset.Set         // nodes of components that a heterogeneous job's next one keeps off
	released         map[job.ID]*victim // see noteReleased
	*scratch
}

// calendar says which nodes reservations keep, and when.
type calendar struct {
	magnetic bool                       // a reservation draws jobs
	reserved [][]*partition.Reservation // by place in view.Nodes; nil: there are none
	setAside []int                      // nodes of reservations, ascending
	awaited  map[string]bool            // reservations that jobs wait for; nil: not worked out
}

// scratch is working memory, which the next plan uses again.
type scratch struct {
	placer    placement.Placer
	cands     []placement.Candidate
	empties   []placement.Candidate // see fitsKinds
	twins     []twins               // see gatherTwins
	sorted    []twins               // see nthEarliest
	freeWords []uint64              // see freeNow
	byLevel   []uint64              // see markNow
	able      []uint64              // see findAble
	chosen    []int                 // see nearOnes
	openings  openings
	room      placement.Resources
	asideBits []uint64       // calendar.setAside as a set
	promising []int          // places in view.Waiting of jobs that have a promise or are given one
	spots     []spot         // see keepSpot
	severals  []several      // see newSeveral
	headed    []bool         // by partition: a head stands for all jobs there
	scopes    []limits.Scope // by partition, where there are limits
	firsts    []classPart    // the same by class of length
	fetched   int            // keeps the compiler from leaving out the reads of fetch
	heads     []head         // the other heads
}

// newFinder draws what running jobs and reservations leave free from now on.
func newFinder(m *Cache, v *View, now job.Time, b Budget) *finder {
	gridded := len(v.Nodes) >= b.gridNodes()
	m.begin(v, gridded)
	f := m.finder
	if m.finder = nil; f == nil {
		f = &finder{}
	}
	*f = finder{
		Cache: m, view: v, now: now, budget: b, lines: m.lines, licenses: m.licenses, taken: 1,
		holdings: newHoldings(m, v, now), scratch: &m.scratch,
	}
	f.drawLines()
	f.drawLicenses()
	f.reservations()
	f.fillPools()
	f.fenceRunning()
	if gridded {
		f.makeGrid()
	}
	return f
}

// holdEnd is when a hold is expected to end.
func holdEnd(until, now job.Time) job.Time {
	if until == 0 {
		return never
	}
	return second(max(until, now+overdue))
}

func (f *finder) drawLicenses() {
	all := placement.Resources{Devices: make([]int64, len(f.view.Licenses))}
	for i, l := range f.view.Licenses {
		all.Devices[i] = int64(l.Total)
	}
	f.licenses.begin(f.store, f.now, &all)
	for i := range f.view.LicenseAllocs {
		h := &f.view.LicenseAllocs[i]
		r := f.view.licenseRoom(h.Licenses)
		f.licenses.change(f.now, holdEnd(h.Until, f.now), &r, -1)
	}
}

// licenseRoom counts licences by place in the view.
func (v *View) licenseRoom(list []job.License) placement.Resources {
	r := placement.Resources{Devices: make([]int64, len(v.Licenses))}
	for _, x := range list {
		for i := range v.Licenses {
			if v.Licenses[i].Name == x.Name {
				r.Devices[i] += int64(x.Count)
			}
		}
	}
	return r
}

// placeOf is the place of a node in the view.
func (f *finder) placeOf(id job.NodeID) (int, bool) {
	if f.byID == nil {
		f.byID = make(map[job.NodeID]int, len(f.view.Nodes))
		for i := range f.view.Nodes {
			f.byID[f.view.Nodes[i].Host.Node.ID] = i
		}
	}
	i, ok := f.byID[id]
	return i, ok
}

// asOfNow is a reservation as a plan takes it. One that recurs lasts until the leader has moved it on: else
// a job could start in between that runs into the next occurrence.
func (f *finder) asOfNow(r *partition.Reservation) *partition.Reservation {
	if r = r.At(f.now); r.End == 0 || r.End > f.now || !r.Recurs() {
		return r
	}
	lasting := *r
	lasting.End = holdEnd(r.End, f.now)
	return &lasting
}

// reservations notes for each node the reservations that have not ended, by
// ascending start.
func (f *finder) reservations() {
	for _, r := range f.view.Reservations {
		if r = f.asOfNow(r); r.End != 0 && r.End <= f.now {
			continue
		}
		f.magnetic = f.magnetic || r.HasFlag(partition.FlagMagnetic)
		if len(r.Cores) > 0 {
			continue // see pool.go
		}
		if f.reserved == nil {
			f.reserved = make([][]*partition.Reservation, len(f.view.Nodes))
		}
		for _, id := range r.Nodes {
			if i, ok := f.placeOf(id); ok {
				f.reserved[i] = append(f.reserved[i], r)
			}
		}
	}
	f.asideBits = cleared(f.asideBits, wordsFor(len(f.view.Nodes)))
	for i, list := range f.reserved {
		if len(list) > 0 {
			f.setAside = append(f.setAside, i)
			f.asideBits[i/64] |= 1 << (i % 64)
		}
		slices.SortStableFunc(list, func(a, b *partition.Reservation) int {
			return cmp.Or(cmp.Compare(a.Start, b.Start), cmp.Compare(a.Name, b.Name))
		})
	}
}

// blocked is the reservation of others that a stretch of time on a node runs
// into, nil if there is none.
func (f *finder) blocked(node int, from, to job.Time, t *trial) *partition.Reservation {
	if f.reserved == nil {
		return nil
	}
	for _, r := range f.reserved[node] {
		if !r.Excludes(t.resv) || r.MaxStartDelay > 0 && f.lendsTo(r, t) {
			continue
		}
		if _, _, ok := r.Occurrence(from, to); ok {
			return r
		}
	}
	return nil
}
