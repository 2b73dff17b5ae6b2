package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"muster/internal/clock"
	"muster/state"
)

// Recover makes a stopped replica the sole member of its cluster, after a permanent loss of
// quorum, and returns the Raft index of its state. Changes that only the lost voters had are gone,
// and uncommitted entries in the local log become committed. No other replica of the old cluster
// may be started with its old data directory afterwards.
//
// amend is called with the recovered state machine and must apply one more entry, at the given index.
func Recover(cfg Config, amend func(m *state.Machine, index uint64) error) (index uint64, err error) {
	cfg.Timing = cfg.Timing.withDefaults()
	s, snaps, err := openStopped(cfg)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, s.closeStopped()) }()
	if _, err := os.Stat(filepath.Join(cfg.Dir, catchUpFile)); !errors.Is(err, fs.ErrNotExist) {
		return 0, fmt.Errorf("controller %s had not caught up when it stopped; recover from a different controller", cfg.Name)
	}
	self := memberIndex(cfg.Members, cfg.Name)
	if self < 0 {
		return 0, fmt.Errorf("controller %q is not in the cluster file", cfg.Name)
	}
	alone := []Member{{Name: cfg.Name, Address: cfg.Members[self].Address, Votes: true}}
	log := raftLogger{log: cfg.Log, name: "raft"}
	_, trans := raft.NewInmemTransport("") // only used to encode addresses in the snapshot
	err = s.guardLoad(func() error {
		return raft.RecoverCluster(s.raftConfig(log), s.fsm, s.log, s.bolt, snaps, trans, raftConfiguration(alone))
	})
	if err != nil {
		return 0, fmt.Errorf("recover controller %s: %w", cfg.Name, err)
	}
	if err := s.Err(); err != nil {
		return 0, err
	}
	stored, err := snaps.List() // newest first; RecoverCluster has just written one
	if err != nil {
		return 0, fmt.Errorf("recover controller %s: %w", cfg.Name, err)
	}
	index = s.Snapshot().Index()
	if err := amend(s.fsm.machine, stored[0].Index+1); err != nil {
		return 0, err
	}
	return index, s.replaceState(snaps, s.Snapshot(), alone)
}

// openStopped opens the files of a replica whose controller is not running.
func openStopped(cfg Config) (*Store, raft.SnapshotStore, error) {
	if _, err := os.Stat(filepath.Join(cfg.Dir, ownerFile)); err != nil {
		return nil, nil, fmt.Errorf("data directory of controller %s: %w", cfg.Name, err)
	}
	if err := errors.Join(claimDir(cfg.Dir, owner{Cluster: cfg.Cluster, Name: cfg.Name}), checkNotDiverged(cfg.Dir)); err != nil {
		return nil, nil, err
	}
	if cfg.Clock == nil {
		cfg.Clock = clock.System{}
	}
	s := &Store{cfg: cfg, time: newStateTime(cfg.Name, cfg.Clock), failed: make(chan struct{})}
	s.fsm = newFSM(s)
	snaps, err := s.openLog(raftLogger{log: cfg.Log, name: "raft"}) // first, because its lock detects a running controller
	if err != nil {
		return nil, nil, err
	}
	if s.blobs, err = openBlobs(filepath.Join(cfg.Dir, blobsDir)); err != nil {
		return nil, nil, errors.Join(err, s.log.Close(), s.bolt.Close())
	}
	return s, snaps, nil
}

func (s *Store) closeStopped() error {
	return errors.Join(s.log.Close(), s.bolt.Close(), s.blobs.close())
}
