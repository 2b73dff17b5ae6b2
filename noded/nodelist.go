package noded

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/internal/hostlist"
	"muster/noded/shepherd"
)

// nodeListRetryDelay is the delay before a failed write of a node list file is retried.
const nodeListRetryDelay = time.Second

// nodeListState tracks the node list of an attempt with --on-node-fail=continue.
type nodeListState struct {
	latest    *pb.NodeList // nil until the leader has sent a change
	published uint32       // version in the file, for which the attempt was also signaled
	isWriting bool
}

// nodeListName returns the name of an attempt's node list file in the spool directory.
func nodeListName(k shepherd.Key) string { return "nodelist." + k.String() }

// nodeListEnv returns the environment entry that names an attempt's node list file, or nil if it has
// none.
func (p *preparer) nodeListEnv(l *pb.Launch) []string {
	if l.NodeList == nil {
		return nil
	}
	return []string{"MUSTER_NODELIST_FILE=" + filepath.Join(p.spoolDir(), nodeListName(toKey(l.Attempt)))}
}

// writeNodeList atomically replaces the node list file of l, which only the job's user can read.
func (p *preparer) writeNodeList(l *pb.Launch, list *pb.NodeList) error {
	names, err := hostlist.Expand(list.Hostlist)
	if err != nil {
		return fmt.Errorf("expand node list: %w", err)
	}
	text := []byte(strings.Join(names, "\n") + "\n")
	if err := p.replaceSpoolFile(l, nodeListName(toKey(l.Attempt)), text, false); err != nil {
		return fmt.Errorf("write node list: %w", err)
	}
	return nil
}

// removeNodeList removes an attempt's node list file, if it has one.
func (p *preparer) removeNodeList(k shepherd.Key) {
	if err := p.removeSpoolFile(nodeListName(k)); err != nil {
		p.log.Warn("failed to remove node list", "job", k.Job, "err", err)
	}
}

// publishNodeList writes the latest node list of a started attempt and then signals the attempt, unless
// that has been done. Changes that arrive together cause a single signal.
func (n *Node) publishNodeList(ctx context.Context, a *attempt) {
	state := &a.nodeList
	list := state.latest
	if list.GetVersion() <= state.published || state.isWriting || !a.isActive() || a.ending != nil {
		return
	}
	state.isWriting = true
	n.runBackground(ctx, a, func() { // the write may wait for the disk
		err := n.writeNodeList(a.launch, list)
		n.postFor(ctx, a, func() {
			state.isWriting = false
			switch {
			case !a.isActive():
				n.removeNodeList(a.key) // the attempt's cleanup may have run before the write
			case err != nil:
				n.log.Error("failed to update node list; retrying", "job", a.key.Job, "err", err)
				n.afterFunc(ctx, a, nodeListRetryDelay, func() { n.publishNodeList(ctx, a) })
			default:
				n.signalNodeChange(a, list)
				state.published = list.Version
				n.saveSignalState(ctx, a)
				n.publishNodeList(ctx, a)
			}
		})
	})
}

// signalNodeChange sends the signal that --node-change-signal selects.
func (n *Node) signalNodeChange(a *attempt, list *pb.NodeList) {
	switch {
	case list.Signal == 0:
		n.signal(a, routeNodeChange, unix.SIGWINCH, nil)
	case list.Shell:
		n.signal(a, routeScancelBatch, unix.Signal(list.Signal), nil)
	default:
		n.signal(a, routeScancel, unix.Signal(list.Signal), nil)
	}
}
