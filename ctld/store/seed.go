package store

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"muster/internal/durable"
	"muster/state"
)

// Seed builds a controller's data directory from an existing state, such as a backup.
type Seed struct {
	store *Store
	snaps raft.SnapshotStore
}

// seedTerm returns the Raft term for a seeded state. Nodes ignore a leader whose term is lower
// than one they have seen, so it must exceed every term of the lost cluster, even if that was
// itself restored.
func seedTerm() uint64 { return uint64(time.Now().Unix()) }

// NewSeed starts a new data directory for a cluster with the members in cfg.
func NewSeed(cfg Config) (*Seed, error) {
	cfg.Timing = cfg.Timing.withDefaults()
	if err := claimDir(cfg.Dir, owner{Cluster: cfg.Cluster, Name: cfg.Name}); err != nil {
		return nil, err
	}
	s, snaps, err := openStopped(cfg)
	if err != nil {
		return nil, err
	}
	return &Seed{s, snaps}, nil
}

// AddBlob stores a script or an environment.
func (s *Seed) AddBlob(data []byte) error {
	return s.store.blobs.put(state.Blob{Hash: hashBlob(data), Data: data})
}

// SetState durably stores snap as the controller's initial state. The blobs that it references
// must have been added.
func (s *Seed) SetState(snap *state.Snapshot) error {
	if err := s.store.blobs.flush(); err != nil {
		return err
	}
	term := seedTerm()
	if err := s.store.bolt.SetUint64([]byte("CurrentTerm"), term); err != nil {
		return fmt.Errorf("set Raft term in %s: %w", s.store.cfg.Dir, err)
	}
	_, trans := raft.NewInmemTransport("") // only used to encode addresses in the snapshot
	sink, err := s.snaps.Create(raft.SnapshotVersionMax, snap.Index(), term, raftConfiguration(s.store.cfg.Members), 1, trans)
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(sink, snapshotBuffer)
	err = snap.WriteSnapshot(w)
	if err == nil {
		err = w.Flush()
	}
	if err != nil {
		return errors.Join(err, sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(s.store.cfg.Dir, catchUpFile)); err != nil {
		return err
	}
	return durable.SyncDir(s.store.cfg.Dir)
}

// Close closes the files.
func (s *Seed) Close() error { return s.store.closeStopped() }
