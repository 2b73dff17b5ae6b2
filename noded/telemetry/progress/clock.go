package progress

import (
	"sync"
	"time"
)

// TickInterval is how often the owner of a Clock must call Tick.
const TickInterval = 500 * time.Millisecond

// maxTickGap is the longest time between ticks that does not restart the clock. During a longer gap,
// such as a pause of the machine, the daemon may have missed a sign of progress.
const maxTickGap = 4 * TickInterval

// Status is a node's view of an attempt's progress.
type Status struct {
	// Idle is how long the attempt has run here without a sign of progress.
	Idle time.Duration
	// Running is how long the attempt has been seen to run since the last recovery, without its pauses.
	Running time.Duration
	// Extension is the remainder of the time that the job asked for with EXTEND_TIMEOUT_USEC.
	Extension time.Duration
	// First is the time of the first sign since the last recovery, or zero if there was none.
	First time.Time
}

// Clock measures the time since an attempt's last sign of progress on this node. It starts over
// whenever the attempt has been paused. It is safe for concurrent use.
type Clock struct {
	mu         sync.Mutex
	generation uint32
	first      time.Time
	idleSince  time.Time
	running    time.Duration
	extendedTo time.Time
	lastTick   time.Time
	paused     bool // at the last tick
}

// Tick records whether the attempt is paused, which means that it cannot make progress.
func (c *Clock) Tick(now time.Time, paused bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	gap := now.Sub(c.lastTick)
	if paused || c.paused || gap > maxTickGap {
		c.idleSince = now
	} else {
		c.running += gap
	}
	if c.paused && c.extendedTo.After(c.lastTick) {
		c.extendedTo = c.extendedTo.Add(gap)
	}
	c.paused = paused
	c.lastTick = now
}

// Record records a sign of progress.
func (c *Clock) Record(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idleSince = now
	if c.first.IsZero() {
		c.first = now
	}
}

// resetIdle starts the timeout over. Unlike Record, it does not end the attempt's startup.
func (c *Clock) resetIdle(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idleSince = now
}

// Extend allows the attempt to show no progress until the given time. It replaces an earlier
// extension.
func (c *Clock) Extend(until time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.extendedTo = until
}

// advance starts the clock over if the job has recovered since the last call, and reports whether it
// has. generation is job.Allocation.Generation.
func (c *Clock) advance(now time.Time, generation uint32) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if generation <= c.generation {
		return false
	}
	c.generation = generation
	c.first = time.Time{}
	c.running = 0
	c.idleSince = now
	return true
}

func (c *Clock) status(now time.Time) Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Status{Idle: max(now.Sub(c.idleSince), 0), Extension: max(c.extendedTo.Sub(now), 0), First: c.first, Running: c.running}
}
