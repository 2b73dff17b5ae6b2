package query

import (
	"context"
	"strings"
	"testing"

	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/internal/taskset"
	"muster/job"
	"muster/sched"
	"muster/sched/explain"
	"muster/state"
)

// Explain implements service.Core from the test's diagnoses.
func (c *fakeCore) Explain(_ context.Context, _ uint32, id job.ID) (*explain.Explanation, bool, error) {
	v, ok := c.diagnoses[id]
	return &explain.Explanation{
		Ahead:       1,
		Reasons:     v.Reasons,
		Planned:     v.Planned + 1, // the published start must win
		Unplanned:   "job 1 has no time limit",
		Blockers:    []explain.Blocker{{Job: 1, Running: true, Nodes: "n1"}},
		Suggestions: []explain.Suggestion{{Change: "fewer", Start: 4}},
	}, ok, nil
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
	if reply.Job != "2_[0-2]" || len(reply.Reasons) != 2 || reply.Reasons[1].Detail != "full" || reply.Nodes != "n[1-2]" || reply.Ahead != 1 || reply.Planned != 9 ||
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
	conf.Policy.Permissions.PrivateData = []string{"jobs"}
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

// With PrivateData=jobs, an explanation names no job of another user.
func TestWhy_HidesPrivateBlockers(t *testing.T) {
	c := newCore(t)
	conf := *c.m.Snapshot().Cluster()
	conf.Policy.Permissions.PrivateData = []string{"jobs"}
	c.mustApply(t, &state.Configure{Cluster: conf})
	c.submit(t, func(n *state.NewJob) { n.Owner = job.Owner{UID: 1002, User: "bob"} }) // job 1, the blocker
	id := c.submit(t, nil)
	c.diagnoses[id] = sched.Diagnosis{Reasons: []job.PendingReason{job.ReasonResources.With("n1 is kept for job 1")}}
	var reply api.WhyReply
	if err := c.call(t, 1001, api.MethodWhy, &api.WhyRequest{Job: api.JobRef{ID: id}}, &reply); err != nil {
		t.Fatal(err)
	}
	if len(reply.Blockers) > 0 || reply.MoreBlockers != 1 {
		t.Errorf("got blockers %+v and %d more, want only a count of 1", reply.Blockers, reply.MoreBlockers)
	}
	if text := reply.Reasons[0].Detail + "; " + reply.Unplanned; text != "n1 is kept for another job; another job has no time limit" {
		t.Errorf("got %q, want job 1 to be redacted", text)
	}
}

func TestReason_HetComponent(t *testing.T) {
	c := newCore(t)
	c.diagnoses[5] = sched.Diagnosis{Job: 5, Planned: 9, Reasons: []job.PendingReason{{Reason: job.ReasonResources}}}
	r := readmodel.NewJobs(c, c.m.Snapshot(), 0).Record(&job.Job{ID: 6, State: job.Pending, Het: job.Het{Leader: 5, Offset: 1}, Request: &job.Request{}, Owner: &job.Owner{}})
	if r.Reason != job.ReasonResources || r.Times.Planned != 9 {
		t.Errorf("reason %v, planned for %d", r.Reason, r.Times.Planned)
	}
}
