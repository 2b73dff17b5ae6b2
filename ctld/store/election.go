package store

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"muster/internal/clock"
)

// An election takes three writes on the candidate and then three on a voter. If they outlast the election timeout, the
// candidate starts over, so slow disks would never elect anybody. The timeout therefore grows with each term that has no leader.
// Raft's pre-vote keeps the term from rising while no quorum is in reach.
const (
	// ordinaryTerms is how many terms may pass without a leader on fast disks, because of split votes.
	ordinaryTerms = 2
	// maxDoublings lets the default timeout reach 12.8 s.
	maxDoublings = 5
	// maxElectionWrite is the slowest write with which a voter still answers within transportTimeout, with a margin.
	maxElectionWrite = time.Second
)

// electionTimeout returns the timeout after the given number of terms without a leader.
func electionTimeout(base time.Duration, leaderlessTerms uint64) time.Duration {
	return base << min(max(leaderlessTerms, ordinaryTerms)-ordinaryTerms, maxDoublings)
}

// paceElections keeps Raft's election timeout up to date, until ctx is done.
func (s *Store) paceElections(ctx context.Context) {
	ledTerm, current := s.raft.CurrentTerm(), s.cfg.Timing.Election
	for range clock.Every(ctx, stallCheckInterval) {
		term := s.raft.CurrentTerm()
		if s.Leader() != "" {
			ledTerm = term
		}
		timeout := electionTimeout(s.cfg.Timing.Election, term-ledTerm)
		if timeout == current {
			continue
		}
		current = timeout
		if err := s.reloadConfig(func(c *raft.ReloadableConfig) { c.ElectionTimeout = timeout }); err != nil {
			s.cfg.Log.Error("failed to change the election timeout", "timeout", timeout, "err", err)
		}
	}
}

// reloadConfig changes the settings of the running Raft.
func (s *Store) reloadConfig(change func(*raft.ReloadableConfig)) error {
	s.reloading.Lock()
	defer s.reloading.Unlock()
	c := s.raft.ReloadableConfig()
	change(&c)
	return s.raft.ReloadConfig(c)
}
