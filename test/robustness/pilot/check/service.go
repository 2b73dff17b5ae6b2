package check

import (
	"net/http"
	"slices"
	"time"
)

// IsAnswered reports whether a replica has answered the request.
func (r *Request) IsAnswered() bool { return r.Status == http.StatusOK && r.Text == "hello" }

// Answered counts the requests that a replica has answered.
func Answered(requests []Request) (n int) {
	for _, r := range requests {
		if r.IsAnswered() {
			n++
		}
	}
	return n
}

func (r *Request) span() Span { return around(r.At, 0, r.Took) }

// replicas returns the attempts of the service.
func (c *judge) replicas() []*attempt {
	return slices.DeleteFunc(slices.Clone(c.attempts), func(a *attempt) bool { return !a.job.isService() })
}

// checkService is rule 9: the service answers whenever it has a replica, and is not without one for long.
func (c *judge) checkService() {
	replicas := c.replicas()
	var calls, outages []Span
	isDown := false
	losses := make([]int, len(c.run.Events))
	for _, r := range c.run.Requests {
		calls = append(calls, r.span())
		if !c.isExpected(&r, replicas) && !c.isLostToRestart(&r, losses) {
			c.report(LostRequest, "", r.At, "the request of %s got status %d after %v: %s", r.At.Format("15:04:05.000"), r.Status, r.Took, r.Text)
		}
		wasDown := isDown
		if isDown = !r.IsAnswered() || r.Took > promptAnswer; isDown {
			if !wasDown {
				outages = append(outages, r.span())
			}
			outages[len(outages)-1].To = r.span().To.Add(RequestInterval)
		}
	}
	c.checkCoverage(ServiceDown, calls, RequestInterval, c.run.GatewayRestarts)
	outages = append(outages, c.run.GatewayRestarts...)
	for _, outage := range outages {
		if outage.without(c.outages()) > maxServiceOutage {
			c.report(ServiceDown, "", outage.From, "from %s, the service failed for %v", outage.From.Format(time.TimeOnly), outage.length())
		}
	}
	if share := c.run.without(append(outages, c.outages()...)).Seconds() / c.run.without(c.outages()).Seconds(); c.isTooLow(share, minServiceAvailability, maxServiceOutage) {
		c.report(ServiceDown, "", time.Time{}, "the service was available for %.1f%% of the time", 100*share)
	}
	if r := c.run.LastRequest; !r.IsAnswered() || !c.isExpected(&r, replicas) || !around(c.run.To, 0, maxServiceOutage).contains(r.At) {
		c.report(ServiceDown, "", r.At, "no replica answered on the idle cluster; the last request got status %d: %s", r.Status, r.Text)
	}
	for _, a := range replicas {
		if a.isRevived() {
			c.reportAttempt(RevivedReplica, a, a.From, "it started although it was retired")
		}
		if n := c.runningAt(a.job.Account, a.From) - countEvicted(replicas, a.From); n > 2*a.job.Replicas { // each may have a successor
			c.reportAttempt(Unplanned, a, a.From, "with it, the service has %d replicas", n)
		}
	}
}

// countEvicted counts the replicas that are in the grace time of a preemption at t. They are replaced at once, even if
// their own predecessors still run.
func countEvicted(replicas []*attempt, t time.Time) (n int) {
	for _, a := range replicas {
		if a.state() == "PREEMPTED" && !t.Before(a.From) && t.Before(a.To) && a.To.Sub(t) <= evictionTime {
			n++
		}
	}
	return n
}

