package job

import "testing"

func failureOf(task uint32, at Time, isSecondary bool) *Failure {
	f := &Failure{Task: task, At: at, ExitCode: 1, Finding: Finding{IsSecondary: isSecondary}, Tally: Tally{Tasks: 4, Failed: 1, RankSum: uint64(task)}}
	if isSecondary {
		f.Finding.Signature = "peer_lost"
		f.Tally.Victims = 1
	}
	return f
}

func TestFirstFailure_PrefersCauseInAnyOrder(t *testing.T) {
	victim, culprit, later := failureOf(0, 1000, true), failureOf(3, 3000, false), failureOf(1, 4000, false)
	for _, order := range [][]*Failure{{victim, culprit, later}, {later, victim, culprit}, {culprit, nil, later, victim}} {
		var first *Failure
		for _, f := range order {
			first = FirstFailure(first, f)
		}
		survivor, isAlone := first.Tally.Survivor()
		if first.Task != 3 || first.Tally.Failed != 3 || first.Tally.Victims != 1 || !first.Tally.IsMixed || survivor != 2 || !isAlone {
			t.Errorf("got %+v, with survivor %d (%t)", first, survivor, isAlone)
		}
	}
	if first := FirstFailure(victim, failureOf(3, 3_600_000, false)); first.Task != 0 {
		t.Errorf("task %d, which failed an hour later, was taken for the cause", first.Task)
	}
}

func TestPostmortem_WithStep(t *testing.T) {
	failed := (*Postmortem)(nil).WithStep(&Step{ID: 1, State: Failed, Start: 10, End: 20, ExitCode: 1}, failureOf(0, 19, false))
	for _, c := range []struct {
		name       string
		step       Step
		first      *Failure
		want       StepID
		isFollowed bool
	}{
		{"a later step fails", Step{ID: 2, State: Failed, Start: 21}, failureOf(0, 30, false), 2, false},
		{"a later step completes", Step{ID: 2, State: Completed, Start: 21}, nil, 1, true},
		{"a concurrent step completes", Step{ID: 0, State: Completed, Start: 5}, nil, 1, false},
		{"a concurrent step is killed", Step{ID: 0, State: Cancelled, Start: 5}, nil, 1, false},
		{"a concurrent step loses its peer", Step{ID: 0, State: Failed, Start: 5}, failureOf(0, 30, true), 1, false},
		{"a concurrent step fails by itself", Step{ID: 0, State: Failed, Start: 5}, failureOf(0, 30, false), 0, false},
	} {
		if got := failed.WithStep(&c.step, c.first).Step; got.ID != c.want || got.IsFollowed != c.isFollowed {
			t.Errorf("%s: got %+v", c.name, got)
		}
	}
	if p := (*Postmortem)(nil).WithStep(&Step{State: Completed}, nil); p != nil {
		t.Errorf("a job without failures has the postmortem %+v", p)
	}
}
