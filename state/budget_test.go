package state

import (
	"bytes"
	"strings"
	"testing"

	"muster/internal/paged"
	"muster/internal/taskset"
	"muster/internal/wire"
	"muster/job"
)

// submitTasks submits an array of the given tasks, modified by f if that is not nil.
func (h *harness) submitTasks(tasks *taskset.Set, f func(*NewJob)) job.ID {
	h.t.Helper()
	return h.submit(func(n *NewJob) {
		n.Tasks = tasks
		if f != nil {
			f(n)
		}
	})
}

// restart replaces the machine with one restored from its snapshot, whose size it returns.
func (h *harness) restart() int {
	h.t.Helper()
	var file bytes.Buffer
	if err := h.m.Snapshot().WriteSnapshot(&file); err != nil {
		h.t.Fatalf("write snapshot: %v", err)
	}
	size := file.Len()
	h.m = New()
	if err := h.m.Restore(&file); err != nil {
		h.t.Fatalf("restore snapshot: %v", err)
	}
	return size
}

// setMaxJobs configures limits.max_jobs.
func (h *harness) setMaxJobs(n uint32) {
	h.t.Helper()
	cluster := testCluster("n1", "n2", "n3", "n4")
	cluster.Limits.MaxJobs = n
	h.must(&Configure{Cluster: cluster})
}

// wantTooLarge fails the test unless c is rejected with a text that contains limit.
func (h *harness) wantTooLarge(limit string, c Command) {
	h.t.Helper()
	if res := h.do(c); res.Code != TooLarge || !strings.Contains(res.Text, limit) {
		h.t.Fatalf("%T: code %d %q, want TooLarge with %q", c, res.Code, res.Text, limit)
	}
}

// heavyDependencies makes a job expensive to store, so that a few jobs use up a budget.
func heavyDependencies(n *NewJob) {
	for i := range 4000 {
		n.Deps = append(n.Deps, job.Dependency{Kind: job.DependAfterAny, On: job.ID(1<<20 + i), Task: job.NoTask, State: job.DependFulfilled})
	}
}

// Cancelling many parts of an array splits each aftercorr dependent once, into small records.
func TestCost_CancelPartsWithDependentArrays(t *testing.T) {
	h := newHarness(t)
	a := h.submitTasks(taskset.Range(0, 1_000_000), nil)
	var last job.ID
	for range 100 {
		last = h.submitTasks(taskset.Range(0, 1_000_000), withDependency(job.DependAfterCorr, a))
	}
	var targets []Target
	for i := 999_200; i < 1_000_000; i += 2 {
		targets = append(targets, Target{Job: a, Tasks: taskset.Of(i, i+1)})
	}
	h.cancel(targets...)
	if n := h.m.Snapshot().JobCount(); n != 101+400+100 {
		t.Errorf("%d records, want 601", n)
	}
	h.wantState(h.m.Snapshot().ArrayTask(last, 999_200).ID, job.Pending, job.ReasonDependencyNeverSatisfied)
	h.wantState(h.m.Snapshot().ArrayTask(last, 999_199).ID, job.Pending, job.ReasonDependency)
	if size := h.restart(); size > 200<<10 {
		t.Errorf("the snapshot has %d bytes", size)
	}
}

func TestCost_TaskRecordIsIndependentOfArray(t *testing.T) {
	h := newHarness(t)
	a := h.submitTasks(taskset.Stride(0, 1_000_000, 3), nil)
	h.cancel(Target{Job: a, Tasks: taskset.Of(999_999)})
	if size := len(wire.Encode(nil, h.m.Snapshot().ArrayTask(a, 999_999))); size > 300 {
		t.Errorf("the record of one task has %d bytes", size)
	}
}