// isExpected reports whether the proof of the replicas accounts for the response to a request.
func (c *judge) isExpected(r *Request, replicas []*attempt) bool {
	var isAlive, isReady, isLost bool // whether any replica is
	for _, a := range replicas {
		for _, l := range a.launches {
			// The gateway sends requests to a replica until it learns of its end.
			if !(Span{l.From, later(l.To, a.To)}).widen(rounding, beatTime).overlaps(r.span()) {
				continue
			}
			isAlive = isAlive || l.widen(rounding, beatTime).overlaps(r.span())
			isReady = isReady || !r.IsAnswered() && c.mustServe(a, l, r)
			isLost = isLost || c.isCutOff(a, r.span()) || a.state() == "NODE_FAIL" && around(l.To, 0, beatTime).overlaps(r.span())
		}
	}
	switch r.Status {
	case http.StatusOK:
		return r.IsAnswered() && isAlive && (r.Took <= maxAnswer || isLost)
	case http.StatusServiceUnavailable:
		return !isReady
	case http.StatusBadGateway, 0:
		return isLost
	}
	return false
}

// isLostToRestart reports whether a restart of the daemons excuses an error of the gateway, and counts it in losses, by event.
func (c *judge) isLostToRestart(r *Request, losses []int) bool {
	i := slices.IndexFunc(c.run.Events, func(e Event) bool { return e.Restarts && e.overlaps(r.span()) })
	if i < 0 || r.Status != http.StatusServiceUnavailable && r.Status != http.StatusBadGateway {
		return false
	}
	losses[i]++
	return losses[i] <= restartLosses
}

// mustServe reports whether a replica was ready for a request, within reach, and not yet retired.
func (c *judge) mustServe(a *attempt, l *launch, r *Request) bool {
	retired := l.To.Add(-routeTime)
	if a.state() == "PREEMPTED" { // its grace time is for the requests that are open
		retired = l.To.Add(-ReclaimGraceTime - rounding)
	}
	return c.undelayed(a, l.From, r.At) > routeTime && r.span().To.Before(retired) && !c.isCutOff(a, r.span().widen(routeTime, 0))
}

func (c *judge) isCutOff(a *attempt, s Span) bool {
	return c.happens(s, func(e *Event) bool { return e.Silences && e.concerns(a.nodes()...) })
}

// isRevived reports whether a replica started again after its preemption.
func (a *attempt) isRevived() bool {
	return slices.ContainsFunc(a.attempts, func(before *attempt) bool { return before.next == a && before.state() == "PREEMPTED" })
}

// wasRetired reports whether a replica was canceled for a reason: the end of the run, its time limit, or trouble on its node
// or on that of a replica that it was to succeed. A replica stays for at least a third of its limit.
func (c *judge) wasRetired(a *attempt) bool {
	lately := around(a.To, launchTime+reactionTime, rounding)
	isTroubled := func(other *attempt) bool {
		return c.happens(lately, func(e *Event) bool {
			return (e.Effect != Harmless || e.Suspect || e.Silences) && e.concerns(other.nodesDuring(lately)...)
		})
	}
	return a.To.Add(rounding+clockLag).After(c.run.LastRequest.At) || a.isNearLimit(a.To, a.job.TimeLimit*2/3) ||
		slices.ContainsFunc(c.replicas(), isTroubled) || a.isRevived() // checkService reports that
}

// missedHandover reports whether a replica has reached its time limit in an outage, in which nobody could retire it.
func (c *judge) missedHandover(a *attempt) bool {
	return a.isNearLimit(a.To, 0) && slices.ContainsFunc(c.outages(), around(a.To, reconnectTime+launchTime, 0).overlaps)
}

// missingReplicas returns the periods in which the service had fewer replicas than it should.
func (c *judge) missingReplicas() []*wait {
	var waits []*wait
	for i := range c.run.Jobs {
		j := &c.run.Jobs[i]
		for t := c.run.From.Truncate(rounding); j.isService() && t.Before(c.run.To); t = t.Add(rounding) {
			if c.runningAt(j.Account, t) >= j.Replicas {
				continue
			}
			if w := last(waits); w == nil || !w.To.Equal(t) {
				waits = append(waits, &wait{Span: Span{From: t}, job: j, symptom: ServiceDown})
			}
			last(waits).To = t.Add(rounding)
		}
	}
	return waits
}
