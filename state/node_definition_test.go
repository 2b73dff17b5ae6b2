package state

import (
	"fmt"
	"testing"

	"muster/gres"
	"muster/job"
	"muster/partition"
)

// withTable returns a configuration with a table for x1 that has only the given keys.
func withTable(keys partition.NodeKeys, values partition.Hardware) *Configure {
	c := dynamicCluster(10, "n1")
	c.Nodes = append(c.Nodes, partition.Node{Name: "x1", Omitted: partition.AllNodeKeys &^ keys, Declared: values})
	return &Configure{Cluster: c}
}

func TestNodeTable_ComesAndGoesUnderJob(t *testing.T) {
	h := newDynamicHarness(t, 10)
	h.addDynamic("x1", "fast")
	h.addDynamic("x0")
	detected := h.node("x1").Declared
	id := h.submit(nil)
	h.start(id, "x1")

	h.must(withTable(partition.KeyMemSpec, partition.Hardware{MemSpecMB: 500}))
	wantEqual(t, "memory for jobs", h.node("x1").Size().EffectiveMemoryMB(), uint64(7500))
	h.wantMembers("fast", "x1")
	h.mustFail(Invalid, withTable(partition.KeyMemSpec, partition.Hardware{MemSpecMB: 8000}))
	h.mustFail(InUse, withTable(partition.KeySockets, partition.Hardware{Sockets: 2}))
	h.mustFail(WrongState, &DeleteNodes{Names: []string{"x1"}})

	h.must(&Configure{Cluster: dynamicCluster(10, "n1")})
	wantEqual(t, "hardware", h.node("x1").Declared, detected)
	h.wantMembers("main", "n1,x0,x1")
	h.wantState(id, job.Running, job.ReasonNone)
	checkInvariants(t, h.m.Snapshot())
}

func TestNodeTable_WithOnlyNames(t *testing.T) {
	h := newDynamicHarness(t, 10)
	awaitsNodes := func() bool { return h.m.Snapshot().ExpectsNodes(h.m.Snapshot().Partition("main")) }
	h.must(withTable(0, partition.Hardware{}))
	h.wantMembers("main", "n1,x1")
	wantEqual(t, "awaits nodes", awaitsNodes(), true)

	registration := h.registerCmd("x1", 4)
	registration.GRES.GRES.Devices = []gres.Device{{Name: "gpu"}, {Name: "gpu", Index: 1}}
	h.must(registration)
	wantEqual(t, "awaits nodes, available", []bool{awaitsNodes(), h.node("x1").Available()}, []bool{false, true})

	hidden := withTable(0, partition.Hardware{})
	hidden.Cluster.Nodes[1].GRES.None = true
	h.must(hidden)
	wantEqual(t, "GPUs with gres = []", len(h.node("x1").GRES.Devices), 0)
	h.must(withTable(0, partition.Hardware{}))

	registration.GRES.GRES.Devices = []gres.Device{{Name: "gpu"}}
	h.must(registration)
	wantEqual(t, "reason", h.node("x1").Reason, "has fewer resources than before: gres/gpu 1 of 2")
	h.mustFail(InUse, &Configure{Cluster: dynamicCluster(10, "n1")}) // only the table admits the host
}

func TestNodeRegister_LoweredLimitsDoNotDrain(t *testing.T) {
	h := newDynamicHarness(t, 10)
	h.must(withTable(0, partition.Hardware{}))
	registration := h.registerCmd("x1", 4)
	registration.GRES.GRES.Devices = []gres.Device{{Name: "gpu"}, {Name: "gpu", Index: 1}}
	h.must(registration)

	lowered := h.registerCmd("x1", 2)
	lowered.GRES = registration.GRES
	lowered.Found.MemoryMB /= 2
	lowered.IsLimited = true
	h.must(lowered)
	wantEqual(t, "CPUs", h.node("x1").Declared.CPUs, uint32(2))
	wantEqual(t, "available", h.node("x1").Available(), true)

	lowered.GRES.GRES.Devices = []gres.Device{{Name: "gpu"}}
	h.must(lowered)
	wantEqual(t, "reason", h.node("x1").Reason, "has fewer resources than before: gres/gpu 1 of 2")
}

