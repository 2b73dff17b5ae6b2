package store

import (
	"errors"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"muster/api"
	"muster/state"
)

func TestAppendInParts(t *testing.T) {
	data := make([]byte, maxAppendBytes+1)
	args := &raft.AppendEntriesRequest{PrevLogEntry: 10, PrevLogTerm: 1, LeaderCommitIndex: 20}
	for i, size := range []int{maxAppendBytes / 2, maxAppendBytes / 2, maxAppendBytes + 1, 1} {
		args.Entries = append(args.Entries, &raft.Log{Index: uint64(11 + i), Term: uint64(2 + i), Data: data[:size]})
	}
	type sent struct{ prev, prevTerm, entries, commit uint64 }
	all := []sent{{10, 1, 2, 12}, {12, 3, 1, 13}, {13, 4, 1, 20}}
	for accepted := range len(all) + 1 {
		var got []sent
		var resp raft.AppendEntriesResponse
		err := appendInParts(args, &resp, func(part *raft.AppendEntriesRequest) error {
			resp.Success = len(got) < accepted
			got = append(got, sent{part.PrevLogEntry, part.PrevLogTerm, uint64(len(part.Entries)), part.LeaderCommitIndex})
			return nil
		})
		want := all[:min(accepted+1, len(all))]
		if err != nil || !slices.Equal(got, want) || resp.Success != (accepted == len(all)) {
			t.Errorf("%d accepted: sent %v, success %t, error %v; want %v", accepted, got, resp.Success, err, want)
		}
	}
}

// A command that can never fit in the queue must not get an error that the client retries.
func TestBatcher_RejectsOversizedCommand(t *testing.T) {
	e := state.Envelope{RequestID: state.RequestID{1}, Body: make([]byte, MaxUserCommandBytes)}
	var apiErr *api.Error
	if err := newBatcher(nil).add([]proposal{{env: e}}); !errors.As(err, &apiErr) || apiErr.Kind != api.ErrInvalid {
		t.Errorf("got %v, want an ErrInvalid error", err)
	}
}
