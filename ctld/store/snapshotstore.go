package store

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/hashicorp/raft"

	"muster/internal/durable"
)

// durableSnapshotStore is Raft's file snapshot store with the directory syncs that it lacks. Raft
// syncs the files and the snapshots directory, but neither each snapshot's own directory nor the
// parent. On file systems where syncing a file does not persist its name, a power failure would
// leave all snapshots empty after the log has been truncated.
type durableSnapshotStore struct {
	*raft.FileSnapshotStore
	dir string // holds one subdirectory per snapshot
}

// openSnapshots opens the snapshot store in a data directory.
func openSnapshots(data string, log raftLogger) (*durableSnapshotStore, error) {
	files, err := raft.NewFileSnapshotStoreWithLogger(data, retainedSnapshots, log)
	if err == nil {
		err = durable.SyncDir(data)
	}
	if err != nil {
		return nil, fmt.Errorf("open snapshot store in %s: %w", data, err)
	}
	return &durableSnapshotStore{files, filepath.Join(data, "snapshots")}, nil
}

// Create implements raft.SnapshotStore. It syncs the temporary directory at once, because both
// files already have their final names and only the directory is renamed at the end.
func (s *durableSnapshotStore) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.FileSnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, err
	}
	if err := durable.SyncDir(filepath.Join(s.dir, sink.ID()+".tmp")); err != nil {
		return nil, errors.Join(fmt.Errorf("create snapshot %s: %w", sink.ID(), err), sink.Cancel())
	}
	return sink, nil
}
