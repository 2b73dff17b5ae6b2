package store

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"muster/internal/clock"
)

const (
	// heartbeatsPerLease is the rate of an idle leader's heartbeats.
	heartbeatsPerLease = 4
	// idleAppendInterval is how often an idle leader repeats its commit index, which a follower that has restarted needs.
	idleAppendInterval = time.Second
	// idleAfter is how long after its last work a leader counts as idle.
	idleAfter = 100 * time.Millisecond
)

// idleThrottle delays the requests that an idle leader repeats. Raft sends each follower about 30 a second, at random times,
// and waking up for them is most of what an idle controller costs. Raft's settings cannot lower that rate without slowing
// down failover, or the news of a commit.
//
// Requests wait for a common tick, so that one wakeup serves all followers. Work releases them at once. It is safe for
// concurrent use.
type idleThrottle struct {
	heartbeatInterval time.Duration
	stopping          <-chan struct{}

	mu            sync.Mutex
	busyUntil     time.Time
	release       chan struct{}               // closed by the next work; nil if no request has waited since the last
	nextHeartbeat map[raft.ServerID]time.Time // the latest time for it
}

func newIdleThrottle(lease time.Duration, stopping <-chan struct{}) *idleThrottle {
	return &idleThrottle{heartbeatInterval: lease / heartbeatsPerLease, stopping: stopping, nextHeartbeat: map[raft.ServerID]time.Time{}}
}

// noteWork lifts the throttle for idleAfter, because Raft is about to send a request that someone waits for.
func (t *idleThrottle) noteWork() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.busyUntil = time.Now().Add(idleAfter)
	if t.release != nil {
		close(t.release)
		t.release = nil
	}
}

// delayHeartbeat returns when a heartbeat to a follower is due: at the first tick after the previous one, or earlier.
func (t *idleThrottle) delayHeartbeat(follower raft.ServerID) {
	t.mu.Lock()
	due := t.nextHeartbeat[follower]
	t.mu.Unlock()
	t.delay(time.Until(due))
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	t.nextHeartbeat[follower] = now.Add(clock.UntilTick(now, t.heartbeatInterval))
}

// delay waits for d, but only while the leader is idle.
func (t *idleThrottle) delay(d time.Duration) {
	t.mu.Lock()
	if d <= 0 || time.Now().Before(t.busyUntil) {
		t.mu.Unlock()
		return
	}
	if t.release == nil {
		t.release = make(chan struct{})
	}
	release := t.release
	t.mu.Unlock()
	select {
	case <-time.After(d):
	case <-release:
	case <-t.stopping:
	}
}

// isHeartbeat reports whether Raft sends a request only to assert its leadership.
func isHeartbeat(args *raft.AppendEntriesRequest) bool {
	return len(args.Entries) == 0 && args.PrevLogEntry == 0 && args.LeaderCommitIndex == 0
}

// throttledPipeline delays the requests that tell a follower nothing new. Only one goroutine may append.
type throttledPipeline struct {
	raft.AppendPipeline
	throttle   *idleThrottle
	sentCommit uint64 // commit index of the previous request
}

// AppendEntries implements raft.AppendPipeline.
func (p *throttledPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	knowsAllCommitted := len(args.Entries) == 0 && p.sentCommit == args.PrevLogEntry
	if knowsAllCommitted {
		p.throttle.delay(clock.UntilTick(time.Now(), idleAppendInterval))
	}
	p.sentCommit = args.LeaderCommitIndex
	return p.AppendPipeline.AppendEntries(args, resp)
}

// throttleLiftingLog is a raft.LogStore that counts new entries as work.
type throttleLiftingLog struct {
	raft.LogStore
	throttle *idleThrottle
}

// StoreLog implements raft.LogStore.
func (l throttleLiftingLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore. Raft replicates entries once they are stored.
func (l throttleLiftingLog) StoreLogs(entries []*raft.Log) error {
	defer l.throttle.noteWork()
	return l.LogStore.StoreLogs(entries)
}
