package state

import (
	"math"
	"slices"
	"testing"

	"muster/gres"
	"muster/job"
	"muster/partition"
)

func (h *harness) node(name string) *partition.Node { return h.m.Snapshot().NodeByName(name) }

// When a node registers with a new boot ID, the attempts that it no longer lists end exactly once,
// and the others keep running.
func TestNodeRegister_AfterReboot(t *testing.T) {
	h := newHarness(t)
	again := h.submit(nil)
	no := h.submit(func(n *NewJob) { n.Request.Requeue = false })
	kept := h.submit(nil)
	h.must(h.startCmd(again, job.NoTask, 0, "n1", "n2"))
	h.must(h.startCmd(no, job.NoTask, 1, "n1"))
	h.must(h.startCmd(kept, job.NoTask, 2, "n1"))
	h.register("n1", "boot2", AttemptID{Job: kept})
	h.wantState(no, job.NodeFail, job.ReasonNodeDown)
	if j := h.job(no); !j.IsTerminal() || j.Attempt.Result.FailedNode != "n1" {
		t.Errorf("the job that may not be requeued: %+v", j)
	}
	h.wantState(kept, job.Running, job.ReasonNone)
	if j := h.job(again); j.State != job.NodeFail || j.Flags&job.Requeued == 0 || j.Flags&job.Completing == 0 {
		t.Errorf("the job that n2 still holds: %s", job.StateName(j.State, j.Flags, false))
	}
	h.must(&AttemptReport{Job: again, Node: "n2", Released: true})
	h.wantState(again, job.Pending, job.ReasonNone)
	if h.job(again).Attempt.Number != 1 {
		t.Errorf("attempt %d, want 1", h.job(again).Attempt.Number)
	}
	h.register("n1", "boot2", AttemptID{Job: kept})
	h.mustFail(Stale, &AttemptReport{Job: kept, Node: "n1", BootID: "boot1", Ended: true, Released: true})
	for _, id := range []job.ID{again, no} {
		if n := len(h.ends(id)); n != 1 {
			t.Errorf("job %d has %d ends", id, n)
		}
	}
}

// Restarting noded without a reboot does not end its jobs.
func TestNodeRegister_AfterDaemonRestart(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	h.register("n1", "boot1") // the launch has not reached the node yet
	h.wantState(id, job.Running, job.ReasonNone)
	h.register("n1", "boot1", AttemptID{Job: id})
	h.wantState(id, job.Running, job.ReasonNone)
}

func TestNodeUnresponsive(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	stays := h.submit(func(n *NewJob) { n.Request.NoKill = true })
	fenced := h.submit(nil)
	h.must(h.startCmd(id, job.NoTask, 0, "n1"))
	h.must(h.startCmd(stays, job.NoTask, 1, "n2", "n1"))
	s := h.startCmd(fenced, job.NoTask, 2, "n1")
	s.Alloc.Partition = "fenced"
	h.must(s)
	n1 := h.node("n1").ID
	h.must(&NodeUnresponsive{Nodes: []job.NodeID{n1}})
	h.wantState(id, job.Running, job.ReasonNone)
	h.mustFail(NoLongerFits, h.startCmd(h.submit(nil), job.NoTask, 3, "n1"))
	h.lose(n1)
	h.wantState(id, job.Pending, job.ReasonNone)
	h.wantState(stays, job.Running, job.ReasonNone)
	if j := h.job(stays); len(j.Alloc.Nodes) != 1 || j.Alloc.CPUs != 1 || j.Times.Resized != h.now {
		t.Errorf("a --no-kill job has %+v after the loss of a node", j.Alloc)
	}
	if j := h.job(fenced); j.State != job.NodeFail || !j.Alloc.HoldsNodes() {
		t.Errorf("in the fenced partition: %s", job.StateName(j.State, j.Flags, false))
	}
	if n := h.node("n1"); n.State != partition.NodeDown || n.Reason != "Not responding" {
		t.Errorf("node: %+v", n)
	}
	h.register("n1", "boot1") // the node returns without any attempts
	h.wantState(fenced, job.Pending, job.ReasonNone)
	if n := h.node("n1"); n.State != partition.NodeUp || n.Flags != 0 || n.Reason != "" {
		t.Errorf("node after its return: %+v", n)
	}
}

