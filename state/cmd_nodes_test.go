package state

import (
	"slices"
	"testing"

	"muster/job"
	"muster/partition"
)

func (w *world) node(name string) *partition.Node { return w.m.Snapshot().NodeNamed(name) }

// When a node registers with a new boot ID, the attempts that it no longer lists end exactly once,
// and the others keep running.
func TestNodeReboots(t *testing.T) {
	w := newWorld(t)
	again := w.submit(nil)
	no := w.submit(func(n *NewJob) { n.Request.Requeue = false })
	kept := w.submit(nil)
	w.must(w.startCmd(again, job.NoTask, 0, "n1", "n2"))
	w.must(w.startCmd(no, job.NoTask, 1, "n1"))
	w.must(w.startCmd(kept, job.NoTask, 2, "n1"))
	w.register("n1", "boot2", AttemptID{Job: kept})
	w.is(no, job.NodeFail, job.ReasonNodeDown)
	if j := w.job(no); !j.Terminal() || j.End.FailedNode != "n1" {
		t.Errorf("the job that may not be requeued: %+v", j)
	}
	w.is(kept, job.Running, job.ReasonNone)
	if j := w.job(again); j.State != job.NodeFail || j.Flags&job.Requeued == 0 || j.Flags&job.Completing == 0 {
		t.Errorf("the job that n2 still holds: %s", job.Word(j.State, j.Flags, false))
	}
	w.must(&Report{Job: again, Node: "n2", Released: true})
	w.is(again, job.Pending, job.ReasonNone)
	if w.job(again).Attempt != 1 {
		t.Errorf("attempt %d, want 1", w.job(again).Attempt)
	}
	w.register("n1", "boot2", AttemptID{Job: kept})
	w.refuse(Stale, &Report{Job: kept, Node: "n1", BootID: "boot1", Ended: true, Released: true})
	for _, id := range []job.ID{again, no} {
		if n := len(w.ends(id)); n != 1 {
			t.Errorf("job %d has %d ends", id, n)
		}
	}
}

// Restarting noded without a reboot does not end its jobs.
func TestNodeDaemonRestarts(t *testing.T) {
	w := newWorld(t)
	id := w.submit(nil)
	w.start(id, "n1")
	w.register("n1", "boot1") // the launch has not reached the node yet
	w.is(id, job.Running, job.ReasonNone)
	w.register("n1", "boot1", AttemptID{Job: id})
	w.is(id, job.Running, job.ReasonNone)
}

func TestSilentNode(t *testing.T) {
	w := newWorld(t)
	id := w.submit(nil)
	stays := w.submit(func(n *NewJob) { n.Request.NoKill = true })
	fenced := w.submit(nil)
	w.must(w.startCmd(id, job.NoTask, 0, "n1"))
	w.must(w.startCmd(stays, job.NoTask, 1, "n2", "n1"))
	s := w.startCmd(fenced, job.NoTask, 2, "n1")
	s.Alloc.Partition = "fenced"
	w.must(s)
	n1 := w.node("n1").ID
	w.must(&NodeUnresponsive{Nodes: []job.NodeID{n1}})
	w.is(id, job.Running, job.ReasonNone)
	w.refuse(NoLongerFits, w.startCmd(w.submit(nil), job.NoTask, 3, "n1"))
	w.must(&NodeUnresponsive{Nodes: []job.NodeID{n1}, Down: true})
	w.is(id, job.Pending, job.ReasonNone)
	w.is(stays, job.Running, job.ReasonNone)
	if j := w.job(stays); len(j.Alloc.Nodes) != 1 || j.Alloc.CPUs != 1 || j.Times.Resized != w.now {
		t.Errorf("a --no-kill job has %+v after the loss of a node", j.Alloc)
	}
	if j := w.job(fenced); j.State != job.NodeFail || !j.Alloc.Held() {
		t.Errorf("in the fenced partition: %s", job.Word(j.State, j.Flags, false))
	}
	if n := w.node("n1"); n.State != partition.NodeDown || n.Reason != lostReason {
		t.Errorf("node: %+v", n)
	}
	w.register("n1", "boot1") // the node returns without any attempts
	w.is(fenced, job.Pending, job.ReasonNone)
	if n := w.node("n1"); n.State != partition.NodeUp || n.Admin != 0 || n.Reason != "" {
		t.Errorf("node after its return: %+v", n)
	}
}

// A job whose lease has expired is requeued and its share is released. Jobs with no lease or a
// longer one keep running.
func TestALeaseIsOver(t *testing.T) {
	w := newWorld(t)
	c := testCluster("n1", "n2", "n3")
	c.Partitions = append(c.Partitions, partition.Partition{Name: "leased", NodeList: "ALL", Fence: partition.FenceLease})
	c.Timers.Lease = 20
	w.must(&Configure{Cluster: c})
	start := func(requeue bool, core int) job.ID {
		id := w.submit(func(n *NewJob) { n.Request.Requeue = requeue })
		s := w.startCmd(id, job.NoTask, core, "n1")
		s.Alloc.Partition = "leased"
		w.must(s)
		return id
	}
	leased := start(true, 0)
	stays := start(false, 1)
	plain := w.submit(nil)
	w.must(w.startCmd(plain, job.NoTask, 2, "n1"))
	c.Timers.Lease = 60
	w.must(&Configure{Cluster: c})
	longer := start(true, 3)
	n1 := w.node("n1").ID
	w.must(&NodeUnresponsive{Nodes: []job.NodeID{n1}, LeaseOver: 20})
	w.is(leased, job.Pending, job.ReasonNone)
	for _, id := range []job.ID{stays, plain, longer} {
		w.is(id, job.Running, job.ReasonNone)
	}
	if got := w.m.Snapshot().NodeUse(n1).CPUs; got != 3 {
		t.Errorf("%d CPUs of the node are allocated, want 3 after releasing the expired job", got)
	}
	w.must(&NodeUnresponsive{Nodes: []job.NodeID{n1}, Down: true})
	if j := w.job(longer); !j.Alloc.Held() {
		t.Error("setting the node down released a job whose lease had not expired")
	}
	w.must(&NodeUnresponsive{Nodes: []job.NodeID{n1}, LeaseOver: 60})
	w.is(longer, job.Pending, job.ReasonNone)
	if j := w.job(stays); !j.Alloc.Held() {
		t.Error("a job that cannot be requeued has no lease, but was released")
	}
}