// A command over budget continues under the same request ID, also on a restored replica, and
// leaves other users their own budget.
func TestCost_CommandContinuesInLaterEntries(t *testing.T) {
	h := newHarness(t)
	a := h.submitTasks(taskset.Range(0, 25), heavyDependencies)
	held := job.HeldByUser
	for i := range 24 {
		h.must(&Update{Target: Target{Job: a, Tasks: taskset.Of(i)}, Hold: &held})
	}
	cancel := NewEnvelope(&Terminate{Targets: []Target{{Job: a}}, FinalState: job.Cancelled}, h.actor, RequestID{1})
	submit := &Submit{Jobs: []NewJob{newJob()}}
	results := h.apply(cancel, NewEnvelope(submit, h.actor, RequestID{2}), NewEnvelope(submit, Actor{UID: 7}, RequestID{3}))
	if results[0].Code != Incomplete || results[1].Code != Incomplete || results[2].Code != OK {
		t.Fatalf("codes %d, %d and %d, want Incomplete, Incomplete and OK", results[0].Code, results[1].Code, results[2].Code)
	}
	if _, ok := h.m.Snapshot().LookupResult(RequestID{1}, 0, 0); ok {
		t.Error("an incomplete request has a result")
	}
	h.restart()
	res, cancelled := results[0], len(results[0].Jobs)
	for res.Code == Incomplete {
		res = h.apply(cancel)[0]
		cancelled += len(res.Jobs) + len(res.Skipped)
	}
	if counts := h.m.Snapshot().ArrayCounts(a); res.Code != OK || cancelled != 25 || counts.Failed != 25 {
		t.Errorf("code %d after visiting %d records; counts %+v", res.Code, cancelled, counts)
	}
	if !h.apply(cancel)[0].Duplicate {
		t.Error("a retry of the completed request was applied again")
	}
}

func TestCost_IrregularArrayIsAdmitted(t *testing.T) {
	h := newHarness(t)
	a := h.submitTasks(taskset.Stride(0, 10_000, 3), nil)
	if got := h.m.Snapshot().taskSetBytes; got <= smallTaskSetBytes {
		t.Errorf("the array counts with %d bytes, want more than %d", got, smallTaskSetBytes)
	}
	wantEqual(t, "pending tasks", int(h.m.Snapshot().ArrayCounts(a).Pending), 3334)
}

// Nobody would continue a daemon's command, because it has no request ID.
func TestCost_CommandOfADaemonDoesNotPause(t *testing.T) {
	h := newHarness(t)
	a := h.submitTasks(taskset.Range(0, 40), func(n *NewJob) {
		heavyDependencies(n)
		n.Deps = n.Deps[:2500] // small enough for the recorded logs
	})
	for i := range 39 {
		h.must(&Update{Target: Target{Job: a, Tasks: taskset.Of(i)}, Hold: new(job.HeldByUser)})
	}
	res := h.apply(NewEnvelope(&Terminate{Targets: []Target{{Job: a}}, FinalState: job.Cancelled}, h.actor, RequestID{}))[0]
	wantEqual(t, "code", res.Code, OK)
	wantEqual(t, "canceled tasks", int(h.m.Snapshot().ArrayCounts(a).Failed), 40)
}

// A long chain of --kill-on-invalid-dep jobs is cancelled over several entries.
func TestCost_CascadeIsDeferred(t *testing.T) {
	h := newHarness(t)
	first := h.submit(nil)
	last := first
	for range 25 {
		on := last
		last = h.submit(func(n *NewJob) {
			heavyDependencies(n)
			withDependency(job.DependAfterOK, on)(n)
			n.Request.KillOnInvalidDep = job.Yes
		})
	}
	h.cancel(Target{Job: first})
	h.wantState(last, job.Pending, job.ReasonDependency)
	h.restart()
	newest := first
	for h.job(newest + 1).IsTerminal() {
		newest++
	}
	_, next := h.m.Snapshot().OutboxRange()
	h.must(&AckOutbox{Through: next - 1})
	if res := h.do(&Purge{Jobs: []job.ID{newest}}); len(res.Jobs) > 0 {
		t.Error("a job was purged before its dependents were reevaluated")
	}
	for h.m.Snapshot().NeedsTick(h.now) {
		h.must(&Tick{})
	}
	h.wantState(last, job.Cancelled, job.ReasonDependencyNeverSatisfied)
	h.restart() // verifies the state hash
}

func TestCost_SplitsCountAgainstMaxJobs(t *testing.T) {
	h := newHarness(t)
	h.setMaxJobs(3)
	a := h.submitArray(nil, 0, 1, 2)
	x := h.submitArray(withDependency(job.DependAfterCorr, a), 0, 1, 2)
	h.exit(h.startTask(a, 0, "n1"), 0)
	h.wantTasks(x, "PENDING:[0 1 2]")
	h.wantTooLarge("limits.max_jobs", &Submit{Jobs: []NewJob{newJob()}})
	h.wantTooLarge("limits.max_jobs", &Terminate{Targets: []Target{{Job: a, Tasks: taskset.Of(1)}}, FinalState: job.Cancelled})
	// The whole array can always be cancelled, and the dependent then catches up.
	h.cancel(Target{Job: a})
	h.wantState(h.m.Snapshot().ArrayTask(x, 0).ID, job.Pending, job.ReasonNone)
	h.wantState(h.m.Snapshot().ArrayTask(x, 1).ID, job.Pending, job.ReasonDependencyNeverSatisfied)
}

