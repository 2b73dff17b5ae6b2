package sched

import (
	"fmt"
	"slices"
	"strings"

	"muster/job"
)

// victimReasons names the jobs that make room on the nodes on which a job is planned.
func (x *explainer) victimReasons(v *Diagnosis) (whys []PendingReason) {
	var ending, next, exempt []job.ID
	nodes := map[int]bool{}
	for _, id := range v.Nodes {
		at, _ := x.placeOf(id)
		nodes[at] = true
		for _, h := range x.view.Nodes[at].Allocs {
			if h.Of != nil && h.Of.Cancel != nil && h.Of.Cancel.FinalState == job.Preempted {
				ending = append(ending, h.Job)
			}
		}
	}
	for _, r := range x.preemptor.running {
		switch {
		case !r.gone || r.parked || !slices.ContainsFunc(r.holds, func(h taken) bool { return nodes[h.node] }):
		case r.exempt > x.now && r.lenders == nil:
			exempt = append(exempt, r.job.ID)
		default:
			next = append(next, r.job.ID)
		}
	}
	say := func(what string, ids []job.ID) {
		if len(ids) > 0 {
			whys = append(whys, PendingReason{job.ReasonResources, "on its nodes, " + what + ": " + someJobs(ids)})
		}
	}
	say("preempted and still terminating", ending)
	say("about to be preempted", next)
	say("to be preempted once their exempt time has passed", exempt)
	return whys
}

// someJobs names the first of some jobs, each once, and counts the rest.
func someJobs(ids []job.ID) string {
	slices.Sort(ids)
	ids = slices.Compact(ids)
	var words []string
	for _, id := range ids[:min(len(ids), mostBefore)] {
		words = append(words, fmt.Sprint("job ", id))
	}
	if more := len(ids) - mostBefore; more > 0 {
		words = append(words, fmt.Sprint(more, " more"))
	}
	return strings.Join(words, ", ")
}
