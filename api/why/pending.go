package why

import (
	"fmt"
	"strings"

	"muster/api"
	"muster/internal/english"
	"muster/job"
)

// HeldAfterFailure is the title for a job that is held because it could not be launched.
const HeldAfterFailure = "Held because its launch or staging failed"

// summarizePending names the decisive reason of a pending job. The reasons, blockers and planned start are further
// evidence, which each display presents in its own way.
func summarizePending(r *api.WhyReply) Summary {
	p := newPrinter(r)
	s, because := p.pendingCause(r)
	s.Sentence = fmt.Sprintf("Job %s is pending%s.", r.Job, because)
	for i := range r.Reservations {
		resv := &r.Reservations[i]
		if i > 0 || !r.AwaitsReservations {
			s.Evidence = append(s.Evidence, fmt.Sprintf("It would start earlier without %s.", p.describeReservation(resv)))
		}
	}
	if !r.IsPartial {
		s.Evidence = append(s.Evidence, fmt.Sprintf("Jobs ahead of it in the queue: %d.", r.Ahead))
	}
	if len(r.Suggestions) > 0 {
		s.NextSteps = append(s.NextSteps, fmt.Sprintf("To start it sooner, change its request, for example to %s.", r.Suggestions[0].Change))
	}
	return s
}

// pendingCause returns a summary with the cause and its remedy, and the clause that states the cause.
func (p *printer) pendingCause(r *api.WhyReply) (s Summary, because string) {
	var decisive api.WhyReason
	if len(r.Reasons) > 0 {
		decisive = r.Reasons[0]
	}
	detail := ": " + english.Printable(decisive.Detail)
	if decisive.Detail == "" {
		detail = ""
	}
	summary := func(cause, title, nextStep string) Summary {
		return Summary{Cause: cause, Title: title, NextSteps: []string{nextStep}}
	}
	const wait = "Wait; it starts by itself."
	switch reason := decisive.Reason; {
	case r.Never:
		return summary("never", "Cannot start as requested", "Change it with scontrol update job "+r.Job+", or cancel it."), " and can never start" + detail
	case r.AwaitsReservations:
		s = summary("reservation", "Waiting for a reservation to end", "Wait until the reservation has ended.")
		if len(r.Reservations) == 0 {
			return s, " because it could not finish before an advance reservation"
		}
		first := &r.Reservations[0]
		if first.IsMaintenance {
			s.Cause, s.Title = "maintenance", "Waiting for maintenance to end"
		}
		if r.Planned == 0 && (first.Recurs || first.End == 0) {
			s.NextSteps = []string{"Lower its time limit, or ask an administrator for access to the reservation."}
		}
		return s, " because its time limit overlaps " + p.describeReservation(first)
	case reason == job.ReasonNone && r.IsPartial:
		return summary("unexamined", "Not yet examined", wait), detail
	case reason == job.ReasonNone:
		return summary("starting", "About to start", wait), detail
	case reason == job.ReasonJobLaunchFailure:
		return summary("launch_failed", HeldAfterFailure, "Correct what the message names, and release it with scontrol release "+r.Job+"."), detail
	case reason == job.ReasonJobHoldMaxRequeue:
		return summary("held_after_faults", "Held after node failures", "Check with muster incidents "+r.Job+" whether it breaks its nodes, and release it with scontrol release "+r.Job+"."), detail
	case reason == job.ReasonJobHeldUser:
		return summary("held", "Held", "Release it with scontrol release "+r.Job+"."), detail
	case reason == job.ReasonJobHeldAdmin:
		return summary("held", "Held by an administrator", "Ask an administrator to release it."), detail
	case reason == job.ReasonDependency:
		return summary("dependency", "Waiting for another job", "Wait, or remove the dependency with scontrol update job "+r.Job+" Dependency=."), detail
	case reason == job.ReasonBeginTime:
		return summary("begin_time", "Waiting for its begin time", "Wait, or run scontrol update job "+r.Job+" StartTime=now."), detail
	case reason == job.ReasonJobArrayTaskLimit:
		array, _, _ := strings.Cut(r.Job, "_")
		return summary("array_limit", "At the array's limit on running tasks", "Wait. To raise the array's own limit, run scontrol update job "+array+" ArrayTaskThrottle=N."), detail
	case reason == job.ReasonLicenses:
		return summary("licenses", "Waiting for licenses", wait), detail
	case reason == job.ReasonReqNodeNotAvail:
		return summary("nodes_unavailable", "Waiting for unavailable nodes", "Wait for the nodes to return, or request others."), detail
	case reason == job.ReasonResources, reason == job.ReasonPriority:
		s = summary("resources", "Waiting for resources", wait)
		if reason == job.ReasonPriority {
			s.Cause, s.Title = "priority", "Behind jobs with higher priority"
		}
		if others := nameBlockers(r); others != "" {
			return s, " because the resources that it needs are taken by " + others
		}
		return s, detail
	case reason == job.ReasonAssocBudgetLimit:
		return summary("limit", "Waiting for a budget", "Wait until it is renewed, ask for more, or use another account with scontrol update job "+r.Job+" Account=NAME. muster quota --budgets shows the balances."), detail
	case len(r.Blockers) > 0 && r.Blockers[0].Holds != "":
		return summary("limit", "Waiting for room under a limit", "Wait for the jobs that hold the limit, or ask an administrator to raise it."), detail
	case r.IsPartial:
		return summary("policy", "Blocked by "+reason.String(), "Only the full analysis can tell whether waiting will help."), detail
	}
	return summary("policy", "Blocked by "+decisive.Reason.String(), "Wait, or ask an administrator about "+decisive.Reason.String()+"."), detail
}

// nameBlockers returns a phrase such as "job 4 and 2 other jobs", or "" if there is no blocker.
func nameBlockers(r *api.WhyReply) string {
	const maxNamed = 3
	var names []string
	for _, b := range r.Blockers[:min(len(r.Blockers), maxNamed)] {
		names = append(names, "job "+b.Job)
	}
	if more := len(r.Blockers) - len(names) + int(r.MoreBlockers); more > 0 {
		names = append(names, english.Count(more, "other job"))
	}
	return english.List(names)
}

// describeReservation returns a phrase such as "maintenance reservation m, from ... until ...".
func (p *printer) describeReservation(r *api.WhyReservation) string {
	text := "reservation " + english.Printable(r.Name) + ", from " + p.date(r.Start)
	if r.IsMaintenance {
		text = "maintenance " + text
	}
	if r.Recurs {
		text = "recurring " + text
	}
	if r.End == 0 {
		return text + " with no end"
	}
	return text + " until " + p.date(r.End)
}