func TestAdminDown(t *testing.T) {
	w := newWorld(t)
	a := w.submit(func(n *NewJob) { n.Request.Requeue = false })
	b := w.submit(nil)
	w.must(w.startCmd(a, job.NoTask, 0, "n3"))
	w.must(w.startCmd(b, job.NoTask, 1, "n3"))
	why := "test"
	w.must(&NodeAdmin{Names: []string{"n3"}, State: "DOWN", Reason: &why})
	if n := w.node("n3"); n.State != partition.NodeDown || n.Reason != "test" || n.ReasonBy != "user" {
		t.Errorf("down: %+v", n)
	}
	for _, id := range []job.ID{a, b} { // the node is responding and cleans up
		w.must(&Report{Job: id, Node: "n3", Ended: true, Released: true, Result: job.Result{Signal: 9}})
	}
	w.is(a, job.NodeFail, job.ReasonNodeDown)
	w.is(b, job.Pending, job.ReasonNone)
	w.register("n3", "boot1")
	if n := w.node("n3"); n.State != partition.NodeDown {
		t.Error("a node that an admin set down returned by itself")
	}
	w.must(&NodeAdmin{Names: []string{"n3"}, State: "RESUME"})
	w.start(b, "n3")
	w.refuse(NoSuchNode, &NodeAdmin{Names: []string{"n3", "n9"}, State: "DOWN"})
	w.refuse(Invalid, &NodeAdmin{Names: []string{"n3"}, State: "SIDEWAYS"})
	w.is(b, job.Running, job.ReasonNone)
}

// If a node that an administrator set down stops responding, its completing jobs are released.
func TestDownNodeFallsSilent(t *testing.T) {
	w := newWorld(t)
	id := w.submit(nil)
	w.start(id, "n1")
	w.must(&NodeAdmin{Names: []string{"n1"}, State: "DOWN"})
	if w.job(id).Flags&job.Completing == 0 {
		t.Error("job was released before the node reported cleanup")
	}
	w.must(&NodeUnresponsive{Nodes: []job.NodeID{w.node("n1").ID}})
	w.is(id, job.Pending, job.ReasonNone)
}

func TestConfigureAgain(t *testing.T) {
	w := newWorld(t)
	id := w.submit(func(n *NewJob) { n.Request.Requeue = false })
	w.start(id, "n4")
	n1 := w.node("n1").ID
	w.must(&Configure{Cluster: testCluster("n5", "n1"), Force: true})
	w.is(id, job.NodeFail, job.ReasonNodeDown)
	if w.node("n4") != nil || w.node("n1").ID != n1 || w.node("n1").State != partition.NodeUp || w.node("n5").ID != 5 {
		t.Errorf("nodes after: %+v %+v", w.node("n1"), w.node("n5"))
	}
	if p := w.m.Snapshot().Partition("main"); !slices.Equal(p.Nodes, []job.NodeID{5, n1}) {
		t.Errorf("partition has %v", p.Nodes)
	}
	bad := testCluster("n1")
	bad.Partitions[0].NodeList = "n[1-2]"
	w.refuse(Invalid, &Configure{Cluster: bad})
	if w.node("n5") == nil {
		t.Error("rejected configuration changed the nodes")
	}
}

func TestProblemKeepsWorkAway(t *testing.T) {
	w := newWorld(t)
	w.must(&NodeRegister{Name: "n1", BootID: "boot1", Journal: "jn1", Problem: "Low RealMemory"})
	w.refuse(NoLongerFits, w.startCmd(w.submit(nil), job.NoTask, 0, "n1"))
	w.register("n1", "boot1")
	if n := w.node("n1"); n.Admin != 0 || n.Reason != "" {
		t.Errorf("after a good registration: %+v", n)
	}
}

// UNDRAIN clears the node's reason, unless the node is also down.
func TestUndrainTakesReason(t *testing.T) {
	for also, want := range map[string]string{"": "", "DOWN": "disk", "FAIL": ""} {
		w := newWorld(t)
		reason := "disk"
		w.must(&NodeAdmin{Names: []string{"n1"}, State: "DRAIN", Reason: &reason})
		if also != "" {
			w.must(&NodeAdmin{Names: []string{"n1"}, State: also})
		}
		w.must(&NodeAdmin{Names: []string{"n1"}, State: "UNDRAIN"})
		if got := w.node("n1").Reason; got != want {
			t.Errorf("also %q: reason %q, want %q", also, got, want)
		}
	}
}
