package fit

import (
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/profile"
	"muster/sched/view"
)

// A job may be allocated nodes that are powered down or powering up. Its time limit counts from the end
// of their boot, so its slot is longer. Searches first ignore that, and only a placement that includes
// such a node is repeated here.

// powerStates holds the nodes that are not on, during one cycle.
type powerStates struct {
	off      bitset.Set // powering down, powered down or powering up
	unwoken  bitset.Set // the off nodes that neither boot nor have a job that makes them boot
	stopping bitset.Set // powering down
}

// beginPower records the power states, and marks the nodes that are powering down as unavailable in
// the profile until their suspend timeout expires.
func (f *Finder) beginPower() {
	p := &f.power
	p.off.Clear()
	p.unwoken.Clear()
	p.stopping.Clear()
	for _, node := range f.cluster.offNodes {
		n := &f.view.Nodes[node]
		p.off.Add(node)
		if n.Host.Node.Flags&partition.NodePoweringUp == 0 && len(n.Allocs) == 0 {
			p.unwoken.Add(node)
		}
		if n.Host.Node.IsPoweringDown() {
			p.stopping.Add(node)
			total := n.Host.Total()
			f.profile.Subtract(node, f.now, n.PoweredDownAt(f.now), &total)
		}
	}
}

// isPoweringDownAt reports whether a node is within its suspend timeout at the given time.
func (f *Finder) isPoweringDownAt(node int, at job.Time) bool {
	return f.power.stopping.Has(node) && at < f.view.Nodes[node].PoweredDownAt(f.now)
}

// countIn returns how many nodes of a placement are in a set.
func countIn(nodes []placement.Assignment, set *bitset.Set) int {
	if set.Empty() {
		return 0
	}
	count := 0
	for i := range nodes {
		if set.Has(nodes[i].Candidate) {
			count++
		}
	}
	return count
}

// readyAt returns when all nodes of a placement are up, or 0 if they are on.
func (f *Finder) readyAt(nodes []placement.Assignment) job.Time {
	if f.power.off.Empty() {
		return 0
	}
	var ready job.Time
	for i := range nodes {
		if node := nodes[i].Candidate; f.power.off.Has(node) {
			ready = max(ready, f.view.Nodes[node].ReadyAt(f.now))
		}
	}
	return ready
}

// avoidBoots repeats a placement that includes powered-off nodes but does not account for their
// boot time. It tries the powered-on nodes, then adds the nodes that are already booting, and then
// tries all nodes. A job that gets more nodes or more of its --prefer features by waiting for a
// boot does wait, as in Slurm.
func (f *Finder) avoidBoots(q *Query, ideal *Slot, open profile.Mask) (best Slot, found bool) {
	for _, avoid := range [...]*bitset.Set{&f.power.off, &f.power.unwoken, nil} {
		s, ok := f.atAfterBoot(q.Excluding(avoid), ideal.Start, ideal.Limit, open)
		if !ok {
			continue
		}
		hasFewerNodes := q.Need.PrefersMoreNodes() && len(s.Nodes) < len(ideal.Nodes)
		if !hasFewerNodes && f.countFallbacks(q, s.Nodes) <= f.countFallbacks(q, ideal.Nodes) {
			return s, true
		}
		best = s
		found = true
	}
	return best, found
}

// atAfterBoot places a job whose slot lasts for the boot of its nodes and its time limit. A longer slot
// may need other nodes, which may take longer still, so it repeats until the slot is long enough.
func (f *Finder) atAfterBoot(q *Query, start job.Time, limit job.Minutes, open profile.Mask) (Slot, bool) {
	ready := start
	for {
		s, ok := f.atReady(q, start, ready, limit, open)
		needed := f.readyAt(s.Nodes)
		if !ok || needed <= ready {
			return s, ok
		}
		ready = needed
		open = nil // it holds only for the shorter slot
	}
}

// countFallbacks returns how many nodes of a placement lack the features of --prefer.
func (f *Finder) countFallbacks(q *Query, nodes []placement.Assignment) int {
	count := 0
	for i := range nodes {
		if q.isFallback(f.host(nodes[i].Candidate)) {
			count++
		}
	}
	return count
}

// improveWithoutBoots is like improveScores, but neither powers up more nodes nor outlasts the slot.
func (f *Finder) improveWithoutBoots(q *Query, s *Slot) {
	before := s.Nodes
	woken := countIn(before, &f.power.unwoken)
	if woken == 0 {
		q = q.Excluding(&f.power.unwoken)
	}
	f.improveScores(q, s)
	if f.readyAt(s.Nodes) > s.Ready || countIn(s.Nodes, &f.power.unwoken) > woken {
		s.Nodes = before
	}
}

// latestEndIfStartedNow returns when a job would reach its time limit if it started now and had to
// wait for its slowest node to boot.
func (f *Finder) latestEndIfStartedNow(q *Query) job.Time {
	ready := f.now
	for node := range f.power.off.All {
		if q.Nodes.Mask.Has(node) && !f.power.stopping.Has(node) {
			ready = max(ready, f.view.Nodes[node].ReadyAt(f.now))
		}
	}
	return view.EndOf(ready, q.Limit)
}
