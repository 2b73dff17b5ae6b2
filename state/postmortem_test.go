package state

import (
	"testing"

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
