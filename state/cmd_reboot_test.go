package state

import (
	"slices"
	"strings"
	"testing"

	"muster/accounting/auditfields"
	"muster/job"
	"muster/partition"
)

// condition returns a node's state and reason as scontrol shows them, ignoring its jobs.
func (w *world) condition(name string) string {
	var words []string
	for _, f := range auditfields.Node(w.node(name)) {
		if f.Value != "" && slices.Contains([]string{"State", "Reason"}, f.Name) {
			words = append(words, f.Value)
		}
	}
	return strings.Join(words, " ")
}

// A node reboots once it is idle and then ends up in the requested state.
func TestReboot(t *testing.T) {
	const issued = "DOWN+REBOOT_ISSUED "
	for _, c := range []struct {
		name                  string
		ask                   Reboot
		drained               bool // drained before the request
		asked, issued, booted string
	}{
		{"plain", Reboot{}, false, "UP+REBOOT_REQUESTED reboot requested", issued + "reboot requested : reboot issued", "UP"},
		{"as soon as possible", Reboot{ASAP: true}, false, "UP+DRAIN+REBOOT_REQUESTED Reboot ASAP", "DOWN+DRAIN+REBOOT_ISSUED Reboot ASAP : reboot issued", "UP"},
		{"with a reason, then down", Reboot{Reason: "kernel", Down: true}, false, "UP+REBOOT_REQUESTED kernel", issued + "kernel : reboot issued", "DOWN kernel : reboot issued : reboot complete"},
		{"drained stays drained", Reboot{ASAP: true}, true, "UP+DRAIN+REBOOT_REQUESTED disk", "DOWN+DRAIN+REBOOT_ISSUED disk : reboot issued", "UP+DRAIN disk : reboot issued"},
		{"drained, to resume", Reboot{Resume: true}, true, "UP+DRAIN+REBOOT_REQUESTED disk", "DOWN+DRAIN+REBOOT_ISSUED disk : reboot issued", "UP"},
	} {
		w := newWorld(t)
		id := w.submit(nil)
		w.start(id, "n1")
		if c.drained {
			reason := "disk"
			w.must(&NodeAdmin{Names: []string{"n1"}, State: "DRAIN", Reason: &reason})
		}
		c.ask.Names = []string{"n1"}
		w.must(&c.ask)
		n1 := w.node("n1").ID
		w.must(&Reboot{Issue: []job.NodeID{n1}}) // ignored while the job is running
		if got := w.condition("n1"); got != c.asked {
			t.Errorf("%s: requested: %s, want %s", c.name, got, c.asked)
		}
		w.exit(id, 0)
		w.must(&Reboot{Issue: []job.NodeID{n1}})
		w.register("n1", "boot1") // reconnects to a new leader before rebooting
		if got := w.condition("n1"); got != c.issued {
			t.Errorf("%s: issued: %s, want %s", c.name, got, c.issued)
		}
		w.register("n1", "boot2")
		if got := w.condition("n1"); got != c.booted {
			t.Errorf("%s: booted: %s, want %s", c.name, got, c.booted)
		}
	}
}

func TestRebootIsTakenBackOrLate(t *testing.T) {
	w := newWorld(t)
	w.must(&Reboot{Names: []string{"n1", "n2"}, ASAP: true})
	cancel := func(name string) *NodeAdmin { return &NodeAdmin{Names: []string{name}, State: "CANCEL_REBOOT"} }
	w.must(cancel("n1"))
	if got := w.condition("n1"); got != "UP" {
		t.Errorf("after CANCEL_REBOOT: %s, want UP", got)
	}
	n2 := w.node("n2").ID
	w.must(&Reboot{Issue: []job.NodeID{n2, w.node("n1").ID}})
	if w.node("n1").State != partition.NodeUp {
		t.Error("n1 reboots although the request was cancelled")
	}
	w.refuse(Invalid, cancel("n2"))
	w.must(&Reboot{Late: []job.NodeID{n2}})
	if got, want := w.condition("n2"), "DOWN+DRAIN Reboot ASAP : reboot issued : reboot timed out"; got != want {
		t.Errorf("after the timeout: %s, want %s", got, want)
	}
}

