package state

import (
	"testing"

	"muster/job"
)

// startWithInput starts a job with --stage-in on n1 and n2.
func (h *harness) startWithInput(action job.NodeFailAction) job.ID {
	id := h.submit(func(j *NewJob) {
		j.Request.Recovery.OnNodeFail = action
		j.Request.Staging.In = []string{"/data"}
	})
	h.start(id, "n1", "n2")
	h.must(&AttemptReport{Job: id, Node: "n1", Staged: true})
	h.must(&AttemptReport{Job: id, Node: "n2", Staged: true})
	return id
}

func TestRecovery_IncidentIncludesStageIn(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.startWithInput(job.NodeFailRestartJob)
	h.applyRecoveryEvent(id, "expires:n2")
	h.must(&AttemptReport{Job: id, Node: "n1", Parked: true})
	h.applyRecoveryEvent(id, "replace:n2>n3")
	if s := h.job(id).Alloc.Nodes; s[0].Staging || s[0].DataRestarts != 1 || !s[1].Staging || s[1].DataRestarts != 0 {
		t.Fatalf("got shares %+v, want n1 to keep its data and n3 to stage in", s)
	}
	h.applyRecoveryEvent(id, "minute")
	h.must(&AttemptReport{Job: id, Attempt: 1, Node: "n3", Staged: true})
	if i := h.job(id).CurrentIncidents()[0]; i.ResumedAt-i.FencedAt < 60_000 {
		t.Errorf("the replacement took %d ms, want it to include the copy", i.ResumedAt-i.FencedAt)
	}
}

func TestRecovery_ParkedNodeIsHeldUntilStageOut(t *testing.T) {
	for _, cancelsFirst := range []bool{false, true} {
		h := newRecoveryHarness(t)
		id := h.startWithInput(job.NodeFailRestartJob)
		h.applyRecoveryEvent(id, "expires:n2")
		parked := &AttemptReport{Job: id, Node: "n1", Parked: true, Joules: 5}
		if !cancelsFirst {
			h.must(parked)
		}
		h.applyRecoveryEvent(id, "cancel")
		h.must(parked)
		if h.job(id).IsTerminal() {
			t.Fatal("the job has ended before n1 staged out")
		}
		h.applyRecoveryEvent(id, "stops:n1")
		if j := h.job(id); !j.IsTerminal() || j.Alloc.Joules != 5 {
			t.Errorf("got flags %v and %d J, want an ended job with 5 J", j.Flags, j.Alloc.Joules)
		}
	}
}

func TestRecordBroadcast_ReplacementMissesFilesOfItsRank(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.startWithInput(job.NodeFailRestartStep)
	for _, nodes := range [][]string{nil, {"n1"}, {"n2"}, nil} {
		h.must(&RecordBroadcast{Job: id, Sent: &job.Broadcast{Source: "/a", Dest: "/b", Nodes: nodes}})
	}
	h.mustFail(Invalid, &RecordBroadcast{Job: id, Sent: &job.Broadcast{Nodes: make([]string, job.MaxBroadcastBytes)}})
	h.applyRecoveryEvent(id, "expires:n2")
	h.applyRecoveryEvent(id, "replace:n2>n3")
	if got := h.job(id).Alloc.Nodes[1].MissedBroadcasts; got != 0b101 {
		t.Errorf("n3 has missed %b, want 101", got)
	}
	h.applyRecoveryEvent(id, "step:n3")
	for range 2 {
		h.applyRecoveryEvent(id, "minute")
		h.must(&RecordBroadcast{Job: id})
	}
	if i := h.job(id).CurrentIncidents()[0]; (i.ResumedAt-i.FencedAt)/60_000 != 1 {
		t.Errorf("the replacement took %d ms, want it to include the copy once", i.ResumedAt-i.FencedAt)
	}
	if got := h.job(id).Alloc.Nodes[1].MissedBroadcasts; got != 0 {
		t.Errorf("n3 still misses %b", got)
	}
}

func TestRecordBroadcast_SpareCatchesUpWhenItTakesARank(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.startWithSpare()
	h.must(&RecordBroadcast{Job: id, Sent: &job.Broadcast{Source: "/a", Dest: "/b"}})
	h.applyRecoveryEvent(id, "expires:n2")
	h.applyRecoveryEvent(id, "replace:n2>n3")
	if got := h.job(id).Alloc.Nodes[1].MissedBroadcasts; got != 1 {
		t.Errorf("n3 has missed %b, want 1", got)
	}
}

func TestRecovery_SuspectKeepsItsDataUntilItIsFailed(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.startWithInput(job.NodeFailRestartJob)
	h.sendActive("n2", downPort)
	h.must(&AttemptReport{Job: id, Node: "n1", Ended: true, At: h.now, Result: job.Result{ExitCode: 1}})
	h.must(&AttemptReport{Job: id, Node: "n1", Parked: true})
	h.must(&AttemptReport{Job: id, Node: "n2", Parked: true})
	wantEqual(t, "suspects", h.job(id).Alloc.Recovery.Suspects, h.ids("n2"))
	for i, node := range []string{"n1", "n2"} {
		h.must(&Reshape{Change: job.Reshape{Op: job.FailSuspects, Job: id, Leave: h.ids(node)}})
		wantEqual(t, "vacancies after failing "+node, len(h.job(id).Alloc.Vacancies()), i)
	}
}
