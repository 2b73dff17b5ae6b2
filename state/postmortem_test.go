package state

import (
	"testing"
	"time"

	"muster/job"
)

func TestPostmortem_BlamesLostNodeOnlyIfItEndedTheStep(t *testing.T) {
	alloc := &job.Allocation{Nodes: []job.Share{{Node: 2, Name: "n2"}}}
	for _, c := range []struct {
		name   string
		action job.NodeFailAction
		state  job.State
		first  *job.Failure
		want   string
	}{
		{"killed", job.NodeFailContinue, job.Cancelled, nil, "n2"},
		{"lost its peer", job.NodeFailContinue, job.Failed, &job.Failure{ExitCode: 1, Finding: job.Finding{IsDisconnect: true}}, "n2"},
		{"own error", job.NodeFailContinue, job.Failed, &job.Failure{ExitCode: 3}, ""},
		{"own time limit", job.NodeFailContinue, job.Timeout, nil, ""},
		{"out of memory", job.NodeFailContinue, job.OutOfMemory, nil, ""},
		{"not meant to continue", job.NodeFailRestartStep, job.Failed, &job.Failure{ExitCode: 3}, "n2"},
	} {
		r := &jobRow{Job: job.Job{State: job.Running, Request: &job.Request{}, Alloc: alloc}}
		r.Request.Recovery.OnNodeFail = c.action
		r.noteStepEnd(&job.Step{State: c.state, FailedNodes: []job.NodeID{2}}, alloc, c.first)
		if got := r.Attempt.Postmortem.Step.LostNode; got != c.want {
			t.Errorf("%s: the lost node is %q, want %q", c.name, got, c.want)
		}
	}
}

func TestAttemptReport_AddsUpTheProfilesOfAllNodes(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1", "n2")
	for _, node := range []string{"n1", "n2"} {
		h.now = h.now.Add(24 * time.Hour)
		profile := job.NewProfile(h.now, job.ProfilePoint{Seconds: 10, CPUHundredths: 300})
		h.must(&AttemptReport{Job: id, Node: node, Ended: node == "n1", Released: true, At: h.now, Profile: profile})
	}
	var cpu uint64
	for _, point := range h.job(id).Alloc.Profile.Points() {
		cpu += point.CPUHundredths
	}
	if cpu != 600 {
		t.Errorf("the profile has %d hundredths of a CPU second, want 600", cpu)
	}
}

func TestPostmortem_MergesTheComponentsOfAStep(t *testing.T) {
	exception := func(line string) job.Finding { return job.Finding{IsException: true, Line: line} }
	for name, tt := range map[string]struct {
		second      job.Failure // the first component's task 4 fails at 5000 with status 3
		task, alike uint32
	}{
		"alike":               {job.Failure{At: 6000, ExitCode: 3, Finding: exception("E1: rank 9 lacks 'b'")}, 4, 1},
		"alike and earlier":   {job.Failure{At: 4000, ExitCode: 3, Finding: exception("E1: rank 9 lacks 'b'")}, 9, 1},
		"other exception":     {job.Failure{At: 6000, ExitCode: 3, Finding: exception("E2: rank 9 lacks 'b'")}, 4, 0},
		"other status":        {job.Failure{At: 4000, ExitCode: 2, Finding: exception("E1: rank 9 lacks 'b'")}, 9, 0},
		"simultaneous":        {job.Failure{At: 5000, ExitCode: 1}, 4, 0},
		"secondary":           {job.Failure{At: 4000, ExitCode: 1, Finding: job.Finding{IsSecondary: true}}, 4, 0},
		"disconnected":        {job.Failure{At: 4000, ExitCode: 1, Finding: job.Finding{IsDisconnect: true}}, 4, 0},
		"stopped":             {job.Failure{At: 4000, ExitCode: 1, IsStopped: true}, 4, 0},
		"out of memory":       {job.Failure{At: 65_000, Signal: job.OOMSignal}, 9, 0},
		"out of memory later": {job.Failure{At: 65_001, Signal: job.OOMSignal}, 4, 0},
		"two kinds": {job.Failure{At: 6000, ExitCode: 1,
			Other: &job.OtherFailure{Task: 8, At: 7000, ExitCode: 3, Alike: 2, Finding: exception("E1: rank 8 lacks 'c'")}}, 4, 3},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t)
			ids := h.submitHet(2)
			h.startHetOnTwoNodes(ids)
			h.must(&StepCreate{Job: ids[0], Step: stepOn(h, "n1", 1)})
			h.must(&StepCreate{Job: ids[1], Step: stepOn(h, "n2", 1), KeepID: true})
			tt.second.Task = 9
			for i, f := range []job.Failure{{Task: 4, At: 5000, ExitCode: 3, Finding: exception("E1: rank 4 lacks 'a'")}, tt.second} {
				f.Node = h.job(ids[i]).Alloc.Nodes[0].Name
				f.Tally = job.Tally{Tasks: 10, Failed: 2, Victims: 1, RankSum: uint64(f.Task)}
				h.must(&StepEnd{Job: ids[i], ExitCode: f.ExitCode, Signal: f.Signal, At: h.now, Failure: &f})
			}
			step := h.job(ids[0]).Attempt.Postmortem.Step
			wantEqual(t, "status", step.Status, 3)
			wantEqual(t, "first task", step.First.Task, tt.task)
			wantEqual(t, "alike", step.First.Alike, tt.alike)
			wantEqual(t, "has another kind", step.First.Other != nil, tt.alike != 1)
			wantEqual(t, "tally", step.First.Tally, job.Tally{Tasks: 10, Failed: 4, Victims: 2, RankSum: 13})
		})
	}
}

func TestPostmortem_ForgetsARestartedStep(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.startWithSpare()
	h.applyRecoveryEvent(id, "step:n2")
	h.applyRecoveryEvent(id, "step-fails")
	step := stepOn(h, "n2", 1)
	step.AutoResume = true
	h.must(&StepCreate{Job: id, Step: step})
	h.applyRecoveryEvent(id, "expires:n2")
	h.must(&StepEnd{Job: id, Step: 1, At: h.now})
	lost := h.job(id).Attempt.Postmortem.Step
	wantEqual(t, "lost step", []any{lost.State, lost.LostNode, lost.Status}, []any{job.NodeFail, "n2", uint32(137)})
	h.applyRecoveryEvent(id, "replace:n2>n3")
	step = stepOn(h, "n3", 1)
	step.IsRestart, step.Interrupted = true, 1
	h.must(&StepCreate{Job: id, Step: step})
	h.must(&StepEnd{Job: id, Step: 2, At: h.now})
	if p := h.job(id).Attempt.Postmortem; p.Step.ID != 0 || !p.Step.IsFollowed || p.Origin != nil {
		t.Errorf("got step %+v and origin %+v, want only step 0", p.Step, p.Origin)
	}
}

func TestPostmortem_SurvivingStepKeepsItsOwnError(t *testing.T) {
	for want, first := range map[string]*job.Failure{"": {ExitCode: 3}, "n2": {ExitCode: 3, IsStopped: true}} {
		h := newRecoveryHarness(t)
		id := h.startForIncidents(onNodeFail(job.NodeFailContinue), "n1", "n2")
		h.applyRecoveryEvent(id, "step:n2")
		h.applyRecoveryEvent(id, "expires:n2")
		h.must(&StepEnd{Job: id, ExitCode: 3, At: h.now, Failure: first})
		wantEqual(t, "lost node", h.job(id).Attempt.Postmortem.Step.LostNode, want)
	}
}
