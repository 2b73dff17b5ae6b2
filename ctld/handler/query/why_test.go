package query

import (
	"context"
	"strings"
	"testing"

	"muster/api"
	"muster/internal/bitset"
	"muster/job"
	"muster/sched"
	"muster/state"
)

// Explain answers from the verdicts of the test.
func (c *core) Explain(_ context.Context, id job.ID) (*sched.Explanation, bool, error) {
	v, ok := c.verdicts[id]
	return &sched.Explanation{Diagnosis: v, Ahead: 1, Before: []sched.Before{{Job: 1, Start: 5, Nodes: 2}}, Sooner: []sched.Change{{What: "fewer", Start: 4}}}, ok, nil
}

func TestWhy(t *testing.T) {
	c := newCore(t)
	run := c.submit(t, nil)
	c.start(t, run, job.NoTask, "n1")
	array := c.submit(t, func(n *state.NewJob) {
		n.Tasks = bitset.Range(0, 3)
		n.Range = "0-2"
	})
	c.verdicts[array] = sched.Diagnosis{Reasons: []sched.PendingReason{{Reason: job.ReasonPriority, Detail: "behind"}, {Reason: job.ReasonResources, Detail: "full"}},
		Planned: 9, Nodes: []job.NodeID{2, 1}}
	var reply api.WhyReply
	if err := c.call(t, 1001, api.MethodWhy, &api.WhyRequest{Job: api.JobRef{ID: array}}, &reply); err != nil {
		t.Fatal(err)
	}
	if reply.Job != "2_[0-2]" || len(reply.Reasons) != 2 || reply.Reasons[1].Detail != "full" || reply.Nodes != "n[1-2]" || reply.Ahead != 1 ||
		reply.Before[0].Nodes != 2 || reply.Sooner[0].What != "fewer" {
		t.Errorf("reply %+v", reply)
	}
	reply = api.WhyReply{}
	if err := c.call(t, 1001, api.MethodWhy, &api.WhyRequest{Job: api.JobRef{ID: run}}, &reply); err != nil || reply.State != job.Running || len(reply.Reasons) > 0 {
		t.Errorf("of a running job: %+v, %v", reply, err)
	}
	if err := c.call(t, 1001, api.MethodWhy, &api.WhyRequest{Job: api.JobRef{ID: 99}}, &reply); err == nil || !strings.Contains(err.Error(), "Invalid job id") {
		t.Errorf("of an unknown job: %v", err)
	}
}

// Where jobs are private, others' are not explained.
func TestWhyKeepsPrivateJobs(t *testing.T) {
	c := newCore(t)
	conf := *c.m.Snapshot().Cluster()
	conf.Policy.PrivateData = []string{"jobs"}
	c.do(t, &state.Configure{Cluster: conf})
	id := c.submit(t, nil)
	c.verdicts[id] = sched.Diagnosis{Reasons: []sched.PendingReason{{Reason: job.ReasonPriority}}}
	q := &api.WhyRequest{Job: api.JobRef{ID: id}}
	if err := c.call(t, 1002, api.MethodWhy, q, &api.WhyReply{}); err == nil {
		t.Error("a stranger is told")
	}
	if err := c.call(t, 1001, api.MethodWhy, q, &api.WhyReply{}); err != nil {
		t.Errorf("the owner: %v", err)
	}
}

func TestComponentsWaitWithTheReasonOfTheirJob(t *testing.T) {
	c := newCore(t)
	c.verdicts[5] = sched.Diagnosis{Job: 5, Planned: 9, Reasons: []sched.PendingReason{{Reason: job.ReasonResources}}}
	var r api.JobRecord
	newView(c, c.m.Snapshot(), 0).reason(&r, &job.Job{ID: 6, State: job.Pending, Het: job.Het{Leader: 5, Offset: 1}, Request: &job.Request{}})
	if r.Reason != job.ReasonResources || r.Times.Planned != 9 {
		t.Errorf("reason %v, planned for %d", r.Reason, r.Times.Planned)
	}
}
