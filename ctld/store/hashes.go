package store

import (
	"fmt"
	"slices"
	"sync"

	"muster/api"
	"muster/state"
)

// IndexHash is the hash of the state after one Raft entry. It is identical on all replicas that
// applied the same entries.
type IndexHash struct {
	Index uint64
	Hash  state.Hash
}

// ringSize is the number of entries for which a replica remembers its state hash: seconds at peak
// load, hours on a quiet cluster.
const ringSize = 4096

// hashRing is a ring buffer of the state hashes of the most recent entries. Indexes ascend with
// gaps, because not every Raft entry is a command entry.
type hashRing struct {
	mu     sync.Mutex
	hashes [ringSize]IndexHash
	next   int // next slot to write
	count  int
}

// add records the hash after an entry.
func (r *hashRing) add(m IndexHash) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hashes[r.next] = m
	r.next = (r.next + 1) % ringSize
	r.count = min(r.count+1, ringSize)
}

// reset discards everything but m, after the state was replaced.
func (r *hashRing) reset(m IndexHash) {
	r.mu.Lock()
	r.next = 0
	r.count = 0
	r.mu.Unlock()
	r.add(m)
}

// at returns the n-th oldest hash. The caller must hold r.mu.
func (r *hashRing) at(n int) IndexHash { return r.hashes[(r.next-r.count+n+ringSize)%ringSize] }

// find returns the hashes at those of the indexes that are still in the ring.
func (r *hashRing) find(indices []uint64) []IndexHash {
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []IndexHash
	for _, index := range indices {
		n := 0
		end := r.count
		for n < end {
			if mid := (n + end) / 2; r.at(mid).Index < index {
				n = mid + 1
			} else {
				end = mid
			}
		}
		if n < r.count && r.at(n).Index == index {
			out = append(out, r.at(n))
		}
	}
	return out
}

// sample returns the newest hash and others at exponentially growing distances, so that a lagging
// replica is likely to know one of them. It returns at most 14, newest first.
func (r *hashRing) sample() []IndexHash {
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []IndexHash
	for back := 1; back <= r.count; back *= 2 {
		out = append(out, r.at(r.count-back))
	}
	if r.count > 0 && !slices.Contains(out, r.at(0)) {
		out = append(out, r.at(0))
	}
	return out
}

// SampleHashes returns a sample of this replica's recent state hashes, newest first.
func (s *Store) SampleHashes() []IndexHash { return s.fsm.hashes.sample() }

// HashesAt returns this replica's state hashes at the given Raft indexes, omitting those it no
// longer remembers.
func (s *Store) HashesAt(indices []uint64) []IndexHash { return s.fsm.hashes.find(indices) }

// BlockWrites rejects all commands with the given reason until it is called with "".
func (s *Store) BlockWrites(reason string) {
	if reason == "" {
		s.blockReason.Store(nil)
		return
	}
	s.blockReason.Store(&reason)
}

// WritesBlocked reports whether BlockWrites is in effect.
func (s *Store) WritesBlocked() bool { return s.blockReason.Load() != nil }

// blockedError returns the error for commands while writes are blocked, or nil.
func (s *Store) blockedError() error {
	reason := s.blockReason.Load()
	if reason == nil {
		return nil
	}
	return &api.Error{Kind: api.ErrUnavailable, Text: fmt.Sprintf("controller %s is not accepting changes: %s", s.cfg.Name, *reason),
		Hint: "start the controllers that are down, so that a majority can determine the correct state"}
}
