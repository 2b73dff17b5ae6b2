package state

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"muster/conf/settings"
	"muster/job"
	"muster/partition"
)

// clusterWith returns the test cluster with its first node modified by f.
func clusterWith(f func(*partition.Node)) settings.Cluster {
	c := testCluster("n1", "n2", "n3", "n4")
	f(&c.Nodes[0])
	return c
}

// A job holds core 0 and a GPU of n1. A configuration in which it still fits is accepted. Any
// other is rejected without effect, naming the job and node, and ends the job if forced.
func TestConfigure_ConflictRequiresForce(t *testing.T) {
	for name, c := range map[string]struct {
		file    settings.Cluster
		wantErr string // expected part of the error text; "" if accepted
	}{
		"more memory":                    {clusterWith(func(n *partition.Node) { n.Declared.MemoryMB = 9000 }), ""},
		"just enough memory":             {clusterWith(func(n *partition.Node) { n.Declared.MemoryMB = 100 }), ""},
		"memory too low":                 {clusterWith(func(n *partition.Node) { n.Declared.MemoryMB = 99 }), "jobs hold 100 MB, the node would have 99"},
		"memory reserved for the system": {clusterWith(func(n *partition.Node) { n.Declared.MemSpecMB = 7901 }), "jobs hold 100 MB, the node would have 99"},
		"fewer CPUs": {clusterWith(func(n *partition.Node) {
			n.Declared.CPUs = 2
			n.Declared.CoresPerSocket = 2
		}), "sockets, cores or threads would change"},
		"other sockets": {clusterWith(func(n *partition.Node) {
			n.Declared.Sockets = 2
			n.Declared.CoresPerSocket = 2
		}), "sockets, cores or threads would change"},
		"cores reserved for the system": {clusterWith(func(n *partition.Node) { n.Declared.CoreSpec = 1 }), "jobs hold 1 CPUs"},
		"no such device":                {clusterWith(func(n *partition.Node) { n.GRES.Devices = n.GRES.Devices[:1] }), "jobs hold GRES gpu"},
		"other weight":                  {clusterWith(func(n *partition.Node) { n.Weight = 7 }), ""},
		"node removed":                  {testCluster("n2", "n3", "n4"), "the node would be removed"},
		"node added":                    {testCluster("n1", "n2", "n3", "n4", "n5"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t)
			id := h.submit(func(n *NewJob) { n.Request.Requeue = false })
			start := h.startCmd(id, job.NoTask, 0, "n1")
			start.Alloc.Nodes[0].GRES = []job.GRESShare{{Name: "gpu", Type: "a100", Count: 1, Index: nodeSet([]job.NodeID{1})}}
			start.Alloc.Nodes[0].Cores = nodeSet([]job.NodeID{3})
			h.must(start)
			res := h.do(&Configure{Cluster: c.file})
			if c.wantErr == "" {
				if res.Code != OK {
					t.Fatalf("refused: %+v", res)
				}
				h.wantState(id, job.Running, job.ReasonNone)
				return
			}
			if res.Code != InUse || !strings.Contains(res.Text, fmt.Sprintf("job %d on n1", id)) || !strings.Contains(res.Text, c.wantErr) {
				t.Fatalf("got %+v, want an error containing %q for job %d on n1", res, c.wantErr, id)
			}
			h.wantState(id, job.Running, job.ReasonNone)
			if n := len(h.m.Snapshot().Configurations()); n != 1 {
				t.Fatalf("history has %d configurations after a rejection, want 1", n)
			}
			h.must(&Configure{Cluster: c.file, Force: true})
			if got := h.job(id).State; got != job.NodeFail {
				t.Errorf("job is %s after a forced change, want NODE_FAIL", got)
			}
			checkInvariants(t, h.m.Snapshot())
		})
	}
}

// A forced change requeues the jobs that allow it. Their shares stay allocated until the nodes
// have cleaned up.
func TestConfigure_ForceRequeuesJobs(t *testing.T) {
	h := newHarness(t)
	id := h.submit(func(n *NewJob) { n.Request.NoKill = true })
	h.start(id, "n2", "n1")
	h.must(&Configure{Cluster: clusterWith(func(n *partition.Node) { n.Declared.Sockets = 2 }), Force: true})
	if u := h.m.Snapshot().NodeUse(h.node("n1").ID); u == nil || u.CPUs != 1 {
		t.Fatalf("use of n1 before cleanup = %+v, want 1 CPU", u)
	}
	h.exit(id, 0)
	h.wantState(id, job.Pending, job.ReasonNone)
	if got := h.ends(id); !slices.Equal(got, []string{"NODE_FAIL"}) {
		t.Errorf("recorded ends: %v", got)
	}
}