// A forced reboot requeues the node's jobs, except --no-kill jobs, which continue without the
// node.
func TestRebootByForce(t *testing.T) {
	w := newWorld(t)
	id := w.submit(nil)
	stays := w.submit(func(n *NewJob) { n.Request.NoKill = true })
	w.start(id, "n1")
	w.must(w.startCmd(stays, job.NoTask, 1, "n2", "n1"))
	w.must(&Reboot{Names: []string{"n1"}, Force: true})
	if j := w.job(id); j.Flags&job.Requeued == 0 {
		t.Errorf("the job is %s", job.Word(j.State, j.Flags, false))
	}
	if j := w.job(stays); j.State != job.Running || !j.Alloc.Nodes[1].Leaving || j.Alloc.CPUs != 1 {
		t.Errorf("with --no-kill it is %s and has %+v", job.Word(j.State, j.Flags, false), j.Alloc)
	}
	for _, j := range []job.ID{id, stays} {
		w.must(&Report{Job: j, Node: "n1", Released: true})
	}
	w.must(&Reboot{Issue: []job.NodeID{1}})
	if got := w.node("n1").Admin & partition.NodeRebootIssued; got == 0 {
		t.Error("reboot of n1 was not issued although it is idle")
	}
}

// A --reboot job cannot start on a node with other jobs, even suspended ones. If the reboot fails,
// the job is requeued at once even in a fenced partition, because it never ran.
func TestWhereAJobLetsNodesBoot(t *testing.T) {
	w := newWorld(t)
	other := w.submit(nil)
	w.start(other, "n1")
	w.must(&Suspend{Targets: []Target{{Job: other}}, Displaced: true})
	id := w.submit(func(n *NewJob) { n.Request.Reboot = true })
	s := w.startCmd(id, job.NoTask, 0, "n1")
	s.Alloc.Nodes[0].Whole = true
	w.refuse(NoLongerFits, s)
	s = w.startCmd(id, job.NoTask, 0, "n2")
	s.Alloc.Partition = "fenced"
	w.must(s)
	w.must(&Reboot{Late: []job.NodeID{2}})
	w.is(id, job.Pending, job.ReasonNone)
}

// A node that was drained only for a reboot is undrained afterwards, even if a forced reboot was
// requested in between. CANCEL_REBOOT fails if no reboot is pending.
func TestRebootAskedTwice(t *testing.T) {
	w := newWorld(t)
	w.must(&Reboot{Names: []string{"n1"}, ASAP: true})
	w.must(&Reboot{Names: []string{"n1"}, Force: true})
	w.must(&Reboot{Issue: []job.NodeID{w.node("n1").ID}})
	w.register("n1", "boot2")
	if got := w.condition("n1"); got != "UP" {
		t.Errorf("after the boot n1 is %s", got)
	}
	w.refuse(Invalid, &NodeAdmin{Names: []string{"n1"}, State: "CANCEL_REBOOT"})
}

// A --no-kill job stops waiting for a node's reboot when it loses or gives up the node, or when an
// administrator resumes it.
func TestNobodyWaitsForTheBootOfALostNode(t *testing.T) {
	for what, c := range map[string]Command{
		"late":    &Reboot{Late: []job.NodeID{2}},
		"resumed": &NodeAdmin{Names: []string{"n2"}, State: "RESUME"},
		"left":    &Update{Target: Target{Job: 1}, Keep: []job.NodeID{1}, Split: true},
	} {
		w := newWorld(t)
		id := w.submit(func(n *NewJob) {
			n.Request.Reboot = true
			n.Request.NoKill = true
		})
		w.start(id, "n1", "n2")
		w.register("n1", "boot2")
		w.must(c)
		if len(w.ends(id)) != 0 {
			t.Errorf("%s: an accounting record was written before the job started", what)
		}
		if j := w.job(id); j.Alloc.Booting || job.Word(j.State, j.Flags, true) != "R" || j.Times.Start != w.now {
			t.Errorf("%s: the job is %s, started %d ms ago, booting: %t", what, job.Word(j.State, j.Flags, true), w.now-j.Times.Start, j.Alloc.Booting)
		}
	}
}

