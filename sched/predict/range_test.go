package predict

import (
	"testing"

	"muster/job"
	"muster/sched/feed"
	"muster/sched/probe"
)

func TestWaitRange(t *testing.T) {
	for _, tt := range []struct {
		name                                   string
		certain, byHistory, byLimits, min, max job.Time
	}{
		{name: "about to start", max: minute},
		{name: "tight limits", byHistory: hour, byLimits: hour, min: 30 * minute, max: 2 * hour},
		{name: "loose limits", byHistory: hour, byLimits: 16 * hour, min: 30 * minute, max: 8 * hour},
		{name: "rounded outward", byHistory: 37 * minute, byLimits: 2 * hour, min: 15 * minute, max: 3 * hour},
		{name: "a job ahead is predicted to end now", byLimits: day, max: 2 * hour},
		{name: "history is later than the limits", byHistory: day, byLimits: hour, min: 30 * minute, max: 2 * hour},
		{name: "begin time", certain: 5 * hour, byHistory: 5 * hour, byLimits: 5 * hour, min: 5 * hour, max: 5 * hour},
		{name: "begin time and a job ahead", certain: 5 * hour, byHistory: 6 * hour, byLimits: 6 * hour, min: 5 * hour, max: 8 * hour},
		{name: "years", byHistory: 701 * day, byLimits: 701 * day, min: 50 * week, max: 201 * week},
	} {
		if got, want := waitRange(tt.certain, tt.byHistory, tt.byLimits), (job.WaitRange{Min: tt.min, Max: tt.max}); got != want {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, want)
		}
	}
}

func TestLikelyWait_OnlyLatestStartBoundsIt(t *testing.T) {
	v := feed.New().Update(startFirst(t, "", []testJob{{uid: ann, limit: 80}, {uid: bob, limit: 60}}))
	wait := LikelyWait(&probe.Cache{}, v, History{ann: {30 * minute}}, origin, 2)
	for latest, want := range map[job.Time]job.WaitRange{
		0:                  {Min: 15 * minute, Max: 2 * hour},
		origin + 80*minute: {Min: 15 * minute, Max: 80 * minute},
		origin + 7*minute:  {Max: 7 * minute},
	} {
		if got := wait.Before(latest, origin); got != want {
			t.Errorf("latest start %d: got %+v, want %+v", latest, got, want)
		}
	}
}
