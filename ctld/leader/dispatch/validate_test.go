package dispatch

import (
	"errors"
	"strings"
	"testing"

	"muster/api/pb"
	"muster/ctld/nodes/nodeconn"
	"muster/gres"
	"muster/partition"
	"muster/state"
)

// A node with fewer resources than declared gets no jobs until it has them or the configuration
// allows it.
func TestRegister_ValidatesResources(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	attach := func(boot string, memory uint64) *fakeNode {
		n := &fakeNode{c: c, name: "n1", boot: boot, mailbox: nodeconn.NewMailbox()}
		h := c.hello("n1", boot)
		h.Inventory.MemoryMb = memory
		n.session = d.Attach(h, n.mailbox)
		c.clock.Advance(takeoverSilence)
		d.reviewClaims()
		n.waitFor(func(m *pb.ToNode) bool { return m.Config != nil })
		return n
	}
	node := func() *partition.Node { return c.m.Snapshot().NodeByName("n1") }

	attach("first", 979)
	if n := node(); n.Available() || n.Reason != "has fewer resources than configured: RealMemory 979 of 1000" {
		t.Errorf("node short of memory: got flags %v, reason %q", n.Flags, n.Reason)
	}
	attach("second", 980)
	if n := node(); !n.Available() || n.Reason != "" {
		t.Errorf("node with enough memory again: got flags %v, reason %q", n.Flags, n.Reason)
	}

	// A configuration change that invalidates a connected node makes it register again.
	third := attach("third", 990)
	conf := *c.m.Snapshot().Cluster()
	conf.Nodes = nil
	for _, name := range []string{"n1", "n2"} {
		conf.Nodes = append(conf.Nodes, partition.Node{Name: name,
			Declared: partition.Hardware{Boards: 1, Sockets: 1, CoresPerSocket: 8, ThreadsPerCore: 1, CPUs: 8, MemoryMB: 2000}})
	}
	c.mustApply(&state.Configure{Cluster: conf})
	for ended := false; !ended; {
		<-third.mailbox.Ready()
		_, err := third.mailbox.Take()
		ended = errors.Is(err, errRevalidate)
	}
	attach("third", 990)
	if node().Available() {
		t.Error("a node with half of its declared memory is available")
	}
	conf.Policy.ConfigOverrides = true
	c.mustApply(&state.Configure{Cluster: conf})
	attach("third", 990)
	if !node().Available() {
		t.Error("the node is unavailable although config_overrides is set")
	}
}

func TestResourceShortfall(t *testing.T) {
	gpus := func(n int) (list []*pb.Device) {
		for i := range n {
			list = append(list, &pb.Device{Name: "gpu", Index: uint32(i)})
		}
		return list
	}
	declared := partition.Node{Declared: partition.Hardware{Sockets: 2, CoresPerSocket: 4, ThreadsPerCore: 2, MemoryMB: 1000},
		GRES: gres.Inventory{Counts: []gres.Item{{Name: "gpu", Count: 8}}}}
	npus := partition.Node{GRES: gres.Inventory{Counts: []gres.Item{{Name: "npu", Count: 2}}}}
	undeclared := partition.Node{GRES: gres.Inventory{Detected: true, Counts: declared.GRES.Counts}}
	for _, c := range []struct {
		name  string
		node  *partition.Node
		found *pb.Inventory
		want  string
	}{
		{"exact match", &declared, &pb.Inventory{Cpus: 16, MemoryMb: 1000, Devices: gpus(8)}, ""},
		{"more than declared", &declared, &pb.Inventory{Cpus: 32, MemoryMb: 3000, Devices: gpus(9)}, ""},
		{"GPUs not detectable", &declared, &pb.Inventory{Cpus: 16, MemoryMb: 1000}, ""},
		{"less", &declared, &pb.Inventory{Cpus: 8, MemoryMb: 500, Devices: gpus(7)},
			"has fewer resources than configured: CPUs 8 of 16, RealMemory 500 of 1000, gres/gpu 7 of 8"},
		{"an NPU is missing", &npus, &pb.Inventory{Devices: []*pb.Device{{Name: "gpu", Visible: gres.Ascend.VisibleEnv()}}},
			"has fewer resources than configured: gres/npu 1 of 2"},
		{"NPUs of an unknown vendor", &npus, &pb.Inventory{Devices: gpus(1)}, ""},
		{"nothing declared", &undeclared, &pb.Inventory{Cpus: 8, MemoryMb: 500, Devices: gpus(7)}, ""},
		{"no inventory reported", &declared, nil, ""},
	} {
		if got := resourceShortfall(c.node, c.found); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestResourceShortfall_MIG(t *testing.T) {
	devices := func(text string) (list []gres.Device) {
		spec, err := gres.ParseCounts("gpu", text)
		if err != nil {
			t.Fatal(err)
		}
		for _, it := range spec {
			for range it.Count {
				list = append(list, gres.Device{Name: it.Name, Type: it.Type, Index: len(list)})
			}
		}
		return list
	}
	for _, c := range []struct{ name, declared, detected, want string }{
		{"a GPU is sliced", "h100:8", "2g.20gb:3,h100:7", "gres/gpu:h100 7 of 8"},
		{"declared without a type", "8", "h100:7,2g.20gb:3", "gres/gpu 7 of 8"},
		{"all GPUs are sliced", "h100:1", "1g.10gb:7", "gres/gpu:h100 0 of 1"},
		{"MIG was turned off", "h100:1,3g.40gb:1", "h100:2", "gres/gpu:3g.40gb 0 of 1"},
		{"another profile", "3g.40gb:2", "1g.10gb:7", "gres/gpu:3g.40gb 0 of 2"},
		{"as declared", "h100:7,2g.20gb:3", "2g.20gb:3,h100:7", ""},
		{"the site's own type names", "hopper:7,hopper_2g.20gb:3", "2g.20gb:3,h100:7", ""},
		{"slices left undeclared", "h100:7", "2g.20gb:3,h100:7", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			found := &pb.Inventory{}
			for _, d := range devices(c.detected) {
				found.Devices = append(found.Devices, &pb.Device{Name: d.Name, Type: d.Type})
			}
			node := &partition.Node{GRES: gres.Inventory{Devices: devices(c.declared)}}
			got := strings.TrimPrefix(resourceShortfall(node, found), "has fewer resources than configured: ")
			if got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
