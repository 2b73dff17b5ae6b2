package sched

import (
	"maps"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
)

// Cache keeps between plans what follows from requests, nodes and partitions alone:
// which nodes a class may use, and what it takes of them. A plan is the same without it.
// It is for successive views of one cluster whose classes have numbers; one plan at a
// time may use it. The zero value is ready.
type Cache struct {
	setting
	round      uint32       // counts the plans
	numbered   []knownShape // by the numbers of classes
	inResv     []*shape     // those with trials in reservations
	wheres     map[whereKey]*where
	inLists    int  // nodes in all of wheres
	within     bool // some of wheres are of reservations
	networks   map[string]*network
	group      []int32 // of each node: its likeness
	groupCount int
	owns       map[job.ID]*trial     // of jobs with a promise, see onNodes
	spareOwns  []*trial              // memory of those that are gone
	cpus       map[*Partition]uint64 // see partCPUs
	byID       map[job.NodeID]int    // places of nodes in the view; nil: not asked for yet
	byName     map[string]int        // the same
	ids        []job.NodeID          // of the nodes
	scale      scale                 // of the grid
	payerHolds payerHolds
	rivalries
	preferences
	rooms
}

// rooms is working memory of one plan after the other.
type rooms struct {
	silent       Plan   // the last, see newPlan
	cycle        *cycle // nil while a plan has it, as the next
	finder       *finder
	freeOutlines outlines   // of the free picture
	keptOutlines outlines   // of the kept one
	nowRoom      nowSets    // of what is free from now on
	asideRoom    nowSets    // the same of reserved nodes
	entries      []entry    // the queue
	tiered       []entry    // the same by tier, or in the balanced order
	reordered    []entry    // the same by QOS
	withMagnets  []entry    // the same with those that reservations draw
	keys         []uint64   // by which entries are sorted
	places       []int32    // of entries, where these are sorted
	lines        []line     // of what is free on each node
	origins      []origin   // of these
	words        []nodeWord // of the nodes
	nodes        []Node     // of the last view
	licenses     line       // of licences
	store        *lineStore // of all lines
	pledges      promises
	picture      keptPicture
	given        map[job.ID]Promise
	busy         []busyCores     // see holdings
	held         [][]*bitset.Set // the same
	open         bitset.Set      // the same
	scratch      scratch
}

// largest keeps the parts that take long to get, and serve for any nodes.
func (r *rooms) largest() rooms {
	return rooms{entries: r.entries, tiered: r.tiered, reordered: r.reordered}
}

// roomFor is a slice of n: that of an earlier plan, as that left it, if it is long enough.
func roomFor[T any](old []T, n int) []T {
	if cap(old) >= n {
		return old[:n]
	}
	return make([]T, n, n+cap(old)/8) // what has grown will grow again
}

// cleared is roomFor of zero values.
func cleared[T any](old []T, n int) []T {
	s := roomFor(old, n)
	clear(s)
	return s
}

// newPlan is an empty plan: a silent one in the memory of the last.
func (m *Cache) newPlan(b Budget) *Plan {
	if !b.SkipReasons {
		return &Plan{Quick: b.Quick}
	}
	p := &m.silent
	*p = Plan{Quick: b.Quick, Starts: p.Starts[:0], Diagnoses: p.Diagnoses[:0], Promises: p.Promises[:0]}
	return p
}

// giveBack leaves the working memory to the next plan.
func (f *finder) giveBack() {
	f.Cache.licenses = f.licenses
	f.Cache.finder = f
}

// mostNumbered bounds the classes that a memory keeps when no job waits.
const mostNumbered = 1000

// setting is what the rest of a memory was worked out for.
type setting struct {
	policy     *partition.Policy
	partitions []Partition
	topologies []*partition.Topology
	hosts      []*placement.Host
	gridded    bool
}

// mostListed bounds how often each node may be in the lists of a memory: requests that
// name nodes have lists of their own.
const mostListed = 200

// Plan is View.Plan, quicker.
func (m *Cache) Plan(v *View, now job.Time, b Budget) *Plan { return v.planWith(m, now, b) }

// begin readies the memory for a plan. What does not hold for the view is forgotten.
func (m *Cache) begin(v *View, gridded bool) {
	m.compareWords(v)
	if m.wheres == nil || m.gridded != gridded || m.inLists+len(m.followed) > mostListed*len(v.Nodes) || !m.knows(v) {
		*m = Cache{round: m.round, rooms: m.largest(), wheres: map[whereKey]*where{}, owns: map[job.ID]*trial{}, setting: setting{
			policy: v.Policy, partitions: v.Partitions, topologies: v.Topologies, hosts: make([]*placement.Host, len(v.Nodes)), gridded: gridded}}
		m.ids = make([]job.NodeID, len(v.Nodes))
		for i := range v.Nodes {
			m.hosts[i], m.ids[i] = v.Nodes[i].Host, v.Nodes[i].Host.Node.ID
		}
		m.groups(v)
		m.words = make([]nodeWord, wordsFor(len(v.Nodes)))
		m.compareWords(v)
		m.store = &lineStore{changesNow: 1}
		m.lines, m.origins = newLines(v, m.store), make([]origin, len(v.Nodes))
		if gridded {
			m.scale = m.scaleOf(v)
		}
		m.preferences = preferencesOf(v)
	}
	m.round++
	if m.within {
		maps.DeleteFunc(m.wheres, func(k whereKey, _ *where) bool { return k.resv != nil })
		m.within = false
	}
	for _, s := range m.inResv {
		s.trials = slices.DeleteFunc(s.trials, func(t *trial) bool { return t.resv != nil })
	}
	m.inResv = m.inResv[:0]
	if len(m.owns) > 2*len(v.Promises)+64 {
		m.dropOwns()
	}
}

