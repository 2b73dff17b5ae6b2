package state

import (
	"testing"

	"muster/health"
	"muster/job"
	"muster/partition"
)

// newRepairHarness returns a harness in which GPU 0 of n1 is lost, and a command that advances its
// repair.
func newRepairHarness(t *testing.T, steps ...health.RepairStep) (*harness, *AdvanceRepair) {
	h := newHarness(t)
	c := testCluster("n1", "n2", "n3", "n4")
	c.Programs.Reboot = "/sbin/reboot"
	c.Health.Repair = health.RepairConfig{Steps: steps, Attempts: 2, RecurrenceWindow: 3600, Program: "/repair"}
	h.must(&Configure{Cluster: c})
	h.must(lostGPUReport("n1"))
	return h, &AdvanceRepair{Node: h.m.Snapshot().NodeByName("n1").ID, MayStart: true}
}

func (h *harness) wantRunningRepair(want health.RepairStep) {
	h.t.Helper()
	var got health.RepairStep
	if r := h.m.Snapshot().NodeByName("n1").Health.RunningRepair(); r != nil {
		got = r.Step
	}
	if got != want {
		h.t.Fatalf("the running repair step is %q, want %q", got, want)
	}
}

// A reset leaves the jobs on other GPUs alone, and a reboot waits for them.
func TestRepair_WaitsForJobs(t *testing.T) {
	h, advance := newRepairHarness(t, health.StepReset, health.StepReboot)
	id := h.submit(nil)
	h.start(id, "n1")
	h.must(advance)
	h.wantRunningRepair(health.StepReset)
	if !h.m.Snapshot().Node(advance.Node).Available() {
		t.Error("the reset of one GPU took the node out of service")
	}
	started := h.now
	h.mustFail(Stale, &AdvanceRepair{Node: advance.Node, Ended: started - 1})
	h.must(&AdvanceRepair{Node: advance.Node, Ended: started})
	h.now += 60_000
	h.must(advance)
	h.wantRunningRepair(0)
	if n := h.m.Snapshot().Node(advance.Node); n.Available() || n.WithHealth().Flags&partition.NodeDrain == 0 {
		t.Error("the node is not draining for its reboot")
	}
	h.wantState(id, job.Running, job.ReasonNone)
	h.exit(id, 0)
	h.must(advance)
	h.wantRunningRepair(health.StepReboot)
}

func TestRepair_NeverRebootsANodeWithMIGInstances(t *testing.T) {
	h, advance := newRepairHarness(t, health.StepReboot, health.StepProgram)
	c := testCluster("n1", "n2", "n3", "n4")
	c.Programs = h.m.Snapshot().Cluster().Programs
	c.Health = h.m.Snapshot().Cluster().Health
	c.Nodes[0].GRES.Devices[1].Type = "a100_7g.80gb" // not the GPU that is lost
	h.must(&Configure{Cluster: c})
	h.must(advance)
	h.wantRunningRepair(health.StepProgram)
}

func TestRepair_RespectsAdministrator(t *testing.T) {
	for _, state := range []string{"DRAIN", "FAIL", "DOWN"} {
		t.Run(state, func(t *testing.T) {
			h, advance := newRepairHarness(t, health.StepReboot)
			takeOut := &UpdateNodes{Names: []string{"n1"}, State: state, Reason: new("mine")}
			h.must(takeOut)
			h.must(advance)
			h.wantRunningRepair(0)
			h.must(&UpdateNodes{Names: []string{"n1"}, State: "RESUME"})
			h.must(advance)
			h.wantRunningRepair(health.StepReboot)

			h.must(takeOut)
			h.register("n1", "boot2")
			h.must(&HealthReport{Node: "n1", Report: health.Report{Stream: "s", Seq: 2}})
			h.must(advance)
			h.now += 60_000
			h.must(advance)
			if n := h.m.Snapshot().Node(advance.Node); n.Health.BlocksNode() || n.Available() || n.Reason[:4] != "mine" {
				t.Errorf("after the repair: repairs %+v, available = %t, reason %q", n.Health.Repairs, n.Available(), n.Reason)
			}
		})
	}
}

// A node that does not come back from its reboot is left to the program, which may revive it.
func TestRepair_RebootTimesOut(t *testing.T) {
	h, advance := newRepairHarness(t, health.StepReboot, health.StepProgram)
	h.must(advance)
	h.mustFail(Stale, advance)
	h.must(&Reboot{TimedOut: []job.NodeID{advance.Node}})
	h.must(advance)
	h.now += 60_000
	h.must(advance)
	h.wantRunningRepair(health.StepProgram)
	h.register("n1", "boot2")
	if n := h.m.Snapshot().Node(advance.Node); n.State != partition.NodeUp {
		t.Errorf("the node is in state %d after it came back", n.State)
	}
}

func TestRepair_IsExhaustedIfTheFaultOutlastsTheLastStep(t *testing.T) {
	h, advance := newRepairHarness(t, health.StepProgram)
	h.must(advance)
	h.must(&AdvanceRepair{Node: advance.Node, Ended: h.now})
	h.wait(60_000)
	h.must(advance)
	wantEqual(t, "exhausted since", exhaustedSince(h.node("n1")), h.now)
}
