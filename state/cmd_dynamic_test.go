package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/conf/settings"
	"muster/gres"
	"muster/job"
	"muster/partition"
)

// dynamicCluster returns a configuration with room for maxNodes nodes, in which the partition "fast"
// selects nodes by the feature of that name.
func dynamicCluster(maxNodes uint32, declared ...string) settings.Cluster {
	c := testCluster(declared...)
	c.Limits.MaxNodeCount = maxNodes
	c.NodeSets = []settings.NodeSet{{Name: "set", Feature: "fast"}}
	c.Partitions = append(c.Partitions, partition.Partition{Name: "fast", NodeList: "set"})
	return c
}

// newDynamicHarness returns a harness with the declared node n1 and the dynamic tokens 1, 2 and 3, of
// which the last lists the name x1.
func newDynamicHarness(t tester, maxNodes uint32) *harness {
	h := &harness{t: t, m: New(), now: testStart}
	h.must(&Configure{Cluster: dynamicCluster(maxNodes, "n1")})
	for i, names := range []string{"", "", "x1"} {
		h.must(&ChangeTrust{Create: &JoinToken{ID: uint64(i + 1), Role: computeRole, Dynamic: true, Names: names, Expires: h.now + 1e9}})
	}
	return h
}

func dynamicDefinition(name string, token uint64, cpus uint16, features ...string) partition.Node {
	return partition.Node{
		Name: name, Features: features, Active: features,
		Declared: partition.Hardware{Sockets: 1, CoresPerSocket: cpus, ThreadsPerCore: 1, CPUs: uint32(cpus), MemoryMB: 8000},
		Dynamic:  &partition.DynamicNode{TokenID: token},
	}
}

func (h *harness) joinCmd(name string, token uint64) *ChangeTrust {
	return &ChangeTrust{Use: &TokenUse{ID: token, Name: name, RevokeThrough: h.now}}
}

// registerCmd returns the registration of a restarted daemon on a node that joined with token 1.
func (h *harness) registerCmd(name string, cpus uint16, features ...string) *NodeRegister {
	def := dynamicDefinition(name, 1, cpus, features...)
	claim := &partition.NodeClaim{Spec: partition.NodeSpec{Omitted: partition.AllNodeKeys &^ partition.KeyFeatures, Features: features}}
	return &NodeRegister{Name: name, BootID: "boot", Journal: "j", Started: h.now, Found: def.Declared, Claim: claim}
}

func (h *harness) addDynamic(name string, features ...string) {
	h.t.Helper()
	h.must(h.joinCmd(name, 1))
	h.must(h.registerCmd(name, 4, features...))
}

// wantMembers checks a partition's nodes, and that the state survives a snapshot.
func (h *harness) wantMembers(name, want string) {
	h.t.Helper()
	snap := h.m.Snapshot()
	var names []string
	for _, id := range snap.Partition(name).Nodes {
		names = append(names, snap.Node(id).Name)
	}
	if got := strings.Join(names, ","); got != want {
		h.t.Fatalf("partition %s has nodes %q, want %q", name, got, want)
	}
	checkSameSnapshots(h.t, snap, mustRestore(h.t, encodeSnapshot(h.t, snap)).Snapshot())
}

// A node from scontrol create has no dynamic token, and may have a certificate that the state does not know.
func TestDeleteNodes_RevokesCreatedNode(t *testing.T) {
	h := newDynamicHarness(t, 10)
	h.must(&CreateNodes{Nodes: []partition.Node{dynamicDefinition("x1", 0, 4), dynamicDefinition("x2", 0, 4)}})
	issued := h.now + 60_000 // the wall clock may be ahead of state time
	h.must(&DeleteNodes{Names: []string{"x1"}, RevokeThrough: issued})
	if trust := h.m.Snapshot().Trust(); !trust.IsRevoked(computeRole, "x1", issued) || trust.IsRevoked(computeRole, "x2", 0) {
		t.Errorf("got the revocations %+v, want only x1 through %d", trust.Revocations, issued)
	}
}

