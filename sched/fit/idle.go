package fit

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"strings"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
	"muster/sched/profile"
	"muster/sched/view"
)

// This file places jobs as if no other jobs were running.

// feasibility caches the result of Infeasible, which does not depend on free resources.
type feasibility struct {
	checked bool
	reasons []job.PendingReason
}

// Infeasible returns why a job could not start even if all usable nodes were idle, or nil if it
// could. The caller must not modify the result.
func (f *Finder) Infeasible(q *Query) []job.PendingReason {
	if !q.feasibility.checked {
		q.feasibility.checked = true
		if reason := f.checkFeasibility(q); reason.IsSet() {
			q.feasibility.reasons = []job.PendingReason{reason}
		}
	}
	return q.feasibility.reasons
}

func (f *Finder) checkFeasibility(q *Query) job.PendingReason {
	if q.LacksRequiredNodes() {
		isMissing := func(node int) bool { return slices.Contains(q.set.missing, f.host(node).Node.Name) }
		if at := slices.IndexFunc(q.set.pooled, isMissing); at >= 0 {
			return job.ReasonReqNodeNotAvail.Withf("node %s is in a spare pool, which runs only preemptible jobs", f.host(q.set.pooled[at]).Node.Name)
		}
		return job.NodesUnavailable(len(q.set.missing), strings.Join(q.set.missing, ","))
	}
	if !f.fitsPool(q) {
		return job.ReasonReservation.Withf("it needs more than reservation %s holds; request less, or have the reservation enlarged", q.Target.Reservation.Name)
	}
	if f.fitsIdle(q, q.Nodes.List) {
		return job.PendingReason{}
	}
	if q.Target.WaitsForSwitches {
		anySwitches := q.clone()
		anySwitches.Target.WaitsForSwitches = false
		if f.fitsIdle(anySwitches, q.Nodes.List) {
			return job.ReasonResources.With("it does not fit within the --switches limit, and can start once that maximum wait has passed")
		}
	}
	if down := q.set.unavailable; len(down) > 0 && f.fitsIdle(q, slices.Concat(q.Nodes.List, down)) {
		return job.NodesUnavailable(len(down), f.listNodes(down))
	}
	if pooled := q.set.pooled; len(pooled) > 0 && f.fitsIdle(q, slices.Concat(q.Nodes.List, q.set.unavailable, pooled)) {
		p := q.Partition
		if outside := len(p.Nodes) - int(p.SpareNodes); q.MinNodes > outside {
			return job.ReasonPartitionNodeLimit.Withf("it needs %d nodes, but partition %s has only %d outside its spare pool", q.MinNodes, p.Name, outside)
		}
		return job.ReasonReqNodeNotAvail.With("it needs nodes of a spare pool, which runs only preemptible jobs: " + f.listNodes(pooled))
	}
	if degraded := f.nodesAwaitingRepair(q); len(degraded) > 0 {
		return job.NodesUnavailable(len(degraded), f.listNodes(degraded))
	}
	expected := slices.DeleteFunc(slices.Clone(q.set.unavailable), func(node int) bool { return !f.host(node).Node.IsExpected() })
	if len(expected) > 0 {
		return job.ReasonReqNodeNotAvail.With("it waits for nodes that have not reported their hardware yet: " + f.listNodes(expected))
	}
	return job.ReasonPartitionConfig.Withf("no nodes of partition %s can ever satisfy the request", q.Partition.Name)
}

// nodesAwaitingRepair returns the nodes with devices out of service if the job would fit after their
// repair, and nil otherwise. If the job requires some of them by name, it returns only these.
func (f *Finder) nodesAwaitingRepair(q *Query) []int {
	var degraded, required []int
	candidates := f.idleCandidates(q, slices.Concat(q.Nodes.List, q.set.unavailable))
	for i := range candidates {
		if c := &candidates[i]; c.Host.IsDegraded() {
			degraded = append(degraded, c.Index)
			if c.Required {
				required = append(required, c.Index)
			}
			c.Host = placement.NewHost(c.Host.Node)
			c.Free = c.Host.Total()
		}
	}
	if len(degraded) == 0 {
		return nil
	}
	if _, ok := f.selector.choose(q, candidates); !ok {
		return nil
	}
	if len(required) > 0 {
		return required
	}
	return degraded
}

// listNodes joins the names of the first few nodes.
func (f *Finder) listNodes(nodes []int) string {
	const maxListed = 8
	var names []string
	for _, node := range nodes[:min(len(nodes), maxListed)] {
		names = append(names, f.host(node).Node.Name)
	}
	if more := len(nodes) - maxListed; more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ",")
}

