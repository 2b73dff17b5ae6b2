package main

import (
	"testing"

	"muster/sched/sim/trace"
)

func TestApplyVariant(t *testing.T) {
	jobs := []trace.Job{
		{Submit: 1000, Run: 90, Limit: 60},
		{Submit: 1120, Run: 30, Limit: 60},
	}
	for _, c := range []struct {
		variant                          string
		lastSubmit, firstRun, firstLimit int64
	}{
		{"original", 120, 90, 60},
		{"load-80", 150, 90, 60},
		{"load-120", 100, 90, 60},
		{"7-day-limits", 120, 60, week},
	} {
		t.Run(c.variant, func(t *testing.T) {
			got := applyVariant(jobs, c.variant)
			if got[1].Submit != c.lastSubmit || got[0].Run != c.firstRun || got[0].Limit != c.firstLimit {
				t.Errorf("got %+v, want %+v", got, c)
			}
		})
	}
}

func TestApplyVariant_ShufflesWholeWeeks(t *testing.T) {
	var jobs []trace.Job
	for i := range int64(10) {
		jobs = append(jobs, trace.Job{ID: i, Submit: i*week + i})
	}
	for i, j := range applyVariant(jobs, "shuffled") {
		if want := int64(i)*week + j.ID; j.Submit != want {
			t.Errorf("job %d is submitted at %d, want %d", j.ID, j.Submit, want)
		}
		if j.ID == int64(i) {
			t.Errorf("week %d kept its place", i)
		}
	}
}
