package schedule

import (
	"math"
	"time"
)

// usageDecay is the time constant with which a pacer forgets CPU time.
const usageDecay = time.Second

// pacer spaces out scheduling cycles of one kind. The pause after a cycle is half of the CPU time that such cycles
// have recently used. The zero value is rested.
//
// A controller that was quiet thus hardly pauses. While the state keeps changing, cycles of 1 ms settle at 4% of a core,
// and those of 100 ms at a third. However long they are, they never take more than two thirds.
type pacer struct {
	usage   time.Duration // CPU time of all cycles, decayed to lastEnd
	lastEnd time.Time
}

// record notes a cycle that ended at end, and the CPU time that it used.
func (p *pacer) record(end time.Time, cpu time.Duration) {
	remembered := math.Exp(-end.Sub(p.lastEnd).Seconds() / usageDecay.Seconds())
	p.usage = time.Duration(float64(p.usage)*remembered) + cpu
	p.lastEnd = end
}

// untilDue returns the time until the next cycle may start, or 0 if it may start now.
func (p *pacer) untilDue(now time.Time) time.Duration {
	return max(0, p.lastEnd.Add(p.usage/2).Sub(now))
}