// Time spent suspended while the nodes reboot does not affect the time limit. The job gets its
// lease once the nodes are back.
func TestAJobBeginsWhenItsNodesHaveBooted(t *testing.T) {
	w := newWorld(t)
	c := testCluster("n1", "n2")
	c.Partitions[0].Fence = partition.FenceLease
	c.Timers.Lease = 20
	w.must(&Configure{Cluster: c})
	id := w.submit(func(n *NewJob) { n.Request.Reboot = true })
	w.start(id, "n1")
	this := []Target{{Job: id}}
	w.must(&Suspend{Targets: this})
	w.must(&Suspend{Targets: this, Resume: true})
	if lease := w.job(id).Alloc.Lease; lease != 0 {
		t.Errorf("lease = %d s while the node reboots, want 0", lease)
	}
	w.register("n1", "boot2")
	began := w.now
	if lease := w.job(id).Alloc.Lease; lease != 20 {
		t.Errorf("lease = %d s, want 20", lease)
	}
	limit := job.Minutes(5)
	w.must(&Update{Target: this[0], Limit: &limit})
	if got := w.job(id).Times.LimitEnd; got != began+5*60_000 {
		t.Errorf("limit expires %d ms after the start, want 5 minutes", got-began)
	}
}

// A --reboot job is allocated its nodes immediately but accepts no steps until all have rebooted.
// It is requeued if a node does not come back.
func TestJobWithReboot(t *testing.T) {
	w := newWorld(t)
	boots := func(n *NewJob) { n.Request.Reboot = true }
	id := w.submit(boots)
	w.start(id, "n1", "n2")
	w.register("n1", "boot2")
	j := w.job(id)
	if j.Flags&job.Configuring == 0 || w.condition("n1") != "UP" || w.condition("n2") != "UP+REBOOT_ISSUED" {
		t.Fatalf("one of two nodes has booted: job %s, n1 %s, n2 %s", job.Word(j.State, j.Flags, false), w.condition("n1"), w.condition("n2"))
	}
	w.refuse(StepWaits, &StepCreate{Job: id, Step: stepOn(w, "n1", 0)})
	w.register("n2", "boot2")
	j = w.job(id)
	if j.Flags != 0 || j.State != job.Running || j.Times.Start != w.now || j.Times.LimitEnd != w.now+10*60_000 {
		t.Fatalf("all nodes have booted: job %s, times %+v", job.Word(j.State, j.Flags, false), j.Times)
	}
	w.exit(id, 0)

	late := w.submit(boots)
	w.start(late, "n1")
	w.must(&Reboot{Late: []job.NodeID{w.node("n1").ID}})
	w.is(late, job.Pending, job.ReasonNone)

	gone := w.submit(boots)
	w.start(gone, "n2")
	w.cancel(Target{Job: gone})
	if j := w.job(gone); !j.Terminal() || j.State != job.Cancelled {
		t.Errorf("cancelled while its node boots: %s", job.Word(j.State, j.Flags, false))
	}
	w.register("n2", "boot3")

	again := w.submit(boots)
	w.start(again, "n2")
	w.must(&Requeue{Targets: []Target{{Job: again}}})
	w.is(again, job.Pending, job.ReasonNone)
	w.must(&End{Targets: []Target{{Job: again}}, To: job.Cancelled})
}
