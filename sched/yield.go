package sched

import (
	"cmp"
	"slices"
	"sort"

	"muster/job"
)

const (
	// comparedNodes is how many nodes more than a job needs are compared before some are
	// chosen on which others make room for it.
	comparedNodes = 64
	// mostYields is how often a cycle works out what a node would have free without some
	// jobs, at about a microsecond each. Who comes later makes nobody leave in this cycle.
	mostYields = 500_000
	// mostPruned is how many jobs of one node are tried one by one.
	mostPruned = 16
)

// yielding is a node on which a job may have room when others are gone from there.
type yielding struct {
	node  int
	tasks int
	gone  []*victim // the cheapest that suffice
	price []uint64  // of all of them
}

// yields lists nodes on which a job of a trial has room for some part of it when its preemptable jobs
// are gone, those where that costs least first: all of them, or if any will do, some more
// than it needs. It is nil if they do not suffice.
func (pr *preemptor) yields(t *trial, r *preemptable) []yielding {
	on, want := r.byNode(), len(t.nodes)
	if t.anywhere && !t.named {
		want = t.least + comparedNodes
	}
	var out []yielding
	tasks := 0
	add := func(node int) (more bool) {
		if y, ok := pr.yieldsAt(t, node, on[node]); ok {
			out = append(out, y)
			tasks += y.tasks
		}
		return len(out) < want || tasks < t.need.Tasks
	}
	for _, node := range r.nodes {
		if t.bits[node/64]&(1<<(node%64)) != 0 && !add(node) {
			break
		}
	}
	if t.need.MaxNodes != 1 { // some of its nodes may be ones that nobody has to leave
		free := 0
		for _, node := range pr.mayHaveRoom(t) {
			if len(on[node]) > 0 {
				continue
			}
			n := len(out)
			add(node)
			free += len(out) - n
			if free >= want && tasks >= t.need.Tasks {
				break
			}
		}
	}
	if len(out) < t.least || tasks < t.need.Tasks {
		return nil
	}
	slices.SortStableFunc(out, func(a, b yielding) int {
		return cmp.Or(cmp.Compare(len(a.price), len(b.price)), slices.Compare(a.price, b.price))
	})
	return out
}

// mayHaveRoom lists the nodes of a trial but for those that the grid rules out for a start now. It is good until the next call.
func (pr *preemptor) mayHaveRoom(t *trial) []int {
	if t.rows == nil {
		return t.nodes
	}
	defer func(steps int) { pr.steps = steps }(pr.steps) // preemption has a budget of its own
	return pr.reasons.roomy(t, endOf(pr.now, t.limit))
}

// yieldsAt finds the cheapest of the preemptable jobs on a node, which are given from the cheapest on,
// without which a job of the trial has room there; ok is false if it has none without all.
func (pr *preemptor) yieldsAt(t *trial, node int, jobs []held) (y yielding, ok bool) {
	pr.here = slices.DeleteFunc(append(pr.here[:0], jobs...), func(h held) bool { return h.gone })
	here := pr.here
	pr.yieldLooks++
	want := leastTasks(t.need)
	if y.tasks = pr.tasksWithout(t, node, here, max(want, t.need.Tasks)); y.tasks < want {
		return y, false
	}
	y.node = node
	if n := len(here); n > 0 && !here[0].several {
		need := y.tasks
		if t.need.MaxNodes == 1 || t.need.Tasks == 0 {
			need = want
		}
		enough := func(some []held) bool {
			pr.yieldLooks++
			return pr.tasksWithout(t, node, some, need) >= need
		}
		here = here[:sort.Search(n, func(k int) bool { return enough(here[:k]) })]
		for k := len(here) - 2; k >= 0 && len(here) <= mostPruned; k-- { // without the last they do not suffice
			if fewer := slices.Delete(slices.Clone(here), k, k+1); enough(fewer) {
				here = fewer
			}
		}
	}
	for _, h := range here {
		y.gone = append(y.gone, h.victim)
	}
	y.price = priceOf(y.gone)
	return y, true
}