// A job whose lease has expired is requeued and its share is released. Jobs with no lease or a
// longer one keep running.
func TestNodeUnresponsive_LeaseExpiry(t *testing.T) {
	h := newHarness(t)
	c := testCluster("n1", "n2", "n3")
	c.Partitions = append(c.Partitions, partition.Partition{Name: "leased", NodeList: "ALL", Fence: partition.FenceLease})
	c.Timers.Lease = 20
	h.must(&Configure{Cluster: c, Force: true})
	start := func(requeue bool, core int) job.ID {
		id := h.submit(func(n *NewJob) { n.Request.Requeue = requeue })
		s := h.startCmd(id, job.NoTask, core, "n1")
		s.Alloc.Partition = "leased"
		h.must(s)
		return id
	}
	leased := start(true, 0)
	stays := start(false, 1)
	plain := h.submit(nil)
	h.must(h.startCmd(plain, job.NoTask, 2, "n1"))
	c.Timers.Lease = 60
	h.must(&Configure{Cluster: c})
	longer := start(true, 3)
	n1 := h.node("n1").ID
	h.must(&NodeUnresponsive{Nodes: []job.NodeID{n1}, ExpiredLease: 20})
	h.wantState(leased, job.Pending, job.ReasonNone)
	for _, id := range []job.ID{stays, plain, longer} {
		h.wantState(id, job.Running, job.ReasonNone)
	}
	if got := h.m.Snapshot().NodeUse(n1).CPUs; got != 3 {
		t.Errorf("%d CPUs of the node are allocated, want 3 after releasing the expired job", got)
	}
	h.lose(n1)
	if j := h.job(longer); !j.Alloc.HoldsNodes() {
		t.Error("setting the node down released a job whose lease had not expired")
	}
	h.must(&NodeUnresponsive{Nodes: []job.NodeID{n1}, ExpiredLease: 60})
	h.wantState(longer, job.Pending, job.ReasonNone)
	if j := h.job(stays); !j.Alloc.HoldsNodes() {
		t.Error("a job that cannot be requeued has no lease, but was released")
	}
}

func TestUpdateNodes_Down(t *testing.T) {
	h := newHarness(t)
	a := h.submit(func(n *NewJob) { n.Request.Requeue = false })
	b := h.submit(nil)
	h.must(h.startCmd(a, job.NoTask, 0, "n3"))
	h.must(h.startCmd(b, job.NoTask, 1, "n3"))
	reason := "test"
	h.must(&UpdateNodes{Names: []string{"n3"}, State: "DOWN", Reason: &reason})
	if n := h.node("n3"); n.State != partition.NodeDown || n.Reason != "test" || n.ReasonBy != "user" {
		t.Errorf("down: %+v", n)
	}
	for _, id := range []job.ID{a, b} { // the node is responding and cleans up
		h.must(&AttemptReport{Job: id, Node: "n3", Ended: true, Released: true, Result: job.Result{Signal: 9}})
	}
	h.wantState(a, job.NodeFail, job.ReasonNodeDown)
	h.wantState(b, job.Pending, job.ReasonNone)
	h.register("n3", "boot1")
	if n := h.node("n3"); n.State != partition.NodeDown {
		t.Error("a node that an admin set down returned by itself")
	}
	h.must(&UpdateNodes{Names: []string{"n3"}, State: "RESUME"})
	h.start(b, "n3")
	h.mustFail(NoSuchNode, &UpdateNodes{Names: []string{"n3", "n9"}, State: "DOWN"})
	h.mustFail(Invalid, &UpdateNodes{Names: []string{"n3"}, State: "SIDEWAYS"})
	h.wantState(b, job.Running, job.ReasonNone)
}

