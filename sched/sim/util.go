package sim

import (
	"math/rand"

	"muster/job"
	"muster/sched"
	"muster/state"
)

// stepsPerCycle is the work budget of one scheduling cycle, the same as in a controller.
const stepsPerCycle = 2_000_000

// Budget returns the budget that a controller gives each scheduling cycle.
func Budget() sched.Budget {
	return sched.Budget{Steps: stepsPerCycle, Planned: state.MaxPromises}
}

// Shuffle permutes the gaps between submissions. The order of the tasks and the overall arrival
// rate stay the same.
func Shuffle(list []Task, seed int64) {
	if len(list) == 0 {
		return
	}
	gaps := make([]job.Time, len(list)-1)
	for i := range gaps {
		gaps[i] = list[i+1].At - list[i].At
	}
	rand.New(rand.NewSource(seed)).Shuffle(len(gaps), func(a, b int) { gaps[a], gaps[b] = gaps[b], gaps[a] })
	for i, gap := range gaps {
		list[i+1].At = list[i].At + gap
	}
}

// FirstSubmit returns the earliest submit time of all attempts, or 0 if there are none.
func (r *Result) FirstSubmit() job.Time {
	first := job.Time(0)
	for i := range r.Spans {
		if t := r.Spans[i].Submit; first == 0 || t < first {
			first = t
		}
	}
	return first
}
