package check

import (
	"slices"
	"time"
)

// concerns reports whether the event hits one of the nodes, or the whole cluster.
func (e *Event) concerns(nodes ...string) bool { return e.Node == "" || slices.Contains(nodes, e.Node) }

// freezes reports whether the event may freeze a job whose node it hits. Only jobs that recover in place have a lease.
func (e *Event) freezes(j *Job) bool { return e.Effect == Kills || e.ExpiresLeases && j.InPlace }

// kills reports whether the event may end a job whose node it hits. A leader may give up a lease that has expired.
func (e *Event) kills(j *Job) bool { return e.freezes(j) && !e.Leaderless }

// outages returns the periods in which the whole cluster was out of reach.
func (c *judge) outages() []Span { return c.during(func(e *Event) bool { return e.ExpiresLeases }) }

// hits reports whether an attempt held the event's hardware while the event lasted. l is its launch, or nil.
func (e *Event) hits(a *attempt, l *launch) bool {
	for _, r := range a.allRecords() {
		if e.concerns(r.Nodes...) && r.span().overlaps(e.Span) && e.hitsDevices(a.job.Components[r.Component].PerNode, l) {
			return true
		}
	}
	return false
}

func (e *Event) hitsDevices(request Resources, l *launch) bool {
	if e.GPUs == nil {
		return true
	}
	if l != nil {
		for _, p := range l.processes {
			if p.Node == e.Node && p.GPUs != nil {
				return intersects(p.GPUs, e.GPUs)
			}
		}
	}
	// Nothing tells the GPU of a shard, or the GPUs on a node where the program has not run.
	return request.GPUs+request.Shards > 0
}

// Hit returns the names of the jobs that ran on an event's hardware or, if it has none, at its time.
func Hit(r *Run, e *Event) []string {
	var names []string
	for _, a := range newJudge(r).attempts {
		if slices.ContainsFunc(a.launches, func(l *launch) bool { return e.hits(a, l) }) {
			names = append(names, a.job.Name)
		}
	}
	return distinct(names)
}

// during returns the periods of the events that meet a condition.
func (c *judge) during(condition func(*Event) bool) []Span {
	var spans []Span
	for i := range c.run.Events {
		if e := &c.run.Events[i]; condition(e) {
			spans = append(spans, e.Span)
		}
	}
	return spans
}

// happens reports whether an event that meets a condition overlaps a period.
func (c *judge) happens(s Span, condition func(*Event) bool) bool {
	for i := range c.run.Events {
		if e := &c.run.Events[i]; e.overlaps(s) && condition(e) {
			return true
		}
	}
	return false
}

// delays returns the periods in which an attempt may have been held up. Any node may be one of its spares.
func (c *judge) delays(a *attempt) []Span {
	nodes := a.nodes()
	spans := c.during(func(e *Event) bool { return e.Delays && (e.concerns(nodes...) || a.job.Components[0].Spares > 0) })
	for _, e := range c.run.Events {
		// TCP doubles its pause after each lost retransmission (RFC 6298), so the last pause can be as long as the outage.
		if e.Drops && e.concerns(nodes...) && a.From.Before(e.Undone) {
			spans = append(spans, around(e.Undone, 0, e.Undone.Sub(e.From)))
		}
	}
	return spans
}

// undelayed returns how much of a period passed without an event that may hold up the attempt.
func (c *judge) undelayed(a *attempt, from, to time.Time) time.Duration {
	return Span{from, to}.without(c.delays(a))
}

// checkEvents bounds Muster's part in the length of each event, which would otherwise excuse more the longer it took.
func (c *judge) checkEvents() {
	for _, e := range c.run.Events {
		if took := e.Reported.Sub(e.From); took > healthTime {
			c.report(BrokenDevice, "", e.From, "%s of %s was reported after %v", e.Name, e.Node, took)
		}
		if took := e.To.Sub(e.Undone); took > returnTime {
			c.report(NodeOut, "", e.Undone, "after %s, the nodes returned to service in %v", e.Name, took)
		}
	}
}
