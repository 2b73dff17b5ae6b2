package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/job"
	"muster/partition"
)

// clusterWith returns the test cluster with its first node modified by f.
func change(f func(*partition.Node)) partition.Cluster {
	c := testCluster("n1", "n2", "n3", "n4")
	f(&c.Nodes[0])
	return c
}

// A job holds core 0 and a GPU of n1. A configuration in which it still fits is accepted. Any
// other is rejected without effect, naming the job and node, and ends the job if forced.
func TestNoConfigurationEndsAJobUnforced(t *testing.T) {
	for name, c := range map[string]struct {
		file partition.Cluster
		why  string // expected part of the error text; "" if accepted
	}{
		"more memory":                    {change(func(n *partition.Node) { n.Declared.MemoryMB = 9000 }), ""},
		"just enough memory":             {change(func(n *partition.Node) { n.Declared.MemoryMB = 100 }), ""},
		"memory too low":                 {change(func(n *partition.Node) { n.Declared.MemoryMB = 99 }), "jobs hold 100 MB, the node would have 99"},
		"memory reserved for the system": {change(func(n *partition.Node) { n.Declared.MemSpecMB = 7901 }), "jobs hold 100 MB, the node would have 99"},
		"fewer CPUs": {change(func(n *partition.Node) {
			n.Declared.CPUs = 2
			n.Declared.CoresPerSocket = 2
		}), "other sockets, cores or threads"},
		"other sockets": {change(func(n *partition.Node) {
			n.Declared.Sockets = 2
			n.Declared.CoresPerSocket = 2
		}), "other sockets, cores or threads"},
		"cores reserved for the system": {change(func(n *partition.Node) { n.Declared.CoreSpec = 4 }), "jobs hold 1 CPUs"},
		"no such device":                {change(func(n *partition.Node) { n.Gres.Devices = n.Gres.Devices[:1] }), "jobs hold devices gpu"},
		"other weight":                  {change(func(n *partition.Node) { n.Weight = 7 }), ""},
		"node removed":                  {testCluster("n2", "n3", "n4"), "the node is removed"},
		"others removed":                {testCluster("n1"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			id := w.submit(func(n *NewJob) { n.Request.Requeue = false })
			start := w.startCmd(id, job.NoTask, 0, "n1")
			start.Alloc.Nodes[0].Devices = []job.DeviceShare{{Name: "gpu", Type: "a100", Count: 1, Index: members([]job.NodeID{1})}}
			w.must(start)
			res := w.do(&Configure{Cluster: c.file})
			if c.why == "" {
				if res.Code != OK {
					t.Fatalf("refused: %+v", res)
				}
				w.is(id, job.Running, job.ReasonNone)
				return
			}
			if res.Code != InUse || !strings.Contains(res.Text, fmt.Sprintf("job %d on n1", id)) || !strings.Contains(res.Text, c.why) {
				t.Fatalf("got %+v, want an error containing %q for job %d on n1", res, c.why, id)
			}
			w.is(id, job.Running, job.ReasonNone)
			if n := len(w.m.Snapshot().Configurations()); n != 1 {
				t.Fatalf("history has %d configurations after a rejection, want 1", n)
			}
			w.must(&Configure{Cluster: c.file, Force: true})
			if got := w.job(id).State; got != job.NodeFail {
				t.Errorf("job is %s after a forced change, want NODE_FAIL", got)
			}
			checkRoot(t, w.m.Snapshot())
		})
	}
}

// A forced change requeues the jobs that allow it. Their shares stay allocated until the nodes
// have cleaned up.
func TestForcedOutJobsAreRequeued(t *testing.T) {
	w := newWorld(t)
	id := w.submit(func(n *NewJob) { n.Request.NoKill = true })
	w.start(id, "n2", "n1")
	w.must(&Configure{Cluster: change(func(n *partition.Node) { n.Declared.Sockets = 2 }), Force: true})
	if u := w.m.Snapshot().NodeUse(w.node("n1").ID); u == nil || u.CPUs != 1 {
		t.Fatalf("use of n1 before cleanup = %+v, want 1 CPU", u)
	}
	w.exit(id, 0)
	w.is(id, job.Pending, job.ReasonNone)
	if got := w.ends(id); !slices.Equal(got, []string{"NODE_FAIL"}) {
		t.Errorf("recorded ends: %v", got)
	}
}

// If its node were removed, the end of a fenced job could never be confirmed.
func TestForceRemovesNoNodeUnderAFencedJob(t *testing.T) {
	w := newWorld(t)
	id := w.submit(func(n *NewJob) { n.Request.Partitions = []string{"fenced"} })
	start := w.startCmd(id, job.NoTask, 0, "n1")
	start.Alloc.Partition = "fenced"
	w.must(start)
	without := &Configure{Cluster: testCluster("n2"), Force: true}
	w.refuse(InUse, without)
	w.cancel(Target{Job: id})
	w.refuse(InUse, without)
	w.exit(id, 0)
	w.must(without)
}

