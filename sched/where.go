package sched

import (
	"slices"
	"strings"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
)

// where is the part of a partition that requests may use. All classes that name
// the same partition, features and nodes share one, so that each kind of node is
// judged once for all of them.
type where struct {
	partAt    int   // place in view.Partitions
	nodes     []int // usable nodes, in order of preference
	required  []bool
	named     bool     // some of nodes are required
	musts     []int    // these, ascending
	missing   []int    // nodes that suit but may not get work now
	absent    []string // names of --nodelist that are not usable
	kinds     []kind   // the kinds of nodes, by first appearance
	bits      []uint64 // the usable nodes as a set of places in view.Nodes
	full      []uint64 // which words of bits are not empty
	low       int      // first and last word of bits that is not empty
	high      int
	rising    bool // nodes is in ascending order
	subsets   map[string]*where
	proofs    proofs       // of planned starts
	refused   proofs       // of starts now
	unkept    proofs       // of starts now if there were no reservations
	unjoined  proofs       // of starts now on cores that others have, too
	fitting   proofs       // of what could start now
	fittingAt int          // finder.taken when that was so
	lends     int          // see lending, when unjoined was begun
	round     uint32       // see Memory
	vacant    [2]vacancies // in the free picture, and in the kept one
}

// kind is a number of usable nodes that requests cannot tell apart.
type kind struct {
	group int
	first int // the first of them, as a place in view.Nodes
	host  *placement.Host
	count int
}

// hosts goes through one node of each kind.
func (w *where) hosts(yield func(*placement.Host) bool) {
	for k := range w.kinds {
		if !yield(w.kinds[k].host) {
			return
		}
	}
}

// whereKey is what decides which nodes a request may use.
type whereKey struct {
	part                    int
	resv                    *partition.Reservation
	constraint, prefer      string
	nodes, exclude          string
	sockets, cores, threads uint16
	tmpMB                   uint64
	sharing                 job.Sharing
	picks                   bool // nodes are a choice, not all needed
	only                    bool // it can have no other nodes than those
	stages                  bool // data is copied to or from them
}

// groups sorts the nodes by likeness: requests judge one of each group.
func (m *Cache) groups(v *View) {
	m.group = make([]int32, len(v.Nodes))
	known := map[string]int32{}
	last := "" // most are like the one before
	for i := range v.Nodes {
		like := v.Nodes[i].Host.EquivalenceKey()
		if i > 0 && like == last {
			m.group[i] = m.group[i-1]
			continue
		}
		last = like
		g, ok := known[like]
		if !ok {
			g = int32(len(known))
			known[like] = g
		}
		m.group[i] = g
	}
	m.groupCount = len(known)
}

// whereOf finds or makes the part of a partition that a class may use. most is the most nodes
// that it can have, 0: any number.
func (f *finder) whereOf(cl *Class, part int, resv *partition.Reservation, most int) *where {
	p := &cl.Request.Placement
	s := &cl.Request.Size
	key := whereKey{
		part: part, resv: resv, constraint: p.Constraint, prefer: p.Prefer, nodes: strings.Join(p.Nodes, ","), exclude: strings.Join(p.Exclude, ","),
		sockets: s.SocketsPerNode, cores: s.CoresPerSocket, threads: s.ThreadsPerCore, tmpMB: p.TmpDiskMB, sharing: p.Sharing, picks: placement.ChoosesFromNodelist(cl.Request),
		stages: cl.Request.Staging.HasFiles(),
	}
	key.only = len(p.Nodes) > 0 && (key.picks || most > 0 && most <= len(p.Nodes))
	if w := f.wheres[key]; w != nil {
		return w
	}
	w := &where{partAt: part}
	f.usable(w, cl, resv, key.only)
	w.index(f)
	f.inLists += len(w.nodes)
	f.wheres[key] = w
	f.within = f.within || resv != nil
	return w
}

// verdict of a group of nodes: not looked at, unfit, fit.
const (
	groupUnknown = iota
	groupUnfit
	groupFit
	groupUnavailable // but fit
)

