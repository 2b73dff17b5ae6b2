package sched

import (
	"slices"

	"muster/job"
	"muster/partition/placement"
)

// This file puts jobs on nodes that another job of their user has for this user alone
// (--exclusive=user). Lines have all cores of such a node taken until that job ends, so a
// job that joins it takes its cores from then on, as one does that joins others on theirs.

// ownNode is a node that one user has alone.
type ownNode struct {
	uid   uint32
	until job.Time // when the last job ends that keeps others off
}

// roomBesideOwn is besideOwn for a job that may have a promise: then it disturbs no other one.
func (f *finder) roomBesideOwn(j *job.Job, t *trial, p *pin) (spot, bool) {
	if p == nil {
		return f.besideOwn(j, t)
	}
	return f.carefully(func() (spot, bool) { return f.besideOwn(j, t) })
}

// besideOwn finds room for a job now if it may use what its user's other jobs leave of
// their nodes. One that wants a node for itself waits for an empty one.
func (f *finder) besideOwn(j *job.Job, t *trial) (spot, bool) {
	if !f.haveOwn() {
		return spot{}, false
	}
	n := t.need
	keeps := t.part.IsUserExclusive(t.class.Request) // others off the node, as those that are there do
	if n.WholeNodes || n.Isolated && !keeps || n.MaxCoreSharers > 0 || t.resv != nil || j.Owner == nil {
		return spot{}, false
	}
	f.owned = f.coresOfOwn(j.Owner.UID)
	if len(f.owned) == 0 {
		f.owned = nil
		return spot{}, false
	}
	defer func() { f.owned = nil }()
	if !keeps {
		return f.besideOthers(t)
	}
	try, need := *t, *n
	need.Isolated = false
	try.need, try.min.cores = &need, 1
	try.where = f.keepable(t)
	if try.where == nil {
		return spot{}, false
	}
	s, ok := f.besideOthers(&try)
	if ok {
		f.keepWhole(&s)
	}
	return s, ok
}

// keepable is the part of a trial's nodes that nobody else has or is to get while its job runs;
// nil if a node that it must have is not among them.
func (f *finder) keepable(t *trial) *where {
	w, end := *t.where, endOf(f.now, t.limit)
	w.nodes, w.required = nil, nil
	for k, node := range t.nodes {
		from := f.ownUntil(node)
		f.line(node).least(from, end, &f.room)
		if from >= end || f.room.Cores == f.view.Nodes[node].Host.Cores {
			w.nodes, w.required = append(w.nodes, node), append(w.required, t.required[k])
		} else if t.required[k] {
			return nil
		}
	}
	return &w
}

// ownUntil is until when the user of the job that is placed has a node alone; now if not at all.
func (f *finder) ownUntil(node int) job.Time {
	if _, own := f.owned[node]; own {
		return f.ownNodes[node].until
	}
	return f.now
}

// prolong notes that a start keeps others off its user's nodes until its end.
func (f *finder) prolong(s *spot) {
	for i := range s.placed {
		if own, is := f.ownNodes[s.placed[i].Candidate]; is {
			f.ownNodes[s.placed[i].Candidate] = ownNode{own.uid, max(own.until, s.end)}
		}
	}
}

// keepWhole has a job take all of its nodes from when the jobs that have them now are gone.
func (f *finder) keepWhole(s *spot) {
	s.later = nil
	for i := range s.placed {
		p := &s.placed[i]
		p.Cores, p.SharedCores = 0, nil // the lines have none free; which ones it gets, its CPUs say
		if until := f.ownUntil(p.Candidate); until < s.end {
			all := placement.Assignment{Candidate: p.Candidate, NodeShare: placement.NodeShare{Resources: placement.Resources{Cores: f.view.Nodes[p.Candidate].Host.Cores}}}
			s.later = append(s.later, spot{start: until, end: s.end, placed: []placement.Assignment{all}})
		}
	}
}

// coresOfOwn lists the cores that nobody is on of the nodes that a user has alone.
func (f *finder) coresOfOwn(uid uint32) map[int][]lent {
	out, known := f.holdings.idleOwn[uid]
	if known {
		return out
	}
	for node, own := range f.ownNodes { // order does not matter: each node by itself
		if own.uid != uid {
			continue
		}
		busy := f.holdings.busyCores(node)
		free := make([]lent, 0, max(0, f.view.Nodes[node].Host.Cores-busy.Len()))
		for core := range f.view.Nodes[node].Host.Cores {
			if !busy.Has(core) {
				free = append(free, lent{core, own.until})
			}
		}
		if out == nil {
			out = map[int][]lent{}
		}
		out[node] = free
	}
	put(&f.holdings.idleOwn, uid, out)
	return out
}

// haveOwn tells whether some user has a node alone.
func (f *finder) haveOwn() bool {
	if !f.ownKnown {
		f.ownKnown = true
		f.findOwnNodes()
	}
	return len(f.ownNodes) > 0
}

func (f *finder) findOwnNodes() {
	for word := range f.words {
		if w := &f.words[word]; !w.unowned {
			first, end := f.view.nodesOfWord(word)
			f.findOwnAmong(first, end)
			w.unowned = !slices.ContainsFunc(f.origins[first:end], func(o origin) bool { return !o.unowned })
		}
	}
}

func (f *finder) findOwnAmong(first, end int) {
	for i := first; i < end; i++ {
		n := &f.view.Nodes[i]
		if f.origins[i].unowned {
			continue
		}
		f.origins[i].unowned = true
		if !n.heldWhole() {
			continue // as most often: there is no need to look at records
		}
		for k := range n.Allocs {
			h := &n.Allocs[k]
			at := f.view.partition(h.Partition)
			if h.Of == nil || h.Of.Owner == nil || at < 0 || !f.view.Partitions[at].IsUserExclusive(h.Of.Request) || h.Of.State != job.Running {
				continue
			}
			if f.ownNodes == nil {
				f.ownNodes = map[int]ownNode{}
			}
			f.origins[i].unowned = false
			f.ownNodes[i] = ownNode{h.Of.Owner.UID, max(f.ownNodes[i].until, holdEnd(h.Until, f.now))}
		}
		// What is leaving keeps its cores, and nobody knows how long.
		if slices.ContainsFunc(n.Allocs, func(h NodeAlloc) bool { return h.Of != nil && h.Of.State.HasEnded() }) {
			delete(f.ownNodes, i)
		}
	}
}

// heldWhole tells whether one job has all cores of a node.
func (n *Node) heldWhole() bool {
	for i := range n.Allocs {
		if n.Allocs[i].Resources.Cores == n.Host.Cores {
			return true
		}
	}
	return false
}
