package agent

import (
	"maps"
	"slices"
	"sync"

	"muster/api"
	"muster/api/pb"
)

// defaultTreeWidth is how many nodes the agent, or a relaying node, connects to directly unless
// srun sets --treewidth. Broadcast data, such as an sbcast file, is sent that many times.
const defaultTreeWidth = 16

// branch is a directly connected node together with the nodes that it relays to, as indexes into
// the grant.
type branch struct {
	head  int
	below []uint32
}

// branches divides the unfinished nodes into at most tree-width branches. When a step is resumed,
// every node is its own branch, because each has its own resume position.
func (r *stepRun) branches() []branch {
	var unfinished []uint32
	for i := range r.nodes {
		if !r.nodes[i].Done {
			unfinished = append(unfinished, uint32(i))
		}
	}
	width := int(r.fanout)
	if r.resumed {
		width = len(unfinished)
	}
	var out []branch
	for _, list := range pb.Branches(unfinished, width) {
		out = append(out, branch{int(list[0]), list[1:]})
	}
	return out
}

// handleRelayed handles a message that head relayed from one of the nodes in below. If the path to
// that node was lost, the agent connects to it directly.
func (r *stepRun) handleRelayed(head int, m *pb.StepStreamReply, e *api.StepEvent, below map[int]bool) {
	i := int(m.Node) - 1
	switch {
	case !below[i]: // already done, or not part of this branch
	case m.LostReason != "":
		delete(below, i)
		r.reconnectDirectly(i)
	default:
		r.forwardEvent(i, e)
		r.recordIfFinal(head, i, e)
		if e.Done || e.Lost != "" {
			delete(below, i)
		}
	}
}

// splitBranch connects directly to each node in below, because their head runs a version that
// cannot relay.
func (r *stepRun) splitBranch(below map[int]bool) {
	for _, i := range slices.Sorted(maps.Keys(below)) {
		r.linked.Add(1)
		r.startRelay(branch{head: i}, false, sync.OnceFunc(r.linked.Done))
	}
	clear(below)
}

// reconnectDirectly resumes a node whose relay path was lost.
func (r *stepRun) reconnectDirectly(i int) {
	if r.ctx.Err() == nil && r.c.agentCtx.Err() == nil {
		r.startRelay(branch{head: i}, true, func() {})
	}
}

// belowSet returns the nodes below the head as a new set.
func (b *branch) belowSet() map[int]bool {
	out := map[int]bool{}
	for _, i := range b.below {
		out[int(i)] = true
	}
	return out
}
