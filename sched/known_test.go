package sched

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/sched/limits"
)

// From the time on that is known of a record nothing of its own holds the job, and
// until then something does, unless the time is not known.
func TestClearRecordsAreHeldByNothing(t *testing.T) {
	seen := map[bool]int{}
	rapid.Check(t, func(rt *rapid.T) {
		j := &job.Job{Request: &job.Request{}, Priority: rapid.Uint32Range(0, 3).Draw(rt, "priority"),
			Hold:   rapid.SampledFrom([]job.Hold{job.NotHeld, job.NotHeld, job.NotHeld, job.HeldByUser, job.HeldByAdmin}).Draw(rt, "held"),
			AnyDep: rapid.Bool().Draw(rt, "any")}
		j.Times.Eligible = job.Time(rapid.IntRange(0, 5).Draw(rt, "eligible"))
		j.Request.Timing.Begin = job.Time(rapid.IntRange(0, 5).Draw(rt, "begin"))
		for range rapid.IntRange(0, 2).Draw(rt, "dependencies") {
			j.Deps = append(j.Deps, job.Dependency{On: 1, State: rapid.SampledFrom([]job.DependState{job.DependFulfilled, job.DependFulfilled, job.DependFailed, job.DependUnfulfilled}).Draw(rt, "state")})
		}
		if rapid.IntRange(0, 5).Draw(rt, "completing") == 0 {
			j.Flags |= job.Completing
		}
		known := NewJobInfo(j, &limits.Subject{})
		for now := job.Time(0); now < 8; now++ {
			whys := own(j, now)
			if now >= known.Clear && len(whys) > 0 || now < known.Clear && known.Clear != never && len(whys) == 0 {
				rt.Fatalf("%+v is clear from %d on, and at %d held by %v", j, known.Clear, now, whys)
			}
			if w := (&PendingJob{Job: j, Info: &known}); !slices.Equal(w.own(now), whys) {
				rt.Fatalf("%+v is held by %v at %d, and by %v as far as is known", j, whys, now, w.own(now))
			}
			seen[len(whys) > 0]++
		}
	})
	if !testing.Short() && (seen[true] == 0 || seen[false] == 0) { // so few draws as then may be one-sided
		t.Errorf("the draws were one-sided: %v", seen)
	}
}
