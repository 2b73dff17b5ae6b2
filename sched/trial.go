package sched

import (
	"slices"

	"muster/job"
	"muster/partition"
	"muster/partition/placement"
)

// trial is what a cycle has found out about a class in a partition. It holds for
// all jobs of the class, since a cycle only ever takes away.
type trial struct {
	// What is asked for each waiting job comes first, so that it lies together.
	part     *Partition
	after    job.Time        // no job of the class can start before
	behind   []PendingReason // cached reasons for jobs queued behind other jobs
	hopeless []PendingReason // reasons the class could not start even if all usable nodes were idle
	limit    job.Minutes
	open     bool        // the partition lets in all that ask for this
	failed   bool        // one could not start now
	fits     int         // finder.taken when one could have started now, 0: never
	judged   bool        // hopeless is worked out
	none     bool        // the grid leaves it no node from now on
	shortest job.Minutes // --time-min, 0 if it is not given

	*where
	class *Class
	resv  *partition.Reservation
	need  *placement.Requirements
	onSets
	min    least // the same in numbers
	uneven bool  // it needs different amounts of different kinds of nodes
	plain  bool  // the first nodes that suffice are the answer
	// anywhere: whether there is room depends on what nodes have free, not on which they are.
	anywhere bool
	extent
	short  []PendingReason // what is not there now
	said   saying          // kept between plans
	before job.Time        // starts from here on are of no use; 0: no bound
	skips  bool            // the search leaves out times at which there may be room, and so proves nothing
	print  uint64          // see fingerprint
	round  uint32          // see Memory
	keptSearch
	from      *trial // of all nodes, for one that onNodes has made
	room      placement.Resources
	cost      placement.NodeShare
	network   *network     // nil: flat
	unclaimed bool         // see claim: it found no place
	patient   bool         // it still waits for its switches
	vain      *preemptable // whom it would not help to preempt
	onHost    onHost       // the last that firstRoom asked for
}

// onSets is what a trial asks of the sets of the grid.
type onSets struct {
	rows  []int // those that a node must be in
	floor level // the least that a node must have free
	alike bool  // see takesAlike
}

// keptSearch is what jobs with a promise have found out.
type keptSearch struct {
	keptFailed bool     // one could not start now
	keptAfter  job.Time // there was no earlier start for one up to then
}

// length is how long a job of the trial holds its nodes.
func (t *trial) length() job.Time {
	if t.limit == job.Unlimited {
		return never
	}
	return job.Time(t.limit) * 60000
}

// mayUse tells whether a node, by its place in the view, is one of the trial's.
func (t *trial) mayUse(node int) bool { return t.bits[node/64]&(1<<(node%64)) != 0 }

// trialOf finds or makes the trial of a class in a partition and reservation, for
// jobs that still wait for the switches which they want, or for those that do not.
func (f *finder) trialOf(cl *Class, part int, resv *partition.Reservation) *trial {
	return f.trialIn(f.shapeOf(cl), cl, part, resv)
}

// trialIn is trialOf for a class whose shape is known.
func (f *finder) trialIn(x *shape, cl *Class, part int, resv *partition.Reservation) *trial {
	p := &f.view.Partitions[part]
	for i := range x.lanes {
		if int(x.lanes[i].part) == part {
			x.lanes[i].tried = f.round
		}
	}
	for _, t := range x.trials {
		if t.part == p && t.resv == resv && t.patient == f.waitsForSwitches {
			t.renew(f)
			return t
		}
	}
	t := f.newTrial(cl, part, resv)
	x.trials = append(x.trials, t)
	if resv != nil {
		f.inResv = append(f.inResv, x)
	}
	return t
}

func (f *finder) newTrial(cl *Class, part int, resv *partition.Reservation) *trial {
	p := &f.view.Partitions[part]
	t := &trial{class: cl, part: p, resv: resv, round: f.round, after: f.soonestIn(resv), need: placement.NewRequirements(cl.Request, p.Partition, f.view.Policy)}
	t.limit, t.shortest, t.open = p.TimeLimitFor(cl.Request), cl.Request.Timing.MinLimit, openTo(p.Partition, cl)
	t.network, t.patient = f.networkOf(p), f.waitsForSwitches
	if r := cl.Request; len(r.Partitions) > 1 && partition.GrowsToMinNodes(r, p.MinNodes) { // a single one's was seen to at submission
		t.need.MinNodes = max(t.need.MinNodes, int(p.MinNodes))
	}
	t.need.MaxNodes = capNodes(t.need, p)
	t.where = f.whereOf(cl, part, resv, t.need.MaxNodes).able(f, t.need)
	t.where.renew(f)
	if t.need.TasksPerSocket > 0 {
		t.need.BindTasks(t.hosts)
	}
	t.failed = len(t.absent) > 0
	t.least = max(1, t.need.MinNodes)
	if len(t.need.NodeCounts) > 0 {
		t.least = int(t.need.NodeCounts[0])
	}
	t.setTotals()
	f.setBlockSize(t)
	f.onGrid(t)
	return t
}

// capNodes keeps the most nodes of a range within the partition's limit.
func capNodes(n *placement.Requirements, p *Partition) int {
	if p.MaxNodes == 0 {
		return n.MaxNodes
	}
	if n.MaxNodes == 0 {
		return max(n.MinNodes, int(p.MaxNodes))
	}
	return max(n.MinNodes, min(n.MaxNodes, int(p.MaxNodes)))
}

