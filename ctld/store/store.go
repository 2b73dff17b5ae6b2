// Package store holds one controller's replica of the cluster state.
//
// A Store combines Raft (hashicorp/raft) with its log and snapshots, the state machine from
// package state, a batcher that packs commands into Raft entries, a blob store for scripts and
// environments, and the clock that timestamps entries. Writes go through Propose and Submit; reads
// use Snapshot, preceded by Verify if they must be linearizable. Recover and Seed prepare a data
// directory offline. See DESIGN.md for an overview.
package store

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"muster/api"
	"muster/ctld/store/wal"
	"muster/internal/clock"
	"muster/internal/coalesce"
	"muster/internal/diskspace"
	"muster/internal/faults"
	"muster/job"
	"muster/state"
)

// Config configures a Store.
type Config struct {
	Cluster string
	Name    string           // name of this controller
	Dir     string           // data directory; created if missing
	Members []Member         // initial members of a new cluster; later only their addresses are used
	Join    bool             // with an empty directory, wait to be added instead of bootstrapping
	Stream  raft.StreamLayer // carries Raft's connections
	Timing  Timing
	Log     *slog.Logger
	Clock   clock.Clock // nil means the system clock
	Disk    Disk        // nil except in tests
	// Lead runs while this controller is the leader. It is called once everything that earlier
	// leaders acknowledged is applied, and must return promptly when ctx is done.
	Lead func(ctx context.Context, term uint64)
	// OnRestore, if set, is called before a Raft snapshot is restored. The function it returns is
	// called afterwards.
	OnRestore func() (done func())
	// FetchBlob fetches a blob from another controller.
	FetchBlob func(ctx context.Context, h job.Hash) ([]byte, error)
	// SampleClocks, if set, reads the other controllers' wall clocks and passes them to
	// ObservePeerClock. A new leader calls it before it accepts commands.
	SampleClocks func(ctx context.Context)
	// OnDamage, if set, is called with the path of a blob pack or snapshot that is found damaged.
	OnDamage func(path string)
	// OnCommit, if set, is called on the leader with the time that it took to commit and apply an entry.
	OnCommit func(time.Duration)
}

// Timing holds Raft's timeouts and snapshot thresholds. Zero values select the defaults.
type Timing struct {
	Heartbeat time.Duration // a follower starts an election after 1 to 2 times this without contact
	Election  time.Duration // how long a candidate waits for votes
	// A leader steps down after this long without a quorum; at most Heartbeat.
	Lease time.Duration
	// SnapshotBytes and SnapshotCommands trigger a Raft snapshot when the entries since the last
	// one reach either amount.
	SnapshotBytes    uint64
	SnapshotCommands uint64
}

// The defaults elect a new leader within about a second. A follower withholds its vote while it
// still believes in the old leader, so two followers must time out, and a rejected candidate waits
// another round. A leader that gets no CPU for 0.3 s keeps its leadership.
const (
	defaultHeartbeat        = 400 * time.Millisecond
	defaultElection         = 400 * time.Millisecond
	defaultLease            = 400 * time.Millisecond
	defaultSnapshotBytes    = 64 << 20
	defaultSnapshotCommands = 200_000
)

func (t Timing) withDefaults() Timing {
	set := func(v *time.Duration, d time.Duration) {
		if *v == 0 {
			*v = d
		}
	}
	set(&t.Heartbeat, defaultHeartbeat)
	set(&t.Election, defaultElection)
	set(&t.Lease, min(defaultLease, t.Heartbeat))
	if t.SnapshotBytes == 0 {
		t.SnapshotBytes = defaultSnapshotBytes
	}
	if t.SnapshotCommands == 0 {
		t.SnapshotCommands = defaultSnapshotCommands
	}
	return t
}

// Store is one replica of the cluster state. It is safe for concurrent use.
type Store struct {
	cfg           Config
	raft          *raft.Raft
	running       atomic.Pointer[raft.Raft] // raft, for callers that may run before it is set
	bolt          *logFile                  // stable store, and backing store of log
	log           *wal.Log
	addresses     *addressBook
	trans         *raft.NetworkTransport
	catchUp       *catchUpTransport // wraps trans for Raft
	fsm           *fsm
	blobs         *blobStore
	time          *stateTime
	batch         *batcher
	verify        coalesce.Group[struct{}]
	pauses        *pauseDetector
	idle          *idleThrottle
	disk          diskMonitor
	prober        *prober
	resignation   *resignation
	reloading     sync.Mutex    // serializes reloadConfig
	commitWait    atomic.Int64  // nanoseconds for which the leader has waited for a quorum to take its entries
	missingBlobs  atomic.Uint64 // referenced blobs not present here, as of the last check
	notify        chan bool     // leadership changes from Raft
	leaderChanged chan struct{} // signaled when the known leader changes

	leaderTerm  atomic.Uint64          // term in which Config.Lead is running, or 0
	awaitsTime  atomic.Bool            // set during awaitConfirmation
	blockReason atomic.Pointer[string] // reason for rejecting commands, or nil
	stop        context.CancelFunc
	stopping    <-chan struct{} // closed by stop
	tasks       sync.WaitGroup
	failed      chan struct{} // closed on a fatal error
	down        chan struct{} // closed after Raft has shut down
	failOnce    sync.Once
	err         error // set before failed is closed

	snapshotFailures atomic.Uint64
}