// tasksWithout is how many tasks of a job, up to want, have room on a node when some preemptable jobs
// are gone from there.
func (pr *preemptor) tasksWithout(t *trial, node int, gone []held, want int) int {
	ready := pr.now
	for _, h := range gone {
		ready = max(ready, h.ends)
	}
	if len(gone) > 0 && (gone[0].several || t.need.SocketBound() || pr.sharded && t.need.WantsShards()) { // it matters which cores or GPUs they have
		list := make([]*victim, len(gone))
		for i, h := range gone {
			here := *h.victim // on this node alone: it may have thousands
			here.holds = []taken{*h.taken}
			list[i] = &here
		}
		pr.release(list, 1)
		defer pr.release(list, -1)
		return pr.tasksFrom(t, node, ready, want)
	}
	was, l := pr.lines[node], &pr.lines[node]
	was.users++ // so that they stay as they are
	for _, h := range gone {
		if h.until > h.ends {
			l.change(h.ends, h.until, &h.room, 1)
		}
	}
	n := pr.tasksFrom(t, node, ready, want)
	l.drop()
	*l = was
	return n
}

// tasksFrom is how many tasks of a job, up to want, have room on a node from a moment on.
func (pr *preemptor) tasksFrom(t *trial, node int, from job.Time, want int) int {
	end := endOf(from, t.limit)
	if pr.blocked(node, from, end, t) != nil {
		return 0
	}
	pr.cands = pr.cands[:0]
	x := pr.addCandidate(t, node, false, from, end)
	return t.need.Capacity(x.Host, &x.Free, want, &t.cost)
}

// makeRoom finds the cheapest preemptable jobs without which a job of a trial starts before a moment,
// and where; ok is false if that is not possible. It may be that nobody has to go.
func (pr *preemptor) makeRoom(t *trial, r *preemptable, before job.Time) (chosen []*victim, s spot, ok bool) {
	if before <= r.soonest || r.inVain(t) || pr.yieldLooks >= mostYields {
		return nil, s, false
	}
	nodes := pr.yields(t, r)
	if nodes == nil {
		r.noteVain(t)
		return nil, s, false
	}
	try := t.onYielding(nodes)
	all, first := r.on(nodes, t)
	chosen, s, ok = pr.cheapest(all, first, pr.looksOn(len(try.nodes)), func(some []*victim) (s spot, ok bool) {
		ready := pr.now
		for _, v := range some {
			ready = max(ready, v.ends)
		}
		if before <= ready {
			return s, false // it starts as soon without
		}
		pr.release(some, 1)
		defer pr.release(some, -1)
		if s, ok = pr.at(try, ready, t.limit, false); !ok && len(some) == len(all) {
			t.vain = r
		}
		return s, ok
	})
	if ok && s.start > pr.now {
		// The grid plans for full minutes, so the job may have room as soon without, as when earlier victims still end.
		if free, fits := pr.at(t, s.start, t.limit, false); fits {
			return nil, free, true
		}
	}
	return chosen, s, ok
}

// onYielding is a trial on some nodes alone, and on those that its job must have.
func (t *trial) onYielding(nodes []yielding) *trial {
	try := *t
	w := *t.where
	try.where, try.rows = &w, nil // the grid does not know of room that is only wished for
	w.nodes, w.required, w.bits = nil, nil, make([]uint64, len(t.bits))
	for i := range nodes {
		w.bits[nodes[i].node/64] |= 1 << (nodes[i].node % 64)
	}
	for k, i := range t.nodes {
		if t.required[k] || w.bits[i/64]&(1<<(i%64)) != 0 {
			w.nodes, w.required = append(w.nodes, i), append(w.required, t.required[k])
		}
	}
	return &try
}

// on lists the preemptable jobs that may have to go from some nodes: those who
// suffice there by themselves come first, node by node. With the first of them a job of the
// trial has as many nodes as it needs.
func (r *preemptable) on(nodes []yielding, t *trial) (all []*victim, first int) {
	seen := map[*victim]bool{}
	add := func(v *victim) {
		if !seen[v] && !v.gone {
			seen[v] = true
			all = append(all, v)
		}
	}
	tasks := 0
	for i := range nodes {
		if i < t.least || tasks < t.need.Tasks {
			first = -1
		}
		for _, v := range nodes[i].gone {
			add(v)
		}
		tasks += nodes[i].tasks
		if first < 0 {
			first = len(all)
		}
	}
	for i := range nodes {
		for _, h := range r.onNode[nodes[i].node] {
			add(h.victim)
		}
	}
	return all, first
}