// fitsIdle reports whether a job fits on the given nodes without other jobs. nodes must begin with
// q.Nodes.List.
func (f *Finder) fitsIdle(q *Query, nodes []int) bool { return f.nodesWhenIdle(q, nodes) > 0 }

// nodesWhenIdle is like fitsIdle, but returns how many nodes the job gets, or 0. It tries cheaper sufficient
// conditions first.
func (f *Finder) nodesWhenIdle(q *Query, nodes []int) int {
	// Every node of such a set can take a share; see capableOf.
	if q.interchangeable && q.Need.Tasks == 0 && !q.namesNodes() && len(q.Nodes.List) >= q.MinNodes {
		return q.MinNodes
	}
	if perKind := q.sampleSize(); perKind > 0 {
		if placed, ok := f.placeOnSample(q, perKind); ok {
			return len(placed)
		}
	}
	if q.usesBlocks() && !q.namesNodes() && len(nodes) > 0 && q.network.leafOf[nodes[0]] >= 0 {
		for n := max(q.MinNodes, int(q.network.topology.Sizes[0])); n < len(nodes); n *= 3 {
			if placed, ok := f.selector.choose(q, f.idleCandidates(q, nodes[:n])); ok {
				return len(placed)
			}
		}
	}
	placed, ok := f.selector.choose(q, f.idleCandidates(q, nodes))
	if !ok {
		return 0
	}
	return len(placed)
}

// idleCandidates returns candidates without jobs. nodes must be a prefix or an extension of
// q.Nodes.List. The candidates share their device counts with the hosts.
func (f *Finder) idleCandidates(q *Query, nodes []int) []placement.Candidate {
	candidates := make([]placement.Candidate, len(nodes))
	for k, node := range nodes {
		n := &f.view.Nodes[node]
		required := k < len(q.Nodes.Required) && q.Nodes.Required[k]
		candidates[k] = placement.Candidate{Host: n.Host, Free: n.Host.Total(), Index: node, Position: n.Position, Required: required}
	}
	return candidates
}

// sampleSize returns how many nodes of each kind tell as much about feasibility as all of them, or
// 0 if it matters which nodes they are.
func (q *Query) sampleSize() int {
	features := q.Target.Class.Features
	positionMatters := q.namesNodes() || q.Need.Contiguous || q.request().Placement.Segment > 0 || q.Target.WaitsForSwitches || q.usesBlocks() || q.choosesRoot()
	if positionMatters || features == nil {
		return 0
	}
	size := q.Need.MaxUsableNodes()
	for i := range features.Counts {
		size += features.Counts[i].Count
	}
	return size
}

func (f *Finder) placeOnSample(q *Query, perKind int) ([]placement.Assignment, bool) {
	var sample []placement.Candidate
	for _, kind := range q.set.kinds {
		for range min(perKind, kind.count) {
			sample = append(sample, placement.Candidate{Host: kind.host, Free: kind.host.Total(), Index: kind.first})
		}
	}
	flat := q.clone()
	flat.network = nil // the sample has no meaningful positions
	return f.selector.choose(flat, sample)
}

// offerIdle sets f.candidates to those of the query's first n nodes that are not reserved for other
// jobs at the horizon, each with everything that the job could ever have of it.
func (f *Finder) offerIdle(q *Query, n int) {
	at := f.profile.Horizon()
	f.profile.Steps += n
	f.candidates = f.candidates[:0]
	for k, node := range q.Nodes.List[:n] {
		if q.excluded.Has(node) || f.isBlocked(q, node, at, view.EndOf(at, q.Limit)) {
			continue
		}
		c := f.nextCandidate(node, q.Nodes.Required[k])
		buffer := c.Free.Devices[:0]
		c.Free = c.Host.Total()
		c.Free.Devices = append(buffer, c.Free.Devices...)
	}
}

// defaultLicenses returns the licenses that a job gets if all are free.
func (q *Query) defaultLicenses() []job.License {
	want := &q.Target.Class.Licenses
	if want.Any {
		return want.List[:1]
	}
	return want.List
}

// AllAtHorizon places components that have no foreseeable start, from the profile's horizon on and
// without end. It returns nil if waiting for other jobs would not help.
func (f *Finder) AllAtHorizon(queries []*Query) []Slot {
	slots := make([]Slot, len(queries))
	var used bitset.Set
	for i, q := range queries {
		s, ok := f.atHorizon(q.Excluding(&used))
		if !ok {
			return nil
		}
		slots[i] = s
		for k := range s.Nodes {
			used.Add(s.Nodes[k].Candidate)
		}
	}
	return slots
}