// Open starts a replica. An empty data directory is bootstrapped with cfg.Members, unless cfg.Join
// is set. All members bootstrap the same configuration, so their start order does not matter.
func Open(cfg Config) (*Store, error) {
	cfg.Timing = cfg.Timing.withDefaults()
	if cfg.Clock == nil {
		cfg.Clock = clock.System{}
	}
	if err := claimDir(cfg.Dir, owner{Cluster: cfg.Cluster, Name: cfg.Name}); err != nil {
		return nil, err
	}
	if err := checkNotDiverged(cfg.Dir); err != nil {
		return nil, err
	}
	space, err := diskspace.Of(cfg.Dir)
	if err != nil {
		return nil, err
	}
	// The log's file never shrinks, so on a small disk it must stay within its reserve.
	cfg.Timing.SnapshotBytes = uint64(space.Portion(int64(cfg.Timing.SnapshotBytes), 32))
	files, err := openBlobs(filepath.Join(cfg.Dir, blobsDir))
	if err != nil {
		return nil, err
	}
	files.keepBytes = space.Portion(keptBlobBytes, 16)
	ctx, cancel := context.WithCancel(context.Background())
	s := &Store{
		stop:          cancel,
		stopping:      ctx.Done(),
		disk:          diskMonitor{disk: cfg.Disk},
		resignation:   newResignation(),
		cfg:           cfg,
		blobs:         files,
		time:          newStateTime(cfg.Name, cfg.Clock),
		pauses:        newPauseDetector(cfg.Timing.Lease),
		idle:          newIdleThrottle(cfg.Timing.Lease, ctx.Done()),
		notify:        make(chan bool, 16),
		leaderChanged: make(chan struct{}, 1),
		failed:        make(chan struct{}),
		down:          make(chan struct{}),
	}
	s.fsm = newFSM(s)
	if err := s.openRaft(); err != nil {
		cancel()
		return nil, errors.Join(err, files.close())
	}
	if file, err := createProbeFile(cfg.Dir); err != nil { // a full disk must not keep the replica from starting
		cfg.Log.Warn("failed to create the file for probing the disk; only Raft's writes will show a stall", "err", err)
	} else {
		s.tasks.Go(func() { s.disk.probe(ctx, file) })
	}
	s.batch = newBatcher(s)
	s.tasks.Go(func() { s.batch.run(ctx) })
	s.tasks.Go(s.batch.deliverResults)
	s.tasks.Go(func() { s.watchLeadership(ctx) })
	s.tasks.Go(func() { s.prober.run(ctx, s.Members) })
	s.tasks.Go(func() { s.watchProgress(ctx) })
	s.tasks.Go(func() { s.paceElections(ctx) })
	s.tasks.Go(func() { s.snapshotLoop(ctx) })
	s.tasks.Go(func() { s.blobMaintenanceLoop(ctx) })
	s.tasks.Go(func() { s.watchDisk(ctx) })
	s.tasks.Go(func() { s.watchClocks(ctx) })
	s.tasks.Go(func() { s.saveAddresses(ctx) })
	return s, nil
}

// Close transfers leadership, if this controller has it, and stops the replica. Acknowledged
// changes are durable without it.
func (s *Store) Close() error {
	if s.Leader() == s.cfg.Name && s.countVoters() > 1 {
		if err := s.awaitAsLeader(s.raft.LeadershipTransfer); err != nil {
			s.cfg.Log.Warn("failed to transfer leadership before shutdown; the other controllers will hold an election", "err", err)
		}
	}
	s.stop()
	err := s.raft.Shutdown().Error()
	close(s.down)
	s.tasks.Wait()
	return errors.Join(err, s.trans.Close(), s.log.Close(), s.bolt.Close(), s.blobs.close())
}

// Failed returns a channel that is closed when the replica hits a fatal error; see Err.
func (s *Store) Failed() <-chan struct{} { return s.failed }

// Err returns the fatal error, or nil if there is none.
func (s *Store) Err() error {
	select {
	case <-s.failed:
		return s.err
	default:
		return nil
	}
}

func (s *Store) fail(err error) {
	s.failOnce.Do(func() {
		s.err = err
		close(s.failed)
	})
}

