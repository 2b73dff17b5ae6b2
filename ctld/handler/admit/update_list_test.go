package admit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
	"muster/test/framework/handlertest"
)

// submitTasks submits an array of alice with a time limit of 100 minutes, and returns its ID and that of each task.
func submitTasks(t *testing.T, c *handlertest.Core, count int) (job.ID, []string) {
	t.Helper()
	array, err := c.Submit(t, 1000, func(j *api.SubmitJob) {
		j.Array = fmt.Sprint("1-", count)
		j.Request.Timing.Limit = 100
	})
	if err != nil {
		t.Fatal(err)
	}
	var ids []string
	for i := range count {
		ids = append(ids, fmt.Sprintf("%d_%d", array, i+1))
	}
	return array, ids
}

func shortenBy10(jobs string) *api.UpdateRequest {
	return &api.UpdateRequest{Pairs: []api.Pair{{Name: "JobId", Value: jobs}, {Name: "TimeLimit", Op: "-", Value: "10"}}}
}

func countByLimit(c *handlertest.Core) map[job.Minutes]int {
	counts := map[job.Minutes]int{}
	for j := range c.Snapshot().Jobs() {
		counts[j.Request.Timing.Limit] += j.Tasks().Len()
	}
	return counts
}

func TestListOfJobs_TakesFewEntries(t *testing.T) {
	c := newCore(t)
	_, ids := submitTasks(t, c, 1000)
	before := c.Snapshot().Index()
	var reply api.ChangeReply
	err := errors.Join(
		c.Call(t, 1000, api.MethodUpdateJob, newUpdateRequest(strings.Join(ids, ","), "TimeLimit=5"), &reply),
		c.Call(t, 1000, api.MethodControlJob, &api.ControlRequest{Verb: "hold", Jobs: ids}, &reply))
	if err != nil || len(reply.Failures) > 0 {
		t.Fatal(err, reply.Failures)
	}
	if entries := c.Snapshot().Index() - before; entries > 4 {
		t.Errorf("the requests took %d entries, want at most 4", entries)
	}
	for j := range c.Snapshot().Jobs() {
		if j.Request.Timing.Limit != 5 || !j.Hold.IsHeld() {
			t.Fatalf("job %d has limit %d and hold %v", j.ID, j.Request.Timing.Limit, j.Hold)
		}
	}
}

// losingCore commits the first half of a batch, and then loses its leadership.
type losingCore struct{ *handlertest.Core }

func (c losingCore) ProposeAll(ctx context.Context, list []state.Envelope) ([]state.Result, uint64, error) {
	_, _, err := c.Core.ProposeAll(ctx, list[:len(list)/2])
	return nil, 0, errors.Join(err, api.Errorf(api.ErrUnavailable, "leadership lost"))
}

func TestUpdate_RetryAppliesRelativeChangeOnce(t *testing.T) {
	c := newCore(t)
	_, ids := submitTasks(t, c, 200)
	call := api.MethodUpdateJob.NewCall(shortenBy10(strings.Join(ids, ",")))
	call.RequestID = [16]byte{1}
	var reply api.ChangeReply
	handle := service.Unary(api.MethodUpdateJob, updateJob).Handle
	for try, core := range []service.Core{losingCore{c}, losingCore{c}, c, c} {
		call.AgeMS = uint64(try)
		r := &service.Request{Call: *call, Caller: api.Caller{User: "root", Authority: api.AuthorityLogin}, Send: func(b []byte) error { return wire.Decode(b, &reply) }}
		err := handle(t.Context(), core, r)
		want := []int{100, 150, 200, 200}[try]
		if got := countByLimit(c); (err != nil) != (try < 2) || got[90] != want || got[100] != 200-want || len(reply.Failures) > 0 {
			t.Fatalf("try %d: error %v, failures %v, tasks by limit %v; want %d with 90", try, err, reply.Failures, got, want)
		}
	}
}

func TestUpdate_JobNamedTwiceIsUpdatedTwice(t *testing.T) {
	c := newCore(t)
	array, ids := submitTasks(t, c, 4)
	list := strings.Join([]string{ids[0], ids[1], ids[0], "999", array.String(), "998"}, ",")
	var reply api.ChangeReply
	if err := c.Call(t, 1000, api.MethodUpdateJob, shortenBy10(list), &reply); err != nil {
		t.Fatal(err)
	}
	if got := countByLimit(c); got[70] != 1 || got[80] != 1 || got[90] != 2 {
		t.Errorf("tasks by limit: %v, want one with 70, one with 80 and two with 90", got)
	}
	if f := reply.Failures; len(f) != 2 || f[0].Target != "999" || f[1].Target != "998" {
		t.Errorf("got failures %v, want those of 999 and 998", f)
	}
}

func TestUpdate_ListCannotExceedSubmitLimit(t *testing.T) {
	c := newAccountingCore(t)
	for _, line := range []string{"add qos small maxsubmitjobsperuser=3", "modify user alice set qos=normal,small"} {
		if _, err := c.Sacctmgr(t, 0, line); err != nil {
			t.Fatal(err)
		}
	}
	_, ids := submitTasks(t, c, 10)
	var reply api.ChangeReply
	if err := c.Call(t, 1000, api.MethodUpdateJob, newUpdateRequest(strings.Join(ids, ","), "QOS=small"), &reply); err != nil {
		t.Fatal(err)
	}
	moved := slices.DeleteFunc(slices.Collect(c.Snapshot().Jobs()), func(j *job.Job) bool { return j.QOS != "small" })
	if len(moved) != 3 || len(reply.Failures) != 7 {
		t.Errorf("%d jobs were moved, with failures %v; want 3, and 7 failures", len(moved), reply.Failures)
	}
}

func TestSubmit_NamesLimitOfArrayIndex(t *testing.T) {
	c := newCore(t)
	limit := c.Snapshot().Cluster().Limits.MaxArraySize
	for array, hint := range map[string]string{
		fmt.Sprint("0-", limit): fmt.Sprintf("array indices must be below %d (limits.max_array_size)", limit),
		"3-1":                   "",
	} {
		_, err := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Array = array })
		if e, ok := errors.AsType[*api.Error](err); !ok || e.Text != "Invalid job array specification" || e.Hint != hint {
			t.Errorf("%s: got %#v, want the hint %q", array, err, hint)
		}
	}
}