func TestDynamicNode_Membership(t *testing.T) {
	h := newDynamicHarness(t, 10)
	h.must(h.joinCmd("x10", 1))
	h.wantMembers("main", "n1,x10")
	h.must(h.registerCmd("x10", 4, "fast"))
	h.addDynamic("x2")
	h.wantMembers("main", "n1,x2,x10")
	h.wantMembers("fast", "x10")

	h.must(&UpdateNodes{Names: []string{"n1", "x2"}, SetFeatures: true, SetActive: true, Features: []string{"fast"}})
	h.wantMembers("fast", "n1,x2,x10")
	h.must(h.registerCmd("x2", 4))          // the same features as before keep the update
	h.must(h.registerCmd("x10", 4, "slow")) // other features replace it
	h.wantMembers("fast", "n1,x2")

	h.must(&Configure{Cluster: dynamicCluster(10, "n1", "n2")})
	h.wantMembers("main", "n1,n2,x2,x10")
	h.wantMembers("fast", "") // the update is reverted with or without a table

	h.must(&SetPartition{Create: true, Value: partition.Partition{Name: "named", NodeList: "x2"}})
	h.must(&DeleteNodes{Names: []string{"x2"}})
	h.wantMembers("named", "")
	h.must(&SetPartition{Value: partition.Partition{Name: "named", NodeList: "x2", Hidden: true}})
	h.addDynamic("x2")
	h.wantMembers("named", "x2")
}

func TestDynamicNode_ClaimName(t *testing.T) {
	silence := func(h *harness) {
		h.must(&NodeUnresponsive{Nodes: []job.NodeID{h.m.Snapshot().NodeByName("x1").ID}})
	}
	for _, c := range []struct {
		desc    string
		prepare func(*harness)
		name    string
		token   uint64
		want    Code
	}{
		{"new name", nil, "x2", 2, OK},
		{"declared node", nil, "n1", 1, Exists},
		{"node set", nil, "set", 1, Exists},
		{"keyword", nil, "all", 1, Invalid},
		{"responding node", nil, "x1", 1, InUse},
		{"silent node, same token", silence, "x1", 1, OK},
		{"silent node, other token", silence, "x1", 2, Exists},
		{"silent node, token that lists it", silence, "x1", 3, OK},
		{"silent node with a job, other address", func(h *harness) {
			h.start(h.submit(nil), "x1")
			silence(h)
		}, "x1", 1, InUse},
		{"node created by scontrol", func(h *harness) {
			h.must(&CreateNodes{Nodes: []partition.Node{dynamicDefinition("x2", 0, 4)}})
		}, "x2", 1, Exists},
		{"full cluster", func(h *harness) { h.addDynamic("x2") }, "x3", 1, TooLarge},
	} {
		t.Run(c.desc, func(t *testing.T) {
			h := newDynamicHarness(t, 3)
			h.addDynamic("x1")
			if c.prepare != nil {
				c.prepare(h)
			}
			used := h.m.Snapshot().Trust().Token(c.token).Used
			h.mustFail(c.want, h.joinCmd(c.name, c.token))
			trust := h.m.Snapshot().Trust()
			if isUsed := trust.Token(c.token).Used > used; isUsed != (c.want == OK) {
				t.Errorf("token was used: %t", isUsed)
			}
			isReplaced := c.name == "x1" && c.want == OK
			if got := trust.IsRevoked(computeRole, c.name, testStart); got != isReplaced {
				t.Errorf("earlier certificate is revoked: %t, want %t", got, isReplaced)
			}
		})
	}
}

func TestDynamicNode_DisklessHostPowersUpForJob(t *testing.T) {
	h := newDynamicHarness(t, 3)
	c := dynamicCluster(3, "n1")
	c.Power = settings.Power{SuspendProgram: "/s", ResumeProgram: "/r", Timers: partition.PowerTimers{ResumeTimeout: 60}}
	h.must(&Configure{Cluster: c})
	h.addDynamic("x1")
	h.must(&ChangePower{Suspend: h.ids("x1"), PoweredDown: h.ids("x1")})
	id := h.submit(nil)
	h.start(id, "x1")
	h.must(&ChangePower{Resume: h.ids("x1")})
	h.must(h.joinCmd("x1", 1))
	h.wantConfiguring(id, true)
	registration := h.registerCmd("x1", 4)
	registration.BootID = "second boot"
	h.must(registration)
	h.wantConfiguring(id, false)
}