func TestNodeTable_PrecedesHostWithDynamicToken(t *testing.T) {
	h := newDynamicHarness(t, 10)
	h.must(withTable(partition.KeyMemSpec, partition.Hardware{MemSpecMB: 500}))
	limited := &JoinToken{ID: 4, Role: computeRole, Dynamic: true, FeatureLimit: partition.FeatureLimit{IsSet: true}, Expires: h.now + 1e9}
	h.must(&ChangeTrust{Create: limited})
	h.mustFail(Exists, h.joinCmd("x1", 4))
	h.addDynamic("x1")
	h.mustFail(Exists, h.joinCmd("x1", 2))
	wantEqual(t, "memory for jobs", h.node("x1").Size().EffectiveMemoryMB(), uint64(7500))
	h.must(&Configure{Cluster: dynamicCluster(10, "n1")})
	h.wantMembers("main", "n1,x1")
}

func TestNodeTable_DynamicTokenDisplacesNoHost(t *testing.T) {
	h := newDynamicHarness(t, 10)
	h.must(withTable(0, partition.Hardware{}))
	h.must(&ChangeTrust{Create: &JoinToken{ID: 4, Role: computeRole, Names: "x1", Expires: h.now + 1e9}})
	h.must(h.joinCmd("x1", 4))
	h.mustFail(Exists, h.joinCmd("x1", 1))
}

func TestNode_IsOutOfServiceWhileAllGPUsAreGone(t *testing.T) {
	gpus := []gres.Device{{Name: "gpu"}, {Name: "gpu", Index: 1}}
	for name, declared := range map[string][]gres.Device{"detected": nil, "declared": gpus} {
		t.Run(name, func(t *testing.T) {
			h := newDynamicHarness(t, 10)
			c := withTable(0, partition.Hardware{})
			c.Cluster.Nodes[1].GRES.Devices = declared
			h.must(c)
			var available []bool
			for _, detected := range [][]gres.Device{nil, gpus, nil, nil, gpus} {
				registration := h.registerCmd("x1", 4)
				registration.GRES.GRES.Devices = detected
				h.must(registration)
				available = append(available, h.node("x1").Available())
			}
			wantEqual(t, "available", available, []bool{true, true, false, false, true})
		})
	}
}

func TestNodeTable_ProvesImpossibleAtRegistration(t *testing.T) {
	h := newDynamicHarness(t, 10)
	impossible := withTable(partition.KeyCoreSpec, partition.Hardware{CoreSpec: 4})
	h.must(impossible)
	h.must(h.registerCmd("x1", 4))
	wantEqual(t, "available, reason", []any{h.node("x1").Available(), h.node("x1").Reason}, []any{false, "core_spec: 4 of 4 cores leaves none for jobs"})
	h.must(impossible) // the node must not block other changes to the file
	h.must(withTable(partition.KeyCoreSpec, partition.Hardware{CoreSpec: 1}))
	h.must(h.registerCmd("x1", 4))
	wantEqual(t, "available", h.node("x1").Available(), true)
}

func TestPartition_NamesNodeBeforeItJoins(t *testing.T) {
	h := newDynamicHarness(t, 10)
	c := dynamicCluster(10, "n1")
	c.Partitions = append(c.Partitions, partition.Partition{Name: "named", NodeList: "x1"})
	h.must(&Configure{Cluster: c})
	limited := &JoinToken{ID: 4, Role: computeRole, Dynamic: true, FeatureLimit: partition.FeatureLimit{IsSet: true}, Expires: h.now + 1e9}
	h.must(&ChangeTrust{Create: limited})
	h.mustFail(Exists, h.joinCmd("x1", 4))
	h.must(h.joinCmd("x2", 4))
	h.addDynamic("x1")
	h.wantMembers("named", "x1")
}

// BenchmarkDetectedNodes measures the first registration of 10,000 nodes whose table has only names.
func BenchmarkDetectedNodes(b *testing.B) {
	c := testCluster()
	for i := range 10_000 {
		c.Nodes = append(c.Nodes, partition.Node{Name: fmt.Sprint("x", i), Omitted: partition.AllNodeKeys})
	}
	for b.Loop() {
		h := &harness{t: b, m: New(), now: testStart}
		h.must(&Configure{Cluster: c})
		for n := range c.DeclaredNodes() {
			h.must(h.registerCmd(n.Name, 4))
		}
	}
}