// dropOwns forgets what was found out for promises that are gone.
func (m *Cache) dropOwns() {
	maps.DeleteFunc(m.owns, func(_ job.ID, t *trial) bool {
		gone := t.round+2 < m.round
		if gone {
			m.spareOwns = append(m.spareOwns, t)
		}
		return gone
	})
}

// newOwn is an empty trial on no nodes yet.
func (m *Cache) newOwn() *trial {
	last := len(m.spareOwns) - 1
	if last < 0 {
		return &trial{where: &where{}, need: &placement.Requirements{}}
	}
	t := m.spareOwns[last]
	m.spareOwns = m.spareOwns[:last]
	w := t.where
	*w = where{nodes: w.nodes[:0], required: w.required[:0], vacant: w.vacant}
	w.vacant[0].asOf, w.vacant[1].asOf = 0, 0
	*t = trial{where: w, need: t.need}
	return t
}

// knows tells whether the nodes and partitions of a view are as they were, as far as
// requests can tell.
func (m *Cache) knows(v *View) bool {
	if m.policy != v.Policy || len(m.hosts) != len(v.Nodes) || !same(m.partitions, v.Partitions) || !slices.Equal(m.topologies, v.Topologies) {
		return false
	}
	for i := 0; i < len(v.Nodes); i++ {
		if m.words[i/64].same {
			i += 63
			continue
		}
		now, was := v.Nodes[i].Host, m.hosts[i]
		if now == was {
			continue
		}
		if now.EquivalenceKey() != was.EquivalenceKey() || now.Node.Name != was.Node.Name || now.Node.ID != was.Node.ID || now.Node.Weight != was.Node.Weight {
			return false
		}
		m.hosts[i] = now
	}
	return true
}

// same tells whether two lists are one.
func same[T any](a, b []T) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

// knownShape is a shape with what is asked of it for each waiting record.
type knownShape struct {
	*shape
	class    *Class // whose number it is
	lanes    []lane // of the shape
	part     int16  // of the first lane
	reserved bool   // its jobs name a reservation
}

func newKnownShape(s *shape) knownShape {
	k := knownShape{shape: s, class: s.class, lanes: s.lanes, part: -1, reserved: s.class.Request.Reservation != ""}
	if len(s.lanes) > 0 {
		k.part = s.lanes[0].part
	}
	return k
}

// knownShape is shapeOf for the class of a waiting record.
func (f *finder) knownShape(w *PendingJob) *knownShape {
	if n := int(w.Number); n > 0 && n < len(f.numbered) && f.numbered[n].class == w.Class {
		return &f.numbered[n]
	}
	x := newKnownShape(f.shapeOf(w.Class))
	return &x
}

// shapeOf finds or makes the shape of a class.
func (f *finder) shapeOf(cl *Class) *shape {
	if cl.Number == 0 {
		s := f.shapes[cl]
		if s == nil {
			s = f.newShape(cl)
			if f.shapes == nil {
				f.shapes = map[*Class]*shape{}
			}
			f.shapes[cl] = s
		}
		return s
	}
	if cl.Number >= len(f.numbered) {
		f.numbered = append(f.numbered, make([]knownShape, cl.Number+1+len(f.numbered))...)
	}
	k := &f.numbered[cl.Number]
	if k.class != cl {
		*k = newKnownShape(f.newShape(cl))
	}
	return k.shape
}

func (f *finder) newShape(cl *Class) *shape {
	s := &shape{class: cl, lanes: make([]lane, len(cl.Request.Partitions))}
	for i, name := range cl.Request.Partitions {
		at := f.view.partition(name)
		if s.lanes[i] = (lane{of: s, part: int16(at)}); at >= 0 {
			p := f.view.Partitions[at].Partition
			s.lanes[i].open, s.lanes[i].limit = openTo(p, cl), p.TimeLimitFor(cl.Request)
			s.lanes[i].guarded = p.RestrictsAccess() && takes(p, cl) && cl.Request.Placement.Sharing != job.ExclusiveTopo
		}
	}
	return s
}

// opens tells whether a partition, by its place in the view, lets in whoever asks for what
// the class does.
func (s *shape) opens(part int) bool {
	for i := range s.lanes {
		if int(s.lanes[i].part) == part {
			return s.lanes[i].open
		}
	}
	return false
}

// renew forgets what an earlier plan has found out about a trial.
func (t *trial) renew(f *finder) {
	if t.round == f.round {
		return
	}
	t.round, t.after, t.failed, t.fits = f.round, f.now, len(t.absent) > 0, 0
	t.short, t.behind = nil, nil
	t.keptFailed, t.keptAfter, t.none, t.vain, t.unclaimed = false, 0, false, nil, false
	t.where.renew(f)
}

func (w *where) renew(f *finder) {
	if w.round != f.round {
		w.round, w.proofs, w.refused, w.unkept = f.round, w.proofs[:0], w.refused[:0], w.unkept[:0]
		w.lends, w.unjoined, w.fittingAt = 0, w.unjoined[:0], 0
	}
}
