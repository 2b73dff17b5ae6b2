package link

import (
	"errors"
	"sync"
	"time"

	"cmp"

	"muster/api/pb"
	"muster/conf/settings"
)

// timers says how a node watches its controller.
type timers struct {
	heartbeat time.Duration
	quiet     time.Duration // silence after which a heartbeat asks for an answer, even if it renews no lease
	patience  time.Duration // wait for an answer, after which the node leaves the controller
}

// The timers of a node that has no configuration yet.
const (
	initialHeartbeat = 5 * time.Second
	initialTolerance = time.Minute
)

// electionTime is the time in which the controllers usually replace a leader. Nodes gain nothing by moving meanwhile.
const electionTime = 1500 * time.Millisecond

// newTimers derives the timers from the longest time for which the node may be out of touch, so that it always leaves a silent
// controller before a lease ends. From 8 s on, it has nearly half of the lease left to reach another.
func newTimers(heartbeat, tolerance time.Duration) *timers {
	return &timers{
		heartbeat: min(heartbeat, tolerance/3),
		quiet:     tolerance / 4,
		patience:  min(max(tolerance/5, electionTime), tolerance/2),
	}
}

// Configure applies the cluster's timers, unless they are unset. shorten returns the shortest of a time and the node's leases.
func (l *Link) Configure(t *settings.Timers, shorten func(time.Duration) time.Duration) {
	if t.HeartbeatInterval > 0 {
		tolerance := cmp.Or(time.Duration(min(t.Lease, t.NodeTimeout))*time.Second, initialTolerance)
		l.timers.Store(newTimers(time.Duration(t.HeartbeatInterval)*time.Millisecond, shorten(tolerance)))
	}
}

var errSilent = errors.New("the controller has stopped answering")

// watchdog ends a stream whose controller does not answer. A stalled process keeps its connections open, and gRPC cannot
// notice that in less than ten seconds. It is safe for concurrent use.
type watchdog struct {
	cancel func(error)

	mu      sync.Mutex
	heardAt time.Time   // zero until the first message
	timer   *time.Timer // runs while an answer is due; otherwise nil
}

// newWatchdog returns a watchdog that awaits the first message.
func newWatchdog(cancel func(error)) *watchdog {
	w := &watchdog{cancel: cancel}
	w.await(firstResponseTimeout)
	return w
}

func (w *watchdog) await(timeout time.Duration) {
	w.timer = time.AfterFunc(timeout, func() { w.cancel(errSilent) })
}

// sending notes a heartbeat, and sets its Ping if the stream has been quiet.
func (w *watchdog) sending(h *pb.Heartbeat, t *timers) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		return
	}
	h.Ping = h.Ping || h.SentNs == 0 && time.Since(w.heardAt) >= t.quiet
	if h.Ping || h.SentNs != 0 {
		w.await(t.patience)
	}
}

// heard notes a message from the controller, or the end of the stream.
func (w *watchdog) heard() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.heardAt = time.Now()
	if w.timer != nil {
		w.timer.Stop()
		w.timer = nil
	}
}