// If its node were removed, the end of a fenced job could never be confirmed.
func TestConfigure_ForceKeepsNodeOfFencedJob(t *testing.T) {
	h := newHarness(t)
	id := h.submit(func(n *NewJob) { n.Request.Partitions = []string{"fenced"} })
	start := h.startCmd(id, job.NoTask, 0, "n1")
	start.Alloc.Partition = "fenced"
	h.must(start)
	without := &Configure{Cluster: testCluster("n2"), Force: true}
	h.mustFail(InUse, without)
	h.cancel(Target{Job: id})
	h.mustFail(InUse, without)
	h.exit(id, 0)
	h.must(without)
}

func TestConfigure_JoinedNodeRequiresForce(t *testing.T) {
	join := func(h *harness) {
		h.must(&ChangeTrust{Create: &JoinToken{ID: 1, Hash: []byte("h"), Role: computeRole, Expires: h.m.Snapshot().Now() + 60_000}})
		h.must(&ChangeTrust{Use: &TokenUse{ID: 1, Hash: []byte("h"), Name: "c1"}})
	}
	for name, c := range map[string]struct {
		prepare    func(*harness)
		needsForce bool
	}{
		"never joined":        {func(*harness) {}, false},
		"registered":          {func(h *harness) { h.register("c1", "boot") }, true},
		"joined with a token": {join, true},
		"joined as a cloud node": {func(h *harness) {
			h.must(&ChangePower{Resume: h.ids("c1")})
			h.must(&ChangePower{Tokens: []NodeToken{{h.node("c1").ID, []byte("h")}}})
			h.must(&UseNodeToken{Name: "c1", Hash: []byte("h"), Issued: h.m.Snapshot().Now()})
		}, true},
		"revoked before it registered": {func(h *harness) {
			join(h)
			h.must(&ChangeTrust{Revoke: &Revocation{Role: computeRole, Name: "c1"}})
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			h := newPowerHarness(t, nil)
			c.prepare(h)
			before := h.m.Snapshot().Trust().RevokedThrough(computeRole, "c1")
			if c.needsForce {
				res := h.do(&Configure{Cluster: testCluster("n1")})
				if res.Code != InUse || !strings.HasSuffix(res.Text, ": c1") {
					t.Fatalf("got %+v, want InUse for c1 only", res)
				}
				if s := h.m.Snapshot(); s.NodeByName("c1") == nil || s.Trust().RevokedThrough(computeRole, "c1") != before {
					t.Fatal("the refused change removed or revoked the node")
				}
			}
			h.must(&Configure{Cluster: testCluster("n1"), Force: c.needsForce})
			if s := h.m.Snapshot(); s.NodeByName("c1") != nil || s.Trust().RevokedThrough(computeRole, "c1") <= before {
				t.Error("the node was not removed and revoked")
			}
		})
	}
}

func TestConfigure_ReservedNodeRequiresForce(t *testing.T) {
	h := newHarness(t)
	for name, nodes := range map[string][]job.NodeID{"both": {1, 4}, "gone": {4}, "other": {2}} {
		h.must(&SetReservation{Create: true, Value: partition.Reservation{Name: name, Start: 1, Nodes: nodes}})
	}
	h.must(&SetReservation{Create: true, Value: partition.Reservation{Name: "cores", Start: 1, Nodes: []job.NodeID{4, 2}, Cores: []uint32{1, 2}, CoreCount: 3}})
	next := &Configure{Cluster: testCluster("n1", "n2", "n3")}
	if res := h.do(next); res.Code != InUse || !strings.Contains(res.Text, "reservation both") || !strings.Contains(res.Text, "reservation gone") {
		t.Fatalf("got %+v, want InUse naming both reservations", res)
	}
	next.Force = true
	h.must(next)
	r := h.m.Snapshot()
	if r.Reservation("gone") != nil || !slices.Equal(r.Reservation("both").Nodes, []job.NodeID{1}) || r.Reservation("other") == nil {
		t.Errorf("reservations after: %+v %+v", r.Reservation("gone"), r.Reservation("both"))
	}
	if v := r.Reservation("cores"); !slices.Equal(v.Cores, []uint32{2}) || v.CoreCount != 2 {
		t.Errorf("reservation has cores %v (%d in total), want only the 2 cores of node 2", v.Cores, v.CoreCount)
	}
	checkInvariants(t, r)
}

