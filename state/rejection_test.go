package state

import (
	"slices"
	"strings"
	"testing"

	"muster/gres"
	"muster/job"
)

func (h *harness) reject(id job.ID, node string) {
	h.must(&AttemptReport{Job: id, Attempt: h.job(id).Attempt.Number, Node: node, Failed: true, NodeFault: true, Rejected: true, Released: true, Detail: "no /home"})
}

func TestRejection_AvoidsTheNodesForAWhile(t *testing.T) {
	h := newHarness(t)
	id := h.submit(func(n *NewJob) { n.Request.Requeue = false })
	for _, node := range []string{"n1", "n2", "n3"} {
		if j := h.job(id); j.NotBefore() > h.now {
			t.Errorf("the job must wait after only %d rejections", inRow(j, job.CauseRejection))
		}
		h.start(id, node)
		h.reject(id, node)
		h.wantState(id, job.Pending, job.ReasonNone)
	}
	j := h.job(id)
	if !slices.Equal(j.AvoidedNodes(), []string{"n1", "n2", "n3"}) || j.NotBefore() <= h.now || !strings.Contains(j.Attempt.Result.SystemComment, "no /home") {
		t.Errorf("the job avoids %v, may start at %d and has the comment %q", j.AvoidedNodes(), j.NotBefore(), j.Attempt.Result.SystemComment)
	}
	h.now = j.Rejections.AvoidUntil
	h.must(&Tick{})
	if avoid := h.job(id).AvoidedNodes(); len(avoid) != 0 {
		t.Errorf("the job still avoids %v", avoid)
	}
	h.start(id, "n1")
	h.exit(id, 0)
	h.wantState(id, job.Completed, job.ReasonNone)
}

func TestRejection_HoldsAJobThatNoNodeTakesForADay(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	start := h.now
	for i := 0; i < 1000 && !h.job(id).Hold.IsHeld(); i++ {
		h.start(id, "n1")
		h.reject(id, "n1")
		h.now = h.job(id).Rejections.AvoidUntil
	}
	h.wantState(id, job.Pending, job.ReasonJobLaunchFailure)
	if hours := (h.now - start) / 3_600_000; hours != 24 {
		t.Errorf("held after %d hours", hours)
	}
}

// Only the node of the batch script knows that nothing has run.
func TestRejection_OfMultiNodeJobThatMayNotBeRequeued(t *testing.T) {
	for node, want := range map[string]job.State{"n1": job.Pending, "n2": job.NodeFail} {
		h := newHarness(t)
		id := h.submit(func(n *NewJob) { n.Request.Requeue = false })
		h.start(id, "n1", "n2")
		h.reject(id, node)
		other := map[string]string{"n1": "n2", "n2": "n1"}[node]
		h.must(&AttemptReport{Job: id, Node: other, Released: true})
		if j := h.job(id); j.State != want || inRow(j, job.CauseHealthCheck, job.CauseNodeFault) != 0 {
			t.Errorf("rejected by %s: state %s after %d counted faults, want %s", node, j.State, inRow(j, job.CauseHealthCheck, job.CauseNodeFault), want)
		}
	}
}

func TestInconclusiveFailure_GetsSecondOpinions(t *testing.T) {
	const submitDir = "/home/submitted"
	for name, tt := range map[string]struct {
		workDir  string
		nodelist []string
		failures []string // nodes; only the last fails the job
	}{
		"each node counts once": {"/typo", nil, append(slices.Repeat([]string{"n1"}, 20), "n2", "n1", "n2", "n3")},
		"no other node":         {"/typo", []string{"n1"}, slices.Repeat([]string{"n1"}, secondOpinions+1)},
		"directory that exists": {submitDir, []string{"n1"}, slices.Repeat([]string{"n1"}, provenDirOpinions+1)},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t)
			id := h.submit(func(n *NewJob) {
				n.Request.Requeue = false
				n.Request.Batch.SubmitDir = submitDir
				n.Request.Batch.WorkDir = tt.workDir
				n.Request.Placement.Nodes = tt.nodelist
			})
			for range secondOpinions + 1 { // these must not count
				h.start(id, "n1")
				h.reject(id, "n1")
			}
			for _, node := range tt.failures {
				h.wantState(id, job.Pending, job.ReasonNone)
				h.start(id, node)
				h.must(&AttemptReport{Job: id, Attempt: h.job(id).Attempt.Number, Node: node, Ended: true, Inconclusive: true, Released: true,
					Detail: "no such directory", Result: job.Result{Signal: 53}})
			}
			if j := h.job(id); j.State != job.Failed || j.Attempt.Result.Signal != 53 || j.Attempt.Result.SystemComment != "no such directory" {
				t.Errorf("the job is %s with %+v, want FAILED 0:53 and the cause", j.State, j.Attempt.Result)
			}
		})
	}
}

func TestInconclusiveFailure_FailsAMistypedDirectoryThatOnlyOneNodeTries(t *testing.T) {
	h := newHarness(t)
	h.must(&RaiseVersion{To: 2})
	id := h.submit(func(n *NewJob) {
		n.Request.Batch.SubmitDir = "/home/submitted"
		n.Request.Batch.WorkDir = "/typo"
	})
	for j := h.job(id); j.State == job.Pending && !j.Hold.IsHeld(); j = h.job(id) {
		if j.Rejections != nil {
			h.now = j.Rejections.AvoidUntil
		}
		h.start(id, "n1")
		h.must(&AttemptReport{Job: id, Attempt: h.job(id).Attempt.Number, Node: "n1", Ended: true, Inconclusive: true, Released: true,
			Detail: "no such directory", Result: job.Result{Signal: 53}})
	}
	if j := h.job(id); j.State != job.Failed || j.Attempt.Result.SystemComment != "no such directory" {
		t.Errorf("the job is %s with %+v, want FAILED and the cause", j.State, j.Attempt.Result)
	}
}

