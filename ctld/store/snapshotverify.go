package store

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/raft"

	"muster/state"
)

// snapshotHint tells the operator how to deal with snapshots that cannot be loaded.
const snapshotHint = ": stop this controller, move its data directory away, and run muster up or muster join while the others have a quorum; " +
	"keep the directory, which holds its copy of the jobs, accounts and history; if no other controller has the state, restore a backup with \"muster restore\""

// verifyingSink reads a snapshot back when it is closed. Raft truncates the log only after Close
// has succeeded, and older snapshots are removed only then too.
type verifyingSink struct {
	raft.SnapshotSink
	snapshots *durableSnapshotStore
	closed    bool
	err       error // result of the first Close
}

// Close implements raft.SnapshotSink. It may be called twice.
func (s *verifyingSink) Close() error {
	if !s.closed {
		s.closed = true
		s.err = s.commit()
	}
	return s.err
}

// Cancel implements raft.SnapshotSink.
func (s *verifyingSink) Cancel() error {
	return errors.Join(s.SnapshotSink.Cancel(), s.snapshots.removePartial(s.ID()))
}

func (s *verifyingSink) commit() error {
	if err := s.SnapshotSink.Close(); err != nil {
		return errors.Join(err, s.snapshots.removePartial(s.ID()))
	}
	if err := s.snapshots.verify(s.ID()); err != nil {
		dir := filepath.Join(s.snapshots.dir, s.ID())
		err = fmt.Errorf("new snapshot %s cannot be read back, so it is discarded and the log is kept: %w", dir, err)
		if IsFromNewerRelease(err) { // the leader would send it again and again
			s.snapshots.fail(err)
		}
		return errors.Join(err, os.RemoveAll(dir))
	}
	return s.snapshots.reaper.ReapSnapshots()
}

// verify checks that a snapshot can be restored.
func (s *durableSnapshotStore) verify(id string) error {
	_, r, err := s.FileSnapshotStore.Open(id)
	if err != nil {
		return err
	}
	defer r.Close()
	return s.guard.Run("snapshot verification", func() error { return state.VerifySnapshot(r) }, "snapshot", id)
}

// Open implements raft.SnapshotStore. It reports a snapshot whose checksum does not match.
func (s *durableSnapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, r, err := s.FileSnapshotStore.Open(id)
	if err == nil {
		return meta, r, nil
	}
	dir := filepath.Join(s.dir, id)
	if _, statErr := os.Stat(dir); statErr == nil { // not merely replaced by a newer one
		s.onDamage(dir, err)
	}
	return nil, nil, fmt.Errorf("snapshot %s: %w", dir, err)
}

// SnapshotFailures returns the number of Raft snapshots that could not be written or read back.
func (s *Store) SnapshotFailures() uint64 { return s.snapshotFailures.Load() }

// reportDamage logs a damaged file and passes it to Config.OnDamage.
func (s *Store) reportDamage(path string, err error) {
	s.cfg.Log.Error("file is damaged", "file", path, "err", err)
	if s.cfg.OnDamage != nil {
		s.cfg.OnDamage(path)
	}
}

// guardLoad runs a Raft function that loads the snapshots and the log. Raft panics if an entry is
// missing or unreadable, and its errors name no remedy.
func (s *Store) guardLoad(load func() error) (err error) {
	defer func() {
		value := recover()
		if value != nil {
			err = fmt.Errorf("%v", value)
		}
		switch {
		case err != nil && s.Err() != nil:
			err = s.Err()
		case value != nil || err != nil && isLoadFailure(err):
			err = fmt.Errorf("the snapshots in %s or the log after them are damaged or missing (%w)%s",
				filepath.Join(s.cfg.Dir, snapshotsDir), err, snapshotHint)
		}
	}()
	return load()
}

// isLoadFailure reports whether Raft found no usable snapshot or missed a log entry. It has no
// sentinel errors for these cases.
func isLoadFailure(err error) bool {
	return strings.Contains(err.Error(), "snapshots") || strings.Contains(err.Error(), raft.ErrLogNotFound.Error())
}
