package liveness

import (
	"context"
	"slices"
	"time"

	"muster/ctld/leader/task"
	"muster/ctld/nodes/nodecmd"
	"muster/internal/retry"
	"muster/partition"
	"muster/state"
)

const (
	// fenceCheckInterval is the pause between two questions to the witnesses.
	fenceCheckInterval = time.Second
	// witnessTimeout is how long they may take to answer. The monitor does nothing else meanwhile.
	witnessTimeout = time.Second
)

// expiredFence is a silent node that is down, and whose jobs may not have to wait for it any longer.
type expiredFence struct {
	node *partition.Node
	// seconds is the longest job.Allocation.FreezeAfter that the node's silence has outlasted, or 0 if there is none.
	seconds uint32
	// hasUnfenced is set if the node has a job that waits for nothing, such as one that was canceled meanwhile.
	hasUnfenced bool
}

// checkFences records n if it holds up a job that only needs the witnesses' answer, or nothing at all.
func (sv *survey) checkFences(snap *state.Snapshot, n *partition.Node, silence time.Duration) {
	if !n.IsSilentAndDown() || snap.Version() < 2 {
		return
	}
	fence := expiredFence{node: n}
	for j := range snap.JobsOnNode(n.ID) {
		if !j.Alloc.Holds(n.ID) || j.IsBooting() {
			continue
		}
		switch seconds := n.EffectiveLease(j.Alloc.FreezeAfter); snap.FenceWait(j, n) {
		case state.AwaitsNothing:
			fence.hasUnfenced = true
		case state.AwaitsFreeze:
			if silence > partition.LeaseTimeout(seconds) {
				fence.seconds = max(fence.seconds, seconds)
			}
		}
	}
	if fence.seconds != 0 || fence.hasUnfenced {
		sv.fences = append(sv.fences, fence)
	}
}

// releaseFenced lets the jobs of the given nodes go on without them, as far as that is safe. A node whose attempts count as
// frozen gets no renewal until that is committed, so it retries for the rest of the term.
func (m *Monitor) releaseFenced(ctx context.Context, snap *state.Snapshot, fences []expiredFence) {
	var quiet time.Duration
	if slices.ContainsFunc(fences, func(f expiredFence) bool { return f.seconds != 0 }) {
		quiet = m.askWitnesses(ctx, snap)
	}
	var revoked []string
	release := &state.ReleaseFenced{}
	for _, f := range fences {
		name, timeout := f.node.Name, partition.LeaseTimeout(f.seconds)
		switch {
		case m.Nodes.RevokedLease(name) != 0: // revokeLeases has yet to commit that
		case f.seconds != 0 && quiet > timeout && m.Nodes.RevokeLease(name, f.seconds, timeout):
			m.Env.Log.Warn("silent node must have frozen its jobs; releasing them", "node", name)
			revoked = append(revoked, name)
			release.Nodes = append(release.Nodes, state.FencedNode{Node: f.node.ID, FrozenUpTo: f.seconds})
		case f.hasUnfenced:
			release.Nodes = append(release.Nodes, state.FencedNode{Node: f.node.ID})
		}
	}
	if len(release.Nodes) > 0 {
		m.commitRevocation(ctx, "fence expiry", revoked, release)
	}
}

// commitRevocation proposes list until it is committed or the term ends, and then resumes the renewals of the named nodes.
func (m *Monitor) commitRevocation(ctx context.Context, what string, revoked []string, list ...state.Command) {
	for m.Env.Propose(ctx, what, list...) == task.Uncommitted {
		if !m.Env.Sleep(ctx, retry.Jitter(checkInterval)) {
			return
		}
	}
	for _, name := range revoked {
		m.Nodes.RestoreLease(name, m.Env.Core.Snapshot().Index())
	}
}

// askWitnesses returns for how long before the call more than half of the witnesses have vouched for nobody. No node can
// have had half of them on its side in that time.
func (m *Monitor) askWitnesses(ctx context.Context, snap *state.Snapshot) time.Duration {
	witnesses, responding := snap.Witnesses(), snap.RespondingWitnesses()
	if !witnesses.IsMajority(len(responding)) {
		return 0
	}
	asked := m.Env.Clock.Now()
	var answers []time.Duration
	for _, r := range nodecmd.LastVouch().AskAll(ctx, m.Nodes, responding, witnessTimeout) {
		if r.Err == nil {
			answers = append(answers, r.Result)
		}
	}
	return quietMajority(witnesses, answers) - m.Env.Clock.Now().Sub(asked)
}

// quietMajority returns the longest time that more than half of the witnesses' answers reach, or 0.
func quietMajority(w *partition.Witnesses, answers []time.Duration) time.Duration {
	slices.Sort(answers)
	for i, answer := range slices.Backward(answers) {
		if w.IsMajority(len(answers) - i) {
			return answer
		}
	}
	return 0
}
