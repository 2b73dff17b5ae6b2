package state

import (
	"slices"
	"testing"

	"muster/job"
)

// startWithSnapshot starts a job with a snapshot on the given nodes.
func (h *harness) startWithSnapshot(recovery job.RecoveryOptions, nodes ...string) job.ID {
	id := h.submit(func(j *NewJob) {
		j.Request.Recovery = recovery
		j.Request.Batch.Snapshot = &job.Snapshot{ID: "0", Store: "/store", Root: "/project"}
	})
	h.start(id, nodes...)
	return id
}

// wantWaiting checks the phase of a job, and which of its nodes must not start it yet.
func (h *harness) wantWaiting(id job.ID, phase job.Phase, nodes ...string) {
	h.t.Helper()
	j := h.job(id)
	var got []string
	for i := range j.Alloc.Nodes {
		if j.WaitsForStageIn(i) {
			got = append(got, j.Alloc.Nodes[i].Name)
		}
	}
	if j.Attempt.Phase != phase || !slices.Equal(got, nodes) {
		h.t.Fatalf("the job is %s and waits on %v, want %s and %v", j.Attempt.Phase, got, phase, nodes)
	}
}

func (h *harness) passChecks(id job.ID, nodes ...string) {
	for _, node := range nodes {
		h.must(&AttemptReport{Job: id, Attempt: h.job(id).Attempt.Number, Node: node, Staged: true})
	}
}

func TestSnapshotCheck_OneNodeDoesNotWait(t *testing.T) {
	h := newHarness(t)
	id := h.startWithSnapshot(job.RecoveryOptions{}, "n1")
	h.wantWaiting(id, job.PhaseRunning)
	wantEqual(t, "check", h.job(id).Alloc.Nodes[0].ChecksSnapshot, false)
}

func TestSnapshotCheck_JobWaitsForAllNodes(t *testing.T) {
	h := newHarness(t)
	id := h.startWithSnapshot(job.RecoveryOptions{}, "n1", "n2")
	h.passChecks(id, "n1", "n1")
	h.wantWaiting(id, job.PhaseStagingIn, "n1", "n2")
	wantEqual(t, "nodes that copy", len(h.job(id).StagingNodes()), 0)
	h.passChecks(id, "n2")
	h.wantWaiting(id, job.PhaseRunning)
}

func TestSnapshotCheck_FailureEndsJobAndDrainsNothing(t *testing.T) {
	h := newHarness(t)
	id := h.startWithSnapshot(job.RecoveryOptions{}, "n1", "n2")
	h.passChecks(id, "n1")
	h.must(&AttemptReport{Job: id, Node: "n2", LostSnapshot: true, Detail: "on node n2, no store"})
	h.exit(id, 1)
	j := h.job(id)
	wantEqual(t, "state", j.State, job.Failed)
	wantEqual(t, "cause", j.Attempt.Ending.Cause, job.CauseSnapshot)
	wantEqual(t, "comment", j.Attempt.Result.SystemComment, "on node n2, no store")
	wantEqual(t, "drained", h.node("n2").HasLastingDrain(), false)
}

func TestSnapshotCheck_FailedSpareOnlyLeaves(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.startWithSnapshot(job.RecoveryOptions{OnNodeFail: job.NodeFailRestartStep, SpareNodes: 1}, "n1", "n2", "n3")
	h.passChecks(id, "n1", "n2")
	h.must(&AttemptReport{Job: id, Node: "n3", LostSnapshot: true, Detail: "no store"})
	h.must(&AttemptReport{Job: id, Node: "n3", Released: true})
	h.wantWaiting(id, job.PhaseRunning)
	wantEqual(t, "nodes", len(h.job(id).Alloc.Nodes), 2)
}

func TestSnapshotCheck_RestartedScriptWaitsForReplacement(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.startWithSnapshot(job.RecoveryOptions{OnNodeFail: job.NodeFailRestartJob}, "n1", "n2")
	h.passChecks(id, "n1", "n2")
	h.applyRecoveryEvent(id, "expires:n2")
	h.must(&AttemptReport{Job: id, Node: "n1", Parked: true})
	h.applyRecoveryEvent(id, "replace:n2>n3")
	h.passChecks(id, "n1")
	h.wantWaiting(id, job.PhaseRunning, "n1", "n3")
	h.passChecks(id, "n3")
	h.wantWaiting(id, job.PhaseRunning)
}

func TestSnapshotCheck_NodeThatJoinsChecksToo(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.startWithSnapshot(job.RecoveryOptions{OnNodeFail: job.NodeFailRestartStep}, "n1", "n2")
	h.passChecks(id, "n1", "n2")
	h.applyRecoveryEvent(id, "expires:n2")
	h.applyRecoveryEvent(id, "replace:n2>n3")
	if s := h.job(id).Alloc.Nodes[1]; s.Name != "n3" || !s.ChecksSnapshot || !s.AwaitsInput() {
		t.Fatalf("got share %+v, want n3 to check the snapshot", s)
	}
	h.must(&AttemptReport{Job: id, Node: "n3", LostSnapshot: true, Detail: "no store"})
	wantEqual(t, "cause", h.job(id).Attempt.Ending.Cause, job.CauseSnapshot)
}