// usable sorts the partition's nodes into those that the class may use; only says that it can
// have none but those that it names.
func (f *finder) usable(w *where, cl *Class, resv *partition.Reservation, only bool) {
	r := cl.Request
	fit, bound := make([]uint8, f.groupCount), resv.ConfinesToNodes()
	found, picks := map[string]bool{}, placement.ChoosesFromNodelist(r)
	excluded, listed, reserved := f.placesOf(r.Placement.Exclude), f.placesOf(r.Placement.Nodes), &bitset.Set{}
	for k := 0; bound && k < len(resv.Nodes); k++ {
		if i, known := f.placeOf(resv.Nodes[k]); known {
			reserved.Add(i)
		}
	}
	for _, i := range f.view.Partitions[w.partAt].Nodes {
		named := listed.Has(i)
		if only && !named || excluded.Has(i) || bound && !reserved.Has(i) {
			continue
		}
		h := f.view.Nodes[i].Host
		g := &fit[f.group[i]]
		if *g == groupUnknown {
			*g = groupUnfit
			if placement.Suits(r, h) && cl.Features != nil && meetsAny(cl.Features, h.Node.ActiveFeatures()) {
				if *g = groupFit; !h.Node.Available() {
					*g = groupUnavailable
				}
			}
		}
		if *g == groupUnfit {
			continue
		}
		wanted := named && !picks
		if *g == groupUnavailable {
			w.missing = append(w.missing, i)
			continue
		}
		if wanted {
			found[h.Node.Name] = true
			w.named, w.musts = true, append(w.musts, i)
		}
		w.nodes = append(w.nodes, i)
		w.required = append(w.required, wanted)
	}
	for _, name := range r.Placement.Nodes {
		if !picks && !found[name] {
			w.absent, found[name] = append(w.absent, name), true
		}
	}
	if r.Placement.Prefer != "" && cl.Prefer != nil {
		f.preferred(w, cl.Prefer)
	}
}

// preferred puts the nodes that --prefer names first; the order among them, and
// among the others, stays.
func (f *finder) preferred(w *where, features *partition.Constraint) {
	var nodes []int
	var required []bool
	for _, first := range []bool{true, false} {
		for k, i := range w.nodes {
			if meetsAny(features, f.view.Nodes[i].Host.Node.ActiveFeatures()) == first {
				nodes, required = append(nodes, i), append(required, w.required[k])
			}
		}
	}
	w.nodes, w.required = nodes, required
}

// meetsAny tells whether a node could be part of some placement.
func meetsAny(f *partition.Constraint, has []string) bool {
	return slices.ContainsFunc(f.Any, func(e partition.Expr) bool { return e.Matches(has) })
}

// index works out the sets that follow from the list of nodes.
func (w *where) index(f *finder) {
	w.bits = make([]uint64, wordsFor(len(f.view.Nodes)))
	w.full = make([]uint64, wordsFor(len(w.bits)))
	w.low, w.high, w.rising = len(w.bits), -1, true
	at := make([]int, f.groupCount)
	for k, i := range w.nodes {
		w.bits[i/64] |= 1 << (i % 64)
		w.full[i/64/64] |= 1 << (i / 64 % 64)
		w.low, w.high = min(w.low, i/64), max(w.high, i/64)
		w.rising = w.rising && (k == 0 || w.nodes[k-1] < i)
		g := f.group[i]
		if at[g] == 0 {
			w.kinds = append(w.kinds, kind{group: int(g), first: i, host: f.view.Nodes[i].Host})
			at[g] = len(w.kinds)
		}
		w.kinds[at[g]-1].count++
	}
}

// able is the part whose nodes could take some of a need if they were empty. The
// nodes that are required stay, able or not.
func (w *where) able(f *finder, n *placement.Requirements) *where {
	var cost placement.NodeShare
	least := leastTasks(n)
	name := make([]byte, len(w.kinds))
	none := true
	for k := range w.kinds {
		free := w.kinds[k].host.Total()
		if n.Capacity(w.kinds[k].host, &free, least, &cost) < least {
			name[k], none = 1, false
		}
	}
	if none || w.named {
		return w
	}
	if s := w.subsets[string(name)]; s != nil {
		return s
	}
	unable := map[int]bool{}
	for k := range w.kinds {
		unable[w.kinds[k].group] = name[k] == 1
	}
	s := &where{partAt: w.partAt, missing: w.missing, absent: w.absent}
	for k, i := range w.nodes {
		if !unable[int(f.group[i])] {
			s.nodes, s.required = append(s.nodes, i), append(s.required, w.required[k])
		}
	}
	s.index(f)
	f.inLists += len(s.nodes)
	if w.subsets == nil {
		w.subsets = map[string]*where{}
	}
	w.subsets[string(name)] = s
	return s
}

// leastTasks is the fewest tasks with which a node can be part of a placement.
func leastTasks(n *placement.Requirements) int {
	switch {
	case n.Tasks == 0:
		return max(1, n.TasksPerNode)
	case n.MaxNodes == 1:
		return n.Tasks
	}
	return 1
}

// placesOf is the places in the view of the nodes that have some names.
func (f *finder) placesOf(names []string) *bitset.Set {
	if f.byName == nil && len(names) > 0 {
		f.byName = make(map[string]int, len(f.view.Nodes))
		for i := range f.view.Nodes {
			f.byName[f.view.Nodes[i].Host.Node.Name] = i
		}
	}
	places := &bitset.Set{}
	for _, name := range names {
		if i, known := f.byName[name]; known {
			places.Add(i)
		}
	}
	return places
}
