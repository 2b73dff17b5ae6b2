package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"muster/internal/atomicfile"
)

// catchUpFile exists in the data directory until the replica has caught up.
const catchUpFile = "newcomer"

// bootstrapIndex is the last log index of a new cluster, whose only entry is its configuration.
const bootstrapIndex = 1

// catchUpTransport is a Raft transport that withholds the votes of a replica that may have lost
// its disk. Such a replica may previously have acknowledged entries that were committed on its
// word, so with an empty log it must not help elect a controller that lacks them. Until it has
// regained everything that a leader had sent it, it votes only in a cluster that is itself new.
type catchUpTransport struct {
	*raft.NetworkTransport
	file       string
	rpcs       chan raft.RPC
	catchingUp atomic.Bool
	refused    atomic.Int64 // number of votes refused
	lastIndex  func() uint64

	mu     sync.Mutex
	target uint64 // index that the log must reach; 0 before any leader contact
	term   uint64 // term of the last leader seen
}

// newCatchUpTransport wraps a transport. empty means that this replica has no Raft state.
func newCatchUpTransport(trans *raft.NetworkTransport, dir string, empty bool) (*catchUpTransport, error) {
	t := &catchUpTransport{NetworkTransport: trans, file: filepath.Join(dir, catchUpFile), rpcs: make(chan raft.RPC)}
	_, err := os.Stat(t.file)
	switch {
	case err == nil:
		t.catchingUp.Store(true)
	case !errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("data directory %s: %w", dir, err)
	case empty:
		if err := atomicfile.Save(t.file, nil); err != nil {
			return nil, err
		}
		t.catchingUp.Store(true)
	}
	return t, nil
}

// Consumer implements raft.Transport.
func (t *catchUpTransport) Consumer() <-chan raft.RPC { return t.rpcs }

// run forwards incoming RPCs to Raft until stop is closed, except for vote requests that it must
// refuse. last returns the local log's last index.
func (t *catchUpTransport) run(stop <-chan struct{}, last func() uint64) {
	t.lastIndex = last
	isUnfit := func(string) fitness { return unfit } // a probe gets here only if it arrived before Raft had started
	for {
		select {
		case <-stop:
			return
		case rpc := <-t.NetworkTransport.Consumer():
			if answerProbe(rpc, isUnfit) || t.catchingUp.Load() && t.intercept(rpc) {
				continue
			}
			select {
			case t.rpcs <- rpc:
			case <-stop:
				return
			}
		}
	}
}

// intercept refuses a vote that this replica must not grant, and reports whether it responded to
// the RPC.
func (t *catchUpTransport) intercept(rpc raft.RPC) bool {
	switch c := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		t.observeLeader(c.Term, max(c.PrevLogEntry, c.LeaderCommitIndex))
	case *raft.RequestVoteRequest:
		if c.LastLogIndex > bootstrapIndex {
			t.refused.Add(1)
			rpc.Respond(&raft.RequestVoteResponse{Term: c.Term}, nil)
			return true
		}
	case *raft.RequestPreVoteRequest:
		if c.LastLogIndex > bootstrapIndex {
			t.refused.Add(1)
			rpc.Respond(&raft.RequestPreVoteResponse{Term: c.Term}, nil)
			return true
		}
	}
	return false
}

// observeLeader records the index at which the leader of a term believes this log to end, or 0 if
// unknown. A leader's first request resumes from its previous position, so that index is not below
// anything acknowledged before the disk was lost. Later requests are ignored, because under load
// the leader is always ahead.
func (t *catchUpTransport) observeLeader(term, index uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if index > 0 && term > t.term {
		t.term = term
		t.target = max(t.target, index)
	}
	if t.target > 0 && t.lastIndex() >= t.target {
		t.markCaughtUp()
	}
}

// markCaughtUp durably ends the catch-up phase. If the marker file reappeared after a power
// failure of all replicas, they would all refuse to vote for each other. On failure it is retried
// with the next entries.
func (t *catchUpTransport) markCaughtUp() {
	if !t.catchingUp.Load() {
		return
	}
	if err := os.Remove(t.file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return
	}
	if atomicfile.SyncDir(filepath.Dir(t.file)) == nil {
		t.catchingUp.Store(false)
	}
}
