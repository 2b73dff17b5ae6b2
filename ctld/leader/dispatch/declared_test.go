package dispatch

import (
	"math"
	"slices"
	"testing"

	"muster/api/pb"
	"muster/ctld/nodes/nodeconn"
	"muster/gres"
	"muster/state"
)

func TestRegister_DeclaredDeviceKeepsDetectedTopology(t *testing.T) {
	c := newFakeCluster(t)
	conf := *c.m.Snapshot().Cluster()
	conf.Nodes = slices.Clone(conf.Nodes)
	conf.Nodes[0].GRES = gres.Inventory{Devices: []gres.Device{{Name: "gpu", File: "/dev/b"}}}
	c.mustApply(&state.Configure{Cluster: conf})
	n := &fakeNode{c: c, name: "n1", boot: "b", mailbox: nodeconn.NewMailbox()}
	h := c.hello("n1", "b")
	h.Inventory.Devices = []*pb.Device{{Name: "gpu", File: "/dev/a"}, {Name: "gpu", Index: 1, File: "/dev/b", Cores: []uint32{4}}}
	h.Inventory.Nics = []*pb.NIC{{Name: "mlx5_0"}}
	h.Inventory.Links = []uint32{1, 2, 3, 4, 5, 6, 7, 8, 9}
	n.session = c.startDispatcher(1).Attach(h, n.mailbox)
	n.waitFor(func(m *pb.ToNode) bool { return m.Config != nil })
	got := c.m.Snapshot().NodeByName("n1").GRES
	if d := got.Devices[0]; d.File != "/dev/b" || !d.Cores.Has(4) || !slices.Equal(got.Links, gres.Links{5, 6, 8, 9}) {
		t.Errorf("got %+v, want the cores and links of the second detected device", got)
	}
}

// A device with a huge number would make every controller allocate 512 MB for its kind.
func TestRegister_DropsHugeDeviceNumbers(t *testing.T) {
	devices := []*pb.Device{{Name: "gpu", Type: "a", Index: math.MaxUint32}, {Name: "gpu", Type: "b", Index: 7}}
	got := newRegistration(&pb.Hello{Inventory: &pb.Inventory{Devices: devices}}, "").GRES.GRES.Devices
	if len(got) != 1 || got[0].Index != 7 {
		t.Errorf("got %+v, want only device 7", got)
	}
}

func TestRegister_AgainAfterDeclarationIsRemoved(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	declare := func(inventory gres.Inventory) {
		conf := *c.Snapshot().Cluster()
		conf.Nodes = slices.Clone(conf.Nodes)
		conf.Nodes[0].GRES = inventory
		c.mustApply(&state.Configure{Cluster: conf})
	}
	connect := func() {
		n := &fakeNode{c: c, name: "n1", boot: "b", mailbox: nodeconn.NewMailbox()}
		h := c.hello("n1", "b")
		h.Inventory.Devices = []*pb.Device{{Name: "gpu", File: "/dev/a"}, {Name: "gpu", Index: 1, File: "/dev/b"}}
		n.session = d.Attach(h, n.mailbox)
		n.waitFor(func(m *pb.ToNode) bool { return m.Config != nil })
	}
	declare(gres.Inventory{Devices: []gres.Device{{Name: "gpu"}}})
	connect()
	declare(gres.Inventory{})
	connect()
	if got := c.Snapshot().NodeByName("n1").GRES.Devices; len(got) != 2 {
		t.Errorf("got %+v, want the two detected GPUs", got)
	}
	before := c.Snapshot().Index()
	connect()
	if c.Snapshot().Index() != before {
		t.Error("the node registered again although nothing had changed")
	}
}
