package jobs

import (
	"fmt"
	"syscall"
	"testing"

	"muster/api"
	"muster/job"
	"muster/state"
)

// A job must match every filter to be canceled.
func TestCancel_Filters(t *testing.T) {
	c := newCore(t)
	a, _ := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Request.Partitions = []string{"one"} })
	b, _ := c.Submit(t, 1000, nil)
	var reply api.CancelReply
	if err := c.Call(t, 1000, api.MethodCancel, &api.CancelRequest{Names: []string{"j"}, Partitions: []string{"one"}}, &reply); err != nil {
		t.Fatal(err)
	}
	if c.Snapshot().Job(a).State != job.Cancelled || c.Snapshot().Job(b).State != job.Pending {
		t.Errorf("states: %v %v", c.Snapshot().Job(a).State, c.Snapshot().Job(b).State)
	}
}

// A signal to another user's job is audited before it is sent, although it does not change the
// state.
func TestSignal_AuditedForOtherUsers(t *testing.T) {
	c := newCore(t)
	id := c.RunJob(t, "n1")
	for _, uid := range []uint32{1000, 0} {
		if err := c.Call(t, uid, api.MethodCancel, &api.CancelRequest{Jobs: []string{id.String()}, Signal: 10}, &api.CancelReply{}); err != nil {
			t.Fatal(err)
		}
	}
	if want := fmt.Sprintf("0: scancel --signal=10 %d | job %d Signal=>10\n", id, id); c.AuditLog() != want || len(c.Signals) != 2 {
		t.Errorf("got %q and %d signals, want %q", c.AuditLog(), len(c.Signals), want)
	}
}

func TestSignal_NamesRunningAttempt(t *testing.T) {
	c := newCore(t)
	id := c.Snapshot().NextJobID()
	c.MustApply(t, &state.Submit{Jobs: []state.NewJob{{Request: job.Request{Partitions: []string{"debug"}, Requeue: true}}}})
	c.StartOn(t, id, "n1")
	c.MustApply(t, &state.Requeue{Targets: []state.Target{{Job: id}}})
	c.MustApply(t, &state.AttemptReport{Job: id, Node: "n1", BootID: "b", Ended: true, Released: true})
	c.StartOn(t, id, "n1")
	c.MustApply(t, &state.StepCreate{Job: id, Attempt: 1,
		Step: job.Step{Overlap: true, Nodes: []job.NodeID{c.Snapshot().NodeByName("n1").ID}, Parts: []job.StepPart{{Tasks: 1}}}})
	for _, req := range []*api.CancelRequest{{Jobs: []string{id.String()}, Signal: 10}, {Jobs: []string{id.String() + ".0"}}} {
		c.Signals = nil
		if err := c.Call(t, 0, api.MethodCancel, req, &api.CancelReply{}); err != nil {
			t.Fatal(err)
		}
		if len(c.Signals) != 1 || c.Signals[0].Attempt != 1 {
			t.Errorf("scancel %v: got signals %+v, want one for attempt 1", req.Jobs, c.Signals)
		}
	}
}

func TestSignal_SentOnceDespiteRetriesAndRepeatedIDs(t *testing.T) {
	c := newCore(t)
	id := c.RunJob(t, "n1").String()
	req := &api.CancelRequest{Jobs: []string{id, id}, Signal: 10}
	if err := c.Retry(t, 1000, 1000, api.MethodCancel, req, &api.CancelReply{}); err != nil {
		t.Fatalf("a retry of a request that never arrived: %v", err)
	}
	if err := c.Retry(t, 5000, 1000, api.MethodCancel, req, &api.CancelReply{}); err == nil {
		t.Error("the second retry succeeded without knowing the outcome of the first")
	}
	if len(c.Signals) != 1 || c.AuditLog() != "" {
		t.Errorf("got signals %+v and audit log %q, want one signal", c.Signals, c.AuditLog())
	}
}

func TestSignal_StopAndContinueAreRecorded(t *testing.T) {
	c := newCore(t)
	ids := []job.ID{c.RunJob(t, "n1"), c.RunJob(t, "n2")}
	for _, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGCONT} {
		req := &api.CancelRequest{Jobs: []string{ids[0].String(), ids[1].String()}, Signal: uint8(signal)}
		if err := c.Call(t, 1000, api.MethodCancel, req, &api.CancelReply{}); err != nil {
			t.Fatal(err)
		}
		for _, id := range ids {
			if isStopped := c.Snapshot().Job(id).Flags&job.Stopped != 0; isStopped != (signal == syscall.SIGSTOP) {
				t.Errorf("job %d after signal %d: stopped is %t", id, signal, isStopped)
			}
		}
	}
}

// As in Slurm, a suspended job rejects all signals except SIGKILL.
func TestSignal_RejectedWhileSuspended(t *testing.T) {
	c := newCore(t)
	id := c.RunJob(t, "n1")
	if err := c.Call(t, 0, api.MethodControlJob, &api.ControlRequest{Verb: "suspend", Jobs: []string{id.String()}}, &api.ChangeReply{}); err != nil {
		t.Fatal(err)
	}
	for _, signal := range []uint8{10, 9} {
		var reply api.CancelReply
		if err := c.Call(t, 0, api.MethodCancel, &api.CancelRequest{Jobs: []string{id.String()}, Signal: signal}, &reply); err != nil {
			t.Fatal(err)
		}
		if refused := reply.Jobs[0].Failure == api.CodeTransition.Text(); refused != (signal == 10) || len(c.Signals) != 0 {
			t.Errorf("signal %d: %+v, %d signals were sent", signal, reply.Jobs, len(c.Signals))
		}
	}
	if s := c.Snapshot().Job(id).State; s != job.Cancelled {
		t.Errorf("the job is %v after SIGKILL", s)
	}
}
