package sched

import (
	"cmp"
	"slices"
	"sort"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
)

// This file puts jobs on cores that others of their partition are on (OverSubscribe). Lines
// count each core once, until the last of its jobs is gone. A job that joins takes it from
// then on. That is done for starts only: planned ones have cores of their own, and begin
// earlier if that turns out to do.

// lender is a job that lets others on its cores of a node.
type lender struct {
	part  string
	cores *bitset.Set
	until job.Time
}

// joins is what a finder needs for jobs that join others on their cores or nodes.
type joins struct {
	joining bool  // the job that is placed may be on cores of others
	nodes   []int // working memory of joinable
	needed  []bool
	// ownNodes are those that jobs have for their user alone, once they were looked for. owned is
	// what the job that is placed may have of them; nil: it may be on cores of others.
	ownKnown bool
	ownNodes map[int]ownNode
	owned    map[int][]lent
}

// lent is a core that one more job may be on.
type lent struct {
	core  int
	until job.Time // when the last of those on it is gone
}

// spotNow finds room for a job that starts now: cores of its own, else those that it
// may share.
func (c *cycle) spotNow(task uint32, t *trial, p *pin) (spot, bool) {
	failed := t.failed
	s, fits := c.roomNow(task, t, p)
	if fits || failed || t.need.MaxCoreSharers == 0 || t.need.EnforceBinding || t.after > c.now {
		return s, fits
	}
	if p == nil {
		if n := c.holdings.lends; t.lends != n { // there are more cores to share
			t.lends, t.unjoined = n, t.unjoined[:0]
		}
		c.unless(&t.unjoined, t, func() bool {
			s, fits = c.besideOthers(t)
			return fits
		})
	} else {
		s, fits = c.carefully(func() (spot, bool) { return c.besideOthers(t) })
	}
	t.failed = !fits
	return s, fits
}

// besideOthers finds room for a job now if it joins others on their cores.
func (f *finder) besideOthers(t *trial) (spot, bool) {
	try, w := *t, *t.where
	w.nodes, w.required = f.joinable(t)
	try.where, try.rows = &w, nil // the grid does not know of shared cores
	f.joining = true
	s, ok := f.at(&try, f.now, t.limit, false)
	f.joining = false
	if !ok {
		return s, false
	}
	for i := range s.placed {
		f.shareOn(t, &s, &s.placed[i])
	}
	return s, true
}

// joinable lists the nodes of a trial that have enough cores now for a part of it, those of
// others included. The next call overwrites the lists.
func (f *finder) joinable(t *trial) (nodes []int, required []bool) {
	f.nodes, f.needed = f.nodes[:0], f.needed[:0]
	least := max(1, int(t.min.cores))
	for k, i := range t.nodes {
		if t.required[k] || int(f.line(i).free[0])+len(f.coresBeside(i, t)) >= least {
			f.nodes, f.needed = append(f.nodes, i), append(f.needed, t.required[k])
		}
	}
	return f.nodes, f.needed
}

// shareOn chooses the cores of others that a job has on one of its nodes: as few as will do,
// those that are held longest first. What it has of them when the others are gone is taken
// then.
func (f *finder) shareOn(t *trial, s *spot, p *placement.Assignment) {
	var room placement.Resources
	f.line(p.Candidate).least(s.start, s.end, &room)
	own := max(0, min(p.Cores, room.Cores))
	list := f.coresBeside(p.Candidate, t)[:p.Cores-own]
	p.Cores, p.SharedCores = own, &bitset.Set{}
	for i, x := range list {
		switch p.SharedCores.Add(x.core); {
		case x.until >= s.end:
		case i > 0 && x.until == list[i-1].until:
			s.later[len(s.later)-1].placed[0].Cores++
		default:
			one := placement.Assignment{Candidate: p.Candidate, NodeShare: placement.NodeShare{Resources: placement.Resources{Cores: 1}}}
			s.later = append(s.later, spot{start: x.until, end: s.end, placed: []placement.Assignment{one}})
		}
	}
}

