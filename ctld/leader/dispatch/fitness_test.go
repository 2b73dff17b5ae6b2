package dispatch

import (
	"errors"
	"testing"

	"muster/api/pb"
	"muster/ctld/nodeconn"
	"muster/gres"
	"muster/partition"
	"muster/state"
)

// A node that has less than its declaration gets no work until it has it, or until the
// configuration asks for less.
func TestANodeThatLacksSomething(t *testing.T) {
	c := newCluster(t)
	d := c.lead(1)
	attach := func(boot string, memory uint64) *fakeNode {
		n := &fakeNode{c: c, name: "n1", boot: boot, box: nodeconn.NewMailbox()}
		h := c.hello("n1", boot)
		h.Found.MemoryMb = memory
		n.s = d.Attach(h, n.box)
		n.until(func(m *pb.ToNode) bool { return m.Welcome != nil })
		return n
	}
	node := func() *partition.Node { return c.m.Snapshot().NodeNamed("n1") }

	attach("first", 979)
	if n := node(); n.Available() || n.Reason != "has less than the cluster file says: RealMemory 979 of 1000" {
		t.Errorf("a node without a 1/48 of its memory: %v %q", n.Admin, n.Reason)
	}
	attach("second", 980)
	if n := node(); !n.Available() || n.Reason != "" {
		t.Errorf("a node that has its memory again: %v %q", n.Admin, n.Reason)
	}

	// The configuration changes under a node that is connected: it has to register again.
	third := attach("third", 990)
	conf := *c.m.Snapshot().Cluster()
	conf.Nodes = nil
	for _, name := range []string{"n1", "n2"} {
		conf.Nodes = append(conf.Nodes, partition.Node{Name: name,
			Declared: partition.Shape{Boards: 1, Sockets: 1, CoresPerSocket: 8, ThreadsPerCore: 1, CPUs: 8, MemoryMB: 2000}})
	}
	c.must(&state.Configure{Cluster: conf})
	for ended := false; !ended; {
		<-third.box.Ready()
		_, err := third.box.Take()
		ended = errors.Is(err, errFitness)
	}
	attach("third", 990)
	if node().Available() {
		t.Error("a node with half of its memory takes jobs")
	}
	conf.Policy.ConfigOverrides = true
	c.must(&state.Configure{Cluster: conf})
	attach("third", 990)
	if !node().Available() {
		t.Error("a node is kept from work although config_overrides is set")
	}
}

func TestLacking(t *testing.T) {
	gpus := func(n int) (list []*pb.Device) {
		for i := range n {
			list = append(list, &pb.Device{Name: "gpu", Index: uint32(i)})
		}
		return list
	}
	declared := partition.Node{Declared: partition.Shape{Sockets: 2, CoresPerSocket: 4, ThreadsPerCore: 2, MemoryMB: 1000},
		Gres: gres.Inventory{Counts: []gres.Item{{Name: "gpu", Count: 8}}}}
	undeclared := partition.Node{Gres: gres.Inventory{Found: true, Counts: declared.Gres.Counts}}
	for _, c := range []struct {
		name  string
		node  *partition.Node
		found *pb.Inventory
		want  string
	}{
		{"all of it", &declared, &pb.Inventory{Cpus: 16, MemoryMb: 1000, Devices: gpus(8)}, ""},
		{"more", &declared, &pb.Inventory{Cpus: 32, MemoryMb: 3000, Devices: gpus(9)}, ""},
		{"GPUs that the node can't tell", &declared, &pb.Inventory{Cpus: 16, MemoryMb: 1000}, ""},
		{"less", &declared, &pb.Inventory{Cpus: 8, MemoryMb: 500, Devices: gpus(7)},
			"has less than the cluster file says: CPUs 8 of 16, RealMemory 500 of 1000, gres/gpu 7 of 8"},
		{"nothing is declared", &undeclared, &pb.Inventory{Cpus: 8, MemoryMb: 500, Devices: gpus(7)}, ""},
		{"nothing was found out", &declared, nil, ""},
	} {
		if got := lacking(c.node, c.found); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}
