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