func TestCost_ArrayLimits(t *testing.T) {
	h := newHarness(t)
	submit := func(f func(*NewJob)) *Submit {
		n := newJob()
		n.Tasks = taskset.Range(0, 1_000_000)
		f(&n)
		return &Submit{Jobs: []NewJob{n}}
	}
	long := strings.Repeat("x", 10_000)
	h.wantTooLarge("array of 1000000 tasks", submit(func(n *NewJob) { n.Request.Comment = long }))
	h.wantTooLarge("array of 1000000 tasks", submit(heavyDependencies))
	h.wantTooLarge("8 aftercorr", submit(withDependency(job.DependAfterCorr, 1, 2, 3, 4, 5, 6, 7, 8, 9)))
	a := h.must(submit(func(*NewJob) {})).Jobs[0]
	h.wantTooLarge("array of 1000000 tasks", &Update{Target: Target{Job: a}, Request: h.commented(a, long)})

	component := newJob()
	heavyDependencies(&component)
	h.wantTooLarge("16384 dependencies", &Submit{Jobs: []NewJob{component, component, component, component, component}})

	h.m.work.taskSetBytes = maxTaskSetBytes
	irregular := taskset.Stride(0, 10_000, 3)
	h.wantTooLarge("16 MiB", submit(func(n *NewJob) { n.Tasks = irregular }))
	h.wantTooLarge("16 MiB", &Terminate{Targets: []Target{{Job: a, Tasks: irregular}}, FinalState: job.Cancelled})

	paged.Set(&h.m.work.arrays, h.m.epoch, uint64(a), &ArrayCounts{ID: a, Pending: 1_000_000, Groups: maxArrayGroups})
	h.wantTooLarge("4096 groups", &Terminate{Targets: []Target{{Job: a, Tasks: taskset.Of(1, 2)}}, FinalState: job.Cancelled})
}

func TestCost_StoredResultIsBounded(t *testing.T) {
	h := newHarness(t)
	cmd := &Terminate{FinalState: job.Cancelled}
	for i := range 1000 {
		cmd.Targets = append(cmd.Targets, Target{Job: job.ID(100 + i)})
	}
	h.apply(NewEnvelope(cmd, h.actor, RequestID{1}))
	if res, _ := h.m.Snapshot().LookupResult(RequestID{1}, 0, 0); res.Code != NoSuchJob || len(res.Skipped) != maxStoredSkips {
		t.Errorf("stored code %d with %d skips", res.Code, len(res.Skipped))
	}
}

// Requeueing with a hold does not turn an administrator's hold into one that the user can release.
func TestRequeue_KeepsAdminHold(t *testing.T) {
	h := newHarness(t)
	pending, running := h.submit(nil), h.submit(nil)
	h.start(running, "n1")
	held := job.HeldByAdmin
	for _, id := range []job.ID{pending, running} {
		h.must(&Update{Target: Target{Job: id}, Hold: &held})
		h.must(&Requeue{Targets: []Target{{Job: id}}, Hold: job.HeldByUser})
	}
	h.exit(running, 0)
	h.wantState(pending, job.Pending, job.ReasonJobHeldAdmin)
	h.wantState(running, job.Pending, job.ReasonJobHeldAdmin)
}

// Jobs share large options in memory, but each accounting record repeats them.
func TestCost_RecordsWithLargeOptionsUseBudget(t *testing.T) {
	h := newHarness(t)
	var targets []Target
	for range 40 {
		id := h.submit(func(n *NewJob) { n.Request.SubmitLine = strings.Repeat("x", 500_000) })
		targets = append(targets, Target{Job: id})
	}
	res := h.apply(NewEnvelope(&Terminate{Targets: targets, FinalState: job.Cancelled}, h.actor, RequestID{1}))[0]
	if res.Code != Incomplete || len(res.Jobs) > 21 {
		t.Errorf("code %d after canceling %d jobs, want Incomplete after at most 21", res.Code, len(res.Jobs))
	}
}
