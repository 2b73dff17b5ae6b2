package state

import (
	"strings"
	"testing"

	"muster/conf/settings"
	"muster/health"
	"muster/job"
)

// newPreflightHarness returns a harness whose nodes run preflight checks.
func newPreflightHarness(t *testing.T) *harness {
	h := newHarness(t)
	c := testCluster("n1", "n2", "n3", "n4")
	c.Health.Node.Preflight.Enabled = true
	c.Health.Rules = []health.Rule{{Check: health.CheckGPULost, Action: health.ActionFail}}
	h.must(&Configure{Cluster: c})
	for _, n := range c.Nodes {
		h.must(&NodeRegister{Name: n.Name, BootID: "boot1", RunsPreflight: true})
	}
	return h
}

// lostGPUReport returns the report of a node whose GPU 0 is lost.
func lostGPUReport(node string) *HealthReport {
	f := health.Finding{Check: health.CheckGPULost, Device: "gpu0", GRES: "gpu", Indexes: []uint32{0}, Severity: health.SeverityBroken}
	return &HealthReport{Node: node, Report: health.Report{Stream: "s", Seq: 1, Active: []health.Finding{f}}}
}

// A job that a node rejects returns to the queue unharmed, however often that happens and however
// the leader learns of it.
func TestPreflight_Rejection(t *testing.T) {
	report := func(h *harness, id job.ID, attempt uint32) {
		h.must(&AttemptReport{Job: id, Attempt: attempt, Node: "n1", Failed: true, NodeFault: true, Rejected: true, Released: true})
	}
	exit := func(h *harness, id job.ID, attempt uint32) {
		h.must(&PreflightExit{Job: id, Attempt: attempt, Node: h.job(id).Alloc.Nodes[len(h.job(id).Alloc.Nodes)-1].Name})
	}
	flap := func(h *harness, node string, attempt uint32) {
		c := lostGPUReport(node)
		c.Report.Active[0].Indexes = nil
		c.Report.Active[0].GRES = ""
		c.Report.Seq = uint64(2*attempt + 1)
		h.must(c)
		h.must(&HealthReport{Node: node, Report: health.Report{Stream: "s", Seq: c.Report.Seq + 1}})
	}
	for _, tt := range []struct {
		name        string
		nodes       []string
		interactive bool
		reject      func(h *harness, id job.ID, attempt uint32)
	}{
		{"one node", []string{"n1"}, false, report},
		{"one node, condition first", []string{"n1"}, false, func(h *harness, id job.ID, attempt uint32) {
			flap(h, "n1", attempt)
			h.wantState(id, job.NodeFail, job.ReasonNodeDown)
			report(h, id, attempt)
		}},
		{"second node", []string{"n1", "n2"}, false, exit},
		{"second node, condition first", []string{"n1", "n2"}, false, func(h *harness, _ job.ID, attempt uint32) { flap(h, "n2", attempt) }},
		{"interactive", []string{"n1"}, true, exit},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := newPreflightHarness(t)
			id := h.submit(func(n *NewJob) {
				n.Request.Requeue = false
				n.Request.Interactive = tt.interactive
			})
			queued := h.job(id).Times.QueuedSince()
			for attempt := range uint32(maxNodeFaults + 1) {
				h.start(id, tt.nodes...)
				tt.reject(h, id, attempt)
				h.wantState(id, job.Pending, job.ReasonNone)
			}
			if j := h.job(id); inRow(j, job.CauseHealthCheck, job.CauseNodeFault) != 0 || inRow(j, job.CauseLaunchFailure) != 0 || j.Times.QueuedSince() != queued {
				t.Errorf("the job has %d node faults and %d launch failures, and is queued since %d instead of %d",
					inRow(j, job.CauseHealthCheck, job.CauseNodeFault), inRow(j, job.CauseLaunchFailure), j.Times.QueuedSince(), queued)
			}
			checkInvariants(t, h.m.Snapshot())
		})
	}
}

func TestPreflight_OnlyJobsOnOneNodeStartAtOnce(t *testing.T) {
	h := newPreflightHarness(t)
	single := h.submit(nil)
	wide := h.submit(nil)
	h.start(single, "n1")
	h.start(wide, "n2", "n3")
	if h.job(single).IsBooting() || !h.job(wide).IsBooting() {
		t.Fatal("want only the job on two nodes to wait")
	}
	h.mustFail(Stale, &PreflightExit{Job: wide, Attempt: 1})
	h.must(&PreflightExit{Job: wide})
	if j := h.job(wide); j.IsBooting() || j.Flags&job.Configuring != 0 {
		t.Errorf("the job still waits after its checks have passed: %+v", j.Alloc)
	}
}

func TestPreflight_HeterogeneousJobIsRequeuedWhole(t *testing.T) {
	h := newPreflightHarness(t)
	component := newJob()
	component.Request.Requeue = false
	ids := h.must(&Submit{Jobs: []NewJob{component, component}}).Jobs
	h.must(&StartHet{Components: []Start{*h.startCmd(ids[0], job.NoTask, 0, "n1"), *h.startCmd(ids[1], job.NoTask, 0, "n2")}})
	h.must(&PreflightExit{Job: ids[0], Node: "n2"})
	for _, id := range ids {
		if j := h.job(id); j.State != job.Pending || j.Attempt.Number != 1 {
			t.Errorf("job %d is %s at attempt %d, want pending at attempt 1", id, j.State, j.Attempt.Number)
		}
	}
}

// srun may give up before it learns that its allocation was requeued.
func TestPreflight_ClientGivesUp(t *testing.T) {
	h := newPreflightHarness(t)
	id := h.submit(func(n *NewJob) { n.Request.Interactive = true })
	h.start(id, "n1")
	h.must(&PreflightExit{Job: id, Node: "n1"})
	h.must(&CompleteAllocation{Job: id, Attempt: 0, Signal: 9})
	if j := h.job(id); !j.IsTerminal() {
		t.Errorf("the job is %s, want it ended", j.State)
	}
}

func TestHealthCheckPending(t *testing.T) {
	for _, tt := range []struct {
		states              settings.HealthCheckStates
		onRestart, onReboot bool
	}{
		{settings.HealthCheckIdle, true, true},
		{settings.HealthCheckStartOnly, true, true},
		{settings.HealthCheckRebootOnly, false, true},
	} {
		t.Run(strings.Join(tt.states.Names(), ","), func(t *testing.T) {
			h := newHarness(t)
			c := testCluster("n1")
			c.Programs.HealthCheck = settings.HealthCheck{Program: "/check", Interval: 60, States: tt.states}
			h.must(&Configure{Cluster: c, Force: true})
			register := func(boot string, started job.Time, wantWait bool) {
				t.Helper()
				h.must(&NodeRegister{Name: "n1", BootID: boot, Started: started})
				n := h.m.Snapshot().NodeByName("n1")
				if n.Available() == wantWait {
					t.Errorf("daemon %d: Available() = %t", started, n.Available())
				}
				h.mustFail(Stale, &HealthCheckExit{Node: n.ID, Started: started - 1})
				h.do(&HealthCheckExit{Node: n.ID, Started: started})
			}
			register("boot1", 1, tt.onRestart)
			register("boot1", 1, false) // merely reconnects
			register("boot2", 2, tt.onReboot)
		})
	}
}