func TestDynamicNode_PowersUpWithOtherHardware(t *testing.T) {
	for _, c := range []struct {
		desc         string
		cpus         uint16
		memoryMB     uint64
		wantMemoryMB uint64
		wantState    job.State
	}{
		{desc: "slightly less memory", cpus: 4, memoryMB: 7999, wantMemoryMB: 8000, wantState: job.Running},
		{desc: "more cores", cpus: 8, memoryMB: 16000, wantMemoryMB: 16000, wantState: job.Pending},
	} {
		t.Run(c.desc, func(t *testing.T) {
			h := newDynamicHarness(t, 3)
			cluster := dynamicCluster(3, "n1")
			cluster.Power = settings.Power{SuspendProgram: "/s", ResumeProgram: "/r", Timers: partition.PowerTimers{ResumeTimeout: 60}}
			h.must(&Configure{Cluster: cluster})
			h.addDynamic("x1")
			h.must(&ChangePower{Suspend: h.ids("x1"), PoweredDown: h.ids("x1")})
			id := h.submit(nil)
			h.start(id, "x1")
			h.must(&ChangePower{Resume: h.ids("x1")})
			registration := h.registerCmd("x1", c.cpus)
			registration.BootID = "second boot"
			registration.Found.MemoryMB = c.memoryMB
			h.must(registration)

			n := h.node("x1")
			if !n.Available() || n.Declared.CPUs != uint32(c.cpus) || n.Declared.MemoryMB != c.wantMemoryMB {
				t.Errorf("got size %+v and reason %q", n.Declared, n.Reason)
			}
			if got := h.job(id).State; got != c.wantState {
				t.Errorf("job is %s, want %s", got, c.wantState)
			}
			checkInvariants(t, h.m.Snapshot())
		})
	}
}

func TestDynamicNode_HardwareChange(t *testing.T) {
	gpus := func(count int) []gres.Device {
		return []gres.Device{{Name: "gpu"}, {Name: "gpu", Index: 1}}[:count]
	}
	for _, c := range []struct {
		desc       string
		cpus       uint16
		gpus       int
		parameters string
		hasJob     bool
		wantCPUs   uint32
		wantReason string
	}{
		{desc: "unchanged with a job", cpus: 4, gpus: 2, hasJob: true, wantCPUs: 4},
		{desc: "larger", cpus: 8, gpus: 2, wantCPUs: 8},
		{desc: "smaller", cpus: 2, gpus: 1, wantCPUs: 2, wantReason: "has fewer resources than before: CPUs 2 of 4, gres/gpu 1 of 2"},
		{desc: "smaller by request", cpus: 2, gpus: 2, parameters: "CPUs=2", wantCPUs: 2},
		{desc: "resized under a job", cpus: 8, gpus: 2, hasJob: true, wantCPUs: 4, wantReason: "new definition not applied"},
	} {
		t.Run(c.desc, func(t *testing.T) {
			h := newDynamicHarness(t, 3)
			h.must(h.joinCmd("x1", 1))
			first := h.registerCmd("x1", 4)
			first.GRES.GRES.Devices = gpus(2)
			h.must(first)
			if c.hasJob {
				h.start(h.submit(nil), "x1")
			}
			second := h.registerCmd("x1", c.cpus)
			second.GRES.GRES.Devices = gpus(c.gpus)
			second.Claim.Text = c.parameters
			h.must(second)
			n := h.m.Snapshot().NodeByName("x1")
			if n.Declared.CPUs != c.wantCPUs || !strings.HasPrefix(n.Reason, c.wantReason) || n.Available() != (c.wantReason == "") {
				t.Errorf("got %d CPUs, reason %q, available %t; want %d CPUs, reason %q", n.Declared.CPUs, n.Reason, n.Available(), c.wantCPUs, c.wantReason)
			}
			checkInvariants(t, h.m.Snapshot())
		})
	}
}

func TestDynamicNode_BecomesDeclared(t *testing.T) {
	h := newDynamicHarness(t, 3)
	h.addDynamic("x1", "fast")
	id := h.submit(nil)
	h.start(id, "x1")
	registration := h.registerCmd("x1", 4, "fast")
	registration.Address = []string{"10.0.0.1", "x1"}
	h.must(registration)
	declared := dynamicCluster(0, "x1", "n1")
	declared.Nodes[0].Address = []string{"x1"}
	h.must(&Configure{Cluster: declared})
	if got := h.m.Snapshot().NodeByName("x1").Address; !slices.Equal(got, registration.Address) {
		t.Errorf("addresses are %v, want the reported %v", got, registration.Address)
	}
	h.must(h.registerCmd("x1", 8, "fast"))
	h.wantState(id, job.Running, job.ReasonNone)
	h.wantMembers("main", "x1,n1")
	h.wantMembers("fast", "")
	if n := h.m.Snapshot().NodeByName("x1"); n.IsDynamic() || n.Declared.CPUs != 4 {
		t.Errorf("x1 is dynamic (%t) with %d CPUs, want it as declared", n.IsDynamic(), n.Declared.CPUs)
	}
}

