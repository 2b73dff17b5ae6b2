package checks

import (
	"fmt"
	"sync"
	"time"

	"muster/health"
)

// A message that was delayed in transit makes the leader's clock seem to be behind. A reading that is
// more than maxTransitTime behind the expected time therefore counts only if another one, at least
// recheckDelay later, agrees with it.
const (
	maxTransitTime = time.Second
	recheckDelay   = 10 * time.Second
)

// leaderClock estimates the leader's time from the timestamps of its messages. It is safe for
// concurrent use.
type leaderClock struct {
	mu          sync.Mutex
	accepted    clockReading
	unconfirmed clockReading
}

// clockReading is the leader's time at a moment on the local monotonic clock. The zero value means
// that there is none.
type clockReading struct {
	leader time.Time
	local  time.Time
}

// at extrapolates the leader's time to the local moment now.
func (r clockReading) at(now time.Time) time.Time { return r.leader.Add(now.Sub(r.local)) }

func (c *leaderClock) observe(leader, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	reading := clockReading{leader: leader, local: now}
	isBehind := !c.accepted.local.IsZero() && c.accepted.at(now).Sub(leader) > maxTransitTime
	agrees := !c.unconfirmed.local.IsZero() && c.unconfirmed.at(now).Sub(leader).Abs() <= maxTransitTime
	switch {
	case !isBehind || agrees && now.Sub(c.unconfirmed.local) >= recheckDelay:
		c.accepted = reading
		c.unconfirmed = clockReading{}
	case !agrees:
		c.unconfirmed = reading
	}
}

// probe checks the node's wall clock. Muster works with a wrong one, so the finding is only recorded
// unless the site's policy overrides that.
func (c *leaderClock) probe(p *poll) {
	c.mu.Lock()
	accepted := c.accepted
	c.mu.Unlock()
	if accepted.local.IsZero() {
		p.keepAll()
		return
	}
	offset := p.now.Round(0).Sub(accepted.at(p.now)) // Round drops the monotonic reading
	if offset.Abs() > time.Duration(p.config.Checks.MaxClockOffsetMS)*time.Millisecond {
		p.addConfirmed(health.Finding{
			Check:    health.CheckClockOffset,
			Severity: info,
			Summary:  "clock differs from the leader's",
			Evidence: fmt.Sprintf("offset %+.1f s", offset.Seconds()),
		})
	}
}