// If a node that an administrator set down stops responding, its completing jobs are released once it has frozen them.
func TestNodeUnresponsive_AlreadyDown(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	h.must(&UpdateNodes{Names: []string{"n1"}, State: "DOWN"})
	if h.job(id).Flags&job.Completing == 0 {
		t.Error("job was released before the node reported cleanup")
	}
	h.must(&NodeUnresponsive{Nodes: []job.NodeID{h.node("n1").ID}})
	h.must(frozenUpTo(math.MaxUint32, h.node("n1").ID))
	h.wantState(id, job.Pending, job.ReasonNone)
}

func TestConfigure_AddsAndRemovesNodes(t *testing.T) {
	h := newHarness(t)
	id := h.submit(func(n *NewJob) { n.Request.Requeue = false })
	h.start(id, "n4")
	n1 := h.node("n1").ID
	h.must(&Configure{Cluster: testCluster("n5", "n1"), Force: true})
	h.wantState(id, job.NodeFail, job.ReasonNodeDown)
	if h.node("n4") != nil || h.node("n1").ID != n1 || h.node("n1").State != partition.NodeUp || h.node("n5").ID != 5 {
		t.Errorf("nodes after: %+v %+v", h.node("n1"), h.node("n5"))
	}
	if p := h.m.Snapshot().Partition("main"); !slices.Equal(p.Nodes, []job.NodeID{5, n1}) {
		t.Errorf("partition has %v", p.Nodes)
	}
	bad := testCluster("n1")
	bad.Partitions[0].NodeList = "n[1-"
	h.mustFail(Invalid, &Configure{Cluster: bad})
	if h.node("n5") == nil {
		t.Error("rejected configuration changed the nodes")
	}
}

func TestNodeRegister_ProblemBlocksJobs(t *testing.T) {
	h := newHarness(t)
	h.must(&NodeRegister{Name: "n1", BootID: "boot1", Journal: "jn1", Problem: "Low RealMemory"})
	h.mustFail(NoLongerFits, h.startCmd(h.submit(nil), job.NoTask, 0, "n1"))
	h.register("n1", "boot1")
	if n := h.node("n1"); n.Flags != 0 || n.Reason != "" {
		t.Errorf("after a good registration: %+v", n)
	}
}

// UNDRAIN clears the node's reason, unless the node is also down.
func TestUpdateNodes_UndrainClearsReason(t *testing.T) {
	for also, want := range map[string]string{"": "", "DOWN": "disk", "FAIL": ""} {
		h := newHarness(t)
		reason := "disk"
		h.must(&UpdateNodes{Names: []string{"n1"}, State: "DRAIN", Reason: &reason})
		if also != "" {
			h.must(&UpdateNodes{Names: []string{"n1"}, State: also})
		}
		h.must(&UpdateNodes{Names: []string{"n1"}, State: "UNDRAIN"})
		if got := h.node("n1").Reason; got != want {
			t.Errorf("also %q: reason %q, want %q", also, got, want)
		}
	}
}

func TestUpdateNodes_GivesEachNodeItsValue(t *testing.T) {
	h := newHarness(t)
	names := []string{"n1", "n2"}
	h.mustFail(FeatureUnavailable, &UpdateNodes{Names: names, SetFeatures: true, Features: []string{"a"}, SetActive: true, Active: []string{"b"}})
	h.must(&UpdateNodes{Names: names, State: "FUTURE", InstanceIDs: []string{"i-n1", "i-n2"}})
	for _, name := range names {
		wantEqual(t, "instance", h.node(name).InstanceID, "i-"+name)
		wantEqual(t, "state", h.node(name).State, partition.NodeFuture)
	}
}

func TestUpdateNodes_KeepsGRESThatJobsHold(t *testing.T) {
	h := newHarness(t)
	start := h.limitedStart(0)
	h.must(start)
	c := &UpdateNodes{Names: []string{"n1"}, SetGRES: true, GRES: gres.Spec{{Name: "gpu", Type: "a100", Count: 2}, {Name: "scratch", Count: 1}}}
	h.mustFail(Invalid, c)
	h.exit(start.Job, 0)
	h.must(c)
	wantEqual(t, "scratch", h.node("n1").GRES.Totals().Count("scratch"), 1)
}
