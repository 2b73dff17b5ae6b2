package check

import (
	"slices"
	"time"
)

// checkCoverage requires that a client has made its calls throughout the run, one after the other.
func (c *judge) checkCoverage(s Symptom, calls []Span, interval time.Duration, breaks []Span) {
	if len(calls) == 0 {
		c.report(s, "", time.Time{}, "no call was made")
		return
	}
	idleSince := c.run.From
	for i, call := range append(calls, around(later(c.run.To, last(calls).To), 0, 0)) {
		if gap := (Span{idleSince, call.From}); gap.without(breaks) > interval+beatTime || i > 0 && gap.length() < -rounding {
			c.report(s, "", idleSince, "at %s, the time between two calls is %v", idleSince.Format(time.TimeOnly), gap.length())
		}
		idleSince = call.To
	}
}

// checkProbes is rule 8: no command fails or waits for long, even during a failover, and few wait at all.
func (c *judge) checkProbes() {
	var calls []Span
	for _, p := range c.run.Probes {
		calls = append(calls, around(p.At, 0, p.Took))
	}
	probes := c.run.AnswerableProbes()
	for _, p := range probes {
		if p.Error != "" || p.Took > maxAnswer {
			c.report(Outage, "", p.At, "the probe of %s took %v: %s", p.At.Format(time.TimeOnly), p.Took.Round(time.Millisecond), p.Error)
		}
	}
	c.checkCoverage(Outage, calls, ProbeInterval, nil)
	if share, _ := Availability(probes); c.isTooLow(share, minAvailability, maxAnswer) {
		c.report(Outage, "", time.Time{}, "the control plane was available for %.1f%% of the time", 100*share)
	}
}

// AnswerableProbes returns the probes, except those that met an outage of all controllers and ended soon after it.
func (r *Run) AnswerableProbes() []Probe {
	return slices.DeleteFunc(slices.Clone(r.Probes), func(p Probe) bool {
		call := around(p.At, 0, p.Took)
		return slices.ContainsFunc(r.Events, func(e Event) bool { return e.Leaderless && e.overlaps(call) && call.To.Sub(e.To) <= maxAnswer })
	})
}

// isTooLow reports whether an availability is below its minimum. Even a short run may have one outage.
func (c *judge) isTooLow(share, minimum float64, outage time.Duration) bool {
	return share < minimum && (1-share)*c.run.length().Seconds() > outage.Seconds()
}

// Availability returns the share of the time, from 0 to 1, in which probes succeeded promptly, and the
// longest time that one took.
func Availability(probes []Probe) (share float64, longest time.Duration) {
	if len(probes) == 0 {
		return 0, 0
	}
	var down time.Duration
	for _, p := range probes {
		longest = max(longest, p.Took)
		if p.Error != "" || p.Took > promptAnswer {
			down += p.Took
		}
	}
	return 1 - down.Seconds()/last(probes).At.Add(last(probes).Took).Sub(probes[0].At).Seconds(), longest
}
