package service

import (
	"muster/sched/feed"
	"muster/sched/priority"
	"muster/state"
)

// NewRanker returns the multifactor priority calculator for snap, or nil if the cluster orders
// jobs by submit time.
func NewRanker(snap *state.Snapshot) *priority.Ranker { return feed.NewRanker(snap) }
