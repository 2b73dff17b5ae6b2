package repair

import (
	"testing"

	"muster/conf/settings"
	"muster/health"
	"muster/job"
	"muster/partition"
	"muster/state"
	"muster/test/framework/statetest"
)

func TestDueCommands_BoundsConcurrency(t *testing.T) {
	cluster := settings.Cluster{Name: "test", Nodes: []partition.Node{{Name: "n1"}, {Name: "n2"}, {Name: "n3"}}}
	cluster.Health.Repair = health.RepairConfig{Steps: []health.RepairStep{health.StepReset}, Attempts: 1, MaxConcurrent: 2}
	m := state.New()
	statetest.Apply(t, m, &state.Configure{Cluster: cluster})
	lost := health.Finding{Check: health.CheckGPULost, Device: "gpu0", GRES: "gpu", Indexes: []uint32{0}, Severity: health.SeverityBroken}
	for _, n := range cluster.Nodes {
		statetest.Apply(t, m, &state.NodeRegister{Name: n.Name, BootID: "boot"},
			&state.HealthReport{Node: n.Name, Report: health.Report{Stream: "s", Seq: 1, Active: []health.Finding{lost}}})
	}
	advance := func() map[job.NodeID]step {
		statetest.Apply(t, m, dueCommands(m.Snapshot(), candidates(m), m.Snapshot().Now())...)
		if again := dueCommands(m.Snapshot(), candidates(m), m.Snapshot().Now()); len(again) > 0 {
			t.Fatalf("%d commands are due although nothing has changed", len(again))
		}
		running := map[job.NodeID]step{}
		for s := range dueSteps(m.Snapshot(), candidates(m)) {
			running[s.node] = s
		}
		return running
	}
	running := advance()
	if len(running) != 2 {
		t.Fatalf("got tasks %v, want two", running)
	}
	statetest.Apply(t, m, &state.AdvanceRepair{Node: 1, Ended: running[1].since})
	if running = advance(); len(running) != 2 || running[3].node == 0 {
		t.Errorf("got tasks %v, want the third node to take the free slot", running)
	}
}

// candidates returns the nodes with a health status.
func candidates(m *state.Machine) (ids []job.NodeID) {
	for n := range m.Snapshot().Nodes() {
		if n.Health != nil {
			ids = append(ids, n.ID)
		}
	}
	return ids
}
