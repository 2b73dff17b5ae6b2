package main

import (
	"fmt"

	"muster/sched/sim/measure"
	"muster/sched/sim/trace"
)

// SC15Policies returns the policies from the SC'15 paper that are reimplemented here.
func SC15Policies() []string {
	return []string{"easy", "easy-clairvoyant", "easy-sjbf", "easy-sjbf-clairvoyant"}
}

// SC15Jobs filters a trace as the SC'15 paper does. It keeps jobs that ran, fit the machine and
// have a time limit, and caps their run time at that limit.
func SC15Jobs(w *trace.Workload) []trace.Job {
	out := make([]trace.Job, 0, len(w.Jobs))
	for _, j := range w.Jobs {
		fitsMachine := j.Procs > 0 && j.Procs <= w.Procs
		if j.Run <= 0 || j.Limit <= 0 || !fitsMachine {
			continue
		}
		j.Run = min(j.Run, j.Limit)
		out = append(out, j)
	}
	return out
}

// SC15 runs one scheduler from "Improving backfilling by using machine learning to predict running
// times" (Gaussier et al., SC'15) on a whole trace. It fails for an unknown policy.
func SC15(w *trace.Workload, policy string) (measure.Summary, error) {
	e := Easy{Procs: w.Procs}
	switch policy {
	case "easy":
	case "easy-clairvoyant":
		e.Clairvoyant = true
	case "easy-sjbf":
		e.ShortestFirst = true
	case "easy-sjbf-clairvoyant":
		e.Clairvoyant = true
		e.ShortestFirst = true
	default:
		return measure.Summary{}, fmt.Errorf("unknown sc15-kth policy %q; want one of %v", policy, SC15Policies())
	}
	return measure.Summarize(e.Run(SC15Jobs(w))), nil
}