// coresWithOthers is how many cores of a node a job can have from now to a moment, those
// that it would share included.
func (f *finder) coresWithOthers(node int, t *trial, end job.Time) int {
	list, l := f.coresBeside(node, t), f.line(node)
	least, w := int(l.free[0])+len(list), l.width
	for i := 1; i < len(l.at) && l.at[i] < end; i++ {
		held := sort.Search(len(list), func(k int) bool { return list[k].until <= l.at[i] })
		least = min(least, int(l.free[i*w])+held)
	}
	return max(0, least)
}

// coresBeside lists the cores of a node that the job which is placed may have beside others.
func (f *finder) coresBeside(node int, t *trial) []lent {
	if f.owned != nil {
		return f.owned[node]
	}
	return f.holdings.lentCores(node, t)
}

// lentCores lists the cores of a node that others hold and a job of a trial may be on, too:
// those that are held longest first.
func (hd *holdings) lentCores(node int, t *trial) []lent {
	of := hd.lent[t.partAt]
	if of == nil {
		of = make([]*[]lent, len(hd.view.Nodes))
		if hd.lent == nil {
			hd.lent = map[int][]*[]lent{}
		}
		hd.lent[t.partAt] = of
	}
	if of[node] == nil {
		list := hd.findLent(node, t)
		of[node] = &list
	}
	return *of[node]
}

func (hd *holdings) findLent(node int, t *trial) []lent {
	lenders := slices.DeleteFunc(hd.lendersOf(node), func(x lender) bool { return x.part != t.part.Name })
	if len(lenders) == 0 {
		return nil
	}
	if slices.EqualFunc(lenders, hd.lastLent.by, lender.equal) && hd.lastLent.others == t.need.MaxCoreSharers && hd.lastLent.of == hd.view.Nodes[node].Host.Cores {
		return hd.lastLent.cores // the nodes of a wide job
	}
	cores := hd.view.Nodes[node].Host.Cores
	jobs, out := make([]int, cores), make([]lent, cores)
	for _, x := range lenders {
		for core := range x.cores.All {
			if core < cores {
				jobs[core]++
				out[core] = lent{core, max(out[core].until, x.until)}
			}
		}
	}
	out = slices.DeleteFunc(out, func(x lent) bool { return x.until == 0 || jobs[x.core] > t.need.MaxCoreSharers })
	slices.SortStableFunc(out, func(a, b lent) int { return cmp.Compare(b.until, a.until) })
	hd.lastLent = lending{lenders, t.need.MaxCoreSharers, cores, out}
	return out
}

// lending is an answer of findLent with what it follows from.
type lending struct {
	by         []lender
	others, of int // jobs that may be on a core, and cores of the node
	cores      []lent
}

func (a lender) equal(b lender) bool { return a.until == b.until && a.cores.Equal(b.cores) }

// lendersOf lists the jobs on a node that let others on their cores, this plan's starts
// included.
func (hd *holdings) lendersOf(node int) []lender {
	n := &hd.view.Nodes[node]
	out := slices.Clone(hd.lenders[node])
	for i := range n.Allocs {
		if h := &n.Allocs[i]; h.Share != nil && h.Share.Shared {
			out = append(out, lender{h.Partition, h.Share.Cores, holdEnd(h.Until, hd.now)})
		}
	}
	return out
}

// lend notes a start that lets others on its cores.
func (hd *holdings) lend(node int, part string, s *job.Share, until job.Time) {
	if !s.Shared {
		return
	}
	if hd.lenders == nil {
		hd.lenders = map[int][]lender{}
	}
	hd.lends++
	for _, of := range hd.lent { // order does not matter: each partition by itself
		of[node] = nil
	}
	hd.lenders[node] = append(hd.lenders[node], lender{part, s.Cores, until})
}
