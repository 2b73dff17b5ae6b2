// Package dispatch reconciles the nodes with the replicated state: it computes what should run on
// each node and sends each node the difference.
//
// A Dispatcher exists for one term of leadership and has a Session for each connected node. It is
// level-triggered: a node that connects receives its full desired state, and each later snapshot
// is compared with what the node was sent, so correctness never depends on a single message
// arriving. In the other direction, the dispatcher commits the nodes' registrations and reports,
// tracks their heartbeats and renews their leases.
package dispatch

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/internal/clock"
	"muster/internal/panics"
	"muster/job"
	"muster/state"
)

// Core is the part of the controller that a Dispatcher uses.
type Core interface {
	// Snapshot returns the latest applied state.
	Snapshot() *state.Snapshot
	// Changed returns a channel that is closed when a snapshot newer than snap is published.
	Changed(snap *state.Snapshot) <-chan struct{}
	// Now returns the current state time.
	Now() job.Time
	// Verify returns nil once a quorum has confirmed, after the call began, that this controller
	// is the leader.
	Verify(ctx context.Context) error
	// Submit queues a command for commit. done is called exactly once and must not block.
	Submit(e state.Envelope, done func(state.Result, uint64, error)) error
	// LocalBlob reads a blob from this controller's disk.
	LocalBlob(h job.Hash) ([]byte, error)
}

// Config holds a Dispatcher's dependencies.
type Config struct {
	Term        uint64
	Core        Core
	Log         *slog.Logger
	Clock       clock.Clock
	Guard       *panics.Guard
	Controllers []string // controller addresses to announce to the nodes
}

// Dispatcher manages the sessions of all nodes for one term of leadership. It is safe for
// concurrent use.
type Dispatcher struct {
	cfg       Config
	termStart time.Time
	wakeup    chan struct{} // signaled when a session needs the Run loop
	definers  definerCache
	// hasSkippedIDs is set once the registration of a node has skipped job IDs in this term.
	hasSkippedIDs atomic.Bool

	mu            sync.Mutex
	snap          *state.Snapshot     // the snapshot that sessions are reconciled with
	sessions      map[string]*Session // by node name
	claims        []claim
	retrying      map[*Session]bool               // see Session.retryLater
	awaitingSync  []*Session                      // sessions waiting for their initial full sync
	dirty         []*Session                      // sessions with a pending message
	status        map[string]nodeStatus           // by node name
	configSerials map[string]uint64               // configuration serial reported by each node
	usage         map[job.ID]map[string]job.Usage // latest sample of each running job, by node
	signals       map[uint64]pendingSignal        // by request ID
	commands      map[uint64]*pendingCommand      // by request ID
	lastRequestID uint64                          // last ID used for a signal or command
	health        map[string]*healthTracker       // by node name
	leases        map[string]leaseState           // by node name
	renewals      []renewal                       // heartbeats waiting for a lease renewal
	renewalsReady chan struct{}                   // signaled when renewals is not empty

	lastDescription jobDescription // cache for the most recently launched job
	launchSettings  launchSettingsCache
	outputs         outputsInUse
}

// nodeStatus is the unreplicated status of a node under this leader.
type nodeStatus struct {
	lastHeard time.Time // by the dispatcher's clock
	closedAt  time.Time // when its last stream ended
	source    string    // see pb.Hello.Source
	live      api.NodeLive

	witnessSerial uint64 // of its latest heartbeat
}

// New returns a dispatcher. Call Run to start it.
func New(cfg Config) *Dispatcher {
	return &Dispatcher{
		cfg:           cfg,
		termStart:     cfg.Clock.Now(),
		wakeup:        make(chan struct{}, 1),
		sessions:      map[string]*Session{},
		retrying:      map[*Session]bool{},
		status:        map[string]nodeStatus{},
		configSerials: map[string]uint64{},
		usage:         map[job.ID]map[string]job.Usage{},
		signals:       map[uint64]pendingSignal{},
		commands:      map[uint64]*pendingCommand{},
		health:        map[string]*healthTracker{},
		leases:        map[string]leaseState{},
		renewalsReady: make(chan struct{}, 1),
		lastRequestID: rand.Uint64() >> 1, // a node's late answer to an earlier leader must match no request
	}
}

// SetControllers sends the controllers' addresses to all nodes if they have changed.
func (d *Dispatcher) SetControllers(addrs []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if slices.Equal(d.cfg.Controllers, addrs) {
		return
	}
	d.cfg.Controllers = addrs
	for _, s := range d.sessions {
		if s.synced {
			m := d.newMessage(d.snap)
			m.Config = s.nodeConfig(d.snap)
			s.out.Send(m)
		}
	}
}

// Run reconciles the nodes with each new snapshot until ctx is canceled, and then drops all
// sessions.
func (d *Dispatcher) Run(ctx context.Context) {
	defer d.shutdown()
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { d.cfg.Guard.Restart(ctx, "lease renewal", d.renewLeases) })
	d.cfg.Guard.Restart(ctx, "node reconciliation", d.reconcileLoop)
}

// errResync closes the nodes' streams after a panic in reconcileLoop.
var errResync = errors.New("the leader failed to compute the node's changes; reconnect to get the full state")

// dropSessions closes all streams and forgets the last snapshot. It is no longer known what each
// node was sent, so all must reconnect for a full sync.
func (d *Dispatcher) dropSessions() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range d.sessions {
		s.out.Close(errResync)
	}
	clear(d.sessions)
	d.snap = nil
	d.awaitingSync = nil
	d.dirty = nil
	d.lastDescription = jobDescription{}
}

