// Package submitfilter caches the compiled job submit script and throttles its
// execution.
package submitfilter

import (
	"sync"
	"sync/atomic"
	"time"

	"muster/conf/jobsubmit"
	"muster/conf/settings"
	"muster/internal/clock"
)

// throttlePause is how long a script pauses after every 10,000 steps, which take
// about half a millisecond. Pauses are serialized, so all looping scripts together
// use about a tenth of one CPU.
const throttlePause = 5 * time.Millisecond

// Cache holds the most recently compiled script. It is safe for concurrent use.
type Cache struct {
	clock   clock.Clock
	last    atomic.Pointer[compiled]
	pauseMu sync.Mutex // held by the script that is pausing
}

// compiled is the result of compiling source.
type compiled struct {
	source  settings.JobSubmitScript
	program *jobsubmit.Program
	err     error
}

// NewCache returns an empty cache whose scripts pause on the clock c.
func NewCache(c clock.Clock) *Cache { return &Cache{clock: c} }

// Get returns the compiled form of script, or nil if script is empty. It compiles
// only when script differs from that of the previous call.
func (c *Cache) Get(script settings.JobSubmitScript) (*jobsubmit.Program, error) {
	if script.Source == "" {
		return nil, nil
	}
	last := c.last.Load()
	if last == nil || last.source != script {
		last = &compiled{source: script}
		last.program, last.err = jobsubmit.Parse(script.Source, uint64(script.MaxSteps))
		if last.program != nil {
			last.program.Yield = c.pause
		}
		c.last.Store(last)
	}
	return last.program, last.err
}

func (c *Cache) pause() {
	c.pauseMu.Lock()
	defer c.pauseMu.Unlock()
	<-c.clock.After(throttlePause)
}
