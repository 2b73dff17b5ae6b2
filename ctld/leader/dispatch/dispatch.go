// Package dispatch is the reconciler between the state and the nodes: it works
// out what should run on each node and says the difference to each node.
//
// A Dispatcher lives as long as a controller leads. It is level-triggered: a
// node that connects is told everything, and each later root is compared with
// what the node was told. Nothing depends on a message that might get lost.
package dispatch

import (
	"context"
	"iter"
	"log/slog"
	"slices"
	"sync"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/internal/clock"
	"muster/job"
	"muster/state"
)

// Core is what a dispatcher needs of its controller.
type Core interface {
	// Snapshot is the last state applied here.
	Snapshot() *state.Snapshot
	// Changed returns a channel that is closed once a root later than r is published.
	Changed(r *state.Snapshot) <-chan struct{}
	// Now is the present state time.
	Now() job.Time
	// WallNow is what most of the controllers' wall clocks show.
	WallNow() job.Time
	// Verify returns once a majority has confirmed, after the call, that this controller leads.
	Verify(ctx context.Context) error
	// Submit queues one command; done is called once, and must not block.
	Submit(e state.Envelope, done func(state.Result, uint64, error)) error
	// LocalBlob reads a blob that this controller has.
	LocalBlob(h job.Hash) ([]byte, error)
}

// Config is what a dispatcher is made of.
type Config struct {
	Term        uint64
	Core        Core
	Log         *slog.Logger
	Clock       clock.Clock
	Controllers []string // addresses, for nodes to know
}

// Dispatcher speaks with all nodes for one leader.
type Dispatcher struct {
	cfg   Config
	start time.Time
	look  chan struct{} // has one element when sessions wait for the loop

	mu       sync.Mutex
	snap     *state.Snapshot     // that sessions were brought up to
	sessions map[string]*Session // by node name
	joining  []*Session          // those to be told everything; a cluster has thousands that are not
	altered  []*Session          // those with a message pending
	live     map[string]nodeStatus
	configs  map[string]uint64               // serial of the configuration that each node goes by
	usage    map[job.ID]map[string]job.Usage // of running attempts, by node
	signals  map[uint64]signalWait
	orders   map[uint64]orderWait
	signalID uint64
	grants   map[string]grant // of leases, by node
	beats    []beat           // not answered yet
	beating  chan struct{}    // has one element when there are some

	described description // of the job that was launched last, while a root is followed
}

// nodeStatus is the unreplicated status of a node under this leader.
type nodeStatus struct {
	lastHeard time.Time // by the dispatcher's clock
	live      api.NodeLive
}

// New makes a dispatcher. Run starts it.
func New(cfg Config) *Dispatcher {
	return &Dispatcher{cfg: cfg, start: cfg.Clock.Now(), look: make(chan struct{}, 1),
		sessions: map[string]*Session{}, live: map[string]nodeStatus{}, configs: map[string]uint64{},
		usage: map[job.ID]map[string]job.Usage{}, signals: map[uint64]signalWait{}, orders: map[uint64]orderWait{},
		grants: map[string]grant{}, beating: make(chan struct{}, 1)}
}

// SetControllers tells all nodes where the controllers are from now on.
func (d *Dispatcher) SetControllers(addrs []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if slices.Equal(d.cfg.Controllers, addrs) {
		return
	}
	d.cfg.Controllers = addrs
	for _, s := range d.sessions {
		if s.synced {
			m := d.message(d.snap)
			m.Welcome = s.welcome(d.snap)
			s.out.Send(m)
		}
	}
}

// Run follows the roots until ctx ends, and then ends all sessions.
func (d *Dispatcher) Run(ctx context.Context) {
	defer d.drop()
	var answers sync.WaitGroup
	defer answers.Wait()
	answers.Go(func() { d.acknowledge(ctx) })
	for {
		snap := d.cfg.Core.Snapshot()
		d.follow(snap)
		again := d.retryTimer()
		select {
		case <-ctx.Done():
			return
		case <-d.cfg.Core.Changed(snap):
		case <-d.look:
		case <-again:
			d.retryReports()
		}
	}
}

// follow brings all sessions up to a root.
func (d *Dispatcher) follow(snap *state.Snapshot) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.snap != nil && d.snap != snap {
		d.changes(snap)
	}
	d.snap = snap
	d.joining = slices.DeleteFunc(d.joining, func(s *Session) bool {
		if d.sessions[s.name] != s {
			return true // it is gone, or the node has a newer one
		}
		if snap.Index() < s.syncAt {
			return false
		}
		s.sync(snap)
		return true
	})
	d.described = description{} // it would keep the root alive
}

// changes goes through the jobs that differ from the root before.
func (d *Dispatcher) changes(snap *state.Snapshot) {
	d.reconfigure(snap)
	d.reboots(snap)
	for id := range snap.DiffJobs(d.snap) {
		j := snap.Job(id)
		if j == nil || !j.State.Active() {
			delete(d.usage, id)
		}
		for i, s := range d.sharing(j) {
			s.reconcile(snap, id, j, held(j, i))
			s.reconciled = jobAt{id, snap.Index()}
		}
		for _, s := range d.sharing(d.snap.Job(id)) {
			if s.reconciled != (jobAt{id, snap.Index()}) {
				s.reconcile(snap, id, j, -1)
			}
		}
	}
	for _, s := range d.altered {
		if d.sessions[s.name] == s {
			s.flush(snap)
		}
	}
	clear(d.altered)
	d.altered = d.altered[:0]
}

// sharing yields the sessions of the nodes on which a job holds or held something, each after the
// number of its share.
func (d *Dispatcher) sharing(j *job.Job) iter.Seq2[int, *Session] {
	return func(yield func(int, *Session) bool) {
		if j == nil || j.Alloc == nil {
			return
		}
		for i := range j.Alloc.Nodes {
			share := &j.Alloc.Nodes[i]
			if s := d.sessions[share.Name]; s != nil && s.synced && s.node == share.Node && !yield(i, s) {
				return
			}
		}
	}
}

func (d *Dispatcher) wake() {
	select {
	case d.look <- struct{}{}:
	default:
	}
}

func (d *Dispatcher) drop() {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.sessions)
	d.joining = nil
	d.altered = nil
	for _, w := range d.signals {
		w.done <- "the leader changed; whether the signal was delivered is not known"
	}
	clear(d.signals)
	for _, w := range d.orders {
		w.done <- &pb.Answer{Error: "the leader changed; try again"}
	}
	clear(d.orders)
}

// Live is what was last heard of a node, since this controller leads.
func (d *Dispatcher) Live(node string) (api.NodeLive, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	l, ok := d.live[node]
	return l.live, ok
}

// Heard is when a node was last heard of. A leader gives every node a full
// interval from its election: it heard of all of them then.
func (d *Dispatcher) Heard(node string) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	if l, ok := d.live[node]; ok {
		return l.lastHeard
	}
	return d.start
}

// Usage is the last sample of a running attempt, summed over its nodes.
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
	}
	return sum, len(d.usage[id]) > 0
}

// message makes the frame of a message made from a root.
func (d *Dispatcher) message(snap *state.Snapshot) *pb.ToNode {
	return &pb.ToNode{Term: d.cfg.Term, Index: snap.Index(), LeaderTimeMs: int64(d.cfg.Core.Now())}
}
