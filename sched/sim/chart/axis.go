package chart

import (
	"math"
	"strconv"

	"muster/job"
)

// axis is a linear scale from 0 to max.
type axis struct {
	title string // names the quantity and its unit
	max   float64
	ticks []tick
}

// tick is a labeled value on an axis.
type tick struct {
	value float64
	label string
}

// maxTicks is the most intervals into which ticks divide an axis.
const maxTicks = 8

// countAxis returns an axis that ends at the first tick at or above peak. Ticks are whole numbers,
// and 1, 2 or 5 times a power of ten apart.
func countAxis(title string, peak float64) axis {
	step := roundStep(peak / maxTicks)
	return newAxis(title, step*max(1, math.Ceil(peak/step)), step, 1)
}

// durationAxis returns an axis from 0 to length, in milliseconds, that is labeled in the largest
// unit that fits at least four times.
func durationAxis(name string, length job.Time) axis {
	units := []struct {
		name   string
		millis float64
	}{{"seconds", 1000}, {"minutes", 60_000}, {"hours", 3_600_000}, {"days", 86_400_000}}
	unit := units[0]
	for _, u := range units {
		if float64(length) >= 4*u.millis {
			unit = u
		}
	}
	end := max(float64(length), unit.millis)
	step := roundStep(end/unit.millis/maxTicks) * unit.millis
	return newAxis(name+" ("+unit.name+")", end, step, unit.millis)
}

// newAxis returns an axis with a tick every step, labeled in multiples of unit.
func newAxis(title string, end, step, unit float64) axis {
	a := axis{title: title, max: end}
	for value := 0.0; value <= end; value += step {
		a.ticks = append(a.ticks, tick{value, strconv.FormatFloat(value/unit, 'f', 0, 64)})
	}
	return a
}

// roundStep returns the smallest of 1, 2, 5, 10, 20, 50 and so on that is at least step.
func roundStep(step float64) float64 {
	for power := 1.0; ; power *= 10 {
		for _, factor := range []float64{1, 2, 5} {
			if factor*power >= step {
				return factor * power
			}
		}
	}
}
