package schedule

import (
	"testing"
	"time"
)

func TestCompletePlansWaitForWhatTheyCost(t *testing.T) {
	start := time.UnixMilli(1_800_000_000_000)
	for _, c := range []struct{ took, want time.Duration }{
		{time.Millisecond, 0}, {4 * time.Millisecond, 200 * time.Millisecond}, {100 * time.Millisecond, time.Second}, {3 * time.Second, 6 * time.Second},
	} {
		p := &pace{}
		if p.wait(start) != 0 {
			t.Error("the first plan waits")
		}
		end := start.Add(c.took)
		p.note(start, end)
		if got := p.wait(end); got != c.want {
			t.Errorf("after a plan of %s the next waits for %s, want %s", c.took, got, c.want)
		}
		if got := p.wait(end.Add(c.want)); got != 0 {
			t.Errorf("a plan that is due waits for %s", got)
		}
	}
}