func TestHasOtherBatchNode_NeedsTheJobsFeaturesAndGRES(t *testing.T) {
	h := newHarness(t)
	c := testCluster("n1", "n2", "n3", "n4")
	c.Nodes[0].Features = []string{"big"}
	c.Nodes[1].Features = []string{"big"}
	c.Nodes[1].GRES = gres.Inventory{}
	h.must(&Configure{Cluster: c})
	for _, tt := range []struct {
		constraint string
		gres       []job.GRESShare
		want       bool
	}{
		{"big", nil, true},
		{"", []job.GRESShare{{Name: "gpu", Count: 1}}, true},
		{"big", []job.GRESShare{{Name: "gpu", Count: 1}}, false},
	} {
		j := &job.Job{
			Request: &job.Request{Placement: job.Placement{Constraint: tt.constraint}},
			Alloc:   &job.Allocation{Partition: "main", Nodes: []job.Share{{Name: "n1", GRES: tt.gres}}},
		}
		if got := h.m.hasOtherBatchNode(j, []string{"n1"}); got != tt.want {
			t.Errorf("constraint %q, GRES %v: got %v, want %v", tt.constraint, tt.gres, got, tt.want)
		}
	}
}

func TestRejection_SendsNoMail(t *testing.T) {
	h := newHarness(t)
	id := h.submit(func(n *NewJob) { n.Request.Mail.Types = job.MailBegin | job.MailEnd | job.MailFail | job.MailRequeue })
	for range 3 {
		h.start(id, "n1")
		h.reject(id, "n1")
	}
	h.start(id, "n2")
	h.exit(id, 0)
	if got := h.m.Snapshot().mails.Len(); got != 2 {
		t.Errorf("%d mails, want one for the beginning and one for the end", got)
	}
}

func TestRequeue_OfFinishedJobForgetsItsGroups(t *testing.T) {
	h := newHarness(t)
	id := h.submit(func(n *NewJob) { n.Owner.GroupNames = []string{"former"} })
	h.start(id, "n1")
	h.exit(id, 0)
	h.must(&Requeue{Targets: []Target{{Job: id}}})
	if j := h.job(id); j.State != job.Pending || j.Owner.GroupNames != nil {
		t.Errorf("the job is %s with the groups %v", j.State, j.Owner.GroupNames)
	}
}

func TestInconclusiveFailure_WaitsOnlyForNodesThatMayMatch(t *testing.T) {
	for _, tt := range []struct {
		want        job.State
		constraints []string
	}{
		{job.Failed, []string{"x", "a&x", "a,x", "a & b & x", "x|y", "a|b&x", "a&(x|y)", "[x]", "[x]&a", "x&[a]", "x&"}},
		{job.Pending, []string{"a", "a&b", "x|y|b", "x&y|a", "a&(x|b)", "[a]&b"}},
		// These do not apply to each node, so they rule none out.
		{job.Pending, []string{"x*2", "[x|y]", "[x]|y", "[x*1&y*10]"}},
		// Neither do invalid ones.
		{job.Pending, []string{"x)", "(x", "x&()", "[x", "x&[]", "[[x]]", "([x])", "[x]&[y]", "[x&y]", "[x]&y|z", "x*1&y*1",
			"[x*1|y*1]", "[x*1&y]", "(x*1)", "x*0", "(((((((((x)))))))))", strings.Repeat("x", 20_000)}},
	} {
		for _, constraint := range tt.constraints {
			h := newHarness(t)
			h.must(&UpdateNodes{Names: []string{"n2"}, SetFeatures: true, Features: []string{"a", "b"}})
			id := h.submit(func(n *NewJob) { n.Request.Placement.Constraint = constraint })
			for attempt := range uint32(secondOpinions + 1) {
				h.startOnGPU(id, "n1")
				h.must(&AttemptReport{Job: id, Attempt: attempt, Node: "n1", Ended: true, Inconclusive: true, Released: true, Result: job.Result{Signal: 53}})
			}
			wantEqual(t, constraint, h.job(id).State, tt.want)
		}
	}
}

func TestRejection_OvertakenByRequestIsNoNodeFailure(t *testing.T) {
	for name, request := range map[string]func([]Target) Command{
		"requeue":  func(targets []Target) Command { return &Requeue{Targets: targets, Hold: job.HeldByAdmin} },
		"deadline": func(targets []Target) Command { return &Terminate{Targets: targets, FinalState: job.Deadline} },
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t)
			id := h.submit(func(n *NewJob) { n.Request.Requeue = true })
			h.start(id, "n1", "n2")
			h.reject(id, "n1") // n2 has yet to release the job
			h.must(request([]Target{{Job: id}}))
			if got := h.job(id).Attempt.Outcome; got != job.Cancelled {
				t.Errorf("the attempt ended as %s, want %s", got, job.Cancelled)
			}
		})
	}
}
