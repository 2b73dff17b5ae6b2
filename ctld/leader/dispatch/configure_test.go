package dispatch

import (
	"slices"
	"testing"

	"muster/api/pb"
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// reconfigure commits a configuration with the given KillWait and nodes.
func (c *fakeCluster) reconfigure(killWait uint32, nodes ...string) {
	c.t.Helper()
	next := *c.Snapshot().Cluster()
	next.Timers.KillWait = killWait
	next.Nodes = nil
	for _, name := range nodes {
		next.Nodes = append(next.Nodes, partition.Node{Name: name,
			Declared: partition.Hardware{Boards: 1, Sockets: 1, CoresPerSocket: 8, ThreadsPerCore: 1, CPUs: 8, MemoryMB: 1000}})
	}
	next.Partitions = slices.Clone(next.Partitions)
	next.Partitions[0].NodeList = "ALL"
	c.mustApply(&state.Configure{Cluster: next, Force: true})
}

// A node receives a new configuration before any job started under it, and reports the serial
// number back.
func TestReconfigure_ConfigPrecedesLaunch(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n1, first := c.connect(d, "n1", "boot1")
	if first.Config.Serial != 1 {
		t.Fatalf("initial configuration serial = %d, want 1", first.Config.Serial)
	}
	c.reconfigure(77, "n1", "n2")
	id := c.startJob("n1")
	n1.waitLaunch(id)
	configured := slices.IndexFunc(n1.received, func(m *pb.ToNode) bool { return m.Config.GetSerial() == 2 })
	launched := slices.IndexFunc(n1.received, func(m *pb.ToNode) bool { return len(m.GetDesired().GetLaunch()) > 0 })
	if configured < 0 || configured > launched || nodeSettings(t, n1.received[configured]).Timers.KillWait != 77 {
		t.Errorf("configuration at position %d and launch at %d, want the configuration first: %v", configured, launched, n1.received)
	}
	if serial, heard := d.ConfigSerial("n1"); serial != 0 || !heard {
		t.Errorf("before the heartbeat: got serial %d, %t; want 0, true", serial, heard)
	}
	n1.session.Receive(&pb.FromNode{Heartbeat: &pb.Heartbeat{ConfigSerial: 2}})
	if serial, _ := d.ConfigSerial("n1"); serial != 2 {
		t.Errorf("after the heartbeat: got serial %d, want 2", serial)
	}
	if _, heard := d.ConfigSerial("n2"); heard {
		t.Error("got a serial for n2, which never connected")
	}
}

// A removed node kills its jobs and loses its stream. When added again, it registers as a new
// node.
func TestReconfigure_RemovedNodeKillsJobs(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n1, _ := c.connect(d, "n1", "boot1")
	n2, _ := c.connect(d, "n2", "boot1")
	id := c.startJob("n1")
	n1.waitLaunch(id)
	c.reconfigure(5, "n2")
	n2.waitFor(func(m *pb.ToNode) bool { return m.Config.GetSerial() == 2 })
	var list []*pb.ToNode
	var err error
	for err == nil {
		<-n1.mailbox.Ready()
		var more []*pb.ToNode
		more, err = n1.mailbox.Take()
		list = append(list, more...)
	}
	ended := false
	for _, m := range list {
		for _, e := range terminated(m.Desired) {
			ended = ended || e.Attempt.Job == uint32(id) && e.Termination.Immediate
		}
	}
	if !ended {
		t.Errorf("n1 was not told to kill job %d: %v", id, list)
	}
	if j := c.job(id); j.State != job.Pending {
		t.Errorf("job state = %s, want pending", j.State)
	}
	c.reconfigure(5, "n1", "n2")
	again, m := c.connect(d, "n1", "boot1", attempt(id, 0))
	if len(running(m.Desired))+len(m.Desired.Launch) != 0 {
		t.Errorf("got desired state %v for the re-added node, want no jobs", m.Desired)
	}
	other := c.startJob("n1")
	again.waitLaunch(other)
}

func TestNodeConfig_IncludesNICsAndHugePages(t *testing.T) {
	c := newFakeCluster(t)
	next := *c.Snapshot().Cluster()
	next.Nodes = slices.Clone(next.Nodes)
	next.Nodes[0].GRES = gres.Inventory{Roles: []gres.NIC{{Name: "mlx5_0", Role: gres.RoleStorage}}, Counts: []gres.Item{{Name: gres.HugePages, Type: "2MB", Count: 8}}}
	c.mustApply(&state.Configure{Cluster: next})
	_, m := c.connect(c.startDispatcher(1), "n1", "boot1")
	if w := nodeSettings(t, m); len(w.NICRoles) != 1 || w.NICRoles[0].Role != gres.RoleStorage || !slices.Equal(w.HugePageSizes, []uint64{2 << 20}) {
		t.Errorf("got node config %v, want one storage NIC and 2 MB huge pages", w)
	}
}
