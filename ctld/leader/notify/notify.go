// Package notify sends alerts to the webhook and the program of the [notify] table, for sites
// without Prometheus. It runs only on the leader.
//
// As in Alertmanager, a delivery describes one group of alerts: all that fire, and those that were resolved since the
// last delivery. What fires is read from the replicated state, and so are the queue of changes and each receiver's
// position in it. A position advances only past changes that were delivered, so a failover may repeat a delivery but loses
// none. The receivers do not wait for each other, and nothing waits for them.
package notify

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"muster/conf/settings"
	"muster/ctld/leader/task"
	"muster/event"
	"muster/internal/retry"
	"muster/internal/webhook"
	"muster/job"
	"muster/state"
)

const (
	// groupWait is how long alerts accumulate before they are sent, and the pause between passes.
	groupWait = time.Second
	// maxDeliveries is the maximum number of deliveries in one pass.
	maxDeliveries = 10
	// The delay before a retry doubles from minBackoff to maxBackoff.
	minBackoff = time.Second
	maxBackoff = 30 * time.Second
	// groupInterval is how long a group waits after the webhook has refused it, and repeatInterval is how often a
	// group is sent while it fires. These are Alertmanager's defaults.
	groupInterval  = 5 * time.Minute
	repeatInterval = 4 * time.Hour
	// maxAlertAge is the age beyond which a resolved group is dropped if its delivery fails, so that the position
	// in the queue passes those that a receiver will never accept.
	maxAlertAge = 24 * time.Hour
)

// Sender sends alerts to one receiver during one term of leadership.
type Sender struct {
	Receiver event.Receiver
	Env      *task.Env

	progress map[groupKey]*progress
	cluster  *settings.Cluster // of the previous pass
	dropped  uint64            // number of the last alert that the receiver has missed because the queue was full
	backoff  retry.Backoff
	retryAt  job.Time // of all groups that have failed
	pausedTo job.Time // as the webhook has asked
}

// progress is what a Sender remembers of a group.
type progress struct {
	sent      uint64   // number of the last change that was delivered
	repeatAt  job.Time // if the group still fires then
	failedAt  job.Time // 0 unless the last delivery has failed
	isRefused bool
}

// Run sends alerts until ctx is canceled.
func (s *Sender) Run(ctx context.Context) {
	s.backoff = retry.Backoff{Min: minBackoff, Max: maxBackoff}
	for ctx.Err() == nil {
		snap := s.Env.Core.Snapshot()
		next := s.Env.Core.Now().Add(repeatInterval)
		if snap.Cluster().Notify.Has(s.Receiver) {
			s.Env.Measure(ctx, func() { next = s.pass(ctx, snap) })
		}
		s.await(ctx, snap, next)
		s.Env.Sleep(ctx, groupWait)
	}
}

// await blocks until the given time, until the alerts or the configuration differ from those of old, or until ctx is canceled.
func (s *Sender) await(ctx context.Context, old *state.Snapshot, until job.Time) {
	left := until.Sub(s.Env.Core.Now())
	if left <= 0 {
		return
	}
	timer := s.Env.Clock.After(left)
	for snap := old; snap.LastAlert() == old.LastAlert() && snap.Cluster() == old.Cluster(); snap = s.Env.Core.Snapshot() {
		select {
		case <-ctx.Done():
			return
		case <-timer:
			return
		case <-s.Env.Core.Changed(snap):
		}
	}
}

// pass delivers the groups that are due, and returns when the next one is.
func (s *Sender) pass(ctx context.Context, snap *state.Snapshot) job.Time {
	groups, acked, dropped := s.refresh(snap)
	// New faults go first, and a group that keeps failing goes last.
	rank := func(g *group) int {
		switch {
		case len(g.changesAfter(s.progress[g.key].sent)) == 0:
			return 2
		case len(g.firing) == 0:
			return 1
		}
		return 0
	}
	now := s.Env.Core.Now()
	due := slices.DeleteFunc(slices.Clone(groups), func(g *group) bool { return s.dueAt(g, now) > now })
	slices.SortStableFunc(due, func(a, b *group) int {
		return cmp.Or(cmp.Compare(s.progress[a.key].failedAt, s.progress[b.key].failedAt), rank(a)-rank(b))
	})
	for _, g := range due[:min(len(due), maxDeliveries)] {
		if !s.send(ctx, snap.Cluster(), g) {
			break
		}
		acked -= dropped // the receiver works again, so the position may pass what it has missed
		dropped = 0
	}

	next, through := now.Add(repeatInterval), snap.LastAlert()
	for _, g := range groups {
		next = min(next, s.dueAt(g, now))
		if unsent := g.changesAfter(s.progress[g.key].sent); len(unsent) > 0 {
			through = min(through, unsent[0].number-1)
		}
	}
	if through > acked && ctx.Err() == nil &&
		s.Env.Propose(ctx, "acknowledge alerts", &state.AckAlerts{Receiver: s.Receiver, Through: through}) != task.Applied {
		return now
	}
	return next
}

