package store

import "time"

// An entry costs each controller about a millisecond of CPU time, and hardly more if it carries a
// hundred commands. Consecutive entries are therefore spaced out to batch more commands. There are
// two exceptions: a lone client, which sends nothing else while it waits, and an entry that
// already has many commands.
const (
	paceStep = 5 * time.Millisecond // mean interval between entries under load
	// paceBurst is the number of entries that may be sent back to back after an idle period.
	paceBurst = 8
	// busyStep and busyBurst replace paceStep and paceBurst while several clients are active. The
	// clients' processes need the CPUs, and job starts and completions wait more for those than
	// for entries.
	busyStep  = 10 * time.Millisecond
	busyBurst = 2
	// fullEntry is the number of user commands at which an entry is sent without delay.
	fullEntry = 20
	// busyWindow is how long the pacer stays in busy mode after an entry with several user
	// commands.
	busyWindow = 250 * time.Millisecond
)

// pacer spaces out entries with a token bucket that holds one burst and gains a token every step.
// The zero value is a full bucket.
type pacer struct {
	fullAt    time.Time // when the bucket will be full again
	busyUntil time.Time // several clients count as active until then
}

// rate returns the current interval between entries and the burst size.
func (p *pacer) rate(now time.Time) (step, burst time.Duration) {
	if now.Before(p.busyUntil) {
		return busyStep, busyBurst
	}
	return paceStep, paceBurst
}

// delay returns how long an entry with the given number of user commands must wait.
func (p *pacer) delay(now time.Time, users int) time.Duration {
	loneClient := users > 0 && !now.Before(p.busyUntil)
	if loneClient || users >= fullEntry {
		return 0
	}
	step, burst := p.rate(now)
	return max(max(p.fullAt.Sub(now), 0)-(burst-1)*step, 0)
}

// recordSent accounts for an entry with the given number of user commands. The debt is capped, so
// the next entry waits for at most one step.
func (p *pacer) recordSent(now time.Time, users int) {
	if users > 1 {
		p.busyUntil = now.Add(busyWindow)
	}
	if p.fullAt.Before(now) {
		p.fullAt = now
	}
	step, burst := p.rate(now)
	p.fullAt = p.fullAt.Add(step)
	if limit := now.Add(burst * step); p.fullAt.After(limit) {
		p.fullAt = limit
	}
}
