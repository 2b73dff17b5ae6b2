package sched

import (
	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
)

// A job with --exclusive=topo has the leaves of the network that its nodes are in for itself
// (sbatch(1)): it starts where nobody else is in them, and nobody else starts there while it
// runs. The other nodes of its leaves are taken out of their lines for that. Its promise names
// its own nodes alone; each plan adds the others again.

// apart tells whether jobs of a trial want leaves for themselves.
func (t *trial) apart() bool { return t.class.Request.Placement.Sharing == job.ExclusiveTopo }

// idleLeaves leaves the candidates in whose leaves nothing runs, nor is to run, for a
// stretch of time.
func (f *finder) idleLeaves(t *trial, from, to job.Time) {
	if t.network == nil {
		f.cands = f.cands[:0]
		return
	}
	busy := make([]bool, len(t.network.Leaves))
	for i, leaf := range t.network.leaf {
		if leaf < 0 || busy[leaf] {
			continue
		}
		f.line(i).least(from, to, &t.room)
		busy[leaf] = t.room.Cores < f.view.Nodes[i].Host.Cores || f.blocked(i, from, to, t) != nil
	}
	kept := 0
	for k := range f.cands {
		if leaf := t.network.leaf[f.cands[k].Index]; leaf >= 0 && !busy[leaf] {
			f.cands[kept], f.cands[k] = f.cands[k], f.cands[kept] // a copy would share its list of devices, which is used again
			kept++
		} else if f.cands[k].Required {
			kept = 0
			break
		}
	}
	f.cands = f.cands[:kept]
}

// fence has a spot take the other nodes of its leaves, too.
func (f *finder) fence(n *network, s *spot) {
	var own, leaves bitset.Set
	for i := range s.placed {
		if at := s.placed[i].Candidate; n.leaf[at] >= 0 {
			own.Add(at)
			leaves.Add(n.leaf[at])
		}
	}
	rest := spot{start: s.start, end: s.end}
	for leaf := range leaves.All {
		for _, p := range n.words[leaf] {
			for p.set != 0 {
				i := p.word*64 + lowest(&p.set)
				if own.Has(i) {
					continue
				}
				all := placement.Resources{Cores: f.view.Nodes[i].Host.Cores}
				rest.placed = append(rest.placed, placement.Assignment{Candidate: i, NodeShare: placement.NodeShare{Resources: all}})
			}
		}
	}
	s.later = append(s.later, rest)
}

// fenceIsFree tells whether nobody has any of the other nodes of a spot's leaves.
func (f *finder) fenceIsFree(t *trial, s *spot) bool {
	for i := range s.later {
		for _, p := range s.later[i].placed {
			f.line(p.Candidate).least(s.start, s.end, &f.room)
			if f.room.Cores < p.Cores || f.blocked(p.Candidate, s.start, s.end, t) != nil {
				return false
			}
		}
	}
	return true
}

// fenceRunning takes the other nodes of the leaves out that running jobs have for themselves.
func (f *finder) fenceRunning() {
	if len(f.view.Topologies) == 0 {
		return
	}
	done := map[job.ID]bool{}
	for i := range f.view.Nodes {
		for k := range f.view.Nodes[i].Allocs {
			h := &f.view.Nodes[i].Allocs[k]
			if !h.Apart || done[h.Job] {
				continue
			}
			done[h.Job] = true
			part := f.view.partition(h.Partition)
			if part < 0 || f.networkOf(&f.view.Partitions[part]) == nil {
				continue
			}
			n := f.networkOf(&f.view.Partitions[part])
			s := spot{start: f.now, end: holdEnd(h.Until, f.now)}
			for x := range h.Of.Alloc.Nodes {
				if at, known := f.placeOf(h.Of.Alloc.Nodes[x].Node); known && n.leaf[at] >= 0 {
					s.placed = append(s.placed, placement.Assignment{Candidate: at})
				}
			}
			f.fence(n, &s)
			for _, x := range s.later[0].placed {
				f.lines[x.Candidate].change(s.start, s.end, &x.Resources, -1)
			}
		}
	}
}
