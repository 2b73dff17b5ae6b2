package schedule

import (
	"time"

	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/sched/view"
	"muster/state"
)

// maxStepsPerCycle bounds one scheduling cycle's searches for backfill reservations.
const maxStepsPerCycle = 2_000_000

// incrementalPlanner updates its view of the cluster from each snapshot and keeps the scheduler's
// cache between cycles.
type incrementalPlanner struct {
	exclude     func(*job.Job) bool
	feed        *feed.Feed
	cache       *sched.Cache
	peakPending int // longest queue that feed and cache have seen
}

// The buffers of a Feed and a Cache never shrink. They are replaced, at the cost of one cold cycle,
// when a queue of at least longQueue jobs has shrunk by shrinkFactor.
const (
	longQueue    = 2048
	shrinkFactor = 16
)

// newPlanner returns a planner that ignores the pending jobs for which exclude returns true.
// exclude may be nil.
func newPlanner(exclude func(*job.Job) bool) planner {
	p := &incrementalPlanner{exclude: exclude}
	p.reset()
	return p
}

func (p *incrementalPlanner) reset() {
	p.feed = feed.NewExcluding(p.exclude)
	p.cache = &sched.Cache{}
	p.peakPending = 0
}

func (p *incrementalPlanner) plan(snap *state.Snapshot, now job.Time, quick bool) *sched.Plan {
	pending := snap.PendingCount()
	if p.peakPending >= longQueue && pending < p.peakPending/shrinkFactor {
		p.reset()
	}
	p.peakPending = max(p.peakPending, pending)
	return p.cache.Schedule(p.feed.Update(snap), now, cycleBudget(quick))
}

func (p *incrementalPlanner) view(snap *state.Snapshot) *view.View { return p.feed.Update(snap) }

// cycleBudget returns the limits for one scheduling cycle.
func cycleBudget(quick bool) sched.Budget {
	return sched.Budget{Steps: maxStepsPerCycle, Planned: state.MaxPromises, Quick: quick}
}

const (
	// cheapCycle is the duration below which every cycle is a full one.
	cheapCycle = 2 * time.Millisecond
	// fullCycleDelayFactor is the delay before the next full cycle, as a multiple of the last
	// one's duration. It keeps the cost of starting a job low when the queue is long.
	fullCycleDelayFactor = 50
	// targetStartLatency is the longest that a job should wait for a full cycle to start it. In the
	// worst case its resources are freed just after a cycle has begun, so the wait is that cycle,
	// the delay and the next cycle. The rest of one second is left for Raft and the nodes.
	targetStartLatency = 600 * time.Millisecond
	// minDelayDivisor keeps the delay at half of the last full cycle's duration even if that misses
	// the target, so that full cycles take at most two thirds of one CPU.
	minDelayDivisor = 2
)

// fullCyclePacer decides when a full scheduling cycle is due. The cycles in between are quick
// ones, which only start jobs from the head of the queue.
type fullCyclePacer struct {
	lastEnd      time.Time     // end of the last full cycle
	lastDuration time.Duration // duration of the last full cycle
}

// untilDue returns the time until the next full cycle, or 0 if it is due.
func (p *fullCyclePacer) untilDue(now time.Time) time.Duration {
	if p.lastDuration < cheapCycle {
		return 0
	}
	delay := min(fullCycleDelayFactor*p.lastDuration, targetStartLatency-2*p.lastDuration)
	delay = max(delay, p.lastDuration/minDelayDivisor)
	return max(0, delay-now.Sub(p.lastEnd))
}

// limitPause shortens a pause so that it does not postpone the next full cycle. Cheap cycles are
// always due, and keep their pause.
func (p *fullCyclePacer) limitPause(pause time.Duration, now time.Time) time.Duration {
	if p.lastDuration < cheapCycle {
		return pause
	}
	return min(pause, p.untilDue(now))
}

// record notes the start and end of a full cycle.
func (p *fullCyclePacer) record(start, end time.Time) {
	p.lastEnd = end
	p.lastDuration = end.Sub(start)
}
