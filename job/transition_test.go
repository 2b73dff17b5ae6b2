package job

import (
	"testing"

	"pgregory.net/rapid"
)

// inPhase returns a consistent record of an attempt that fails.
func inPhase(number uint32, phase Phase, edits ...func(*Job)) *Job {
	j := &Job{Attempt: Attempt{Number: number, Outcome: Failed}}
	if phase != PhaseQueued {
		j.Alloc = &Allocation{Nodes: []Share{{Node: 1, Released: phase == PhaseEnded}}}
	}
	if phase == PhaseRecovering {
		j.Alloc.Recovery = &Recovery{Phase: RecoveryRestarting}
	}
	for _, edit := range edits {
		edit(j)
	}
	j.Enter(phase)
	return j
}

func TestCheckTransition(t *testing.T) {
	task := func(j *Job) { j.ID, j.Array.JobID = 2, 1 }
	fenced := func(j *Job) { j.Alloc.Recovery.Fenced = true }
	requeued := func(j *Job) { j.Attempt.Ending.Action = ActionRequeue }
	holding := func(j *Job) { j.Alloc = &Allocation{Nodes: []Share{{Node: 1}}} }
	outcome := func(s State) func(*Job) { return func(j *Job) { j.Attempt.Outcome = s } }
	forged := inPhase(0, PhaseCleaning)
	forged.Flags |= Requeued
	for name, c := range map[string]struct {
		old, next *Job
		legal     bool
	}{
		"new, pending":                  {nil, inPhase(0, PhaseQueued), true},
		"new, running":                  {nil, inPhase(0, PhaseRunning), false},
		"new task, running":             {nil, inPhase(0, PhaseRunning, task), true},
		"new task, cleaning":            {nil, inPhase(0, PhaseCleaning, task), false},
		"start":                         {inPhase(0, PhaseQueued), inPhase(0, PhaseRunning), true},
		"start without allocation":      {inPhase(0, PhaseQueued), inPhase(0, PhaseRunning, func(j *Job) { j.Alloc = nil }), false},
		"end, then requeue":             {inPhase(0, PhaseEnded), inPhase(1, PhaseQueued), true},
		"requeue, same attempt":         {inPhase(0, PhaseEnded), inPhase(0, PhaseQueued), false},
		"requeue, holds nodes":          {inPhase(0, PhaseEnded), inPhase(1, PhaseQueued, holding), false},
		"requeue before the cleanup":    {inPhase(0, PhaseCleaning), inPhase(1, PhaseQueued), false},
		"attempt changes while running": {inPhase(0, PhaseRunning), inPhase(1, PhaseRunning), false},
		"restart before the fence":      {inPhase(0, PhaseRecovering), inPhase(1, PhaseRunning), false},
		"restart after the fence":       {inPhase(0, PhaseRecovering, fenced), inPhase(1, PhaseRunning), true},
		"recovery while booting":        {inPhase(0, PhaseBooting), inPhase(0, PhaseRecovering), false},
		"completing again":              {inPhase(0, PhaseEnded), inPhase(0, PhaseCleaning), false},
		"requeue while completing":      {inPhase(0, PhaseCleaning), inPhase(0, PhaseCleaning, requeued), true},
		"flag without a decision":       {inPhase(0, PhaseCleaning), forged, false},
		"node fails while completing":   {inPhase(0, PhaseCleaning), inPhase(0, PhaseCleaning, outcome(NodeFail)), true},
		"node fails after the end":      {inPhase(0, PhaseEnded), inPhase(0, PhaseEnded, outcome(NodeFail)), false},
		"end state changes":             {inPhase(0, PhaseCleaning), inPhase(0, PhaseEnded, outcome(Completed)), false},
	} {
		if err := CheckTransition(c.old, c.next); (err == nil) != c.legal {
			t.Errorf("%s: unexpected result %v", name, err)
		}
	}
}

// In any sequence of legal transitions without a fence, each attempt ends exactly once.
func TestCheckTransition_RandomWalk(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		j := inPhase(0, PhaseQueued)
		ends := uint32(0)
		for range rapid.IntRange(1, 100).Draw(t, "steps") {
			next := inPhase(j.Attempt.Number+rapid.Uint32Max(1).Draw(t, "attempt"), Phase(rapid.Uint8Max(uint8(PhaseEnded)).Draw(t, "phase")))
			if CheckTransition(j, next) != nil {
				continue
			}
			if next.State.HasEnded() && !j.State.HasEnded() {
				ends++
			}
			j = next
			if finished := j.Attempt.Number; ends != finished && !(j.State.HasEnded() && ends == finished+1) {
				t.Fatalf("%d ends after %d attempts in state %s", ends, j.Attempt.Number, j.State)
			}
		}
	})
}