// atHorizon chooses the nodes that lack the least at the horizon. Once they are reserved, their
// deficit can only shrink, so the choice does not wander from cycle to cycle.
func (f *Finder) atHorizon(q *Query) (Slot, bool) {
	if q.memo.noHorizon || f.Infeasible(q) != nil {
		return Slot{}, false
	}
	f.offerIdle(q, len(q.Nodes.List))
	nodes, ok := f.selector.choose(q, f.candidates)
	if !ok {
		q.memo.noHorizon = true
		return Slot{}, false
	}
	s := Slot{Start: f.profile.Horizon(), End: view.Never, Nodes: nodes, Licenses: q.defaultLicenses()}

	largest := f.largestShare(nodes)
	deficits := make([]int64, len(f.view.Nodes))
	for _, node := range q.Nodes.List {
		deficits[node] = f.deficit(node, s.Start, largest)
	}
	slices.SortStableFunc(f.candidates, func(a, b placement.Candidate) int { return cmp.Compare(deficits[a.Index], deficits[b.Index]) })
	if nodes, ok := f.selector.choose(q, f.candidates); ok {
		s.Nodes = nodes
	}
	// Take the same of every node, because the node with the small remainder changes over time.
	for i := range s.Nodes {
		a := &s.Nodes[i]
		a.Cores = max(a.Cores, min(int(largest.Cores), f.host(a.Candidate).Cores))
	}
	q.fence(f.view, &s)
	return s, true
}

// largestShare returns the most of each resource that a placement takes of one node.
func (f *Finder) largestShare(nodes []placement.Assignment) profile.Amount {
	var most profile.Amount
	for i := range nodes {
		a := &nodes[i]
		most.Cores = max(most.Cores, int64(a.Cores))
		most.MemoryMB = max(most.MemoryMB, a.MemoryMB)
		most.GPUs = max(most.GPUs, f.host(a.Candidate).CountGPUs(&a.Resources))
	}
	return most
}

// deficit sums, over the resources, the thousandths of want that a node lacks from a time on.
func (f *Finder) deficit(node int, from job.Time, want profile.Amount) int64 {
	lacking := func(has, wants int64) int64 { return max(0, wants-has) * 1000 / max(1, wants) }
	free := &f.free
	f.profile.Node(node).MinFree(from, view.Never, free)
	return lacking(int64(free.Cores), want.Cores) + lacking(free.MemoryMB, want.MemoryMB) + lacking(f.host(node).CountGPUs(free), want.GPUs)
}

// OnIdleNodes returns what a job would get if it started now on an idle cluster, on as few nodes as
// it accepts.
func (f *Finder) OnIdleNodes(q *Query) (Slot, bool) {
	if q.memo.onIdle == nil {
		s, _ := f.placeOnIdleNodes(q)
		q.memo.onIdle = &s
	}
	return *q.memo.onIdle, q.memo.onIdle.Nodes != nil
}

func (f *Finder) placeOnIdleNodes(q *Query) (Slot, bool) {
	const sample = 64 // try this many nodes before all of them
	if n := max(sample, 2*q.MinNodes); n < len(q.Nodes.List) && !q.namesNodes() {
		f.offerIdle(q, n)
		if s, ok := f.onFewestCandidates(q); ok {
			return s, true
		}
	}
	f.offerIdle(q, len(q.Nodes.List))
	return f.onFewestCandidates(q)
}

func (f *Finder) onFewestCandidates(q *Query) (Slot, bool) {
	nodes, ok := f.selector.choose(q, f.candidates)
	if !ok {
		return Slot{}, false
	}
	need := *q.Need
	narrow := q.clone()
	narrow.Need = &need
	sort.Search(len(nodes)-q.MinNodes, func(more int) bool { // the last success has the fewest
		need.MaxNodes = q.MinNodes + more
		need.NodeCounts = countsUpTo(q.Need.NodeCounts, need.MaxNodes)
		fewer, ok := f.selector.choose(narrow, f.candidates)
		if ok {
			nodes = fewer
		}
		return ok
	})
	return Slot{Start: f.now, Ready: f.now, End: q.EndOf(f.now, q.Limit), Limit: q.Limit, Nodes: nodes, Licenses: q.defaultLicenses()}, true
}
