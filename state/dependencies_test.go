package state

import (
	"slices"
	"testing"

	"muster/internal/taskset"
	"muster/job"
)

func withDependency(kind job.DependKind, on ...job.ID) func(*NewJob) {
	return func(n *NewJob) {
		for _, id := range on {
			n.Deps = append(n.Deps, job.Dependency{Kind: kind, On: id, Task: job.NoTask})
		}
	}
}

// Checks each dependency type after the other job starts, succeeds, fails, or is cancelled while
// pending.
func TestDependency_Kinds(t *testing.T) {
	const wait, never, none = job.ReasonDependency, job.ReasonDependencyNeverSatisfied, job.ReasonNone
	for name, c := range map[string]struct {
		kind                           job.DependKind
		started, good, bad, notStarted job.Reason
	}{
		"after":       {job.DependAfter, none, none, none, none},
		"afterany":    {job.DependAfterAny, wait, none, none, none},
		"afterok":     {job.DependAfterOK, wait, none, never, never},
		"afternotok":  {job.DependAfterNotOK, wait, never, none, none},
		"aftercorr":   {job.DependAfterCorr, wait, none, never, never},
		"burstbuffer": {job.DependAfterBurstBuffer, wait, none, none, none},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t)
			good := h.submit(nil)
			bad := h.submit(nil)
			gone := h.submit(nil)
			x := h.submit(withDependency(c.kind, good))
			y := h.submit(withDependency(c.kind, bad))
			z := h.submit(withDependency(c.kind, gone))
			h.wantState(x, job.Pending, wait)
			h.mustFail(NoLongerFits, h.startCmd(x, job.NoTask, 0, "n4"))
			h.start(good, "n1")
			h.start(bad, "n2")
			h.wantState(x, job.Pending, c.started)
			h.exit(good, 0)
			h.exit(bad, 1)
			h.cancel(Target{Job: gone})
			h.wantState(x, job.Pending, c.good)
			h.wantState(y, job.Pending, c.bad)
			h.wantState(z, job.Pending, c.notStarted)
		})
	}
}

func TestDependency_UnknownJob(t *testing.T) {
	h := newHarness(t)
	h.wantState(h.submit(withDependency(job.DependAfterAny, 77)), job.Pending, job.ReasonNone)
	h.wantState(h.submit(withDependency(job.DependAfterOK, 77)), job.Pending, job.ReasonDependencyNeverSatisfied)
}

func TestDependency_AllOrAny(t *testing.T) {
	h := newHarness(t)
	a := h.submit(nil)
	b := h.submit(nil)
	all := h.submit(withDependency(job.DependAfterOK, a, b))
	anyOf := h.submit(func(n *NewJob) {
		withDependency(job.DependAfterOK, a, b)(n)
		n.AnyDep = true
	})
	h.start(a, "n1")
	h.exit(a, 0)
	h.wantState(all, job.Pending, job.ReasonDependency)
	h.wantState(anyOf, job.Pending, job.ReasonNone)
	h.start(b, "n1")
	h.exit(b, 1)
	h.wantState(all, job.Pending, job.ReasonDependencyNeverSatisfied)
	// A failed dependency stays failed even if the other job later succeeds.
	h.must(&Requeue{Targets: []Target{{Job: b}}})
	h.start(b, "n1")
	h.exit(b, 0)
	h.wantState(all, job.Pending, job.ReasonDependencyNeverSatisfied)
	h.must(&Update{Target: Target{Job: all}, Deps: &Dependencies{}})
	h.wantState(all, job.Pending, job.ReasonNone)
}

// Cancelling the head of a chain of --kill-on-invalid-dep jobs cancels the whole chain.
func TestDependency_KillOnInvalid(t *testing.T) {
	h := newHarness(t)
	first := h.submit(nil)
	last := first
	for range 5 {
		on := last
		last = h.submit(func(n *NewJob) {
			withDependency(job.DependAfterOK, on)(n)
			n.Request.KillOnInvalidDep = job.Yes
		})
	}
	h.cancel(Target{Job: first})
	h.wantState(last, job.Cancelled, job.ReasonDependencyNeverSatisfied)
	if n := len(slices.Collect(h.m.Snapshot().PendingJobs())); n != 0 {
		t.Errorf("%d jobs are still pending, want 0", n)
	}
	at := h.submit(func(n *NewJob) {
		withDependency(job.DependAfterOK, first)(n)
		n.Request.KillOnInvalidDep = job.Yes
	})
	h.wantState(at, job.Cancelled, job.ReasonDependencyNeverSatisfied)
	if got := h.ends(at); len(got) != 1 {
		t.Errorf("recorded %v", got)
	}
}

func TestDependency_KillOnInvalidByDefault(t *testing.T) {
	h := newHarness(t)
	cluster := testCluster("n1", "n2", "n3", "n4")
	cluster.Policy.KillInvalidDepend = true
	h.must(&Configure{Cluster: cluster})
	first := h.submit(nil)
	canceled := h.submit(withDependency(job.DependAfterOK, first))
	exempt := h.submit(func(n *NewJob) {
		withDependency(job.DependAfterOK, first)(n)
		n.Request.KillOnInvalidDep = job.No
	})
	h.cancel(Target{Job: first})
	h.wantState(canceled, job.Cancelled, job.ReasonDependencyNeverSatisfied)
	h.wantState(exempt, job.Pending, job.ReasonDependencyNeverSatisfied)
}

