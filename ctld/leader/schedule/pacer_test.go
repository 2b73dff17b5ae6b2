package schedule

import (
	"math"
	"testing"
	"time"
)

// saturate runs cycles that each use cpu as often as p allows, for ten minutes. It returns their share of a core, and
// the end of the last one.
func saturate(p *pacer, cpu time.Duration) (share float64, end time.Time) {
	start := time.UnixMilli(1_800_000_000_000)
	var used time.Duration
	for end = start; end.Sub(start) < 10*time.Minute; used += cpu {
		end = end.Add(p.untilDue(end) + cpu)
		p.record(end, cpu)
	}
	return used.Seconds() / (end.Sub(start) + p.untilDue(end)).Seconds(), end
}

func TestPacer_LimitsTheShareOfABusyController(t *testing.T) {
	for _, c := range []struct {
		cpu   time.Duration
		share float64
	}{{time.Millisecond, 0.04}, {100 * time.Millisecond, 0.34}, {time.Minute, 0.67}} {
		if got, _ := saturate(&pacer{}, c.cpu); math.Abs(got-c.share) > 0.01 {
			t.Errorf("cycles of %s took %.3f of a core, want %.2f", c.cpu, got, c.share)
		}
	}
}

func TestPacer_HardlyPausesAfterAQuietPeriod(t *testing.T) {
	const cpu = 10 * time.Millisecond
	var p pacer
	if got := p.untilDue(time.UnixMilli(1_800_000_000_000)); got != 0 {
		t.Errorf("the first cycle waits %s", got)
	}
	_, end := saturate(&p, cpu)
	if got := p.untilDue(end); got < 5*cpu {
		t.Errorf("a busy controller pauses for only %s", got)
	}
	end = end.Add(3 * time.Second)
	p.record(end, cpu)
	if got := p.untilDue(end); got > cpu {
		t.Errorf("after three quiet seconds, the pause is still %s", got)
	}
}