// Snapshot returns the latest state applied on this replica.
func (s *Store) Snapshot() *state.Snapshot { return s.fsm.machine.Snapshot() }

// Changed returns a channel that is closed once a snapshot newer than snap is published.
func (s *Store) Changed(snap *state.Snapshot) <-chan struct{} { return s.fsm.changed(snap) }

// WaitIndex waits for a snapshot that includes the given Raft index. It fails when ctx is done.
func (s *Store) WaitIndex(ctx context.Context, index uint64) (*state.Snapshot, error) {
	for {
		snap := s.Snapshot()
		if snap.Index() >= index {
			return snap, nil
		}
		select {
		case <-s.Changed(snap):
		case <-ctx.Done():
			return nil, fmt.Errorf("controller %s is at index %d, not yet at %d: %w", s.cfg.Name, snap.Index(), index, ctx.Err())
		}
	}
}

// Now returns the current state time. On a follower it is an estimate.
func (s *Store) Now() job.Time { return s.time.now() }

// ObserveLeaderTime updates a follower with the leader's current state time.
func (s *Store) ObserveLeaderTime(t job.Time) { s.time.advanceTo(t) }

// LeaderTerm returns the current term if this controller is the leader and has applied all
// previously acknowledged entries, and 0 otherwise.
func (s *Store) LeaderTerm() uint64 {
	if term := s.leaderTerm.Load(); term != 0 && !s.resignation.covers(term) {
		return term
	}
	return 0
}

// RaftStatus is one replica's view of Raft's progress.
type RaftStatus struct {
	Term        uint64
	CommitIndex uint64
	// LogCommands and LogBytes measure the entries applied since the last Raft snapshot.
	LogCommands, LogBytes uint64
}

// RaftStatus returns the current status.
func (s *Store) RaftStatus() RaftStatus {
	log := s.fsm.growth.current()
	return RaftStatus{Term: s.raft.CurrentTerm(), CommitIndex: s.raft.CommitIndex(), LogCommands: log.commands, LogBytes: log.bytes}
}

// Leader returns the name of the leader as known to this replica, or "".
func (s *Store) Leader() string {
	_, id := s.raft.LeaderWithID()
	if string(id) == s.cfg.Name && s.resignation.covers(s.raft.CurrentTerm()) {
		return ""
	}
	return string(id)
}

// LeaderChanged returns a channel that is signaled when Leader may have changed. Only one
// goroutine may receive from it.
func (s *Store) LeaderChanged() <-chan struct{} { return s.leaderChanged }

// Verify returns nil once a quorum has confirmed, after the call began, that this controller is
// the leader. A snapshot taken afterwards includes every change acknowledged before the call,
// because a leader acknowledges only what it has applied.
func (s *Store) Verify(ctx context.Context) error {
	if s.LeaderTerm() == 0 {
		return s.notLeaderError()
	}
	if faults.Enabled(faults.StaleRead) {
		return nil
	}
	if _, err := s.verify.Do(ctx, s.confirmLeadership); err != nil {
		return fmt.Errorf("verify leadership of controller %s: %w", s.cfg.Name, err)
	}
	return nil
}

// confirmLeadership asks a quorum. After a pause, heartbeat responses may predate the request (see
// pauseDetector), so it commits a barrier entry instead, which stale responses cannot satisfy.
func (s *Store) confirmLeadership() (struct{}, error) {
	if !s.pauses.recentlyPaused() {
		s.idle.noteWork()
		if err := s.awaitAsLeader(s.raft.VerifyLeader); err != nil || !s.pauses.recentlyPaused() {
			return struct{}{}, err
		}
	}
	return struct{}{}, s.awaitAsLeader(s.barrier)
}

func (s *Store) barrier() raft.Future { return s.raft.Barrier(0) }

// Blob returns a script or environment, fetching it from another controller if necessary.
func (s *Store) Blob(ctx context.Context, h job.Hash) ([]byte, error) {
	data, err := s.LocalBlob(h)
	if err == nil || s.cfg.FetchBlob == nil {
		return data, err
	}
	data, fetchErr := s.fetch(ctx, h)
	if fetchErr != nil {
		return nil, fmt.Errorf("%w; %w", err, fetchErr)
	}
	return data, nil
}

// LocalBlob returns a blob from this controller's own files.
func (s *Store) LocalBlob(h job.Hash) ([]byte, error) {
	data, err := s.blobs.get(h)
	if damaged, ok := errors.AsType[*fs.PathError](err); ok {
		s.reportDamage(damaged.Path, err)
	}
	return data, err
}

func (s *Store) notLeaderError() *api.Error {
	return &api.Error{Kind: api.ErrUnavailable, Text: fmt.Sprintf("controller %s is not the leader", s.cfg.Name)}
}