func TestDeleteNodes(t *testing.T) {
	h := newDynamicHarness(t, 10)
	for _, name := range []string{"x1", "x2", "x3"} {
		h.addDynamic(name)
	}
	h.start(h.submit(nil), "x1")
	reserved := []job.NodeID{h.m.Snapshot().NodeByName("x2").ID}
	h.must(&SetReservation{Create: true, Value: partition.Reservation{Name: "r", Nodes: reserved, Start: h.now, End: h.now + 1e6}})
	for name, want := range map[string]Code{"x1": InUse, "x2": InUse, "n1": WrongState, "x9": NoSuchNode} {
		h.mustFail(want, &DeleteNodes{Names: []string{"x3", name}})
	}
	h.wantMembers("main", "n1,x1,x2,x3")
	h.must(&DeleteNodes{Names: []string{"x3", "x3"}, RevokeThrough: h.now})
	h.wantMembers("main", "n1,x1,x2")
	h.mustFail(NoSuchNode, h.registerCmd("x3", 4))
	snap := h.m.Snapshot()
	if !snap.Trust().IsRevoked(computeRole, "x3", testStart) || snap.TotalCPUs() != 12 {
		t.Errorf("revocations %v and %d CPUs, want x3 revoked and 12 CPUs", snap.Trust().Revocations, snap.TotalCPUs())
	}
}

func TestCreateNodes(t *testing.T) {
	h := newDynamicHarness(t, 3)
	create := func(names ...string) *CreateNodes {
		c := new(CreateNodes)
		for _, name := range names {
			n := dynamicDefinition(name, 0, 4, "fast")
			n.State = partition.NodeFuture
			c.Nodes = append(c.Nodes, n)
		}
		return c
	}
	h.mustFail(TooLarge, create("x1", "x2", "x3"))
	h.mustFail(Exists, create("x1", "n1"))
	h.mustFail(Invalid, create("x1", "x1"))
	h.must(create("x2", "x1"))
	h.wantMembers("fast", "x1,x2")
	h.must(h.registerCmd("x1", 8))
	if n := h.m.Snapshot().NodeByName("x1"); !n.Available() || n.Declared.CPUs != 4 || !slices.Contains(n.Features, "fast") {
		t.Errorf("after registering, x1 is %+v; want it in service as created", n)
	}
}

// BenchmarkDynamicNodes measures joining and registering all nodes of a cluster, one entry each.
func BenchmarkDynamicNodes(b *testing.B) {
	for _, count := range []int{1000, 10_000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			for b.Loop() {
				h := newDynamicHarness(b, settings.MaxNodeCount)
				for i := range count {
					h.addDynamic(fmt.Sprint("x", i), "fast")
				}
			}
		})
	}
}

func TestDynamicNode_RejoinsAfterCrashUnderJob(t *testing.T) {
	h := newDynamicHarness(t, 3)
	h.addDynamic("x1")
	registration := h.registerCmd("x1", 4)
	registration.Address = []string{"x1", "10.0.0.7"}
	h.must(registration)
	id := h.submit(nil)
	h.start(id, "x1")
	h.must(&NodeUnresponsive{Nodes: []job.NodeID{h.m.Snapshot().NodeByName("x1").ID}})
	join := h.joinCmd("x1", 1)
	join.Use.Address = "10.0.0.7"
	h.must(join)
	registration.BootID = "after the crash"
	h.must(registration)
	h.wantState(id, job.Pending, job.ReasonNone)
}

func TestDynamicNode_StartsInItsDeclaredState(t *testing.T) {
	for _, isDown := range []bool{false, true} {
		h := newDynamicHarness(t, 10)
		h.must(h.joinCmd("d1", 1))
		c := h.registerCmd("d1", 4)
		c.Claim.Reason = "burn-in"
		if isDown {
			c.Claim.Down = true
		} else {
			c.Claim.Drain = true
		}
		h.must(c)
		n := h.node("d1")
		wantEqual(t, "down, drained, reason", []any{n.State == partition.NodeDown, n.Flags&partition.NodeDrain != 0, n.Reason}, []any{isDown, !isDown, "burn-in"})
	}
}
