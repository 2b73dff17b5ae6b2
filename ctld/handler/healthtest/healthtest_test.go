package healthtest

import (
	"errors"
	"fmt"
	"testing"

	"muster/api"
	"muster/ctld/handler/admit"
	"muster/health"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
	"muster/test/framework/handlertest"
)

const nodesConfig = `
name = "test"
[[controller]]
name = "c1"
[[node]]
names = "n[1-8]"
cpus = 4
memory = 4000
[[partition]]
name = "debug"
nodes = "n[1-5]"
default = true
[[partition]]
name = "other"
nodes = "n[6-7]"
[[partition]]
name = "short"
nodes = "n[1,8]"
max_time = 5
`

const testsConfig = `
[[health.test]]
name = "net"
program = "/bin/true"
pair = true
[[health.test]]
name = "disk"
program = "/bin/true"
nodes = "n1"
`

func newCore(t *testing.T) *handlertest.Core {
	return handlertest.NewFromConfig(t, nodesConfig+testsConfig, Methods(), admit.Methods())
}

func TestPlan(t *testing.T) {
	c := newCore(t)
	c.MustApply(t, &state.UpdateNodes{Names: []string{"n1", "n3"}, State: "DRAIN", Reason: new("new rack")})
	fault := health.Finding{Check: health.CheckIBDown, Severity: health.SeverityBroken, Summary: "port down"}
	c.MustApply(t, &state.HealthReport{Node: "n2", Report: health.Report{Seq: 1, Active: []health.Finding{fault}}})
	c.RunJob(t, "n4")

	var reply api.TestPlanReply
	if err := c.Call(t, 0, api.MethodTestPlan, &api.TestPlanRequest{Nodes: "n[1-2,6-8]"}, &reply); err != nil {
		t.Fatal(err)
	}
	const want = "[{net true [{[n1] [n5 n4]} {[n6 n7] []}] [{n2 it is out of service: port down } " +
		"{n8 none of its partitions admits the job: requests 10 minutes; partition short allows 5 minutes }]} {disk false [{[n1] []}] []}]"
	if got := fmt.Sprint(reply.Tests); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestPlan_DefaultsToTheBuiltinTest(t *testing.T) {
	c := handlertest.NewFromConfig(t, nodesConfig, Methods())
	var reply api.TestPlanReply
	if err := c.Call(t, 0, api.MethodTestPlan, &api.TestPlanRequest{Nodes: "n1"}, &reply); err != nil || len(reply.Tests) != len(health.Builtins) {
		t.Fatalf("got %+v, %v; want every built-in check", reply, err)
	}
	for _, plan := range reply.Tests {
		if health.Builtin(plan.Name).UsesGPUs() && (len(plan.Unable) != 1 || plan.Unable[0].Verdict != health.VerdictSkipped) {
			t.Errorf("got %+v, want a node without GPUs to be skipped", plan)
		}
	}
}

func TestRefusals(t *testing.T) {
	c := newCore(t)
	ordinary := c.RunJob(t, "n5")
	submit := func(test, suspect string, nodes ...string) wire.Message {
		return &api.TestSubmitRequest{Test: test, Nodes: nodes, Suspect: suspect}
	}
	for _, tc := range []struct {
		name    string
		uid     uint32
		method  api.AnyMethod
		request wire.Message
		want    api.ErrorKind
	}{
		{"user plans", 1000, api.MethodTestPlan, &api.TestPlanRequest{Nodes: "n1"}, api.ErrDenied},
		{"user submits", 1000, api.MethodTestSubmit, submit("disk", "", "n1"), api.ErrDenied},
		{"user watches", 1000, api.MethodTestStatus, &api.TestStatusRequest{}, api.ErrDenied},
		{"unknown node", 0, api.MethodTestPlan, &api.TestPlanRequest{Nodes: "n9"}, api.ErrNotFound},
		{"unknown test", 0, api.MethodTestPlan, &api.TestPlanRequest{Nodes: "n1", Tests: []string{"gpu"}}, api.ErrNotFound},
		{"test of other nodes", 0, api.MethodTestPlan, &api.TestPlanRequest{Nodes: "n2", Tests: []string{"disk"}}, api.ErrState},
		{"half a pair", 0, api.MethodTestSubmit, submit("net", "", "n1"), api.ErrState},
		{"same node twice", 0, api.MethodTestSubmit, submit("net", "", "n1", "n1"), api.ErrState},
		{"two partitions", 0, api.MethodTestSubmit, submit("net", "", "n1", "n6"), api.ErrState},
		{"suspect outside the pair", 0, api.MethodTestSubmit, submit("net", "n3", "n1", "n2"), api.ErrState},
		{"ordinary job", 0, api.MethodTestStatus, &api.TestStatusRequest{Jobs: []job.ID{ordinary}}, api.ErrInvalid},
		{"unknown job", 0, api.MethodTestStatus, &api.TestStatusRequest{Jobs: []job.ID{99}}, api.ErrNotFound},
	} {
		var apiErr *api.Error
		if err := c.Call(t, tc.uid, tc.method, tc.request, &api.SubmitReply{}); !errors.As(err, &apiErr) || apiErr.Kind != tc.want {
			t.Errorf("%s: got %v, want an error of kind %d", tc.name, err, tc.want)
		}
	}
}

func TestSubmit_RetryCreatesOneJob(t *testing.T) {
	c := newCore(t)
	for age := range uint64(2) {
		var reply api.SubmitReply
		if err := c.Retry(t, age, 0, api.MethodTestSubmit, &api.TestSubmitRequest{Test: "disk", Nodes: []string{"n1"}}, &reply); err != nil || reply.Jobs[0] != 1 {
			t.Fatalf("got jobs %v, %v, want job 1", reply.Jobs, err)
		}
	}
}

func TestUsersCannotForgeTests(t *testing.T) {
	c := newCore(t)
	id, err := c.Submit(t, 1000, func(j *api.SubmitJob) {
		j.Request.HealthTest = &job.HealthTest{Name: "disk", Trigger: job.TriggerRequest, Suspect: "n1"}
	})
	if err != nil {
		t.Fatal(err)
	}
	if test := c.Snapshot().Job(id).Request.HealthTest; test != nil {
		t.Errorf("a user's job is the health test %+v", test)
	}

	var submitted api.SubmitReply
	if err := c.Call(t, 0, api.MethodTestSubmit, &api.TestSubmitRequest{Test: "disk", Nodes: []string{"n1"}}, &submitted); err != nil {
		t.Fatal(err)
	}
	id = submitted.Jobs[0]
	var reply api.ChangeReply
	update := &api.UpdateRequest{Action: "update", Pairs: []api.Pair{{Name: "JobId", Value: id.String()}, {Name: "ReqNodeList", Value: "n2"}}}
	err = c.Call(t, 0, api.MethodUpdateJob, update, &reply)
	if nodes := c.Snapshot().Job(id).Request.Placement.Nodes; nodes[0] != "n1" || err == nil && len(reply.Failures) == 0 {
		t.Errorf("the test job has nodes %v after an update with the outcome %v, %v; want a refusal", nodes, reply.Failures, err)
	}
}
