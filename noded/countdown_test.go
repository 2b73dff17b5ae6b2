package noded

import (
	"testing"
	"time"
)

func TestCountdown_UsesLeaderClockOnce(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	const hour = int64(time.Hour / time.Millisecond)
	for _, c := range []struct {
		name   string
		passed time.Duration // local time elapsed since the first call
		leader time.Duration // offset of the leader's clock at the second call
		change int64         // change of the end time, in ms
		left   time.Duration
	}{
		{"at once", 0, 0, 0, 2 * time.Hour},
		{"the leader is a day behind", time.Hour, -24 * time.Hour, 0, time.Hour},
		{"the leader is a day ahead", time.Hour, 24 * time.Hour, 0, time.Hour},
		{"an hour more", time.Hour, -24 * time.Hour, hour, 2 * time.Hour},
		{"an hour less", 30 * time.Minute, -24 * time.Hour, -hour, 30 * time.Minute},
	} {
		t.Run(c.name, func(t *testing.T) {
			var d countdown
			end := now.UnixMilli() + 2*hour
			d.set(end, now, now)
			later := now.Add(c.passed)
			if got := d.set(end+c.change, later.Add(c.leader), later); got != c.left {
				t.Errorf("time left = %s, want %s", got, c.left)
			}
		})
	}
}

func TestCountdown_RestartsAfterResume(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	var d countdown
	d.set(now.UnixMilli()+60_000, now, now)
	if got := d.set(0, now, now); got != 0 {
		t.Errorf("a job without a limit has %s left", got)
	}
	later := now.Add(time.Hour)
	if got := d.set(later.UnixMilli()+30_000, later, later); got != 30*time.Second {
		t.Errorf("time left = %s, want 30s", got)
	}
}

// --signal=B:USR1@60 in a one-minute job must not kill the shell before it sets its trap.
func TestWarnSignalDelay(t *testing.T) {
	for _, x := range []struct{ left, before, want time.Duration }{
		{time.Hour, time.Minute, 59 * time.Minute}, {time.Minute, time.Minute, 5 * time.Second}, {time.Minute, time.Hour, 5 * time.Second}, {2 * time.Second, time.Minute, time.Second},
	} {
		if got := warnSignalDelay(x.left, x.before); got != x.want {
			t.Errorf("warnSignalDelay(%v, %v) = %v, want %v", x.left, x.before, got, x.want)
		}
	}
}
