package store

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"muster/ctld/store/wal"
	"muster/internal/atomicfile"
	"muster/internal/boltfile"
	"muster/state"
)

const (
	// retainedSnapshots covers the latest Raft snapshot and a fallback in case it is damaged.
	retainedSnapshots = 2
	// maxAppend is the maximum number of entries in one AppendEntries request.
	maxAppend = 256
	// cachedEntries is the number of entries, of up to 256 KiB each, kept in memory for
	// replication.
	cachedEntries = 128
	// transportTimeout bounds one Raft RPC.
	transportTimeout = 5 * time.Second
	// logMmapSize is the initial mmap size of the bbolt log store. Each remap copies the data of
	// the transaction in progress.
	logMmapSize = 1 << 30
	// lockTimeout is how long to wait for the log's file lock.
	lockTimeout = 2 * time.Second
)

func (s *Store) openRaft() error {
	log := raftLogger{log: s.cfg.Log, name: "raft"}
	snaps, err := s.openLog(log)
	if err != nil {
		return err
	}
	s.trans = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: s.cfg.Stream, MaxPool: 3, Timeout: transportTimeout, Logger: log,
		ServerAddressProvider: addressProvider{s}, MsgpackUseNewTimeFormat: true,
	})
	s.prober = newProber(s, log)
	if err := s.startRaft(snaps, log); err != nil {
		return errors.Join(err, s.prober.padded.Close(), s.trans.Close(), s.log.Close(), s.bolt.Close())
	}
	return nil
}

// openLog opens the Raft log and the snapshot store.
func (s *Store) openLog(log raftLogger) (raft.SnapshotStore, error) {
	path := filepath.Join(s.cfg.Dir, logFileName)
	_, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) { // write the marker before the log, so a crash in between is harmless
		err = atomicfile.Save(filepath.Join(s.cfg.Dir, catchUpFile), nil)
	} else {
		err = checkLogFile(path)
	}
	if errors.Is(err, boltfile.ErrLocked) {
		return nil, fmt.Errorf("Raft log %s is locked; is controller %s already running?", path, s.cfg.Name)
	}
	if err != nil {
		return nil, err
	}
	if s.bolt, err = openLogFile(path, s.fail); err != nil {
		return nil, fmt.Errorf("open Raft log %s: %w", path, err)
	}
	if s.log, err = wal.Open(s.cfg.Dir, s.bolt); err != nil {
		return nil, errors.Join(err, s.bolt.Close())
	}
	snaps, err := openSnapshots(s.cfg.Dir, log, s.reportDamage, s.fail)
	if err != nil {
		return nil, errors.Join(err, s.log.Close(), s.bolt.Close())
	}
	return snaps, nil
}

func (s *Store) startRaft(snaps raft.SnapshotStore, log raftLogger) error {
	c := s.raftConfig(log)
	hasState, err := raft.HasExistingState(s.log, s.bolt, snaps)
	if err != nil {
		return fmt.Errorf("read Raft state in %s: %w", s.cfg.Dir, err)
	}
	if s.addresses, err = openAddressBook(s.cfg.Members, s.bolt); err != nil {
		return err
	}
	if s.catchUp, err = newCatchUpTransport(s.trans, s.cfg.Dir, !hasState); err != nil {
		return err
	}
	if !hasState && !s.cfg.Join {
		if err := raft.BootstrapCluster(c, s.log, s.bolt, snaps, s.catchUp, raftConfiguration(s.cfg.Members)); err != nil {
			return fmt.Errorf("bootstrap controller %s: %w", s.cfg.Name, err)
		}
	}
	cached, err := raft.NewLogCache(cachedEntries, s.log)
	if err != nil {
		return fmt.Errorf("create Raft log cache for %s: %w", s.cfg.Dir, err)
	}
	logs := throttleLiftingLog{monitoredLog{cached, &s.disk}, s.idle}
	err = s.guardLoad(func() (err error) {
		s.raft, err = raft.NewRaft(c, s.fsm, logs, monitoredStable{s.bolt, &s.disk}, snaps, transport{s.catchUp, s})
		return err
	})
	if err != nil {
		return fmt.Errorf("start Raft in %s: %w", s.cfg.Dir, err)
	}
	s.running.Store(s.raft)
	s.tasks.Go(func() { s.catchUp.run(s.down, s.raft.LastIndex) })
	s.raft.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if _, ok := o.Data.(raft.LeaderObservation); ok {
			wake(s.leaderChanged)
		}
		return false
	}))
	return nil
}

