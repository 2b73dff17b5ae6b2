package store

import (
	"testing"
	"time"
)

// burstAt returns how many entries may be sent back to back.
func burstAt(p *pacer, now time.Time, users int) int {
	for n := 0; ; n++ {
		if p.delay(now, users) > 0 {
			return n
		}
		p.recordSent(now, users)
	}
}

func TestPacer_BurstAfterIdle(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	for _, c := range []struct {
		what  string
		users int // in each entry
		want  int // entries at once
		step  time.Duration
	}{
		{"entries from controllers and nodes", 0, paceBurst, paceStep},
		{"entries with commands of several users", 3, busyBurst, busyStep},
	} {
		var p pacer
		for range 2 {
			if n := burstAt(&p, now, c.users); n != c.want {
				t.Errorf("%s: got a burst of %d, want %d", c.what, n, c.want)
			}
			if d := p.delay(now, c.users); d != c.step {
				t.Errorf("%s: the entry after the burst waits for %v, want %v", c.what, d, c.step)
			}
			now = now.Add(time.Minute) // a longer idle period does not enlarge the burst
		}
	}
}

// While several clients are active, even a lone command waits to be batched.
func TestPacer_BatchesConcurrentClients(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	var p pacer
	p.recordSent(now, 2)
	sent := 0
	for end := now.Add(busyWindow); now.Before(end); now = now.Add(time.Millisecond) {
		if p.delay(now, 1) == 0 {
			p.recordSent(now, 1)
			sent++
		}
	}
	if limit := int(busyWindow/busyStep) + busyBurst; sent > limit {
		t.Errorf("%d entries in %v, want at most %d", sent, busyWindow, limit)
	}
	if d := p.delay(now, 1); d != 0 {
		t.Errorf("a single client waits for %v when the others are gone", d)
	}
}

// However many entries users cause, an entry from controllers or nodes waits for at most one step.
func TestPacer_DoesNotStarveController(t *testing.T) {
	for users := 1; users <= 2; users++ {
		now := time.Unix(1_000_000, 0)
		var p pacer
		for range 1000 {
			now = now.Add(time.Millisecond)
			p.recordSent(now, users)
			if d := p.delay(now, 0); d > busyStep {
				t.Fatalf("%d users per entry: a controller entry waits for %v, want at most %v", users, d, busyStep)
			}
		}
	}
}

func TestPacer_LoneClientNotDelayed(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	var p pacer
	for range 1000 {
		now = now.Add(time.Millisecond)
		if d := p.delay(now, 1); d != 0 {
			t.Fatalf("a user's only command waits for %v", d)
		}
		p.recordSent(now, 1)
	}
}

// An entry with many commands is sent without delay.
func TestPacer_FullEntryNotDelayed(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	var p pacer
	burstAt(&p, now, 2)
	if d := p.delay(now, fullEntry-1); d != busyStep {
		t.Errorf("%d commands wait for %v, want %v", fullEntry-1, d, busyStep)
	}
	if d := p.delay(now, fullEntry); d != 0 {
		t.Errorf("%d commands wait for %v", fullEntry, d)
	}
}
