package state

import (
	"slices"
	"strings"
	"testing"

	"muster/job"
	"muster/partition"
	"muster/state/auditfields"
)

// condition returns a node's state and reason as scontrol shows them, ignoring its jobs.
func (h *harness) condition(name string) string {
	var words []string
	for _, f := range auditfields.Node(h.node(name)) {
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
		{"drained and spared", Reboot{Resume: true, Reason: "kernel", SparesDrained: true}, true, "UP+DRAIN+REBOOT_REQUESTED disk", "DOWN+DRAIN+REBOOT_ISSUED disk", "UP+DRAIN disk"},
	} {
		h := newHarness(t)
		id := h.submit(nil)
		h.start(id, "n1")
		if c.drained {
			reason := "disk"
			h.must(&UpdateNodes{Names: []string{"n1"}, State: "DRAIN", Reason: &reason})
		}
		c.ask.Names = []string{"n1"}
		h.must(&c.ask)
		n1 := h.node("n1").ID
		h.must(&Reboot{Issue: []job.NodeID{n1}}) // ignored while the job is running
		if got := h.condition("n1"); got != c.asked {
			t.Errorf("%s: requested: %s, want %s", c.name, got, c.asked)
		}
		h.exit(id, 0)
		h.must(&Reboot{Issue: []job.NodeID{n1}})
		h.register("n1", "boot1") // reconnects to a new leader before rebooting
		if got := h.condition("n1"); got != c.issued {
			t.Errorf("%s: issued: %s, want %s", c.name, got, c.issued)
		}
		h.register("n1", "boot2")
		if got := h.condition("n1"); got != c.booted {
			t.Errorf("%s: booted: %s, want %s", c.name, got, c.booted)
		}
	}
}

func TestReboot_KeepsALaterDrain(t *testing.T) {
	h := newHarness(t)
	h.must(&Reboot{Names: []string{"n1"}, ASAP: true, Resume: true})
	h.must(&UpdateNodes{Names: []string{"n1"}, State: "DRAIN", Reason: new("disk")})
	h.register("n1", "boot2")
	wantEqual(t, "after the reboot", h.condition("n1"), "UP+DRAIN disk")
}

func TestReboot_CancelAndTimeout(t *testing.T) {
	h := newHarness(t)
	h.must(&Reboot{Names: []string{"n1", "n2"}, ASAP: true})
	cancel := func(name string) *UpdateNodes { return &UpdateNodes{Names: []string{name}, State: "CANCEL_REBOOT"} }
	h.must(cancel("n1"))
	if got := h.condition("n1"); got != "UP" {
		t.Errorf("after CANCEL_REBOOT: %s, want UP", got)
	}
	n2 := h.node("n2").ID
	h.must(&Reboot{Issue: []job.NodeID{n2, h.node("n1").ID}})
	if h.node("n1").State != partition.NodeUp {
		t.Error("n1 reboots although the request was cancelled")
	}
	h.mustFail(RebootIssued, cancel("n2"))
	h.must(&Reboot{TimedOut: []job.NodeID{n2}})
	if got, want := h.condition("n2"), "DOWN+DRAIN Reboot ASAP : reboot issued : reboot timed out"; got != want {
		t.Errorf("after the timeout: %s, want %s", got, want)
	}
}

// A forced reboot requeues the node's jobs, except --no-kill jobs, which continue without the
// node.
func TestReboot_Force(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	stays := h.submit(func(n *NewJob) { n.Request.NoKill = true })
	h.start(id, "n1")
	h.must(h.startCmd(stays, job.NoTask, 1, "n2", "n1"))
	h.must(&Reboot{Names: []string{"n1"}, Force: true})
	if j := h.job(id); j.Flags&job.Requeued == 0 {
		t.Errorf("the job is %s", job.StateName(j.State, j.Flags, false))
	}
	if j := h.job(stays); j.State != job.Running || !j.Alloc.Nodes[1].Leaving || j.Alloc.CPUs != 1 {
		t.Errorf("with --no-kill it is %s and has %+v", job.StateName(j.State, j.Flags, false), j.Alloc)
	}
	for _, j := range []job.ID{id, stays} {
		h.must(&AttemptReport{Job: j, Node: "n1", Released: true})
	}
	h.must(&Reboot{Issue: []job.NodeID{1}})
	if got := h.node("n1").Flags & partition.NodeRebootIssued; got == 0 {
		t.Error("reboot of n1 was not issued although it is idle")
	}
}

// A --reboot job cannot start on a node with other jobs, even suspended ones. If the reboot fails,
// the job is requeued at once even in a fenced partition, because it never ran.
func TestRebootJob_RequiresIdleNodes(t *testing.T) {
	h := newHarness(t)
	other := h.submit(nil)
	h.start(other, "n1")
	h.must(&Suspend{Targets: []Target{{Job: other}}, Preempt: true})
	id := h.submit(func(n *NewJob) { n.Request.Reboot = true })
	s := h.startCmd(id, job.NoTask, 0, "n1")
	s.Alloc.Nodes[0].WholeNode = true
	h.mustFail(NoLongerFits, s)
	s = h.startCmd(id, job.NoTask, 0, "n2")
	s.Alloc.Partition = "fenced"
	h.must(s)
	h.must(&Reboot{TimedOut: []job.NodeID{2}})
	h.wantState(id, job.Pending, job.ReasonNone)
}

