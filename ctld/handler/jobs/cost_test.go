package jobs

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/taskset"
	"muster/job"
	"muster/state"
	"muster/test/framework/handlertest"
)

// submitDirectly commits n jobs of user 1000 without the limits of the admission handler, and
// returns the ID of the first.
func submitDirectly(t *testing.T, c *handlertest.Core, n int, tasks *taskset.Set) job.ID {
	t.Helper()
	first := c.Snapshot().NextJobID()
	cmd := &state.Submit{Jobs: []state.NewJob{{Owner: job.Owner{UID: 1000}, Request: job.Request{Name: "j"}, Tasks: tasks}}}
	e := state.NewEnvelope(cmd, state.Actor{}, state.RequestID{})
	if _, err := c.Machine.Apply(c.Snapshot().Index(), &state.Entry{Commands: slices.Repeat([]state.Envelope{e}, n)}); err != nil {
		t.Fatal(err)
	}
	return first
}

// Thousands of parts of one array are canceled as one record.
func TestCancel_MergesPartsOfArray(t *testing.T) {
	c := newCore(t)
	a := submitDirectly(t, c, 1, taskset.Range(0, 1_000_000))
	var req api.CancelRequest
	for i := 990_000; i < 1_000_000; i += 2 {
		req.Jobs = append(req.Jobs, fmt.Sprintf("%d_[%d-%d]", a, i, i+1))
	}
	if err := c.Call(t, 1000, api.MethodCancel, &req, &api.CancelReply{}); err != nil {
		t.Fatal(err)
	}
	if snap := c.Snapshot(); snap.JobCount() != 2 || snap.ArrayCounts(a).Failed != 10_000 {
		t.Errorf("%d records with counts %+v, want 2 records and 10000 canceled tasks", snap.JobCount(), snap.ArrayCounts(a))
	}
}

// A queue that exceeds one command and one entry is canceled by one request.
func TestCancel_WholeQueue(t *testing.T) {
	c := newCore(t)
	submitDirectly(t, c, service.MaxTargets+100, nil)
	if err := c.Call(t, 1000, api.MethodCancel, &api.CancelRequest{Users: []string{"1000"}}, &api.CancelReply{}); err != nil {
		t.Fatal(err)
	}
	if snap := c.Snapshot(); snap.PendingCount() != 0 || snap.Index() < 4 {
		t.Errorf("%d jobs are pending after %d entries, want none after at least 4", snap.PendingCount(), snap.Index())
	}
}

// scancel --interactive gets a short ID for an array with a long index list, and can cancel by it.
func TestCancel_ListsLongIndexListBriefly(t *testing.T) {
	c := newCore(t)
	a := submitDirectly(t, c, 1, taskset.Stride(0, 1_000_000, 2))
	var reply api.CancelReply
	if err := c.Call(t, 1000, api.MethodCancel, &api.CancelRequest{Users: []string{"1000"}, List: true}, &reply); err != nil {
		t.Fatal(err)
	}
	id := reply.Jobs[0].Job
	if err := c.Call(t, 1000, api.MethodCancel, &api.CancelRequest{Jobs: []string{id}}, &api.CancelReply{}); err != nil {
		t.Fatal(err)
	}
	if state := c.Snapshot().Job(a).State; len(id) > 100 || state != job.Cancelled {
		t.Errorf("the ID has %d bytes, and the array is %s", len(id), state)
	}
}

func TestCancel_RepeatedLargeRanges(t *testing.T) {
	c := newCore(t)
	req := api.CancelRequest{Jobs: slices.Repeat([]string{"1_[0-3999999:3]"}, service.MaxTargets)}
	if err := c.Call(t, 1000, api.MethodCancel, &req, &api.CancelReply{}); err == nil || !strings.Contains(err.Error(), "4194304 steps") {
		t.Errorf("got %v, want an error that names the limit", err)
	}
}

// An unknown verb is rejected once, not echoed for every job.
func TestControl_UnknownVerb(t *testing.T) {
	c := newCore(t)
	id := submitDirectly(t, c, 1, nil)
	req := api.ControlRequest{Verb: strings.Repeat("x", 100_000), Jobs: []string{id.String(), id.String()}}
	err := c.Call(t, 1000, api.MethodControlJob, &req, &api.ChangeReply{})
	if err == nil || !strings.Contains(err.Error(), "not supported") || len(err.Error()) > service.MaxTextLen {
		t.Errorf("got %.200v, want a short error", err)
	}
}
