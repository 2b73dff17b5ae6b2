package view

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/sched/limits"
)

// drawPendingRecord returns a job with any combination of holds, at times from 0 to 5.
func drawPendingRecord(t *rapid.T) *job.Job {
	holds := []job.Hold{job.NotHeld, job.NotHeld, job.NotHeld, job.HeldByUser, job.HeldByAdmin}
	states := []job.DependState{job.DependFulfilled, job.DependFulfilled, job.DependFailed, job.DependUnfulfilled}
	j := &job.Job{
		Request:  &job.Request{},
		Priority: rapid.Uint32Range(0, 3).Draw(t, "priority"),
		Hold:     rapid.SampledFrom(holds).Draw(t, "hold"),
		AnyDep:   rapid.Bool().Draw(t, "any dependency"),
	}
	j.Times.Eligible = job.Time(rapid.IntRange(0, 5).Draw(t, "eligible"))
	j.Request.Timing.Begin = job.Time(rapid.IntRange(0, 5).Draw(t, "begin"))
	for range rapid.IntRange(0, 2).Draw(t, "dependencies") {
		j.Deps = append(j.Deps, job.Dependency{On: 1, State: rapid.SampledFrom(states).Draw(t, "state")})
	}
	if rapid.IntRange(0, 5).Draw(t, "completing") == 0 {
		j.Flags |= job.Completing
	}
	return j
}

func TestPendingJob_CachedHoldsMatchRecord(t *testing.T) {
	var held, ready int
	rapid.Check(t, func(t *rapid.T) {
		j := drawPendingRecord(t)
		p := NewPendingJob(j, NewClass(j.Request), new(NewJobInfo(j, &limits.Subject{})))
		for now := range job.Time(8) {
			want := holds(j, now)
			if isReady := now >= p.Summary.ReadyAt; isReady != (len(want) == 0) {
				t.Fatalf("ReadyAt = %d, but the holds at %d are %v; job: %+v", p.Summary.ReadyAt, now, want, j)
			}
			if got := p.Holds(now); !slices.Equal(got, want) {
				t.Fatalf("Holds(%d) = %v, want %v; job: %+v", now, got, want, j)
			}
			if len(want) > 0 {
				held++
			} else {
				ready++
			}
		}
	})
	if !testing.Short() && (held == 0 || ready == 0) { // a short run may draw only one kind
		t.Errorf("drew %d held and %d ready jobs, want some of each", held, ready)
	}
}
