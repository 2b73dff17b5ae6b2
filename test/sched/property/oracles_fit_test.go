package property

import (
	"fmt"
	"slices"

	"muster/job"
	"muster/sched"
)

// This file holds the oracles' model of partitions, heterogeneous jobs and topology.

// fits reports whether j fits throughout w. Only the bookings of jobs for which counts returns true
// are considered.
func (s *simulation) fits(w window, j *job.Job, b bookings, counts func(*job.Job) bool) bool {
	return slices.ContainsFunc(j.Request.Partitions, func(in string) bool { return s.fitsIn(in, w, j, b, counts) })
}

// fitsIn is like fits for one of j's partitions.
func (s *simulation) fitsIn(partition string, w window, j *job.Job, b bookings, counts func(*job.Job) bool) bool {
	if j.Het.Leader == 0 {
		return s.nodesSuffice(j, s.availableNodes(w, j, partition, b, counts))
	}
	return slices.ContainsFunc([][2]bool{{false, false}, {false, true}, {true, false}, {true, true}}, func(right [2]bool) bool {
		return s.componentsFit(w, j, b, counts, right)
	})
}

// componentsFit is fits for a heterogeneous job. right[i] selects the right or left leaf
// switch for component i, if it is waiting for a single switch.
func (s *simulation) componentsFit(w window, j *job.Job, b bookings, counts func(*job.Job) bool, right [2]bool) bool {
	others := func(x *job.Job) bool { return x.Het.Leader != j.Het.Leader && counts(x) }
	var all []job.NodeID
	wanted := 0
	for i, id := range s.Snapshot().Job(j.Het.Leader).Het.IDs { // Hall's marriage condition for two components
		x := s.Snapshot().Job(id)
		nodes := s.availableNodes(w, x, x.Request.Partitions[0], b, others)
		if s.waitsForLeaf(x) {
			nodes = slices.DeleteFunc(nodes, func(n job.NodeID) bool { return int(n) > s.nodes/2 != right[i] })
		}
		if x.State != job.Pending || !s.nodesSuffice(x, nodes) {
			return false
		}
		all = append(all, nodes...)
		wanted += int(x.Request.Size.MinNodes)
	}
	slices.Sort(all)
	return len(slices.Compact(all)) >= wanted
}

// blockSize returns the block size that divides the nodes into at most four blocks.
func blockSize(nodes int) int { return max(2, (nodes+3)/4) }

// blockConfig returns the cluster.toml lines for the block topology "racks".
func blockConfig(nodes int) string {
	size := blockSize(nodes)
	text := fmt.Sprintf("\n[[topology]]\nname = \"racks\"\nblock_sizes = [%d, %d, %d]\n", size, 2*size, 4*size)
	for n := 1; n <= nodes; n += size {
		text += fmt.Sprintf("[[block]]\nname = \"b%03d\"\ntopology = \"racks\"\nnodes = \"n[%d-%d]\"\n", n, n, min(nodes, n+size-1))
	}
	return text
}

// switchConfig holds the cluster.toml lines for the tree topology "net", which has two leaf
// switches.
const switchConfig = `
[[switch]]
name = "left"
topology = "net"
nodes = "LEFT"
[[switch]]
name = "right"
topology = "net"
nodes = "RIGHT"
[[switch]]
name = "top"
topology = "net"
switches = "left,right"
`

func (s *simulation) waitsForLeaf(j *job.Job) bool {
	p := &j.Request.Placement
	return p.Switches == 1 && s.Time < j.Times.Eligible+job.Time(p.SwitchWait)*1000
}

// nodesSuffice reports whether nodes contains enough nodes for j in an arrangement that satisfies
// its switch, block and segment constraints.
func (s *simulation) nodesSuffice(j *job.Job, nodes []job.NodeID) bool {
	wanted := int(j.Request.Size.MinNodes)
	size := blockSize(s.nodes)
	if s.waitsForLeaf(j) {
		right := len(slices.DeleteFunc(slices.Clone(nodes), func(n job.NodeID) bool { return int(n) <= s.nodes/2 }))
		return max(right, len(nodes)-right) >= wanted
	}
	if !s.blocks {
		return len(nodes) >= wanted
	}
	piece := wanted
	if segment := int(j.Request.Placement.Segment); segment > 0 {
		piece = segment
	}
	for size < piece {
		size *= 2
	}
	groups := map[int]int{}
	for _, n := range nodes {
		groups[int(n-1)/size]++
	}
	for _, count := range groups {
		wanted -= count / piece * piece
	}
	return wanted <= 0
}

// checkPlacement checks that j's allocation satisfies its topology constraints, and that all its
// components start together on disjoint nodes.
func (s *simulation) checkPlacement(p *sched.Plan, j *job.Job, a *job.Allocation) {
	var nodes []job.NodeID
	for _, n := range a.Nodes {
		nodes = append(nodes, n.Node)
	}
	if !s.nodesSuffice(j, nodes) {
		s.failf("placement", j, "nodes %v violate its size or topology", nodes)
	}
	for _, id := range j.Het.IDs {
		at := slices.IndexFunc(p.Starts, func(x sched.Start) bool { return x.Job == id })
		if at < 0 || id != j.ID && slices.ContainsFunc(nodes, func(n job.NodeID) bool { return p.Starts[at].Alloc.ShareIndex(n) >= 0 }) {
			s.failf("components", j, "component %d does not start or shares a node with it", id)
		}
	}
}