func TestReservationsLoseNodesOnlyByForce(t *testing.T) {
	w := newWorld(t)
	for name, nodes := range map[string][]job.NodeID{"both": {1, 4}, "gone": {4}, "other": {2}} {
		w.must(&Reservation{Create: true, Value: partition.Reservation{Name: name, Start: 1, Nodes: nodes}})
	}
	w.must(&Reservation{Create: true, Value: partition.Reservation{Name: "cores", Start: 1, Nodes: []job.NodeID{4, 2}, Cores: []uint32{1, 2}, CoreCount: 3}})
	next := &Configure{Cluster: testCluster("n1", "n2", "n3")}
	if res := w.do(next); res.Code != InUse || !strings.Contains(res.Text, "reservation both") || !strings.Contains(res.Text, "reservation gone") {
		t.Fatalf("got %+v, want InUse naming both reservations", res)
	}
	next.Force = true
	w.must(next)
	r := w.m.Snapshot()
	if r.Reservation("gone") != nil || !slices.Equal(r.Reservation("both").Nodes, []job.NodeID{1}) || r.Reservation("other") == nil {
		t.Errorf("reservations after: %+v %+v", r.Reservation("gone"), r.Reservation("both"))
	}
	if v := r.Reservation("cores"); !slices.Equal(v.Cores, []uint32{2}) || v.CoreCount != 2 {
		t.Errorf("reservation has cores %v (%d in total), want only the 2 cores of node 2", v.Cores, v.CoreCount)
	}
	checkRoot(t, r)
}

// Values reported by a node are kept until their definition in the configuration changes.
func TestNodesKeepWhatTheyReported(t *testing.T) {
	w := newWorld(t)
	found := partition.Node{}
	found.Gres.Devices = slices.Clone(testCluster("n1").Nodes[0].Gres.Devices)
	found.Gres.Devices[0].File = "/dev/gpu0"
	w.must(&NodeRegister{Name: "n1", BootID: "boot1", Journal: "jn1", Address: []string{"10.0.0.1"}, Gres: found})
	w.must(&Configure{Cluster: change(func(n *partition.Node) { n.Weight = 3 })})
	n := w.node("n1")
	if n.Weight != 3 || len(n.Gres.Devices) != 2 || n.Gres.Devices[0].File != "/dev/gpu0" || !slices.Equal(n.Address, []string{"10.0.0.1"}) {
		t.Errorf("after changing the weight: %+v", n)
	}
	w.must(&Configure{Cluster: change(func(n *partition.Node) {
		n.Gres.Devices = n.Gres.Devices[:1]
		n.Address = []string{"10.0.0.9"}
	})})
	if n := w.node("n1"); len(n.Gres.Devices) != 1 || n.Gres.Devices[0].File != "/dev/gpu0" || !slices.Equal(n.Address, []string{"10.0.0.9"}) {
		t.Errorf("after changing the devices: %+v", n)
	}
}

func TestConfigurationsAreRemembered(t *testing.T) {
	w := newWorld(t)
	text := func(s string) partition.Cluster {
		c := testCluster("n1")
		c.Source = s
		return c
	}
	w.must(&Configure{Cluster: text("second"), Base: 1})
	w.refuse(Conflict, &Configure{Cluster: text("late"), Base: 1})
	w.must(&Configure{Cluster: text("third"), Base: 2, Undo: 1, Force: true})
	got := w.m.Snapshot().Configuration()
	want := Configuration{Serial: 3, At: w.now, By: w.by, Forced: true, Undo: 1, Source: "third"}
	if got != want {
		t.Errorf("current configuration = %+v, want %+v", got, want)
	}
	for i := range 2 * MaxConfigurations {
		w.must(&Configure{Cluster: text(fmt.Sprint("number ", i+4))})
	}
	list := w.m.Snapshot().Configurations()
	if len(list) != MaxConfigurations || list[0].Serial != MaxConfigurations+4 || list[len(list)-1].Source != "number 67" {
		t.Errorf("history has %d configurations, from serial %d to %q", len(list), list[0].Serial, list[len(list)-1].Source)
	}
	sameRoots(t, w.m.Snapshot(), restored(t, snapshot(t, w.m.Snapshot())).Snapshot())
}

func TestNodesThatAreBehindGetNoJob(t *testing.T) {
	w := newWorld(t)
	n1 := w.node("n1").ID
	n2 := w.node("n2").ID
	running := w.submit(nil)
	w.start(running, "n1")
	w.must(&Configure{Cluster: testCluster("n1", "n2")})
	w.refuse(Stale, &SetNodeConfigStatus{Serial: 1, Behind: []job.NodeID{n1}})
	w.must(&SetNodeConfigStatus{Serial: 2, Behind: []job.NodeID{n1, 99}})
	w.is(running, job.Running, job.ReasonNone)
	id := w.submit(nil)
	w.refuse(NoLongerFits, w.startCmd(id, job.NoTask, 1, "n1"))
	w.register("n1", "boot1", AttemptID{Job: running})
	w.refuse(NoLongerFits, w.startCmd(id, job.NoTask, 1, "n1"))
	w.must(&SetNodeConfigStatus{Serial: 2, Behind: []job.NodeID{n2}, Follow: []job.NodeID{n1}})
	w.must(w.startCmd(id, job.NoTask, 1, "n1"))
	if n := w.node("n2"); n.Admin&partition.NodeConfigStale == 0 || n.Reason != behindReason {
		t.Errorf("n2 is not marked as stale: %+v", n)
	}
	if n := w.node("n1"); n.Reason != "" {
		t.Errorf("n1 is up to date but has the reason %q", n.Reason)
	}
}