func (s *Store) raftConfig(log raftLogger) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(s.cfg.Name)
	c.HeartbeatTimeout = s.cfg.Timing.Heartbeat
	c.ElectionTimeout = s.cfg.Timing.Election
	c.LeaderLeaseTimeout = s.cfg.Timing.Lease
	c.MaxAppendEntries = maxAppend
	c.BatchApplyCh = true
	c.NotifyCh = s.notify
	c.NoLegacyTelemetry = true
	c.Logger = log
	if log.log == nil {
		c.LogOutput = os.Stderr
	}
	return c
}

// watchLeadership runs Config.Lead for as long as Raft reports this controller as leader, and it has not given way.
func (s *Store) watchLeadership(ctx context.Context) {
	end := func() {}
	var term uint64 // in which this controller was last elected
	defer func() { end() }()
	for {
		select {
		case <-ctx.Done():
			return
		case lead := <-s.notify:
			end()
			end = func() {}
			term = s.raft.CurrentTerm()
			if lead && s.resignation.begin(term) {
				end = s.startLeading(ctx)
			}
		case <-s.resignation.signal:
			if s.resignation.covers(term) {
				end()
				end = func() {}
			}
		}
	}
}

// startLeading runs lead in the background. The returned function stops it and waits for it.
func (s *Store) startLeading(ctx context.Context) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.lead(ctx)
	}()
	return func() {
		s.leaderTerm.Store(0)
		cancel()
		s.batch.close()
		<-done
		// lead may have opened the batcher in the meantime.
		s.leaderTerm.Store(0)
		s.batch.close()
	}
}

// lead waits until everything that earlier leaders acknowledged is applied, adjusts state
// time, opens the batcher and runs Config.Lead.
func (s *Store) lead(ctx context.Context) {
	s.pauses.reset() // the barrier covers earlier pauses
	s.tasks.Go(func() { s.pauses.run(ctx) })
	if err := s.awaitAsLeader(s.barrier); err != nil {
		s.cfg.Log.Warn("lost leadership before the initial barrier completed", "err", err)
		return
	}
	if ctx.Err() != nil {
		return
	}
	s.catchUp.markCaughtUp() // an elected leader's log is the longest of a majority
	s.awaitClocks(ctx)
	s.time.advanceTo(s.Snapshot().Now())
	s.awaitConfirmation(ctx)
	if ctx.Err() != nil {
		return
	}
	s.adjustTime(true)
	term := s.raft.CurrentTerm()
	s.batch.open(s.describeElection())
	s.leaderTerm.Store(term)
	s.cfg.Log.Info("became leader", "term", term, "index", s.Snapshot().Index())
	if s.cfg.Lead != nil {
		s.cfg.Lead(ctx, term)
	}
	<-ctx.Done()
	s.leaderTerm.CompareAndSwap(term, 0)
}

// describeElection returns the record of this controller's election, which has just succeeded.
func (s *Store) describeElection() *state.Election {
	election := &state.Election{Leader: s.cfg.Name}
	if contact := s.raft.LastContact(); !contact.IsZero() {
		election.LastContact = s.time.now().Add(-time.Since(contact))
	}
	return election
}

// await waits for the result of a request to Raft. It also watches for shutdown, because Raft never
// resolves the futures of requests that it had not processed by then.
func (s *Store) await(f raft.Future) error {
	return s.awaitUnless(nil, func() raft.Future { return f })
}

// awaitAsLeader makes a request that only a leader can serve, and waits for its result. It fails with
// raft.ErrLeadershipLost when this controller gives way, even if Raft hangs.
func (s *Store) awaitAsLeader(request func() raft.Future) error {
	return s.awaitUnless(s.resignation.resigned(), request)
}

func (s *Store) awaitUnless(resigned <-chan struct{}, request func() raft.Future) error {
	result := make(chan error, 1)
	go func() { result <- request().Error() }() // may outlive the store at shutdown
	select {
	case err := <-result:
		return err
	case <-resigned:
		return raft.ErrLeadershipLost
	case <-s.down:
		return raft.ErrRaftShutdown
	}
}
