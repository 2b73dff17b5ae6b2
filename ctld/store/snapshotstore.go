package store

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/raft"

	"muster/internal/atomicfile"
	"muster/internal/panics"
)

// durableSnapshotStore is Raft's file snapshot store with the directory syncs that it lacks. Raft
// syncs the files and the snapshots directory, but neither each snapshot's own directory nor the
// parent. On file systems where syncing a file does not persist its name, a power failure would
// leave all snapshots empty after the log has been truncated.
type durableSnapshotStore struct {
	*raft.FileSnapshotStore
	dir string // holds one subdirectory per snapshot
	// reaper removes old snapshots. The embedded store keeps them all, because it would remove
	// them before the new one is verified.
	reaper   *raft.FileSnapshotStore
	guard    *panics.Guard
	onDamage func(path string, err error)
	fail     func(error) // stops the replica
}

// openSnapshots opens the snapshot store in a data directory.
func openSnapshots(data string, log raftLogger, onDamage func(string, error), fail func(error)) (*durableSnapshotStore, error) {
	s := &durableSnapshotStore{dir: filepath.Join(data, snapshotsDir), guard: panics.NewGuard(log.log), onDamage: onDamage, fail: fail}
	var err error
	s.FileSnapshotStore, err = raft.NewFileSnapshotStoreWithLogger(data, math.MaxInt, log)
	if err == nil {
		s.reaper, err = raft.NewFileSnapshotStoreWithLogger(data, retainedSnapshots, log)
	}
	if err == nil {
		err = errors.Join(s.removePartial(""), atomicfile.SyncDir(data))
	}
	if err != nil {
		return nil, fmt.Errorf("open snapshot store in %s: %w", data, err)
	}
	return s, nil
}

// Create implements raft.SnapshotStore. It syncs the temporary directory at once, because both
// files already have their final names and only the directory is renamed at the end.
func (s *durableSnapshotStore) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.FileSnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, errors.Join(err, s.removePartial(fmt.Sprintf("%d-%d-", term, index)))
	}
	if err := atomicfile.SyncDir(filepath.Join(s.dir, sink.ID()+".tmp")); err != nil {
		return nil, errors.Join(fmt.Errorf("create snapshot %s: %w", sink.ID(), err), sink.Cancel())
	}
	return &verifyingSink{SnapshotSink: sink, snapshots: s}, nil
}

// removePartial removes the unfinished snapshots whose IDs start with prefix. Raft leaves them behind after a crash or a
// failed write, so that each try on a full disk would keep the space that was freed for it.
func (s *durableSnapshotStore) removePartial(prefix string) error {
	entries, err := os.ReadDir(s.dir)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), prefix) && strings.HasSuffix(e.Name(), ".tmp") {
			dir := filepath.Join(s.dir, e.Name())
			os.Truncate(filepath.Join(dir, "state.bin"), 0) // Raft also leaves this file open, if it exists
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}
	return err
}
