package check

import (
	"regexp"
	"slices"
	"time"
)

// checkExplanations is the part of rule 6 that muster why names the planned cause.
func (c *judge) checkExplanations() {
	for _, e := range c.run.Explanations {
		j := c.run.Job(e.Job)
		if j == nil {
			c.report(Unplanned, e.Job, time.Time{}, "the plan lacks %s, which muster why explains", e.Job)
			continue
		}
		symptom, cause := UnexplainedWait, j.WaitCause
		if e.Ended {
			symptom, cause = UnexplainedEnd, j.EndCause
		}
		if cause == "" || !regexp.MustCompile(cause).MatchString(e.Text) {
			c.report(symptom, e.Job, time.Time{}, "muster why says %q, but the cause is %q", e.Text, cause)
		}
	}
	for _, t := range c.tasks {
		j := t.job
		isExplained := func(ended bool) bool {
			return slices.ContainsFunc(c.run.Explanations, func(e Explanation) bool { return e.Job == j.Name && e.Ended == ended })
		}
		if j.WaitCause != "" && !isExplained(false) {
			c.report(UnexplainedWait, j.Name, time.Time{}, "muster why says nothing about its wait")
		}
		if a := last(t.attempts); j.EndCause != "" && a != nil && a.state() == j.State && !isExplained(true) {
			c.report(UnexplainedEnd, j.Name, time.Time{}, "muster why says nothing about its end")
		}
	}
}

func (i *Incident) belongsTo(a *attempt) bool {
	return i.Attempt == a.number && slices.ContainsFunc(a.allRecords(), func(r Record) bool { return r.ID == i.JobID })
}

// describes reports whether an incident of an attempt gives a cause, and blames the right node.
func (c *judge) describes(i Incident, a *attempt, k cause) bool {
	switch {
	case !slices.Contains(k.incident, i.Cause):
		return false
	case k.event == nil:
		return i.Node == "" && c.undelayed(a, i.At, a.lastSeen()) <= killTime
	case i.Cause == "freeze": // no node is to blame
		return i.Node == "" && k.event.From.Sub(i.At) <= clockLag
	default:
		return k.event.concerns(i.Node) && slices.Contains(a.nodes(), i.Node) && k.event.From.Sub(i.At) <= clockLag
	}
}

// hasIncident reports whether an attempt has the incident that a cause needs, if any.
func (c *judge) hasIncident(a *attempt, k cause) bool {
	return k.incident == nil || slices.ContainsFunc(c.run.Incidents, func(i Incident) bool { return i.belongsTo(a) && c.describes(i, a, k) })
}

// possibleIncidents returns the causes for which an attempt may have an incident, each once.
func (c *judge) possibleIncidents(a *attempt) []cause {
	var causes []cause
	add := func(k cause) {
		if k.incident != nil && (k.event == nil || !slices.ContainsFunc(causes, func(other cause) bool { return other.event == k.event })) {
			causes = append(causes, k)
		}
	}
	for _, s := range a.stops() {
		if s.endsAttempt && a.state() == "COMPLETED" {
			continue
		}
		for _, k := range c.causes(s) {
			add(k)
		}
		if s.endsAttempt && a.next == nil && a.job.Retries > 0 && s.failedByItself() { // the crash that is not retried
			add(cause{incident: []string{"crash"}})
		}
	}
	for i := range c.run.Events { // such a job can outlive a freeze, or the loss of a node
		if e := &c.run.Events[i]; a.job.InPlace && e.freezes(a.job) && e.hits(a, last(a.launches)) {
			add(cause{event: e, incident: e.Causes})
		}
	}
	return causes
}

// checkIncidents is the part of rule 6 that every incident has happened, once.
func (c *judge) checkIncidents() {
	type occasion struct {
		attempt *attempt
		cause   int // an index of its possibleIncidents
		node    string
	}
	seen := map[occasion]bool{}
	for _, i := range c.run.Incidents {
		index := slices.IndexFunc(c.attempts, i.belongsTo)
		if index < 0 {
			c.report(WrongIncident, "", i.At, "no record has the attempt of the incident %+v", i)
			continue
		}
		a := c.attempts[index]
		hasHappened := false
		for n, k := range c.possibleIncidents(a) {
			if o := (occasion{a, n, i.Node}); !hasHappened && !seen[o] && c.describes(i, a, k) {
				seen[o], hasHappened = true, true
			}
		}
		isTimely := !i.At.Before(a.From) && c.undelayed(a, a.To.Add(rounding), i.At) <= reactionTime
		switch {
		case hasHappened && isTimely && !i.Open:
		case i.Cause == "node_fault" && a.job.InPlace && len(a.launches) == 0:
			c.reportAttempt(BlamedRejection, a, i.At, "an incident blames %s, on which nothing ran", i.Node)
		default:
			c.reportAttempt(WrongIncident, a, i.At, "the incident %+v has no cause at its time, is repeated, or is still open", i)
		}
	}
}
