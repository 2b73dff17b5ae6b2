package store

import (
	"context"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/boltfile"
	"muster/internal/diskspace"
)

// diskInterval is the time between checks of the disk.
const diskInterval = 10 * time.Second

// reserve allocates the blocks that the log will write next. On a full disk only the log has to be written: blobs,
// snapshots and the ledger are derived from it, and wait for room. The blocks belong to the log's own file, because
// whoever fills the disk would take those of a separate file as soon as it was deleted.
func (f *logFile) reserve() error {
	space, err := diskspace.Of(f.path)
	if err != nil {
		return err
	}
	file, err := os.OpenFile(f.path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	size, err := boltfile.Size(file)
	if err != nil {
		return err
	}
	end := size - int64(f.db.Stats().FreeAlloc) + space.Reserve()
	for f.allocated < end {
		err := unix.Fallocate(int(file.Fd()), unix.FALLOC_FL_KEEP_SIZE, f.allocated, reserveStep)
		switch {
		case err == nil:
			f.allocated += reserveStep
		case !errors.Is(err, unix.EINTR):
			return &os.PathError{Op: "fallocate", Path: f.path, Err: err}
		}
	}
	return nil
}

// reserveStep is the size of one allocation. tmpfs undoes the whole of one that fails or is interrupted.
const reserveStep = 4 << 20

// watchDisk keeps the log's reserve allocated until ctx is done. When the disk fills up, a leader hands over to another
// voter, but only once, because all disks may be full.
func (s *Store) watchDisk(ctx context.Context) {
	tick := time.NewTicker(diskInterval)
	defer tick.Stop()
	var isFailing, hasHandedOver bool
	for {
		err := s.bolt.reserve()
		if err != nil && !isFailing {
			s.cfg.Log.Warn("failed to allocate the Raft log's reserve for a full disk; will retry", "err", err)
		}
		isFailing = err != nil
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		space, err := diskspace.Of(s.cfg.Dir)
		switch {
		case err != nil: // reserve reports it
		case !space.IsFull():
			hasHandedOver = false
		case !hasHandedOver && s.LeaderTerm() != 0 && s.countVoters() > 1:
			hasHandedOver = true
			s.cfg.Log.Warn("disk is full; transferring leadership", "dir", s.cfg.Dir)
			if err := s.awaitAsLeader(s.raft.LeadershipTransfer); err != nil {
				s.cfg.Log.Warn("failed to transfer leadership", "err", err)
			}
		}
	}
}
