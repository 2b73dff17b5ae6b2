// Package survey lets the tests of the scheduler decide as a controller with a long queue does.
package survey

import (
	"muster/job"
	"muster/sched"
	"muster/sched/view"
)

// Schedule surveys the whole queue, and returns the plan of a cycle on the shortest possible shortlist, with the survey's diagnoses
// and that shortlist.
func Schedule(cache *sched.Cache, v *view.View, now job.Time, b sched.Budget) *sched.Plan {
	full := b
	full.Quick, full.Listed = false, 1
	whole := cache.Schedule(v, now, full)
	plan := cache.Schedule(v.Only(whole.Shortlist), now, b)
	plan.Shortlist = whole.Shortlist
	if !b.Quick {
		plan.Diagnoses, plan.Wake = whole.Diagnoses, whole.Wake
	}
	return plan
}
