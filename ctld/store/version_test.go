package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"muster/internal/wire"
	"muster/state"
	"muster/test/framework/poll"
)

func TestPropose_RefusesWhatTheClusterVersionLacks(t *testing.T) {
	c := newTestCluster(t, 1, Timing{})
	s := c.start("c1")
	tick := state.NewEnvelope(&state.Tick{}, state.Actor{}, state.RequestID{})
	poll.Until(t, "the controller accepts commands", func() bool {
		_, _, err := s.Propose(t.Context(), tick)
		return err == nil
	})
	tick.Need = wire.Need{Version: 2, Field: "job.Request.Project"}
	const want = "needs cluster version 2, for job.Request.Project, but the cluster has version 1"
	if _, _, err := s.Propose(t.Context(), tick); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
	if got, err := ReadVersion(s.cfg.Dir); got != 1 || err != nil {
		t.Errorf("the data directory has version %d, %v; want 1", got, err)
	}
}

func TestSnapshotOfNewerRelease_StopsTheReplica(t *testing.T) {
	var file bytes.Buffer
	if err := state.New().Snapshot().WriteSnapshot(&file); err != nil {
		t.Fatal(err)
	}
	// The first block follows the magic string. It starts with the header's table and length, and then its format.
	block := file.Bytes()[8:]
	length := binary.LittleEndian.Uint32(block)
	block[8+3]++
	binary.LittleEndian.PutUint32(block[4:], crc32.Update(length, crc32.MakeTable(crc32.Castagnoli), block[8:8+length]))

	var failure error
	snaps, err := openSnapshots(t.TempDir(), raftLogger{log: discardLogger()}, nil, func(err error) { failure = err })
	if err != nil {
		t.Fatal(err)
	}
	sink, err := snaps.Create(raft.SnapshotVersionMax, 1, 1, raft.Configuration{}, 1, nil)
	if err == nil {
		_, err = file.WriteTo(sink)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := sink.Close(); err == nil || !errors.Is(failure, state.ErrUnsupported) {
		t.Errorf("Close: %v; the replica stops with: %v", err, failure)
	}
}