// A node that was drained only for a reboot is undrained afterwards, even if a forced reboot was
// requested in between. CANCEL_REBOOT fails if no reboot is pending.
func TestReboot_RequestedTwice(t *testing.T) {
	h := newHarness(t)
	h.must(&Reboot{Names: []string{"n1"}, ASAP: true})
	h.must(&Reboot{Names: []string{"n1"}, Force: true})
	h.must(&Reboot{Issue: []job.NodeID{h.node("n1").ID}})
	h.register("n1", "boot2")
	if got := h.condition("n1"); got != "UP" {
		t.Errorf("after the boot n1 is %s", got)
	}
	h.mustFail(NoRebootPending, &UpdateNodes{Names: []string{"n1"}, State: "CANCEL_REBOOT"})
}

// A --no-kill job stops waiting for a node's reboot when it loses or gives up the node, or when an
// administrator resumes it.
func TestRebootJob_IgnoresLostNode(t *testing.T) {
	for what, c := range map[string]Command{
		"late":    &Reboot{TimedOut: []job.NodeID{2}},
		"resumed": &UpdateNodes{Names: []string{"n2"}, State: "RESUME"},
		"left":    &Update{Target: Target{Job: 1}, KeepNodes: []job.NodeID{1}},
	} {
		h := newHarness(t)
		id := h.submit(func(n *NewJob) {
			n.Request.Reboot = true
			n.Request.NoKill = true
		})
		h.start(id, "n1", "n2")
		h.register("n1", "boot2")
		h.must(c)
		if len(h.ends(id)) != 0 {
			t.Errorf("%s: an accounting record was written before the job started", what)
		}
		if j := h.job(id); j.IsBooting() || job.StateName(j.State, j.Flags, true) != "R" || j.Times.Start != h.now {
			t.Errorf("%s: the job is %s, started %d ms ago, booting: %t", what, job.StateName(j.State, j.Flags, true), h.now-j.Times.Start, j.IsBooting())
		}
	}
}

// Time spent suspended while the nodes reboot does not affect the time limit. The job gets its
// lease once the nodes are back.
func TestRebootJob_ClockStartsAfterBoot(t *testing.T) {
	h := newHarness(t)
	c := testCluster("n1", "n2")
	c.Partitions[0].Fence = partition.FenceLease
	c.Timers.Lease = 20
	h.must(&Configure{Cluster: c, Force: true})
	id := h.submit(func(n *NewJob) { n.Request.Reboot = true })
	h.start(id, "n1")
	targets := []Target{{Job: id}}
	h.must(&Suspend{Targets: targets})
	h.must(&Suspend{Targets: targets, Resume: true})
	if lease := h.job(id).Alloc.Lease; lease != 0 {
		t.Errorf("lease = %d s while the node reboots, want 0", lease)
	}
	h.register("n1", "boot2")
	began := h.now
	if lease := h.job(id).Alloc.Lease; lease != 20 {
		t.Errorf("lease = %d s, want 20", lease)
	}
	limit := job.Minutes(5)
	h.must(&Update{Target: targets[0], Limit: &limit, ByOperator: true})
	if got := h.job(id).Times.LimitEnd; got != began+5*60_000 {
		t.Errorf("limit expires %d ms after the start, want 5 minutes", got-began)
	}
}

// A --reboot job is allocated its nodes immediately but accepts no steps until all have rebooted.
// It is requeued if a node does not come back.
func TestRebootJob(t *testing.T) {
	h := newHarness(t)
	boots := func(n *NewJob) { n.Request.Reboot = true }
	id := h.submit(boots)
	h.start(id, "n1", "n2")
	h.register("n1", "boot2")
	j := h.job(id)
	if j.Flags&job.Configuring == 0 || h.condition("n1") != "UP" || h.condition("n2") != "UP+REBOOT_ISSUED" {
		t.Fatalf("one of two nodes has booted: job %s, n1 %s, n2 %s", job.StateName(j.State, j.Flags, false), h.condition("n1"), h.condition("n2"))
	}
	h.mustFail(StepMustWait, &StepCreate{Job: id, Step: stepOn(h, "n1", 0)})
	h.register("n2", "boot2")
	j = h.job(id)
	if j.Flags != 0 || j.State != job.Running || j.Times.Start != h.now || j.Times.LimitEnd != h.now+10*60_000 {
		t.Fatalf("all nodes have booted: job %s, times %+v", job.StateName(j.State, j.Flags, false), j.Times)
	}
	h.exit(id, 0)

	late := h.submit(boots)
	h.start(late, "n1")
	h.must(&Reboot{TimedOut: []job.NodeID{h.node("n1").ID}})
	h.wantState(late, job.Pending, job.ReasonNone)

	gone := h.submit(boots)
	h.start(gone, "n2")
	h.cancel(Target{Job: gone})
	if j := h.job(gone); !j.IsTerminal() || j.State != job.Cancelled {
		t.Errorf("cancelled while its node boots: %s", job.StateName(j.State, j.Flags, false))
	}
	h.register("n2", "boot3")

	again := h.submit(boots)
	h.start(again, "n2")
	h.must(&Requeue{Targets: []Target{{Job: again}}})
	h.wantState(again, job.Pending, job.ReasonNone)
	h.must(&Terminate{Targets: []Target{{Job: again}}, FinalState: job.Cancelled})
}
