package query

import (
	"context"
	"strings"
	"testing"

	"muster/api"
	"muster/internal/taskset"
	"muster/job"
	"muster/sched"
	"muster/state"
)

// Explain implements service.Core from the test's diagnoses.
func (c *fakeCore) Explain(_ context.Context, id job.ID) (*sched.Explanation, bool, error) {
	v, ok := c.diagnoses[id]
	return &sched.Explanation{Diagnosis: v, Ahead: 1, Before: []sched.Before{{Job: 1, Start: 5, Nodes: 2}}, Sooner: []sched.Change{{What: "fewer", Start: 4}}}, ok, nil
}

// LikelyStart implements service.Core. Every job is likely to start just before its latest start.
func (c *fakeCore) LikelyStart(_ context.Context, _ job.ID, latest job.Time) job.Time {
	return max(0, latest-1)
}

func TestWhy(t *testing.T) {
	c := newCore(t)
	run := c.submit(t, nil)
	c.start(t, run, job.NoTask, "n1")
	array := c.submit(t, func(n *state.NewJob) {
		n.Tasks = taskset.Range(0, 3)
	})
	c.diagnoses[array] = sched.Diagnosis{Reasons: []job.PendingReason{{Reason: job.ReasonPriority, Detail: "behind"}, {Reason: job.ReasonResources, Detail: "full"}},
		Planned: 9, Nodes: []job.NodeID{2, 1}}
	var reply api.WhyReply
	if err := c.call(t, 1001, api.MethodWhy, &api.WhyRequest{Job: api.JobRef{ID: array}}, &reply); err != nil {
		t.Fatal(err)
	}
	if reply.Job != "2_[0-2]" || len(reply.Reasons) != 2 || reply.Reasons[1].Detail != "full" || reply.Nodes != "n[1-2]" || reply.Ahead != 1 ||
		reply.Blockers[0].Job != "1" || reply.Suggestions[0].Change != "fewer" {
		t.Errorf("reply %+v", reply)
	}
	reply = api.WhyReply{}
	if err := c.call(t, 1001, api.MethodWhy, &api.WhyRequest{Job: api.JobRef{ID: run}}, &reply); err != nil || reply.State != job.Running || len(reply.Reasons) > 0 {
		t.Errorf("running job: %+v, %v", reply, err)
	}
	if err := c.call(t, 1001, api.MethodWhy, &api.WhyRequest{Job: api.JobRef{ID: 99}}, &reply); err == nil || !strings.Contains(err.Error(), "Invalid job id") {
		t.Errorf("unknown job: %v", err)
	}
}

// With PrivateData=jobs, other users' jobs are not explained.
func TestWhy_HidesPrivateJobs(t *testing.T) {
	c := newCore(t)
	conf := *c.m.Snapshot().Cluster()
	conf.Policy.PrivateData = []string{"jobs"}
	c.mustApply(t, &state.Configure{Cluster: conf})
	id := c.submit(t, nil)
	c.diagnoses[id] = sched.Diagnosis{Reasons: []job.PendingReason{{Reason: job.ReasonPriority}}}
	q := &api.WhyRequest{Job: api.JobRef{ID: id}}
	if err := c.call(t, 1002, api.MethodWhy, q, &api.WhyReply{}); err == nil {
		t.Error("another user's private job was explained")
	}
	if err := c.call(t, 1001, api.MethodWhy, q, &api.WhyReply{}); err != nil {
		t.Errorf("the owner: %v", err)
	}
}

func TestReason_HetComponent(t *testing.T) {
	c := newCore(t)
	c.diagnoses[5] = sched.Diagnosis{Job: 5, Planned: 9, Reasons: []job.PendingReason{{Reason: job.ReasonResources}}}
	var r api.JobRecord
	newJobView(c, c.m.Snapshot(), 0).fillReason(&r, &job.Job{ID: 6, State: job.Pending, Het: job.Het{Leader: 5, Offset: 1}, Request: &job.Request{}})
	if r.Reason != job.ReasonResources || r.Times.Planned != 9 {
		t.Errorf("reason %v, planned for %d", r.Reason, r.Times.Planned)
	}
}
