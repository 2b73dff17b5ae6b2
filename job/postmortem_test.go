package job

import (
	"slices"
	"testing"
)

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
		if first.Task != 3 || first.Tally.Failed != 3 || first.Tally.Victims != 1 || first.Other == nil || survivor != 2 || !isAlone {
			t.Errorf("got %+v, with survivor %d (%t)", first, survivor, isAlone)
		}
	}
	if first := FirstFailure(victim, failureOf(3, 3_600_000, false)); first.Task != 0 {
		t.Errorf("task %d, which failed an hour later, was taken for the cause", first.Task)
	}
}

func TestPostmortem_WithStep(t *testing.T) {
	failed := (*Postmortem)(nil).WithStep(&Step{ID: 1, State: Failed, Start: 10, End: 20, ExitCode: 1}, nil, failureOf(0, 19, false))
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
		if got := failed.WithStep(&c.step, nil, c.first).Step; got.ID != c.want || got.IsFollowed != c.isFollowed {
			t.Errorf("%s: got %+v", c.name, got)
		}
	}
	if p := (*Postmortem)(nil).WithStep(&Step{State: Completed}, nil, nil); p != nil {
		t.Errorf("a job without failures has the postmortem %+v", p)
	}
}

func TestPostmortem_KeepsFirstOfConsecutiveFailures(t *testing.T) {
	var p *Postmortem
	for i, c := range []struct {
		state  State
		origin int // -1 for none
	}{{Failed, -1}, {Failed, 0}, {Failed, 0}, {Completed, 0}, {Failed, -1}, {Failed, 4}} {
		at := Time(10 * i)
		p = p.WithStep(&Step{ID: StepID(i), State: c.state, Start: at, End: at + 5}, nil, nil)
		origin := -1
		if p.Origin != nil {
			origin = int(p.Origin.ID)
		}
		if origin != c.origin {
			t.Errorf("after step %d: the origin is %d, want %d", i, origin, c.origin)
		}
	}
}

func TestPostmortem_NamesLostNode(t *testing.T) {
	alloc := &Allocation{Nodes: []Share{{Node: 1, Name: "n1"}, {Node: 2, Name: "n2"}}}
	if p := (*Postmortem)(nil).WithStep(&Step{State: Cancelled, FailedNodes: []NodeID{2}}, alloc, nil); p.Step.LostNode != "n2" {
		t.Errorf("got %+v", p.Step)
	}
}

func TestFirstFailure_TellsExceptionsApart(t *testing.T) {
	disconnected, origin := failureOf(0, 10, false), failureOf(1, 20, false)
	disconnected.Finding = Finding{Signature: "python_exception", Line: "EOFError", IsDisconnect: true}
	origin.Finding = Finding{Signature: "python_exception", Line: "KeyError: 'lr'"}
	if first := FirstFailure(disconnected, origin); first.Task != 1 || first.Other == nil {
		t.Errorf("got %+v", first)
	}
}

func TestPostmortem_ForgetsOnlyTheRestartedStep(t *testing.T) {
	first, last := &FailedStep{ID: 0}, &FailedStep{ID: 1}
	for id, want := range map[StepID]Postmortem{0: {Step: last}, 1: {Step: first}, 2: {Step: last, Origin: first}} {
		if got := (&Postmortem{Step: last, Origin: first}).WithoutStep(id); *got != want {
			t.Errorf("without step %d: got step %+v and origin %+v", id, got.Step, got.Origin)
		}
	}
}

func TestCulprit_IsTheTaskThatDiffers(t *testing.T) {
	for _, c := range []struct {
		name  string
		lines []string // by task, in the order of their exits
		want  uint32
	}{
		{"one error among aborts", []string{"", "KeyError: a"}, 1},
		{"one among many", []string{"OSError: rank 0 gone", "OSError: rank 1 gone", "KeyError: a", "OSError: rank 3 gone"}, 2},
		{"no majority", []string{"OSError: gone", "KeyError: a"}, 0},
		{"three kinds", []string{"OSError: gone", "OSError: gone", "KeyError: a", "TypeError: b"}, 0},
		{"a silent one among errors", []string{"KeyError: a", "KeyError: a", ""}, 0},
	} {
		var first *Failure
		for task, line := range slices.Backward(c.lines) {
			first = FirstFailure(first, &Failure{Task: uint32(task), At: Time(task), Signal: 6, Finding: Finding{Line: line, Errors: uint32(min(len(line), 1))}, Tally: Tally{Failed: 1}})
		}
		if got := first.Culprit(); got.Task != c.want || got.Finding.IsLikely != (c.want != 0) {
			t.Errorf("%s: got %+v, want task %d", c.name, got, c.want)
		}
	}
}
