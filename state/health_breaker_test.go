package state

import (
	"testing"
	"time"

	"muster/health"
	"muster/job"
)

// newBreakerHarness returns a harness whose breakers allow one node in five minutes.
func newBreakerHarness(t *testing.T) *harness {
	h := newHarness(t)
	h.configureHealth(health.Config{GraceSeconds: 180, Breaker: health.BreakerConfig{Window: 300, MinNodes: 1, MaxNodes: 1}})
	return h
}

func (h *harness) wantBreakerOpen(want bool) {
	h.t.Helper()
	if got := h.m.Snapshot().Breakers().AnyOpen(); got != want {
		h.t.Fatalf("a breaker is open = %t, want %t", got, want)
	}
}

func TestBreaker_LimitsOnlyTheEvictionsOfItsCheck(t *testing.T) {
	h := newBreakerHarness(t)
	id := h.submit(nil)
	h.startOnGPU(id, "n4")
	for _, node := range []string{"n1", "n2", "n3"} {
		h.sendActive(node, downPort, hungMount)
	}
	h.wantBreakerOpen(false)
	for range 3 {
		h.advanceHealth(5 * time.Minute)
		h.wantBreakerOpen(true)
	}
	h.wantConditions("n3", "mlx5_0/1 drain x1 breaker", "/shared drain x1")
	h.sendActive("n3", downPort)
	if n := h.node("n3"); n.Available() || n.Health.Any((*health.Condition).AsksJobsToLeave) {
		t.Errorf("n3 is available = %t with %+v, want it to keep its jobs and get no new ones", n.Available(), n.Health.Conditions)
	}
	h.sendXid("n4", 0, 79, health.SeverityBroken)
	h.wantState(id, job.NodeFail, job.ReasonNodeDown)

	// The switch is back, but the port of n3 is not.
	h.sendActive("n1")
	h.sendActive("n2")
	h.advanceHealth(time.Second)
	h.wantBreakerOpen(false)
	h.advanceHealth(time.Second)
	h.wantConditions("n3", "mlx5_0/1 drain x1 breaker")
	h.advanceHealth(time.Minute)
	h.wantConditions("n3", "mlx5_0/1 drain x1")
}

func TestBreaker_WorksOffCertainFaultsAtItsLimit(t *testing.T) {
	h := newBreakerHarness(t)
	id := h.submit(nil)
	h.startOnGPU(id, "n2")
	for _, node := range []string{"n1", "n2", "n3", "n4"} {
		h.sendXid(node, 0, 48, health.SeverityBroken)
		if !h.node(node).Health.BlocksDevice("gpu", 0) {
			t.Errorf("the broken GPU of %s can be allocated", node)
		}
	}
	for _, open := range []bool{true, false} { // the first window saw the rest of the flood
		h.advanceHealth(5 * time.Minute)
		h.wantBreakerOpen(open)
	}
	h.wantState(id, job.Running, job.ReasonNone)
	h.advanceHealth(time.Minute)
	h.wantState(id, job.NodeFail, job.ReasonNodeDown)
	h.advanceHealth(time.Minute)
	h.wantConditions("n3", "gpu0 fail x1 breaker")
	h.advanceHealth(5 * time.Minute)
	h.wantConditions("n3", "gpu0 fail x1")
	h.must(&ResetBreaker{Apply: []string{"n4"}})
	h.wantConditions("n4", "gpu0 fail x1")
	h.advanceHealth(time.Second)
	if h.m.Snapshot().IsBreakerDue(h.now.Add(time.Hour)) {
		t.Error("a breaker without withheld actions still causes commands")
	}
}

func TestBreaker_ErrorsOfProgramsDoNotCoverALostGPU(t *testing.T) {
	h := newBreakerHarness(t)
	h.sendXid("n1", 0, 109, health.SeverityBroken)
	h.sendXid("n2", 0, 109, health.SeverityBroken)
	h.wantBreakerOpen(true)
	h.sendXid("n3", 0, 79, health.SeverityBroken)
	h.wantConditions("n3", "gpu0 fail x1")
}

func TestBreaker_ReleasesResetsAfterTheFlood(t *testing.T) {
	h := newBreakerHarness(t)
	for _, node := range []string{"n1", "n2", "n3"} {
		h.sendActive(node, findingFor(health.Response{Check: health.CheckNVLinkDown, Severity: health.SeverityBroken}))
	}
	for _, open := range []bool{true, true, false, false} {
		h.advanceHealth(5 * time.Minute)
		h.wantBreakerOpen(open)
	}
	h.wantConditions("n2", "gpu0 repair x1")
}
