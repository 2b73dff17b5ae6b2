package admit

import (
	"runtime"
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/taskset"
	"muster/job"
	"muster/state"
)

// One short update must not give thousands of dependencies to each of many jobs.
func TestUpdate_ExcessIsBoundedPerRequest(t *testing.T) {
	c := newCore(t)
	array, _ := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Array = "0-999" })
	id, _ := c.Submit(t, 1000, nil)
	call := &updateCall{core: c, r: &service.Request{Caller: api.Caller{Authority: api.AuthorityLogin}}, excess: state.MaxExcessBytes}
	call.fields = []api.Pair{{Name: "Dependency", Value: "afterok:" + array.String() + "_[0-999]"}}
	err := call.r.InBatches(t.Context(), c, 1, func(b *service.Batch, n int) error {
		return call.updateTarget(t.Context(), b, id.String(), n, new(targetFailures))
	})
	if err == nil || !strings.Contains(err.Error(), "128 MiB") || len(c.Snapshot().Job(id).Deps) > 0 {
		t.Errorf("got %v and %d dependencies, want an error that names the limit", err, len(c.Snapshot().Job(id).Deps))
	}
}

// A long assignment that is rejected must not be parsed and echoed for thousands of jobs.
func TestUpdate_LongAssignmentForManyJobs(t *testing.T) {
	c := newCore(t)
	id, _ := c.Submit(t, 1000, nil)
	update := func(jobs int) (reply api.ChangeReply, err error) {
		pairs := []api.Pair{{Name: "JobId", Value: strings.Repeat(id.String()+",", jobs)}, {Name: "Unknown", Value: strings.Repeat("x", 100_000)}}
		err = c.Call(t, 1000, api.MethodUpdateJob, &api.UpdateRequest{Action: "update", Pairs: pairs}, &reply)
		return reply, err
	}
	reply, err := update(1)
	if err != nil || len(reply.Failures) != 1 || len(reply.Failures[0].Text) > service.MaxTextLen {
		t.Errorf("one job: got %.100v and error %v, want one short failure", reply.Failures, err)
	}
	if _, err := update(1000); err == nil || !strings.Contains(err.Error(), "16 MiB") {
		t.Errorf("1000 jobs: got %v, want an error that names the limit", err)
	}
}

func TestSubmit_TaskLookupsAreBounded(t *testing.T) {
	const groups = 256
	c := newCore(t)
	array, err := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Array = "0-999" })
	if err != nil {
		t.Fatal(err)
	}
	for i := range groups - 1 {
		hold := &state.Update{Target: state.Target{Job: array, Tasks: taskset.Of(2*i, 2*i+1)}, Hold: new(job.HeldByUser)}
		if result, _, err := c.Propose(t.Context(), state.NewEnvelope(hold, state.Actor{}, state.RequestID{})); err != nil || result.Code != state.OK {
			t.Fatalf("hold: %+v, %v", result, err)
		}
	}
	check := func(count int) error {
		deps := slices.Repeat([]job.Dependency{{Kind: job.DependAfterOK, On: array, Task: 1}}, count)
		return checkSizes(c.Snapshot(), []state.NewJob{{Deps: deps}})
	}
	if err := check(maxTaskLookups / groups); err != nil {
		t.Errorf("at the limit: %v", err)
	}
	if err := check(maxTaskLookups/groups + 1); err == nil {
		t.Error("dependencies over the limit were accepted")
	}
}

func TestUpdate_CountsJobIDsBeforeListingThem(t *testing.T) {
	c := newCore(t)
	req := &api.UpdateRequest{Action: "update", Pairs: []api.Pair{{Name: "JobId", Value: strings.Repeat("1,", 1<<20)}, {Name: "Nice", Value: "1"}}}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	err := c.Call(t, 1000, api.MethodUpdateJob, req, &api.ChangeReply{})
	runtime.ReadMemStats(&after)
	allocatedMiB := (after.TotalAlloc - before.TotalAlloc) >> 20
	if err == nil || !strings.Contains(err.Error(), "10000 jobs") || allocatedMiB > 32 {
		t.Errorf("got %v after allocating %d MiB, want an error that names the limit and at most 32 MiB", err, allocatedMiB)
	}
}
