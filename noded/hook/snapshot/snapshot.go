// Package snapshot is the hook that shows a job its code as it was submitted. It describes the view to the shepherd, which
// mounts it; package codeview is the server.
package snapshot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"

	"muster/api/pb"
	"muster/job"
	"muster/noded/data/codeview"
	"muster/noded/hook"
	"muster/noded/shepherd"
)

// Provider provides the views of snapshots.
type Provider struct {
	Node   string
	Server string // the path of muster-user-helper
	// SupportsViews returns the field of shepherd.Welcome.
	SupportsViews func() bool
}

// Check returns why the node cannot run jobs with a snapshot, or nil if it can. It is safe for concurrent use.
func (p *Provider) Check() error {
	if !p.SupportsViews() {
		return errors.New("the node daemon is not root with the permission to mount, or its shepherd is too old")
	}
	if _, err := os.Stat(p.Server); err != nil {
		return err
	}
	return shepherd.CheckFUSE()
}

// Bind implements hook.Provider.
func (p *Provider) Bind(a *hook.Attempt) hook.Hook {
	s := a.Launch.Snapshot
	if s == nil {
		return nil
	}
	a.MountNamespace.View = &shepherd.View{
		Dir: string(s.Root), Server: p.Server, Store: string(s.Store), ID: string(s.Id), NoBind: s.NoBind, Job: jobName(a.Launch),
	}
	return precondition{p, a}
}

// jobName returns the job's ID as users know it.
func jobName(l *pb.Launch) string {
	if info := l.GetInfo(); info.GetArrayJob() != 0 && info.GetArrayTask() != job.NoTask {
		return fmt.Sprintf("%d_%d", info.ArrayJob, info.ArrayTask)
	}
	return strconv.FormatUint(uint64(l.GetAttempt().GetJob()), 10)
}

// precondition keeps a job from a shepherd that would ignore its view, and from a node that cannot read its snapshot.
type precondition struct {
	provider *Provider
	attempt  *hook.Attempt
}

var _ hook.SnapshotChecker = precondition{}

// CheckSnapshot implements hook.SnapshotChecker.
func (h precondition) CheckSnapshot(ctx context.Context) error {
	l := h.attempt.Launch
	return codeview.Check(ctx, h.attempt.MountNamespace.View, l.Uid, l.Gid, l.Groups)
}

// Setup implements hook.Hook.
func (h precondition) Setup(context.Context) error {
	if err := h.provider.Check(); err != nil {
		return fmt.Errorf("node %s cannot show the job its snapshot: %w; submit it with --no-snapshot, or exclude the node", h.provider.Node, err)
	}
	return nil
}

// Teardown implements hook.Hook. The shepherd removes the view when the attempt is released.
func (precondition) Teardown(context.Context) error { return nil }
