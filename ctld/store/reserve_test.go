package store

import (
	"bytes"
	"crypto/rand"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"muster/internal/diskspace"
	"muster/state"
	"muster/test/framework/poll"
	"muster/test/framework/smalldisk"
)

// fillDisk takes all free blocks of a store's file system, once the store has its reserve. It returns their file.
func fillDisk(t *testing.T, s *Store) string {
	t.Helper()
	poll.Until(t, "the reserve", func() bool {
		var stat syscall.Stat_t
		space, err := diskspace.Of(s.cfg.Dir)
		return err == nil && syscall.Stat(s.bolt.path, &stat) == nil && stat.Blocks*512 >= space.Reserve()
	})
	f, err := os.OpenFile(filepath.Join(s.cfg.Dir, "checkpoint"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for block := make([]byte, 4096); err == nil; {
		_, err = f.Write(block)
	}
	if !diskspace.IsExhausted(err) {
		t.Fatal(err)
	}
	return f.Name()
}

func TestFullDisk_CommitsAndRestartsWithoutLoss(t *testing.T) {
	t.Parallel()
	for _, kind := range smalldisk.Kinds() {
		t.Run(kind, func(t *testing.T) {
			r := newTestCluster(t, 1, Timing{})
			smalldisk.Mount(t, kind, filepath.Join(r.dir, "c1"), 256)
			r.startAll()
			r.commit(state.NewEnvelope(&state.Tick{}, state.Actor{}, state.RequestID{}))
			filler := fillDisk(t, r.leader())
			var blobs []state.Blob
			for range 80 { // more than the segments hold, and than bbolt adds to its file at once
				data := make([]byte, 256<<10)
				rand.Read(data)
				blob := state.Blob{Hash: hashBlob(data), Data: data}
				r.commit(state.NewEnvelope(&state.Tick{}, state.Actor{}, state.RequestID{}), blob)
				blobs = append(blobs, blob)
			}
			restartAndCheck := func() {
				t.Helper()
				r.stop("c1")
				r.start("c1")
				for i, blob := range blobs {
					if data, err := r.leader().LocalBlob(blob.Hash); !bytes.Equal(data, blob.Data) {
						t.Fatalf("blob %d is lost: %v", i, err)
					}
				}
			}
			if r.leader().Compact() == nil {
				t.Error("the log was truncated while only it had the blobs")
			}
			r.stop("c1")
			if left, err := os.ReadDir(filepath.Join(r.dir, "c1", snapshotsDir)); err != nil || len(left) > 0 {
				t.Errorf("failed snapshots left %v behind: %v", left, err)
			}
			restartAndCheck()

			if err := os.Remove(filler); err != nil {
				t.Fatal(err)
			}
			poll.Until(t, "a snapshot", func() bool { return r.leader().Compact() == nil })
			restartAndCheck()
		})
	}
}

func TestFullDisk_LeaderHandsOver(t *testing.T) {
	t.Parallel()
	r := newTestCluster(t, 3, Timing{})
	for _, v := range r.voters {
		smalldisk.Mount(t, "tmpfs", filepath.Join(r.dir, v.Name), 32)
	}
	r.startAll()
	full := r.leader()
	fillDisk(t, full)
	poll.Until(t, "another leader", func() bool { return r.leader() != full })
	_, index := r.commit(state.NewEnvelope(&state.Tick{}, state.Actor{}, state.RequestID{}))
	poll.Until(t, "the former leader to follow", func() bool { return full.Snapshot().Index() >= index })
}
