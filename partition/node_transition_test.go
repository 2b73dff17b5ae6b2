package partition

import (
	"math/rand/v2"
	"testing"
)

func upNode() *Node { return &Node{Name: "n1", State: NodeUp, BootID: "boot"} }

func TestTransitions(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*Node)
		status NodeStatus
		reason string
	}{
		{"lost", func(n *Node) { n.MarkNotResponding(); n.MarkLost(1) }, StatusDown, "Not responding"},
		{"lost and back", func(n *Node) { n.MarkNotResponding(); n.MarkLost(1); n.MarkResponding(2) }, StatusInService, ""},
		{"set down while lost", func(n *Node) { n.MarkLost(1); n.SetDown(); n.MarkResponding(2) }, StatusDown, "Not responding"},
		{"problem outlasts a resume", func(n *Node) { n.SetProblem("low memory", 1); n.Resume(false) }, StatusInvalid, "low memory"},
		{"problem leaves a drain alone", func(n *Node) {
			n.Drain()
			n.SetReason("cable", "", 1)
			n.SetProblem("low memory", 2)
			n.SetProblem("", 3)
		}, StatusDrained, "cable"},
		{"rebooting", func(n *Node) { n.RequestReboot(Reboot{}, true, "root", 1); n.IssueReboot(2); n.IssueReboot(3) },
			StatusRebooting, "Reboot ASAP : reboot issued"},
		{"rebooted", func(n *Node) { n.RequestReboot(Reboot{}, true, "root", 1); n.IssueReboot(2); n.CompleteReboot(3) }, StatusInService, ""},
		{"powered down", func(n *Node) {
			n.RequestPowerDown(PowerDownASAP, true, "root", 1)
			n.BeginPowerDown(false, 2)
			n.CompletePowerDown(3)
		}, StatusPoweredDown, ""},
		{"failed to power up", func(n *Node) { n.CompletePowerDown(1); n.BeginPowerUp(2); n.FailPowerUp(3) }, StatusDown, "ResumeTimeout reached"},
	} {
		n := upNode()
		c.change(n)
		if n.Status() != c.status || n.Reason != c.reason {
			t.Errorf("%s: status %d with reason %q, want %d with %q", c.name, n.Status(), n.Reason, c.status, c.reason)
		}
	}
}

// An administrator's reason survives even if it reads like one that the controller withdraws.
func TestTransitions_KeepTypedReasons(t *testing.T) {
	for reason, change := range map[string]func(*Node){
		"Not responding":            func(n *Node) { n.MarkLost(2); n.MarkResponding(3) },
		"Configuration not applied": func(n *Node) { n.MarkConfigStale(2); n.MarkConfigCurrent() },
	} {
		n := upNode()
		n.Drain()
		n.SetReason(reason, "root", 1)
		if change(n); n.Reason != reason || n.ReasonBy != "root" {
			t.Errorf("the reason %q became %q by %q", reason, n.Reason, n.ReasonBy)
		}
	}
}

func TestStatus_AgreesWithAvailable(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 10_000 {
		n := &Node{
			State:              NodeState(random.IntN(int(NodeFuture) + 1)),
			Flags:              NodeFlag(random.Uint32() & random.Uint32() & random.Uint32()),
			HealthCheckPending: random.IntN(8) == 0,
		}
		if n.Available() != (n.Status() >= StatusPoweringDown) {
			t.Fatalf("state %d with flags %b: status %d, but Available is %t", n.State, n.Flags, n.Status(), n.Available())
		}
	}
}

func TestHardware_EffectiveCPUs(t *testing.T) {
	for cpus, want := range map[uint32]uint32{16: 14, 8: 7} { // a CPU for each thread, or for each core
		h := Hardware{Sockets: 2, CoresPerSocket: 4, ThreadsPerCore: 2, CPUs: cpus, CoreSpec: 1}
		size := (&Node{Declared: h}).Size()
		if h.EffectiveCPUs() != want || size.EffectiveCPUs() != want {
			t.Errorf("%d CPUs: %d are effective as declared and %d as scheduled, want %d", cpus, h.EffectiveCPUs(), size.EffectiveCPUs(), want)
		}
		if h.Occupancy(0) != Idle || h.Occupancy(want-1) != Mixed || h.Occupancy(want) != Allocated {
			t.Errorf("%d CPUs: the node is not allocated exactly when %d are in use", cpus, want)
		}
	}
}
