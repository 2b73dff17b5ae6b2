package admit

import (
	"slices"
	"testing"

	"muster/accounting"
	"muster/api"
	"muster/internal/taskset"
	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/state"
	"muster/test/framework/handlertest"
)

const minute = job.Time(60_000)

// control runs an scontrol verb and returns the failure, or "" on success.
func control(t *testing.T, c *handlertest.Core, uid uint32, verb, id string) string {
	t.Helper()
	var reply api.ChangeReply
	if err := c.Call(t, uid, api.MethodControlJob, &api.ControlRequest{Verb: verb, Jobs: []string{id}}, &reply); err != nil {
		t.Fatal(err)
	}
	if len(reply.Failures) == 0 {
		return ""
	}
	return reply.Failures[0].Text
}

func mustSucceed(t *testing.T, failure string) {
	t.Helper()
	if failure != "" {
		t.Fatal(failure)
	}
}

// planStarts returns the commands of one scheduling cycle.
func planStarts(c *handlertest.Core) []state.Command {
	snap := c.Snapshot()
	return feed.Commands(sched.Schedule(feed.New().Update(snap), c.Time, sched.Budget{}), snap)
}

func startJobs(t *testing.T, c *handlertest.Core) {
	t.Helper()
	for _, cmd := range planStarts(c) {
		c.MustApply(t, cmd)
	}
}

// passTime advances the clock in steps that are too short to count as an outage.
func passTime(t *testing.T, c *handlertest.Core, d job.Time) {
	t.Helper()
	for end := c.Time + d; c.Time < end; {
		c.Time += 999
		c.MustApply(t, &state.Tick{})
	}
}

func submitArray(t *testing.T, c *handlertest.Core) job.ID {
	t.Helper()
	return submitAsOwner(t, c, func(j *api.SubmitJob) {
		j.Array = "0-1"
		j.Request.Timing.Limit = 60
	})
}

func taskOf(c *handlertest.Core, array job.ID, task int) *job.Job {
	for j := range c.Snapshot().TaskRecords(array, taskset.Of(task)) {
		return j
	}
	return nil
}

// staleCore shows handlers an earlier state, as if a command were committed while they run.
type staleCore struct {
	*handlertest.Core
	snap *state.Snapshot
}

func (c staleCore) Snapshot() *state.Snapshot { return c.snap }

func TestUpdate_RacingWithStartKeepsTerms(t *testing.T) {
	for field, isAccepted := range map[string]bool{"WCKey=other": false, "WorkDir=/": false, "Priority=1": false, "Comment=late": true} {
		c := newCore(t)
		id := submitAsOwner(t, c, func(j *api.SubmitJob) { j.Request.Partitions = []string{"debug", "one"} })
		stale := staleCore{c, c.Snapshot()}
		startJobs(t, c)
		var reply api.ChangeReply
		if err := c.CallOn(t, stale, 1000, api.MethodUpdateJob, newUpdateRequest(id.String(), field), &reply); err != nil {
			t.Fatal(err)
		}
		if isAccepted != (len(reply.Failures) == 0) {
			t.Errorf("%s: got failures %v, want accepted=%t", field, reply.Failures, isAccepted)
		}
		if got := c.Snapshot().Job(id).Request.Partitions; len(got) != 2 {
			t.Errorf("%s: the running job has the partitions %v", field, got)
		}
	}
}

func TestStart_IsRefusedAfterUpdate(t *testing.T) {
	c := newCore(t)
	id := submitAsOwner(t, c, nil)
	planned := planStarts(c)
	mustSucceed(t, updateAsOwner(t, c, id.String(), "Requeue=0"))
	result, _, err := c.Propose(t.Context(), state.NewEnvelope(planned[0], state.Actor{}, state.RequestID{}))
	if err != nil || result.Code != state.NoLongerFits {
		t.Fatalf("got %+v, %v; want NoLongerFits", result, err)
	}
	startJobs(t, c)
	if got := c.Snapshot().Job(id).State; got != job.Running {
		t.Errorf("the job is %s after the next cycle", got)
	}
}

func TestUpdate_ArrayTimeLimitRaisesNoRunningTask(t *testing.T) {
	for task := range 2 {
		c := newCore(t)
		id := submitArray(t, c)
		startJobs(t, c)
		mustSucceed(t, updateAsOwner(t, c, id.String()+[]string{"_0", "_1"}[task], "TimeLimit=5"))
		if failure := updateAsOwner(t, c, id.String(), "TimeLimit=30"); failure != api.CodeDenied.Text() {
			t.Errorf("task %d: got %q, want %q", task, failure, api.CodeDenied.Text())
		}
		if short, long := taskOf(c, id, task).Times.Limit, taskOf(c, id, 1-task).Times.Limit; short != 5 || long != 30 {
			t.Errorf("task %d: the limits are %d and %d, want 5 and 30", task, short, long)
		}
	}
}

func TestUpdate_RepeatedZeroTimeLimitKeepsEnd(t *testing.T) {
	c := newCore(t)
	id := c.RunJob(t, "n1")
	mustSucceed(t, updateAsOwner(t, c, id.String(), "TimeLimit=0"))
	want := c.Snapshot().Job(id).Times.LimitEnd
	passTime(t, c, minute)
	mustSucceed(t, updateAsOwner(t, c, id.String(), "TimeLimit=0"))
	if got := c.Snapshot().Job(id).Times.LimitEnd; got != want {
		t.Errorf("the end moved by %d ms", got-want)
	}
}

