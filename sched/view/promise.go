package view

import (
	"cmp"
	"slices"

	"muster/job"
	"muster/partition/placement"
)

// Promise is a backfill reservation that has been committed to the replicated state. Later cycles
// keep or improve it, unless a job ahead in the queue or an outside event takes its resources.
type Promise struct {
	Job          job.ID
	Task         uint32 // array index, or job.NoTask
	Start        job.Time
	Partition    string
	Cover        Cover
	Turn         uint64 // orders the imminent starts by when they became so; 0 for others, and without guarantees
	Nodes        []PromisedNode
	Licenses     []job.License
	Fingerprint  uint64      // of the request and partition rules for which it was made
	Limit        job.Minutes // reduced time limit of a job with --time-min; otherwise 0
	HasPreempted bool        // jobs were preempted for this start
	Tentative    bool        // the job is beyond the reservation depth, so jobs of its own rank may delay it

	// NextTasks holds the promises of an array's later tasks, by ascending index. Only their Task,
	// Start, Nodes, Licenses and Limit are set.
	NextTasks []Promise
}

// Cover says whether a guarantee had room for a job when its promise was made.
type Cover uint8

// The values of Cover.
const (
	NotCovered   Cover = iota
	CoveredNow         // so only nodes delay it
	CoveredLater       // once other jobs of its account have ended
)

// PromisedNode is the share of one node in a promise.
type PromisedNode struct {
	Node job.NodeID
	placement.NodeShare
}

// ForTask returns the part of the promise that is for the given array index, or nil.
func (p *Promise) ForTask(task uint32) *Promise {
	if p.Task == task {
		return p
	}
	i, found := slices.BinarySearchFunc(p.NextTasks, task, func(x Promise, task uint32) int { return cmp.Compare(x.Task, task) })
	if !found {
		return nil
	}
	next := p.NextTasks[i]
	next.Job = p.Job
	next.Partition = p.Partition
	next.Fingerprint = p.Fingerprint
	next.HasPreempted = p.HasPreempted
	return &next
}

// LimitAt returns the time limit of the promised job if it starts at start. minLimit and fullLimit
// are the job's --time-min and --time. A shortened job that starts late keeps its promised end if
// possible, because another reservation begins there.
func (p *Promise) LimitAt(start job.Time, minLimit, fullLimit job.Minutes) job.Minutes {
	if p.Limit == 0 {
		return fullLimit
	}
	delay := min(CeilMinutes(start-p.Start), p.Limit)
	return max(min(minLimit, p.Limit), p.Limit-delay)
}