func TestDependency_AfterWithDelay(t *testing.T) {
	h := newHarness(t)
	a := h.submit(nil)
	x := h.submit(func(n *NewJob) {
		n.Deps = []job.Dependency{{Kind: job.DependAfter, On: a, Task: job.NoTask, Delay: 2}}
	})
	h.start(a, "n1")
	h.wantState(x, job.Pending, job.ReasonDependency)
	h.now += 118_000
	h.must(&Tick{})
	h.wantState(x, job.Pending, job.ReasonDependency)
	h.must(&Tick{})
	h.wantState(x, job.Pending, job.ReasonNone)
}

func TestDependency_Singleton(t *testing.T) {
	h := newHarness(t)
	single := func(n *NewJob) { n.Deps = []job.Dependency{{Kind: job.DependSingleton, Task: job.NoTask}} }
	a := h.submit(nil)
	x := h.submit(single)
	y := h.submit(single)
	other := h.submit(func(n *NewJob) {
		single(n)
		n.Owner.UID = 7
	})
	h.wantState(other, job.Pending, job.ReasonNone)
	h.wantState(x, job.Pending, job.ReasonDependency)
	h.start(a, "n1")
	h.exit(a, 1)
	h.wantState(x, job.Pending, job.ReasonNone)
	h.wantState(y, job.Pending, job.ReasonDependency)
	h.start(x, "n1")
	h.exit(x, 0)
	h.wantState(y, job.Pending, job.ReasonNone)
}

func TestDependency_Array(t *testing.T) {
	h := newHarness(t)
	a := h.submitArray(nil, 0, 1)
	all := h.submit(withDependency(job.DependAfterOK, a))
	one := h.submit(func(n *NewJob) {
		n.Deps = []job.Dependency{{Kind: job.DependAfterOK, On: a, Task: 1}}
	})
	h.exit(h.startTask(a, 1, "n1"), 0)
	h.wantState(one, job.Pending, job.ReasonNone)
	h.wantState(all, job.Pending, job.ReasonDependency)
	h.exit(h.startTask(a, 0, "n1"), 0)
	h.wantState(all, job.Pending, job.ReasonNone)
}

// With aftercorr, each task depends on the task with the same index, whether that ends before or
// after the array is submitted. A task without a counterpart never runs.
func TestDependency_AfterCorr(t *testing.T) {
	for name, early := range map[string]bool{"partners end first": true, "partners end later": false} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t)
			a := h.submitArray(nil, 0, 1, 2)
			run := func() {
				h.exit(h.startTask(a, 0, "n1"), 0)
				h.exit(h.startTask(a, 1, "n1"), 1)
			}
			if early {
				run()
			}
			x := h.submitArray(withDependency(job.DependAfterCorr, a), 0, 1, 2, 3)
			if !early {
				run()
			}
			snap := h.m.Snapshot
			h.wantState(snap().ArrayTask(x, 0).ID, job.Pending, job.ReasonNone)
			h.wantState(snap().ArrayTask(x, 1).ID, job.Pending, job.ReasonDependencyNeverSatisfied)
			h.wantState(snap().ArrayTask(x, 2).ID, job.Pending, job.ReasonDependency)
			h.exit(h.startTask(a, 2, "n1"), 0)
			h.wantState(snap().ArrayTask(x, 2).ID, job.Pending, job.ReasonNone)
			h.wantState(snap().ArrayTask(x, 3).ID, job.Pending, job.ReasonDependencyNeverSatisfied)
		})
	}
}

func TestDependency_AfterCorrOnCancelledTasks(t *testing.T) {
	h := newHarness(t)
	a := h.submitArray(nil, 0, 1, 2)
	x := h.submitArray(withDependency(job.DependAfterCorr, a), 0, 1, 2)
	h.cancel(Target{Job: a, Tasks: taskset.Of(0, 1)})
	h.wantState(h.m.Snapshot().ArrayTask(x, 0).ID, job.Pending, job.ReasonDependencyNeverSatisfied)
	h.wantState(h.m.Snapshot().ArrayTask(x, 2).ID, job.Pending, job.ReasonDependency)
	if u := h.m.Snapshot().ArrayCounts(x); u.Pending != 3 {
		t.Errorf("%d tasks are pending, want 3", u.Pending)
	}
}

func TestHetJob_SubmitAndCancel(t *testing.T) {
	h := newHarness(t)
	ids := h.must(&Submit{Jobs: []NewJob{newJob(), newJob()}}).Jobs
	if ids[1] != ids[0]+1 {
		t.Errorf("ids %v are not consecutive", ids)
	}
	if h := h.job(ids[0]).Het; h.Leader != ids[0] || !slices.Equal(h.IDs, ids) {
		t.Errorf("leader: %+v", h)
	}
	if h := h.job(ids[1]).Het; h.Leader != ids[0] || h.Offset != 1 || h.IDs != nil {
		t.Errorf("component 1: %+v", h)
	}
	h.cancel(Target{Job: ids[0]})
	h.wantState(ids[1], job.Cancelled, job.ReasonNone)
}

// A dependency delay keeps running when the other job is requeued.
func TestDependency_DelaySurvivesRequeue(t *testing.T) {
	h := newHarness(t)
	a := h.submit(nil)
	x := h.submit(func(n *NewJob) {
		n.Deps = []job.Dependency{{Kind: job.DependAfter, On: a, Task: job.NoTask, Delay: 1}}
	})
	h.start(a, "n1")
	h.must(&Requeue{Targets: []Target{{Job: a}}})
	h.exit(a, 0)
	h.wantState(x, job.Pending, job.ReasonDependency)
	h.now += 60_000
	h.must(&Tick{})
	h.wantState(x, job.Pending, job.ReasonNone)
}
