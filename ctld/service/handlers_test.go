package service_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"muster/api"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
	"muster/test/framework/handlertest"
)

// Only the owner and root may modify a job, and only root may modify the cluster.
func TestPermissions(t *testing.T) {
	c := newCore(t)
	id, err := c.Submit(t, 1000, nil)
	if err != nil {
		t.Fatal(err)
	}
	name := fmt.Sprint(id)
	var cancelled api.CancelReply
	if err := c.Call(t, 1001, api.MethodCancel, &api.CancelRequest{Jobs: []string{name}}, &cancelled); err != nil || cancelled.Jobs[0].Failure != "Access/permission denied" {
		t.Errorf("scancel by another user: %+v, %v", cancelled, err)
	}
	for _, verb := range []string{"hold", "release", "requeue", "suspend", "top"} {
		var reply api.ChangeReply
		if err := c.Call(t, 1001, api.MethodControlJob, &api.ControlRequest{Verb: verb, Jobs: []string{name}}, &reply); err != nil || len(reply.Failures) != 1 {
			t.Errorf("%s by another user: %+v, %v", verb, reply, err)
		}
	}
	for method, pair := range map[api.AnyMethod]api.Pair{
		api.MethodUpdateNode: {Name: "NodeName", Value: "n1"}, api.MethodUpdatePartition: {Name: "PartitionName", Value: "debug"}, api.MethodUpdateReservation: {Name: "ReservationName", Value: "r"},
	} {
		req := &api.UpdateRequest{Action: "update", Pairs: []api.Pair{pair, {Name: "State", Value: "DOWN"}}}
		if err := c.Call(t, 1000, method, req, &api.ChangeReply{}); err == nil || !strings.Contains(err.Error(), "Invalid user id") {
			t.Errorf("%s by a user: %v", method.Info().Name, err)
		}
	}
}

// A retry of a request that was applied gets the stored result, regardless of later state changes.
// A first try is validated against the current state.
func TestRetry_ReturnsStoredResult(t *testing.T) {
	c := newCore(t)
	id, err := c.Submit(t, 1000, nil)
	if err != nil {
		t.Fatal(err)
	}
	comment := &api.UpdateRequest{Action: "update", Pairs: []api.Pair{{Name: "JobId", Value: id.String()}, {Name: "Comment", Value: "x"}}}
	hold := &api.ControlRequest{Verb: "hold", Jobs: []string{id.String()}}
	resv := &api.UpdateRequest{Action: "create", Pairs: []api.Pair{{Name: "ReservationName", Value: "r"}, {Name: "Users", Value: "alice"},
		{Name: "Nodes", Value: "n1"}, {Name: "StartTime", Value: "1796086400"}, {Name: "Duration", Value: "5"}}}
	for _, x := range []struct {
		uid     uint32
		method  api.AnyMethod
		request wire.Message
	}{{1000, api.MethodUpdateJob, comment}, {1000, api.MethodControlJob, hold}, {0, api.MethodUpdateReservation, resv}} {
		first := newCore(t)
		if _, err := first.Submit(t, 1000, nil); err != nil {
			t.Fatal(err)
		}
		try := func(age uint64) (refused bool) {
			var reply api.ChangeReply
			err := first.Retry(t, age, x.uid, x.method, x.request, &reply)
			return err != nil || len(reply.Failures) > 0
		}
		if try(0) {
			t.Fatalf("%s: first try was rejected", x.method.Info().Name)
		}
		if x.method != api.MethodUpdateReservation {
			first.MustApply(t, &state.Terminate{FinalState: job.Cancelled, Targets: []state.Target{{Job: id}}})
		}
		if try(400) {
			t.Errorf("%s: retry of an applied request was rejected", x.method.Info().Name)
		}
		if !try(0) {
			t.Errorf("%s: first try was not validated against the current state", x.method.Info().Name)
		}
	}
	var one, two api.SubmitReply
	request := handlertest.MinimalSubmit()
	if err := c.Retry(t, 0, 1000, api.MethodSubmit, request, &one); err != nil {
		t.Fatal(err)
	}
	request.Script = []byte("no script") // would be rejected if it were validated
	if err := c.Retry(t, 400, 1000, api.MethodSubmit, request, &two); err != nil || len(two.Jobs) != 1 || two.Jobs[0] != one.Jobs[0] {
		t.Errorf("retried submit: got jobs %v, error %v; want job %d", two.Jobs, err, one.Jobs[0])
	}
}

// The response to srun may be lost in a failover. The retry must get the step that the first try
// created instead of waiting for that step's resources.
func TestRetry_ReturnsExistingStep(t *testing.T) {
	c := newCore(t)
	c.MustApply(t, &state.NodeRegister{Name: "n1", BootID: "b", Journal: "j", Address: []string{"10.0.0.1"}, Port: 7})
	id := c.RunJob(t, "n1")
	req := &api.StepRequest{Job: id, Tasks: 1, Immediate: true}
	begin := func(age uint64) (g api.Grant, err error) {
		var reply api.StepReply
		if err := c.Retry(t, age, 1000, api.MethodStep, req, &reply); err != nil {
			return g, err
		}
		return g, wire.Decode(reply.Grant, &g)
	}
	first, err := begin(0)
	if err != nil {
		t.Fatal(err)
	}
	next, err := begin(100)
	first.Expires = next.Expires
	if err != nil || !reflect.DeepEqual(first, next) {
		t.Errorf("retry: got grant %+v, error %v; want %+v", next, err, first)
	}
	if n := len(c.Snapshot().Job(id).Attempt.Steps); n != 1 {
		t.Errorf("got %d steps, want 1", n)
	}
}

