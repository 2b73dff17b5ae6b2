package service_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
	"muster/test/framework/handlertest"
)

// makePrivate sets the cluster's private_data.
func makePrivate(t *testing.T, c *handlertest.Core, categories ...string) {
	cluster := *c.Snapshot().Cluster()
	cluster.Policy.Permissions.PrivateData = categories
	c.MustApply(t, &state.Configure{Cluster: cluster})
}

// responseToBob returns the encoded response and the error that bob gets. A call that would block
// ends with an error.
func responseToBob(t *testing.T, c *handlertest.Core, method string, request wire.Message) string {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var out strings.Builder
	r := &service.Request{
		Call:   api.Call{Method: method, Body: wire.Encode(nil, request)},
		Caller: api.Caller{Authority: api.AuthorityLogin, UID: 1001, User: "bob"},
		Send: func(chunk []byte) error {
			fmt.Fprintf(&out, "%q ", chunk)
			return nil
		},
	}
	for _, m := range c.Methods {
		if m.Name == method {
			err := m.Handle(ctx, unchangingCore{c}, r)
			return fmt.Sprintf("%s%#v", &out, err)
		}
	}
	t.Fatalf("method %s is not registered", method)
	return ""
}

// unchangingCore never announces a change.
type unchangingCore struct{ *handlertest.Core }

func (unchangingCore) Changed(*state.Snapshot) <-chan struct{} { return nil }

func TestPrivateData_HiddenObjectsLookMissing(t *testing.T) {
	empty := newCore(t)
	makePrivate(t, empty, "jobs", "reservations")
	busy := newCore(t)
	makePrivate(t, busy, "jobs", "reservations")
	id := busy.RunJob(t, "n1")
	if _, err := busy.Reserve(t, "create", "secret", "Users=alice", "Nodes=n2", handlertest.Tomorrow, "Duration=5"); err != nil {
		t.Fatal(err)
	}

	ids := []string{id.String(), id.String() + "+0", id.String() + ".0"}
	submit := func(edit func(*api.SubmitJob)) *api.SubmitRequest {
		req := handlertest.MinimalSubmit()
		edit(&req.Jobs[0])
		return req
	}
	type call struct {
		method  string
		request wire.Message
	}
	calls := []call{
		{api.MethodCancel.Name, &api.CancelRequest{List: true}},
		{api.MethodCancel.Name, &api.CancelRequest{Users: []string{"alice"}}},
		{api.MethodCancel.Name, &api.CancelRequest{Jobs: ids}},
		{api.MethodCancel.Name, &api.CancelRequest{Jobs: ids, Names: []string{"j"}}},
		{api.MethodUpdateJob.Name, &api.UpdateRequest{Pairs: []api.Pair{{Name: "JobId", Value: ids[0]}, {Name: "Comment", Value: "x"}}}},
		{api.MethodUpdateJob.Name, &api.UpdateRequest{Pairs: []api.Pair{{Name: "JobName", Value: "j"}, {Name: "Comment", Value: "x"}}}},
		{api.MethodComplete.Name, &api.CompleteRequest{Job: id}},
		{api.MethodRecordBroadcast.Name, &api.RecordBroadcastRequest{Job: id}},
		{api.MethodPinImage.Name, &api.PinImageRequest{Job: id}},
		{api.MethodReady.Name, &api.ReadyRequest{Job: id}},
		{api.MethodWaitJob.Name, &api.WaitRequest{Job: id, Start: true}},
		{api.MethodStep.Name, &api.StepRequest{Job: id}},
		{api.MethodStep.Name, &api.StepRequest{Job: id, Attach: true, Step: job.BatchStep}},
		{api.MethodStepEnd.Name, &api.StepEndRequest{Job: id}},
		{api.MethodStepLimit.Name, &api.StepLimitRequest{Job: id, All: true}},
		{api.MethodSubmit.Name, submit(func(j *api.SubmitJob) { j.Dependency = "afterok:" + ids[0] })},
		{api.MethodSubmit.Name, submit(func(j *api.SubmitJob) { j.Dependency = "afterany:" + ids[0] })},
		{api.MethodSubmit.Name, submit(func(j *api.SubmitJob) { j.Request.Reservation = "secret" })},
		{api.MethodAccountingChange.Name, &api.AccountingChange{Verb: "modify", Entity: "job",
			Where: []api.Pair{{Name: "jobid", Value: ids[0]}}, Set: []api.Pair{{Name: "comment", Value: "x"}}}},
	}
	for _, verb := range []string{"hold", "release", "requeue", "suspend", "notify"} {
		calls = append(calls, call{api.MethodControlJob.Name, &api.ControlRequest{Verb: verb, Jobs: []string{ids[0], "name=j"}}})
	}
	for _, x := range calls {
		if got, want := responseToBob(t, busy, x.method, x.request), responseToBob(t, empty, x.method, x.request); got != want {
			t.Errorf("%s %+v:\ngot  %s\nwant %s", x.method, x.request, got, want)
		}
	}

	var own api.CancelReply
	if err := busy.Call(t, 1000, api.MethodCancel, &api.CancelRequest{List: true}, &own); err != nil || len(own.Jobs) != 1 {
		t.Errorf("the owner lists %+v, %v; want the job", own.Jobs, err)
	}
}
