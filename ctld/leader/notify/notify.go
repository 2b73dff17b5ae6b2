// Package notify sends alerts to the webhook and the program of the [notify] table, for sites
// without Prometheus. It runs only on the leader.
//
// The queue of alerts and each receiver's position in it are part of the replicated state. A
// position advances only after a delivery has succeeded, so a failover may repeat alerts but loses
// none. The receivers do not wait for each other, and nothing waits for them.
package notify

import (
	"context"
	"encoding/json"
	"time"

	"muster/conf/settings"
	"muster/ctld/leader/task"
	"muster/event"
	"muster/internal/retry"
	"muster/state"
)

const (
	// groupWait is how long alerts accumulate before they are sent together.
	groupWait = time.Second
	// maxBatch is the maximum number of alerts in one delivery.
	maxBatch = 500
	// The delay before a retry doubles from minBackoff to maxBackoff.
	minBackoff = time.Second
	maxBackoff = 30 * time.Second
	// maxAlertAge is the age beyond which alerts are dropped if their delivery fails, so that alerts
	// that a receiver will never accept do not hold up later ones forever.
	maxAlertAge = 24 * time.Hour
)

// Sender sends alerts to one receiver during one term of leadership.
type Sender struct {
	Receiver event.Receiver
	Env      *task.Env
}

// batch is the content of one delivery.
type batch struct {
	alerts  []*event.Alert
	through uint64 // number of the last alert
	dropped uint64 // earlier alerts that were lost because the queue was full
}

// Run sends alerts until ctx is canceled.
func (s *Sender) Run(ctx context.Context) {
	backoff := retry.Backoff{Min: minBackoff, Max: maxBackoff}
	for ctx.Err() == nil {
		snap := s.Env.Core.Snapshot()
		b := s.nextBatch(snap)
		if len(b.alerts) == 0 {
			s.awaitAlerts(ctx)
			continue
		}
		var sent bool
		s.Env.Measure(ctx, func() { sent = s.send(ctx, snap, b) })
		if !sent {
			s.Env.Sleep(ctx, backoff.Next())
			continue
		}
		backoff.Reset()
		if len(b.alerts) < maxBatch {
			s.Env.Sleep(ctx, groupWait)
		}
	}
}

// awaitAlerts blocks until alerts have been pending for groupWait, or ctx is canceled.
func (s *Sender) awaitAlerts(ctx context.Context) {
	for snap := s.Env.Core.Snapshot(); len(s.nextBatch(snap).alerts) == 0; snap = s.Env.Core.Snapshot() {
		select {
		case <-ctx.Done():
			return
		case <-s.Env.Core.Changed(snap):
		}
	}
	s.Env.Sleep(ctx, groupWait)
}

// nextBatch returns the oldest alerts that the receiver has not acknowledged, if it is configured.
func (s *Sender) nextBatch(snap *state.Snapshot) batch {
	if !snap.Cluster().Notify.Has(s.Receiver) {
		return batch{}
	}
	pending, dropped := snap.PendingAlerts(s.Receiver)
	b := batch{dropped: dropped}
	for n, a := range pending {
		b.alerts = append(b.alerts, a)
		b.through = n
		if len(b.alerts) == maxBatch {
			break
		}
	}
	return b
}

// send delivers a batch and acknowledges it. It returns false if the batch must be sent again.
func (s *Sender) send(ctx context.Context, snap *state.Snapshot, b batch) bool {
	err := s.deliver(ctx, snap.Cluster(), b)
	log := s.Env.Log.With("receiver", s.Receiver.String(), "alerts", len(b.alerts))
	newest := b.alerts[len(b.alerts)-1]
	switch {
	case ctx.Err() != nil:
		return false
	case err == nil:
		log.Info("sent alerts")
	case snap.Now().Sub(max(newest.Start, newest.End)) > maxAlertAge:
		log.Error("failed to send alerts; giving up because of their age", "max_age", maxAlertAge, "err", err)
	default:
		log.Error("failed to send alerts; will retry", "err", err)
		s.Env.CountError(ctx)
		return false
	}
	if b.dropped > 0 {
		log.Error("earlier alerts were dropped because the queue was full", "dropped", b.dropped)
	}
	return s.Env.Propose(ctx, "acknowledge alerts", &state.AckAlerts{Receiver: s.Receiver, Through: b.through}) == task.Applied
}

func (s *Sender) deliver(ctx context.Context, cluster *settings.Cluster, b batch) error {
	body, err := json.Marshal(newMessage(cluster.Name, s.Receiver, b))
	if err != nil {
		return err
	}
	if s.Receiver == event.Webhook {
		return postWebhook(ctx, &cluster.Notify, body)
	}
	return runProgram(ctx, &cluster.Notify, body)
}