// refresh returns the current groups, and keeps a progress for exactly those. The queue holds the receiver's changes
// after the number acked, and has dropped some before them if the receiver was too slow.
func (s *Sender) refresh(snap *state.Snapshot) (groups []*group, acked, dropped uint64) {
	pending, dropped := snap.PendingAlerts(s.Receiver)
	acked = snap.LastAlert()
	for number := range pending {
		acked = number - 1
		break
	}
	now := s.Env.Core.Now()
	hasNewGap := dropped > 0 && acked > s.dropped
	if hasNewGap {
		s.Env.Log.Error("alerts were dropped because the queue was full; will send all that fire", "receiver", s.Receiver.String(), "dropped", dropped)
		s.dropped = acked
	}
	groups = collectGroups(snap, acked)
	current := make(map[groupKey]*progress, len(groups))
	for _, g := range groups {
		p := s.progress[g.key]
		if p == nil {
			p = &progress{repeatAt: g.nextRepeat(now)}
		}
		if hasNewGap {
			p.repeatAt = now
		}
		p.isRefused = p.isRefused && s.cluster == snap.Cluster() // the administrator may have corrected the URL
		current[g.key] = p
	}
	s.progress, s.cluster = current, snap.Cluster()
	return groups, acked, dropped
}

// dueAt returns when a group is to be sent.
func (s *Sender) dueAt(g *group, now job.Time) job.Time {
	p := s.progress[g.key]
	at := p.repeatAt
	switch {
	case len(g.changesAfter(p.sent)) > 0:
		at = now
	case len(g.firing) == 0:
		return now.Add(repeatInterval) // it is over, and only waits for the position to pass it
	}
	switch {
	case p.isRefused:
		at = max(at, p.failedAt.Add(groupInterval))
	case p.failedAt != 0:
		at = max(at, s.retryAt)
	}
	return max(at, s.pausedTo)
}

// send delivers a group. It returns false if the receiver is unavailable, so that other groups would fail too.
func (s *Sender) send(ctx context.Context, cluster *settings.Cluster, g *group) bool {
	p := s.progress[g.key]
	alerts, truncated, through := g.list(p.sent)
	m := newMessage(cluster.Name, s.Receiver, alerts, truncated)
	err := s.deliver(ctx, &cluster.Notify, m)
	if ctx.Err() != nil {
		return false
	}
	now := s.Env.Core.Now()
	log := s.Env.Log.With("receiver", s.Receiver.String(), "group", m.GroupLabels.String(), "status", m.Status, "alerts", len(alerts))
	answer, hasAnswered := errors.AsType[*webhook.StatusError](err)
	isRecent := func(a *event.Alert) bool { return now.Sub(max(a.Start, a.End)) <= maxAlertAge }
	switch {
	case err == nil:
		log.Info("sent alerts")
		*p = progress{sent: through, repeatAt: g.nextRepeat(now)}
		s.backoff.Reset()
		return true
	case len(g.firing) == 0 && !slices.ContainsFunc(alerts, isRecent):
		log.Error("failed to send alerts; giving up because of their age", "max_age", maxAlertAge, "err", err)
		p.sent = through
	default:
		log.Error("failed to send alerts; will retry", "err", err)
	}
	s.Env.CountError(ctx)
	p.failedAt, p.isRefused = now, hasAnswered && answer.IsRefusal()
	if !p.isRefused {
		s.retryAt = now.Add(s.backoff.Next())
		if hasAnswered {
			s.pausedTo = now.Add(min(answer.RetryAfter, groupInterval))
		}
	}
	return p.isRefused
}

func (s *Sender) deliver(ctx context.Context, config *event.NotifyConfig, m *message) error {
	body, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if s.Receiver == event.Webhook {
		return postWebhook(ctx, config, body)
	}
	return runProgram(ctx, config, body)
}