func TestUpdate_ReleasedLicensesStayInAccounting(t *testing.T) {
	c := newCore(t)
	id := submitAsOwner(t, c, func(j *api.SubmitJob) { j.Request.Licenses = "foo:2" })
	startJobs(t, c)
	passTime(t, c, minute)
	for range 2 {
		mustSucceed(t, updateAsOwner(t, c, id.String(), "Licenses="))
	}
	var records []*job.Job
	for _, j := range c.Snapshot().OutboxJobs(0) {
		records = append(records, j)
	}
	if len(records) != 1 || len(records[0].Alloc.Licenses) != 1 || records[0].Times.End-records[0].Times.Start < minute {
		t.Errorf("got records %+v, want one for the minute with licenses", records)
	}
}

func TestUpdate_ArrayPriorityKeepsOperatorHold(t *testing.T) {
	for task := range 2 {
		c := newCore(t)
		id := submitArray(t, c)
		for _, verb := range []string{"hold", "release"} { // gives the other task a record of its own
			mustSucceed(t, control(t, c, 1000, verb, id.String()+[]string{"_1", "_0"}[task]))
		}
		mustSucceed(t, control(t, c, 0, "hold", id.String()+[]string{"_0", "_1"}[task]))
		mustSucceed(t, updateAsOwner(t, c, id.String(), "Priority=0"))
		if held, other := taskOf(c, id, task).Hold, taskOf(c, id, 1-task).Hold; held != job.HeldByAdmin || other != job.HeldByUser {
			t.Errorf("task %d: the holds are %d and %d, want the operator's and the user's", task, held, other)
		}
	}
}

func TestSuspend_OnlyOperatorStopsTimeLimit(t *testing.T) {
	for uid, wantGain := range map[uint32]bool{0: true, 1000: false} {
		c := newCore(t)
		id := c.RunJob(t, "n1")
		before := c.Snapshot().Job(id).Times.LimitEnd
		mustSucceed(t, control(t, c, uid, "suspend", id.String()))
		passTime(t, c, 2*minute)
		if expires := len(slices.Collect(c.Snapshot().EndingBefore(before+1))) > 0; expires == wantGain {
			t.Errorf("user %d: the suspended job can time out: %t", uid, expires)
		}
		mustSucceed(t, control(t, c, uid, "resume", id.String()))
		mustSucceed(t, updateAsOwner(t, c, id.String(), "TimeLimit=10"))
		if gain := c.Snapshot().Job(id).Times.LimitEnd - before; wantGain != (gain > 0) {
			t.Errorf("user %d: the end moved by %d ms", uid, gain)
		}
	}
}

func TestSuspend_OwnerCannotUndoOthers(t *testing.T) {
	for _, preempt := range []bool{false, true} {
		c := newCore(t)
		id := c.RunJob(t, "n1")
		c.MustApply(t, &state.Suspend{Targets: []state.Target{{Job: id}}, Preempt: preempt})
		mustSucceed(t, control(t, c, 1000, "suspend", id.String()))
		if failure := control(t, c, 1000, "resume", id.String()); failure != api.CodeDenied.Text() {
			t.Errorf("preempt=%t: got %q, want %q", preempt, failure, api.CodeDenied.Text())
		}
		if j := c.Snapshot().Job(id); j.State != job.Suspended || j.Alloc.AdminSuspended {
			t.Errorf("preempt=%t: the job is %s with %+v", preempt, j.State, j.Alloc)
		}
	}
}

func TestUpdate_OnlyOwnerRedirectsFiles(t *testing.T) {
	const operator = 1001
	c := newCore(t)
	c.SetAdminLevel(t, "bob", accounting.Operator)
	id := submitAsOwner(t, c, func(j *api.SubmitJob) { j.Request.Batch.Stdout = "%x.out" }).String()
	update := func(uid uint32, field string) bool {
		var reply api.ChangeReply
		if err := c.Call(t, uid, api.MethodUpdateJob, newUpdateRequest(id, field), &reply); err != nil {
			t.Fatal(err)
		}
		return len(reply.Failures) == 0
	}
	for _, field := range []string{"JobName=../x", "WorkDir=/x", "StdIn=/x", "StdErr=/x", "StdOut=/x"} {
		if update(operator, field) {
			t.Errorf("an operator set %s", field)
		}
		if !update(0, field+"y") || !update(1000, field) {
			t.Errorf("root or the owner cannot set %s", field)
		}
	}
	if update(operator, "JobName=other") {
		t.Error("an operator changed the name, from which a script can build paths")
	}
}

func TestUpdate_DoesNotUndoConcurrentUpdate(t *testing.T) {
	c := newCore(t)
	id := submitAsOwner(t, c, nil)
	stale := staleCore{c, c.Snapshot()}
	mustSucceed(t, updateAsOwner(t, c, id.String(), "Nice=5"))
	var reply api.ChangeReply
	if err := c.CallOn(t, stale, 1000, api.MethodUpdateJob, newUpdateRequest(id.String(), "Comment=late"), &reply); err != nil {
		t.Fatal(err)
	}
	if nice := c.Snapshot().Job(id).Request.Nice; nice != 5 || len(reply.Failures) != 1 {
		t.Errorf("got Nice=%d and the failures %+v, want 5 and one failure", nice, reply.Failures)
	}
}
