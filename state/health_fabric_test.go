package state

import (
	"fmt"
	"testing"

	"muster/gres"
	"muster/health"
	"muster/internal/bitset"
	"muster/job"
)

// fabricFindings returns a finding for each GPU of n1.
func (h *harness) fabricFindings(code uint32, severity health.Severity) (findings []health.Finding) {
	for _, d := range h.node("n1").GRES.Devices {
		if d.Name == gres.GPU {
			findings = append(findings, health.Finding{
				Check: health.CheckNVLinkFabric, ErrorCode: code, Severity: severity,
				Device: fmt.Sprint("gpu", d.Index), GRES: gres.GPU, Indexes: []uint32{uint32(d.Index)},
			})
		}
	}
	return findings
}

func TestHealth_JoiningFabricOnlyKeepsNewGPUJobsAway(t *testing.T) {
	h := newHarness(t)
	// With this configuration, any fault would end jobs and open the breaker at once.
	h.configureHealth(health.Config{
		Rules:   []health.Rule{{Check: health.CheckNVLinkFabric, Action: health.ActionFail}},
		Breaker: health.BreakerConfig{Window: 60},
	})
	running := h.runWithGRES(1000, 0, "gpu", 0)
	h.sendActive("n1", h.fabricFindings(health.CodeFabricJoining, health.SeverityInfo)...)
	h.now += 299_000
	h.must(&AdvanceHealth{Nodes: h.ids("n1")})

	n := h.node("n1")
	if !n.Health.BlocksDevice(gres.GPU, 1) || n.AvailableForTest(job.TriggerRequest) || !n.Available() {
		t.Errorf("want the GPUs and tests blocked, and the node available: %+v", n.Health)
	}
	h.runWithGRES(1000, 1, "", 0)
	if j := h.job(running); j.State != job.Running || j.Attempt.Cancel != nil || len(j.Faults) > 0 {
		t.Errorf("the running job is affected: %+v", j)
	}
	if n.Health.Any((*health.Condition).IsConfirmed) || n.Health.Any((*health.Condition).NeedsRepair) || h.m.Snapshot().breakers.AnyOpen() {
		t.Errorf("it counts as a fault: %+v", n.Health)
	}
	h.sendActive("n1")
	if s := h.node("n1").Health; s.Risk(h.now) != 0 {
		t.Errorf("it has left a score or a probation: %+v", s)
	}
}

func TestHealth_JobThatAwaitsABootAlsoAwaitsTheFabric(t *testing.T) {
	for _, boot := range []string{"reboot", "power-up"} {
		for _, outcome := range []string{"no GPU", "joins", "times out"} {
			t.Run(boot+"/"+outcome, func(t *testing.T) {
				h := newPowerHarness(t, nil)
				if boot == "power-up" {
					h.must(&UpdateNodes{Names: []string{"n1"}, State: "POWER_DOWN_FORCE"})
					h.must(&ChangePower{Suspend: h.ids("n1")})
					h.now += 60_000
					h.must(&ChangePower{PoweredDown: h.ids("n1")})
				}
				id := h.submit(func(n *NewJob) { n.Request.Reboot = boot == "reboot" })
				start := h.startCmd(id, job.NoTask, 0, "n1")
				if outcome != "no GPU" {
					start.Alloc.Nodes[0].GRES = []job.GRESShare{{Name: gres.GPU, Type: "a100", Count: 1, Index: bitset.Of(0)}}
				}
				h.must(start)
				h.wantConfiguring(id, true)
				report := &health.Report{Seq: 1, Active: h.fabricFindings(health.CodeFabricJoining, health.SeverityInfo)}
				h.must(&NodeRegister{Name: "n1", BootID: "boot2", Journal: "jn1", Health: report})
				h.wantConfiguring(id, outcome != "no GPU")
				if outcome == "times out" {
					h.sendActive("n1", h.fabricFindings(health.CodeFabricNotJoined, health.SeverityDegraded)[0])
					h.wantState(id, job.Pending, job.ReasonNone)
					return
				}
				h.sendActive("n1")
				h.wantConfiguring(id, false)
			})
		}
	}
}