// reconcileLoop reconciles the nodes with each new snapshot until ctx is canceled.
func (d *Dispatcher) reconcileLoop(ctx context.Context) {
	defer func() {
		if ctx.Err() == nil { // it panicked
			d.dropSessions()
		}
	}()
	var retry <-chan time.Time
	for {
		d.reviewClaims()
		snap := d.cfg.Core.Snapshot()
		d.advance(snap)
		if retry == nil { // a busy cluster must not keep postponing it
			retry = d.retryTimer()
		}
		select {
		case <-ctx.Done():
			return
		case <-d.cfg.Core.Changed(snap):
		case <-d.wakeup:
		case <-retry:
			retry = nil
			d.retryHealth()
			d.retryReports()
		}
	}
}

// advance reconciles all sessions with snap, and sends the full desired state to those that are
// ready for it.
func (d *Dispatcher) advance(snap *state.Snapshot) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.outputs.update(d.snap, snap)
	if d.snap != nil && d.snap != snap {
		d.applyDiff(snap)
	}
	d.snap = snap
	d.awaitingSync = slices.DeleteFunc(d.awaitingSync, func(s *Session) bool {
		if d.sessions[s.name] != s {
			return true // closed, or replaced by a newer session
		}
		if snap.Index() < s.syncIndex {
			return false
		}
		s.syncFull(snap)
		if s.synced {
			s.sendPendingCommands()
		}
		return true
	})
	d.lastDescription = jobDescription{} // do not keep the snapshot alive
}

// applyDiff sends the nodes the changes between d.snap and snap.
func (d *Dispatcher) applyDiff(snap *state.Snapshot) {
	d.evictRemovedNodes(snap)
	d.reconfigure(snap)
	d.updateWitnesses(snap)
	d.sendNodeChanges(snap)
	d.logTransitions(snap)
	for id := range snap.DiffJobs(d.snap) {
		if snap.DiffersOnlyInSteps(d.snap, id) {
			continue // nodes learn of steps from srun
		}
		j := snap.Job(id)
		if j == nil || !j.State.IsActive() {
			delete(d.usage, id)
		}
		for i, s := range d.jobSessions(j) {
			s.reconcile(snap, id, j, heldShare(j, i))
			s.reconciled = jobVersion{id, snap.Index()}
		}
		for _, s := range d.jobSessions(d.snap.Job(id)) {
			if s.reconciled != (jobVersion{id, snap.Index()}) {
				s.reconcile(snap, id, j, -1)
			}
		}
	}
	for _, s := range d.dirty {
		if d.sessions[s.name] == s {
			s.flush(snap)
		}
	}
	clear(d.dirty)
	d.dirty = d.dirty[:0]
}

// jobSessions yields the synced session of each node in j's allocation, including nodes that j has
// released, together with the node's index in the allocation. j may be nil.
func (d *Dispatcher) jobSessions(j *job.Job) iter.Seq2[int, *Session] {
	return func(yield func(int, *Session) bool) {
		if j == nil || j.Alloc == nil {
			return
		}
		for i := range j.Alloc.Nodes {
			share := &j.Alloc.Nodes[i]
			s := d.sessions[share.Name]
			if s == nil || !s.synced || s.node != share.Node {
				continue
			}
			if !yield(i, s) {
				return
			}
		}
	}
}

func (d *Dispatcher) wake() {
	select {
	case d.wakeup <- struct{}{}:
	default:
	}
}

// shutdown drops all sessions and fails the signals and commands in flight.
func (d *Dispatcher) shutdown() {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.sessions)
	d.claims = nil
	d.awaitingSync = nil
	d.dirty = nil
	for _, w := range d.signals {
		w.done <- "the leader changed; the signal may or may not have been delivered"
	}
	clear(d.signals)
	for _, w := range d.commands {
		w.done <- &pb.NodeCommandResult{Error: "the leader changed; retry"}
	}
	clear(d.commands)
}

// Live returns a node's live status, or false if the node has not connected during this term.
func (d *Dispatcher) Live(node string) (api.NodeLive, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	status, ok := d.status[node]
	status.live.IsUnheard = !ok
	return status.live, ok
}

// IsConnected reports whether a node is registered and has a stream to this leader, so that it may get new work.
func (d *Dispatcher) IsConnected(node string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.isConnected(node) && !d.sessions[node].mayBeDead
}

// LastHeard returns when the node last sent a message. For a node not yet heard in this term it
// returns the start of the term, so every node gets a full timeout after an election.
func (d *Dispatcher) LastHeard(node string) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lastHeard(node)
}

// lastHeard is LastHeard for a caller that holds d.mu.
func (d *Dispatcher) lastHeard(node string) time.Time {
	if status, ok := d.status[node]; ok {
		return status.lastHeard
	}
	return d.termStart
}

// Usage returns the latest usage sample of a running job, aggregated over its nodes, or false if
// there is none.
func (d *Dispatcher) Usage(id job.ID) (job.Usage, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var sum job.Usage
	for _, u := range d.usage[id] {
		sum.UserUS += u.UserUS
		sum.SystemUS += u.SystemUS
		sum.ReadKB += u.ReadKB
		sum.WrittenKB += u.WrittenKB
		sum.MaxPages += u.MaxPages
		sum.MaxRSSKB = max(sum.MaxRSSKB, u.MaxRSSKB)
		sum.MaxVMKB = max(sum.MaxVMKB, u.MaxVMKB)
		sum.GPU.UpdatePeaks(u.GPU)
	}
	return sum, len(d.usage[id]) > 0
}

// newMessage returns an empty message stamped with the term and snap's index.
func (d *Dispatcher) newMessage(snap *state.Snapshot) *pb.ToNode {
	return &pb.ToNode{Term: d.cfg.Term, Index: snap.Index(), EntryMs: int64(snap.Now()), LeaderTimeMs: int64(d.cfg.Core.Now())}
}