// Values reported by a node are kept until their definition in the configuration changes.
func TestConfigure_KeepsReportedValues(t *testing.T) {
	h := newHarness(t)
	found := partition.Node{}
	found.GRES.Devices = slices.Clone(testCluster("n1").Nodes[0].GRES.Devices)
	found.GRES.Devices[0].File = "/dev/gpu0"
	h.must(&NodeRegister{Name: "n1", BootID: "boot1", Journal: "jn1", Address: []string{"n1", "10.0.0.1"}, GRES: found})
	h.must(&Configure{Cluster: clusterWith(func(n *partition.Node) { n.Weight = 3 })})
	n := h.node("n1")
	if n.Weight != 3 || len(n.GRES.Devices) != 2 || n.GRES.Devices[0].File != "/dev/gpu0" || !slices.Equal(n.Address, []string{"n1", "10.0.0.1"}) {
		t.Errorf("after changing the weight: %+v", n)
	}
	h.must(&Configure{Cluster: clusterWith(func(n *partition.Node) {
		n.GRES.Devices = n.GRES.Devices[:1]
		n.Address = []string{"10.0.0.9"}
	})})
	if n := h.node("n1"); len(n.GRES.Devices) != 1 || n.GRES.Devices[0].File != "/dev/gpu0" || !slices.Equal(n.Address, []string{"10.0.0.9", "10.0.0.1"}) {
		t.Errorf("after changing the devices: %+v", n)
	}
}

func TestConfigure_History(t *testing.T) {
	h := newHarness(t)
	text := func(s string) settings.Cluster {
		c := testCluster("n1")
		c.Source = s
		return c
	}
	h.must(&Configure{Cluster: text("second"), BaseSerial: 1, Force: true})
	h.mustFail(Conflict, &Configure{Cluster: text("late"), BaseSerial: 1})
	h.must(&Configure{Cluster: text("third"), BaseSerial: 2, RollbackTo: 1, Force: true})
	got := h.m.Snapshot().Configuration()
	want := Configuration{Serial: 3, At: h.now, By: h.actor, Forced: true, RollbackTo: 1, Source: "third"}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("current configuration = %+v, want %+v", got, want)
	}
	for i := range 2 * MaxConfigurations {
		h.must(&Configure{Cluster: text(fmt.Sprint("number ", i+4))})
	}
	list := h.m.Snapshot().Configurations()
	if len(list) != MaxConfigurations || list[0].Serial != MaxConfigurations+4 || list[len(list)-1].Source != "number 67" {
		t.Errorf("history has %d configurations, from serial %d to %q", len(list), list[0].Serial, list[len(list)-1].Source)
	}
	checkSameSnapshots(t, h.m.Snapshot(), mustRestore(t, encodeSnapshot(t, h.m.Snapshot())).Snapshot())
}

func TestSetNodeConfigStatus_StaleNodeGetsNoJobs(t *testing.T) {
	h := newHarness(t)
	n1 := h.node("n1").ID
	n2 := h.node("n2").ID
	running := h.submit(nil)
	h.start(running, "n1")
	h.must(&Configure{Cluster: testCluster("n1", "n2"), Force: true})
	h.mustFail(Stale, &SetNodeConfigStatus{Serial: 1, Stale: []job.NodeID{n1}})
	h.must(&SetNodeConfigStatus{Serial: 2, Stale: []job.NodeID{n1, 99}})
	h.wantState(running, job.Running, job.ReasonNone)
	id := h.submit(nil)
	h.mustFail(NoLongerFits, h.startCmd(id, job.NoTask, 1, "n1"))
	h.register("n1", "boot1", AttemptID{Job: running})
	h.mustFail(NoLongerFits, h.startCmd(id, job.NoTask, 1, "n1"))
	h.must(&SetNodeConfigStatus{Serial: 2, Stale: []job.NodeID{n2}, Current: []job.NodeID{n1}})
	h.must(h.startCmd(id, job.NoTask, 1, "n1"))
	if n := h.node("n2"); n.Flags&partition.NodeConfigStale == 0 || n.Reason != "Configuration not applied" {
		t.Errorf("n2 is not marked as stale: %+v", n)
	}
	if n := h.node("n1"); n.Reason != "" {
		t.Errorf("n1 is up to date but has the reason %q", n.Reason)
	}
}