// Every mutating RPC except submit leaves an audit record with its command line. Rejected requests
// leave none.
func TestChangesAreAudited(t *testing.T) {
	c := newCore(t)
	id, err := c.Submit(t, 1000, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := c.AuditLog(); got != "" {
		t.Errorf("submit left an audit record: %s", got)
	}
	var change api.ChangeReply
	mustCall := func(uid uint32, method api.AnyMethod, q, reply wire.Message) {
		t.Helper()
		if err := c.Call(t, uid, method, q, reply); err != nil {
			t.Fatalf("%s: %v", method.Info().Name, err)
		}
	}
	pair := func(name, value string) api.Pair { return api.Pair{Name: name, Value: value} }
	mustCall(0, api.MethodControlJob, &api.ControlRequest{Verb: "hold", Jobs: []string{id.String()}}, &change)
	mustCall(0, api.MethodUpdateJob, &api.UpdateRequest{Action: "update", Pairs: []api.Pair{pair("JobId", id.String()), pair("Comment", "a b")}}, &change)
	mustCall(0, api.MethodUpdateNode, &api.UpdateRequest{Action: "update", Pairs: []api.Pair{pair("NodeName", "n[1-2]"), pair("Weight", "5")}}, &change)
	mustCall(0, api.MethodUpdatePartition, &api.UpdateRequest{Action: "create", Pairs: []api.Pair{pair("PartitionName", "new"), pair("Nodes", "n1")}}, &change)
	if err := c.Call(t, 1000, api.MethodUpdateNode, &api.UpdateRequest{Action: "update", Pairs: []api.Pair{pair("NodeName", "n1"), pair("Weight", "6")}}, &change); err == nil {
		t.Error("an unprivileged user updated a node")
	}
	mustCall(1000, api.MethodCancel, &api.CancelRequest{Jobs: []string{id.String()}}, &api.CancelReply{})
	got := c.AuditLog()
	for _, want := range []string{
		fmt.Sprintf("0: scontrol hold %d | job %d Held=no>by administrator\n", id, id),
		fmt.Sprintf("0: scontrol update JobId=%d \"Comment=a b\" | job %d Comment=>a b\n", id, id),
		"0: scontrol update NodeName=n[1-2] Weight=5 | node n[1-2] Weight=",
		"0: scontrol create PartitionName=new Nodes=n1 | partition new ",
		fmt.Sprintf("1000: scancel %d | job %d JobState=PENDING>CANCELLED", id, id),
	} {
		if !strings.Contains(got, want) {
			t.Errorf("audit log lacks %q:\n%s", want, got)
		}
	}
	if n := strings.Count(got, "\n"); n != 5 {
		t.Errorf("%d records, want 5:\n%s", n, got)
	}
}

// A request ID is private to its user and method.
func TestRetry_IDOfAnotherUserOrMethodIsNewRequest(t *testing.T) {
	for _, age := range []uint64{0, 400} {
		c := newCore(t)
		var ofAlice, ofBob api.SubmitReply
		if err := c.Retry(t, 0, 1000, api.MethodSubmit, handlertest.MinimalSubmit(), &ofAlice); err != nil {
			t.Fatal(err)
		}
		if err := c.Retry(t, age, 1001, api.MethodSubmit, handlertest.MinimalSubmit(), &ofBob); err != nil {
			t.Fatal(err)
		}
		if owner := c.Snapshot().Job(ofBob.Jobs[0]).Owner.User; owner != "bob" {
			t.Errorf("age %d: bob was given a job of %s", age, owner)
		}
		hold := &api.ControlRequest{Verb: "hold", Jobs: []string{ofAlice.Jobs[0].String()}}
		if err := c.Retry(t, age, 1000, api.MethodControlJob, hold, &api.ChangeReply{}); err != nil {
			t.Fatal(err)
		}
		if !c.Snapshot().Job(ofAlice.Jobs[0]).Hold.IsHeld() {
			t.Errorf("age %d: the hold was answered with the result of the submission", age)
		}
	}
}

// A grant must describe the recorded step, whatever a retry asks for.
func TestRetry_RejectsChangedStep(t *testing.T) {
	for _, changed := range []api.StepRequest{{Dist: "arbitrary"}, {Tasks: 50, Overcommit: true, Overlap: true}} {
		for _, age := range []uint64{0, 1000} {
			c := newCore(t)
			c.MustApply(t, &state.NodeRegister{Name: "n1", BootID: "b", Journal: "j", Address: []string{"10.0.0.1"}, Port: 7})
			changed.Job = c.RunJob(t, "n1")
			if err := c.Retry(t, 0, 1000, api.MethodStep, &api.StepRequest{Job: changed.Job}, &api.StepReply{}); err != nil {
				t.Fatal(err)
			}
			if err := c.Retry(t, age, 1000, api.MethodStep, &changed, &api.StepReply{}); err == nil {
				t.Errorf("age %d: got a grant for %+v", age, changed)
			}
		}
	}
}

func TestRetry_RejectsChangedTarget(t *testing.T) {
	c := newCore(t)
	for try, wantRejected := range []bool{false, true} {
		id, err := c.Submit(t, 1000, nil)
		if err != nil {
			t.Fatal(err)
		}
		err = c.Retry(t, 400, 1000, api.MethodCancel, &api.CancelRequest{Jobs: []string{id.String()}}, &api.CancelReply{})
		isPending := c.Snapshot().IsPending(id)
		if (err != nil) != wantRejected || isPending != wantRejected {
			t.Errorf("try %d: error %v, job still pending: %t; want it rejected: %t", try, err, isPending, wantRejected)
		}
	}
}
