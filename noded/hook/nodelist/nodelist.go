// Package nodelist is the hook for --on-node-fail=continue. It keeps the attempt's $MUSTER_NODELIST_FILE up
// to date, and signals the attempt after each change.
package nodelist

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/internal/hostlist"
	"muster/noded/attempt/lifecycle"
	"muster/noded/attempt/spool"
	"muster/noded/hook"
)

const (
	variable = "MUSTER_NODELIST_FILE"
	// retryDelay is the delay before a failed write is retried.
	retryDelay = time.Second
)

// Provider provides node list files.
type Provider struct {
	Spool *spool.Dir
	Log   *slog.Logger

	publishers hook.Table[*publisher]
}

// Bind implements hook.Provider.
func (p *Provider) Bind(a *hook.Attempt) hook.Hook {
	a.Unset = append(a.Unset, variable)
	if a.Launch.NodeList == nil {
		return nil
	}
	h := &publisher{provider: p, attempt: a, file: "nodelist." + a.Key().String(), published: published{a.Launch.NodeList.Version}}
	a.ProcessEnv = append(a.ProcessEnv, variable+"="+filepath.Join(p.Spool.Path, h.file))
	return h
}

// Reconcile implements hook.Reconciler.
func (p *Provider) Reconcile(d *pb.DesiredState) {
	for _, want := range d.Attempts {
		if h := p.publishers[hook.KeyOf(want.Attempt)]; h != nil && want.NodeList != nil {
			h.latest = want.NodeList
			h.publish()
		}
	}
}

// publisher is the hook for one attempt.
type publisher struct {
	provider  *Provider
	attempt   *hook.Attempt
	runner    hook.Runner
	file      string       // name in the spool directory
	latest    *pb.NodeList // nil until the leader has sent a change
	published published
	isWriting bool
}

var _ hook.Observer = (*publisher)(nil)

// stateName is the name under which published is saved.
const stateName = "nodelist"

// published identifies the list in the file, which the attempt was launched with or signaled for.
type published struct {
	Version uint32 `wire:"1"`
}

// Setup implements hook.Hook.
func (h *publisher) Setup(context.Context) error { return h.write(h.attempt.Launch.NodeList) }

// Teardown implements hook.Hook.
func (h *publisher) Teardown(context.Context) error { return h.remove() }

// Attach implements hook.Observer.
func (h *publisher) Attach(r hook.Runner) error {
	h.runner = r
	h.provider.publishers.Add(h.attempt, h)
	return r.LoadState(stateName, &h.published)
}

// Observe implements hook.Observer.
func (h *publisher) Observe(e hook.Event) {
	switch e {
	case hook.Started:
		h.publish()
	case hook.Removed:
		delete(h.provider.publishers, h.attempt.Key())
	}
}

// write atomically replaces the file, which only the job's user can read.
func (h *publisher) write(list *pb.NodeList) error {
	names, err := hostlist.Expand(list.Hostlist)
	if err != nil {
		return fmt.Errorf("expand node list: %w", err)
	}
	l := h.attempt.Launch
	if err := h.provider.Spool.ReplaceFile(h.file, []byte(strings.Join(names, "\n")+"\n"), l.Uid, l.Gid, false); err != nil {
		return fmt.Errorf("write node list: %w", err)
	}
	return nil
}

func (h *publisher) remove() error {
	if err := h.provider.Spool.RemoveFile(h.file); err != nil {
		return fmt.Errorf("remove node list: %w", err)
	}
	return nil
}

// publish writes the latest node list of a started attempt and then signals the attempt, unless that has
// been done. Changes that arrive together cause a single signal.
func (h *publisher) publish() {
	list := h.latest
	s := h.runner.Status()
	if list.GetVersion() <= h.published.Version || h.isWriting || !s.Phase.IsActive() || s.Deadlines.Ending != nil {
		return
	}
	h.isWriting = true
	h.runner.Go(func() error { return h.write(list) }, func(err error) {
		h.isWriting = false
		log := h.provider.Log.With("job", h.attempt.Key().Job)
		switch {
		case !h.runner.Status().Phase.IsActive(): // Teardown may have run before the write
			if err := h.remove(); err != nil {
				log.Warn("failed to clean up after job", "err", err)
			}
		case err != nil:
			log.Error("failed to update node list; retrying", "err", err)
			h.runner.After(retryDelay, h.publish)
		default:
			h.signal(list)
			h.published.Version = list.Version
			h.runner.SaveState(stateName, &h.published, nil)
			h.publish()
		}
	})
}

// signal sends the signal that --node-change-signal selects.
func (h *publisher) signal(list *pb.NodeList) {
	switch {
	case list.Signal == 0:
		h.runner.Signal(lifecycle.RouteNodeChange, unix.SIGWINCH)
	case list.Shell:
		h.runner.Signal(lifecycle.RouteScancelBatch, unix.Signal(list.Signal))
	default:
		h.runner.Signal(lifecycle.RouteScancel, unix.Signal(list.Signal))
	}
}
