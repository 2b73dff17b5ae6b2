package noded

import (
	"context"

	"muster/api/pb"
)

// restoreState tracks the node's response to a restore of the cluster from a backup. The restored
// cluster may launch attempts that this node has already run, so the node must first forget them.
type restoreState struct {
	pending uint64 // restore for which attempts are being discarded; 0 if none
	done    uint64 // last restore for which all were discarded
}

// beginRestore kills all attempts after the cluster was restored from a backup. id identifies the
// restore; the call does nothing if id is 0 or the node has already handled that restore.
func (n *Node) beginRestore(ctx context.Context, id uint64) {
	if id == 0 || id == n.restore.done {
		return
	}
	n.log.Warn("the cluster was restored from a backup; killing all jobs", "jobs", len(n.attempts))
	n.restore.pending = id
	for k, a := range n.attempts {
		n.terminate(ctx, a, &pb.Termination{Attempt: toPBAttempt(k), Immediate: true})
	}
}

// finishRestore forgets the ended attempts and registers again, once no attempt or unacknowledged
// report from before the restore is left.
func (n *Node) finishRestore() {
	if n.restore.pending == 0 || len(n.attempts) > 0 || len(n.reports) > 0 {
		return
	}
	n.done = newRecentAttempts()
	n.restore = restoreState{done: n.restore.pending}
	n.link.reconnect()
}
