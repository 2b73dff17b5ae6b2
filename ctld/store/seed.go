package store

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"muster/internal/atomicfile"
	"muster/state"
)

// Seed builds a controller's data directory from an existing state, such as a backup.
type Seed struct {
	store *Store
	snaps raft.SnapshotStore
}

// currentTermKey is where Raft keeps its term in the stable store.
const currentTermKey = "CurrentTerm"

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
	if err := s.store.replaceState(s.snaps, snap, s.store.cfg.Members); err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(s.store.cfg.Dir, catchUpFile)); err != nil {
		return err
	}
	return atomicfile.SyncDir(s.store.cfg.Dir)
}

// replaceState stores snap as the latest Raft snapshot of a stopped replica with an empty log, in a
// new term.
func (s *Store) replaceState(snaps raft.SnapshotStore, snap *state.Snapshot, members []Member) error {
	term, _ := s.bolt.GetUint64([]byte(currentTermKey)) // a new directory has none
	term = max(term+1, seedTerm())
	if err := s.bolt.SetUint64([]byte(currentTermKey), term); err != nil {
		return fmt.Errorf("set Raft term in %s: %w", s.cfg.Dir, err)
	}
	_, trans := raft.NewInmemTransport("") // only used to encode addresses in the snapshot
	sink, err := snaps.Create(raft.SnapshotVersionMax, snap.Index(), term, raftConfiguration(members), 1, trans)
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
	return sink.Close()
}

// Close closes the files.
func (s *Seed) Close() error { return s.store.closeStopped() }