// place tries to place a job of the trial over a stretch of time.
func (f *finder) place(t *trial, from, to job.Time, ignoreResv bool) ([]placement.Assignment, bool) {
	f.cands = f.cands[:0]
	if t.rows != nil && !ignoreResv {
		return f.placeByGrid(t, from, to)
	}
	if !f.hasNamed(t, from, to) {
		return nil, false // there is no need to look at the others
	}
	f.steps += len(t.nodes)
	if f.tooFullUntil(t, from, to) || f.tooFew(t, from, to) {
		return nil, false
	}
	byCores := t.plain && !t.apart() && f.freeCPUsWanted(t) > 0 // then a node without any makes no difference
	for k, i := range t.nodes {
		if byCores && !t.required[k] && f.line(i).leastCores(from, to) == 0 {
			continue
		}
		if f.others.Has(i) || !ignoreResv && f.blocked(i, from, to, t) != nil {
			if t.required[k] {
				return nil, false
			}
			continue
		}
		f.addCandidate(t, i, t.required[k], from, to)
	}
	if t.apart() && !ignoreResv {
		f.idleLeaves(t, from, to)
	}
	f.byPreference(t)
	if t.prefersReserved() {
		return f.chooseReservedFirst(t)
	}
	return f.choose(t)
}

// hasNamed tells whether each node that a job must have can take a part of it.
func (f *finder) hasNamed(t *trial, from, to job.Time) bool {
	least := leastTasks(t.need)
	for _, i := range t.musts {
		f.steps++
		x := f.addCandidate(t, i, true, from, to)
		room := t.need.Capacity(x.Host, &x.Free, least, &t.cost)
		f.cands = f.cands[:0]
		if room < least {
			return false
		}
	}
	return true
}

// coresOf is how many cores of a node jobs of a partition hold (slurm.conf(5),
// MaxCPUsPerNode), this plan's starts included.
func (hd *holdings) coresOf(node int, part string) int {
	sum := hd.partCores[partNode{node, part}]
	for i := range hd.view.Nodes[node].Allocs {
		if h := &hd.view.Nodes[node].Allocs[i]; h.Partition == part {
			sum += h.Resources.Cores
		}
	}
	return sum
}

// addCandidate appends a node with what is free there for the partition; it reuses
// the memory of the candidates before.
func (f *finder) addCandidate(t *trial, node int, required bool, from, to job.Time) *placement.Candidate {
	n := len(f.cands)
	if n < cap(f.cands) {
		f.cands = f.cands[:n+1]
	} else {
		f.cands = append(f.cands, placement.Candidate{})
	}
	x := &f.cands[n]
	x.Host, x.Index, x.Position, x.Required = f.view.Nodes[node].Host, node, f.view.Nodes[node].Place, required
	x.Class = f.group[node] + 1
	f.line(node).least(from, to, &x.Free)
	x.Free.Sockets = f.socketRoom(t, node, from)
	// A claim takes what running jobs still hold, and a promise that is about to move may be counted twice.
	x.Free.Cores, x.Free.MemoryMB = max(0, x.Free.Cores), max(0, x.Free.MemoryMB)
	for k, n := range x.Free.Devices {
		x.Free.Devices[k] = max(0, n)
	}
	if x.Host.ShardKind() >= 0 && t.need.WantsShards() && !t.need.WholeNodes {
		f.onOneGPU(t, node, from, to, &x.Free)
	} else if f.sharded && len(t.need.GRES.Node)+len(t.need.GRES.Task)+len(t.need.GRES.Job) > 0 {
		f.onWholeGPUs(node, from, to, &x.Free)
	}
	if p := f.poolOf(t); p.hasParts() && (from <= f.now || !p.flex) {
		p.lend(node, &x.Free)
	}
	if f.joining {
		x.Free.Cores = f.coresWithOthers(node, t, to)
	}
	if most := int(t.part.MaxCPUsPerNode); most > 0 {
		x.Free.Cores = min(x.Free.Cores, max(0, most/x.Host.Threads-f.holdings.coresOf(node, t.part.Name)))
	}
	return x
}

// choose places on the candidates, with the class's features. Placed.Candidate is a
// place in view.Nodes then.
func (f *finder) choose(t *trial) ([]placement.Assignment, bool) {
	want := t.class.Features
	if t.part.LLN {
		slices.SortStableFunc(f.cands, func(a, b placement.Candidate) int { return b.Free.Cores - a.Free.Cores })
	}
	if want.IsPerNode() {
		return f.lay(t, t.need, f.cands)
	}
	for i := range want.Any {
		if placed, ok := f.withFeatures(t, &want.Any[i]); ok {
			return placed, true
		}
	}
	return nil, false
}

// lay places with regard to the network, if there is one.
func (f *finder) lay(t *trial, need *placement.Requirements, cands []placement.Candidate) ([]placement.Assignment, bool) {
	if t.spreads() && !need.Contiguous {
		return f.near(t, need, cands)
	}
	return f.put(need, cands)
}

func (f *finder) put(need *placement.Requirements, cands []placement.Candidate) ([]placement.Assignment, bool) {
	placed, _, ok := f.placer.Place(need, cands)
	if !ok {
		return nil, false
	}
	for i := range placed { // they are in the order of the cluster file
		placed[i].Candidate = cands[placed[i].Candidate].Index
	}
	return placed, true
}
