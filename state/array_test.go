package state

import (
	"fmt"
	"slices"
	"testing"

	"muster/internal/taskset"
	"muster/job"
)

func (h *harness) submitArray(f func(*NewJob), tasks ...int) job.ID {
	h.t.Helper()
	return h.submit(func(n *NewJob) {
		n.Tasks = taskset.Of(tasks...)
		if f != nil {
			f(n)
		}
	})
}

// startTask starts an array task on core 0 of a node and returns its job ID.
func (h *harness) startTask(array job.ID, task uint32, node string) job.ID {
	h.t.Helper()
	rest := h.m.Snapshot().ArrayTask(array, task)
	return h.must(h.startCmd(rest.ID, task, 0, node)).Jobs[0]
}

// tasks returns the records of an array as "STATE:indices" strings.
func (h *harness) tasks(array job.ID) []string {
	var out []string
	for j := range h.m.Snapshot().ArrayJobs(array) {
		if j.Array.Pending != nil {
			out = append(out, fmt.Sprintf("%s:%v", j.State, j.Array.Pending.Slice()))
		} else {
			out = append(out, fmt.Sprintf("%s:%d", j.State, j.Array.Task))
		}
	}
	return out
}

func (h *harness) wantTasks(array job.ID, want ...string) {
	h.t.Helper()
	if got := h.tasks(array); !slices.Equal(got, want) {
		h.t.Fatalf("array %d is %q, want %q", array, got, want)
	}
}

// Started tasks get new job IDs, except that the last one gets the array's ID, as in Slurm.
func TestArray_JobIDs(t *testing.T) {
	h := newHarness(t)
	a := h.submitArray(nil, 1, 2, 9)
	h.wantTasks(a, "PENDING:[1 2 9]")
	one := h.startTask(a, 1, "n1")
	two := h.startTask(a, 2, "n2")
	nine := h.startTask(a, 9, "n3")
	if one != a+1 || two != a+2 || nine != a {
		t.Errorf("tasks 1, 2 and 9 of array %d have ids %d, %d and %d", a, one, two, nine)
	}
	h.wantTasks(a, "RUNNING:1", "RUNNING:2", "RUNNING:9")
	if j := h.m.Snapshot().ArrayTask(a, 9); j.ID != a || j.Array.Pending != nil {
		t.Errorf("task 9 is %+v", j)
	}
	if h.m.Snapshot().ArrayTask(a, 3) != nil {
		t.Error("found task 3, which is not in the array")
	}
	h.exit(one, 0)
	h.exit(two, 1)
	want := ArrayCounts{ID: a, Active: 1, Running: 1, Completed: 1, Failed: 1, LastEnd: h.now - 1000}
	if u := h.m.Snapshot().ArrayCounts(a); u != want {
		t.Errorf("counts %+v, want %+v", u, want)
	}
}

func TestArray_Throttle(t *testing.T) {
	h := newHarness(t)
	a := h.submitArray(func(n *NewJob) { n.Throttle = 1 }, 0, 1)
	id := h.startTask(a, 0, "n1")
	h.mustFail(NoLongerFits, h.startCmd(a, 1, 0, "n2"))
	two := uint32(2)
	h.must(&Update{Target: Target{Job: a}, Throttle: &two})
	h.startTask(a, 1, "n2")
	h.exit(id, 0)
}

func TestArray_ThrottleIgnoresCompletingTasks(t *testing.T) {
	h := newHarness(t)
	a := h.submitArray(func(n *NewJob) { n.Throttle = 1 }, 0, 1, 2)
	first := h.startTask(a, 0, "n1")
	h.cancel(Target{Job: a, Tasks: taskset.Of(0)})
	if h.job(first).Flags&job.Completing == 0 {
		t.Fatal("task 0 is not completing")
	}
	h.startTask(a, 1, "n2")
	h.exit(first, 0)
	h.mustFail(NoLongerFits, h.startCmd(a, 2, 0, "n1"))
}

func TestArray_CancelledTasksStayListedIfTheyHadTheirOwnRecord(t *testing.T) {
	h := newHarness(t)
	a := h.submitArray(nil, 1, 2, 3, 4, 5, 6)
	held := job.HeldByUser
	h.must(&Update{Target: Target{Job: a, Tasks: taskset.Of(1)}, Hold: &held})
	h.must(&Update{Target: Target{Job: a, Tasks: taskset.Of(2, 3)}, Hold: &held})
	h.exit(h.startTask(a, 4, "n1"), 0)
	h.must(&Requeue{Targets: []Target{{Job: a, Tasks: taskset.Of(4)}}})
	h.cancel(Target{Job: a, Tasks: taskset.Of(1, 2, 4, 5)})
	for task, want := range map[uint32]bool{1: false, 2: false, 4: false, 5: true} {
		if j := h.m.Snapshot().ArrayTask(a, task); j.State != job.Cancelled || j.IsUnlistedTask() != want {
			t.Errorf("task %d is %s, unlisted: %t, want %t", task, j.State, j.IsUnlistedTask(), want)
		}
	}
}

