package views

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"muster/accounting"
	"muster/api/pages"
	"muster/ctld/read/readmodel"
	"muster/event"
	"muster/gres"
	"muster/job"
	"muster/state"
)

func TestAttention_ObeysPrivateData(t *testing.T) {
	tests := []struct {
		category, user string
		jobs, nodes    int
	}{{"usage", "alice", 1, 1}, {"jobs", "alice", 1, 1}, {"jobs", "bob", 0, 1}, {"nodes", "alice", 1, 0}}
	for _, tt := range tests {
		c := newTroubledCore(t, fmt.Sprintf("private_data = [%q]", tt.category))
		c.MustApply(t, &state.NodeUnresponsive{Nodes: []job.NodeID{c.Snapshot().NodeByName("a10").ID}, Down: true})
		got, err := describeAttention(c, nodeRequest(tt.user), c.Snapshot(), readmodel.CountJobs(c, c.Snapshot()))
		if err != nil || got.InterruptedCount != tt.jobs || len(got.Interrupted) != tt.jobs || got.DownCount != tt.nodes || len(got.Down) != tt.nodes {
			t.Errorf("%+v: got %+v, %v", tt, got, err)
		}
	}
}

func TestNodeMap_MarksOnlyFaultyGPUsAsFaulty(t *testing.T) {
	m := mustListNodes(t, newTroubledCore(t, ""), "bob", pages.NodeMapQuery{Limit: 2})
	got := fmt.Sprint(m.Nodes[0].GPUMarks, m.Nodes[1].GPUMarks, m.GPUs.Free, m.GPUs.OutOfService)
	if want := "[{out_of_service false} {out_of_service false}] [{free false} {out_of_service true}] 1 3"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestKeptGPUs_HideAndMergePrivateJobs(t *testing.T) {
	c := newTroubledCore(t, "private_data = ['jobs']")
	kept := keptGPUs{
		{party: accounting.GPUParty{Job: 1}, until: c.Now()}:         2 * gres.WholeDevice,
		{party: accounting.GPUParty{Job: 99}, until: c.Now() + 1000}: gres.WholeDevice,
	}
	if got := kept.describe(c.Snapshot(), nodeRequest("alice")); len(got) != 2 || got[0].JobID != 1 || got[0].GPUs != 2 {
		t.Errorf("the owner got %+v, want 2 GPUs for job 1 first", got)
	}
	got := kept.describe(c.Snapshot(), nodeRequest("bob"))
	if len(got) != 1 || got[0].GPUs != 3 || got[0].JobID != 0 || got[0].User+got[0].Name != "" || !got[0].StartTime.IsZero() {
		t.Errorf("another user got %+v, want only a sum of 3", got)
	}
}

func TestLeaderlessBefore_OnlyIfTheSilenceBeginsWithATerm(t *testing.T) {
	const elected job.Time = 1_000_000
	events := slices.Values([]*event.Event{{At: elected, Controller: &event.Controller{Since: elected.Add(-time.Minute)}}})
	tests := []struct {
		cause job.Cause
		after time.Duration
		want  bool
	}{
		{job.CauseNotResponding, time.Second, true},
		{job.CauseNotResponding, time.Minute, false},
		{job.CauseNotResponding, -2 * time.Minute, false},
		{job.CauseHealthCheck, 0, false},
	}
	for _, tt := range tests {
		if got := leaderlessBefore(events, &job.Incident{Cause: tt.cause, FaultAt: elected.Add(tt.after)}); (got != nil) != tt.want {
			t.Errorf("%+v: got %+v", tt, got)
		}
	}
}