func TestArray_RequeueReturnsTasksThatNeverRanUnlessUnlisted(t *testing.T) {
	h := newHarness(t)
	a := h.submitArray(nil, 1, 2, 3)
	h.cancel(Target{Job: a, Tasks: taskset.Of(1)})
	h.cancel(Target{Job: a})
	if res := h.do(&Requeue{Targets: []Target{{Job: a}}}); res.Code != OK || len(res.Skipped) != 1 {
		t.Errorf("got %+v, want only task 1 skipped", res)
	}
	h.wantTasks(a, "CANCELLED:1", "PENDING:[2 3]")
	h.exit(h.startTask(a, 2, "n1"), 0)
	h.exit(h.startTask(a, 3, "n1"), 0)
	if u := h.m.Snapshot().ArrayCounts(a); u.Completed != 2 || !u.isFinished() {
		t.Errorf("counts %+v", u)
	}
}

func TestArray_CancelTasks(t *testing.T) {
	h := newHarness(t)
	a := h.submitArray(nil, 1, 2, 3, 4, 5)
	h.startTask(a, 1, "n1")
	h.cancel(Target{Job: a, Tasks: taskset.Of(2, 3)})
	h.wantTasks(a, "RUNNING:1", "PENDING:[4 5]", "CANCELLED:[2 3]")
	h.cancel(Target{Job: a, Tasks: taskset.Of(1, 5)})
	if j := h.m.Snapshot().ArrayTask(a, 1); j.State != job.Cancelled || j.Flags&job.Completing == 0 {
		t.Errorf("task 1 is not being cancelled: %+v", j)
	}
	if res := h.cancel(Target{Job: a, Tasks: taskset.Of(2)}); res.Code != AlreadyDone {
		t.Errorf("task 2 again: %+v", res)
	}
	h.cancel(Target{Job: a})
	h.exit(h.m.Snapshot().ArrayTask(a, 1).ID, 0)
	if u := h.m.Snapshot().ArrayCounts(a); u.Failed != 5 || !u.isFinished() {
		t.Errorf("counts %+v", u)
	}
	ends := 0
	for _, j := range h.m.Snapshot().OutboxJobs(0) {
		ends += max(1, j.Array.Pending.Len())
	}
	if ends != 5 {
		t.Errorf("%d ends of tasks were recorded, want 5", ends)
	}
}

func TestArray_HoldOneTask(t *testing.T) {
	h := newHarness(t)
	a := h.submitArray(nil, 1, 2, 3)
	held, none := job.HeldByUser, job.NotHeld
	h.must(&Update{Target: Target{Job: a, Tasks: taskset.Of(2)}, Hold: &held})
	h.wantTasks(a, "PENDING:2", "PENDING:[1 3]")
	two := h.m.Snapshot().ArrayTask(a, 2)
	h.wantState(two.ID, job.Pending, job.ReasonJobHeldUser)
	h.wantState(a, job.Pending, job.ReasonNone)
	h.must(&Update{Target: Target{Job: a, Tasks: taskset.Of(2)}, Hold: &none})
	h.must(h.startCmd(two.ID, 2, 0, "n1"))
}

// A rejected update of some array tasks does not lose any task.
func TestArray_RejectedUpdateKeepsTasks(t *testing.T) {
	h := newHarness(t)
	a := h.submitArray(nil, 1, 2, 3)
	zero := uint32(0)
	h.mustFail(Invalid, &Update{Target: Target{Job: a, Tasks: taskset.Of(1, 2)}, Priority: &zero})
	if u := h.m.Snapshot().ArrayCounts(a); u.Pending != 3 {
		t.Errorf("%d tasks are left, want 3: %v", u.Pending, h.tasks(a))
	}
}

func TestArray_PurgedAsWhole(t *testing.T) {
	h := newHarness(t)
	a := h.submitArray(nil, 0, 1)
	one := h.startTask(a, 0, "n1")
	h.exit(one, 0)
	_, next := h.m.Snapshot().OutboxRange()
	h.must(&AckOutbox{Through: next - 1})
	if res := h.do(&Purge{Jobs: []job.ID{one}}); len(res.Skipped) != 1 {
		t.Fatalf("purged a task while another is pending: %+v", res)
	}
	if n := len(slices.Collect(h.m.Snapshot().FinishedBefore(h.now + 1))); n != 0 {
		t.Errorf("%d records are purgeable, want 0", n)
	}
	h.cancel(Target{Job: a})
	h.must(&AckOutbox{Through: next})
	got := slices.Collect(h.m.Snapshot().FinishedBefore(h.now + 1))
	if len(got) != 1 || got[0].ID != a {
		t.Fatalf("purgeable records = %v, want only the array", got)
	}
	h.must(&Purge{Jobs: []job.ID{a}})
	if n := h.m.Snapshot().JobCount(); n != 0 {
		t.Errorf("%d records are left", n)
	}
}

// A requeued array task stays a separate pending record and can run again.
func TestArray_RequeueTask(t *testing.T) {
	h := newHarness(t)
	a := h.submitArray(nil, 0, 1)
	one := h.startTask(a, 0, "n1")
	h.must(&Requeue{Targets: []Target{{Job: a, Tasks: taskset.Of(0)}}})
	h.exit(one, 0)
	h.wantTasks(a, "PENDING:0", "PENDING:[1]")
	h.must(h.startCmd(one, 0, 0, "n1"))
	if j := h.job(one); j.Attempt.Number != 1 {
		t.Errorf("attempt %d", j.Attempt.Number)
	}
}
