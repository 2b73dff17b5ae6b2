package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/accounting"
	"muster/gres"
	"muster/health"
	"muster/internal/bitset"
	"muster/job"
)

func xidFinding(gpu, code uint32, severity health.Severity) health.Finding {
	return health.Finding{Check: health.CheckXid, ErrorCode: code, Device: fmt.Sprint("gpu", gpu), GRES: "gpu", Indexes: []uint32{gpu},
		Severity: severity, Summary: fmt.Sprint("Xid ", code)}
}

var hungMount = health.Finding{Check: health.CheckMountHang, Device: "/shared", Severity: health.SeverityBroken, Summary: "not responding"}

// sendEvent reports one event. The log index serves as the sequence number.
func (h *harness) sendEvent(node string, e health.Event) {
	h.t.Helper()
	e.Seq = h.index
	e.Count = 1
	h.must(&HealthReport{Node: node, Report: health.Report{Seq: h.index, Events: []health.Event{e}}})
}

func (h *harness) sendXid(node string, gpu, code uint32, severity health.Severity) {
	h.t.Helper()
	h.sendEvent(node, health.Event{Finding: xidFinding(gpu, code, severity)})
}

func (h *harness) sendActive(node string, findings ...health.Finding) {
	h.t.Helper()
	h.must(&HealthReport{Node: node, Report: health.Report{Seq: h.index, Active: findings}})
}

func (h *harness) configureHealth(c health.Config) {
	h.t.Helper()
	cluster := *h.m.Snapshot().Cluster()
	cluster.Health = c
	h.must(&Configure{Cluster: cluster})
}

// runWithGRES starts a job of the given user on one core of n1 and, unless name is empty, on one
// device.
func (h *harness) runWithGRES(uid uint32, core int, name string, index int) job.ID {
	h.t.Helper()
	id := h.submit(func(n *NewJob) { n.Owner.UID = uid })
	start := h.startCmd(id, job.NoTask, core, "n1")
	switch name {
	case "gpu":
		start.Alloc.Nodes[0].GRES = []job.GRESShare{{Name: name, Type: "a100", Count: 1, Index: bitset.Of(index)}}
	case gres.Shard:
		start.Alloc.Nodes[0].GRES = []job.GRESShare{{Name: name, Count: 1, Index: bitset.Of(index)}}
	}
	h.must(start)
	return id
}

// wantConditions compares a node's conditions with descriptions such as "gpu0 fail x1 breaker".
func (h *harness) wantConditions(node string, want ...string) {
	h.t.Helper()
	var got []string
	if status := h.m.Snapshot().NodeByName(node).Health; status != nil {
		for _, c := range status.Conditions {
			got = append(got, strings.TrimSpace(fmt.Sprintf("%s %s x%d %s", c.Finding.Device, c.Action, c.Count, c.Withheld)))
		}
	}
	if !slices.Equal(got, want) {
		h.t.Fatalf("conditions of %s: got %q, want %q", node, got, want)
	}
}

func (h *harness) transitionKinds() string {
	var kinds []string
	for _, r := range h.m.Snapshot().Outbox(0) {
		if r.Health != nil {
			kinds = append(kinds, r.Health.Kind.String())
		}
	}
	return strings.Join(kinds, " ")
}

func TestHealthReport_IgnoresDuplicateAndObsoleteReports(t *testing.T) {
	h := newHarness(t)
	event := health.Event{Seq: 1, Finding: xidFinding(0, 63, health.SeverityInfo), Count: 2}
	first := &HealthReport{Node: "n1", Report: health.Report{Stream: "a", Seq: 5, Active: []health.Finding{hungMount}, Events: []health.Event{event}}}
	h.must(first)
	h.must(first)
	h.wantConditions("n1", "gpu0 record x2", "/shared drain x1")
	h.must(&HealthReport{Node: "n1", Report: health.Report{Stream: "a", Seq: 6, Events: []health.Event{event}}})
	h.must(first)
	h.wantConditions("n1", "gpu0 record x2")
	h.mustFail(Stale, &HealthReport{Node: "n1", BootID: "old", Report: health.Report{Stream: "a", Seq: 7, Active: []health.Finding{hungMount}}})

	// A node that has lost its health file counts from the start.
	h.must(&HealthReport{Node: "n1", Report: health.Report{Stream: "b", Seq: 1, Events: []health.Event{event}}})
	h.wantConditions("n1", "gpu0 record x4")
}

func TestHealth_LatchedConditionClears(t *testing.T) {
	for _, test := range []struct {
		name   string
		change func(h *harness)
		clears bool
	}{
		{"daemon restart", func(h *harness) {
			h.must(&NodeRegister{Name: "n1", BootID: "boot1", Journal: "new", Health: &health.Report{Stream: "new", Seq: 1}})
		}, false},
		{"resume", func(h *harness) { h.must(&UpdateNodes{Names: []string{"n1"}, State: "RESUME"}) }, false},
		{"time", func(h *harness) {
			h.now += 48 * 3600_000
			h.must(&AdvanceHealth{Nodes: []job.NodeID{1}})
		}, false},
		{"reset of another GPU", func(h *harness) {
			h.sendEvent("n1", health.Event{Reset: true, Finding: health.Finding{Device: "gpu1"}})
		}, false},
		{"reset in an earlier boot", func(h *harness) {
			h.sendEvent("n1", health.Event{Reset: true, BootID: "boot0", Finding: health.Finding{Device: "gpu0"}})
		}, false},
		{"clear of another check", func(h *harness) { h.must(&ClearHealth{Names: []string{"n1"}, Check: health.CheckECC}) }, false},
		{"reset", func(h *harness) {
			h.sendEvent("n1", health.Event{Reset: true, Finding: health.Finding{Device: "gpu0"}})
		}, true},
		{"reboot", func(h *harness) { h.register("n1", "boot2") }, true},
		{"clear", func(h *harness) { h.must(&ClearHealth{Names: []string{"n1"}}) }, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			h := newHarness(t)
			h.sendXid("n1", 0, 79, health.SeverityBroken)
			test.change(h)
			if test.clears {
				h.wantConditions("n1")
			} else {
				h.wantConditions("n1", "gpu0 fail x1")
			}
		})
	}
}

func TestHealth_EventOfEarlierBootIsHistory(t *testing.T) {
	h := newHarness(t)
	events := []health.Event{{Seq: 1, BootID: "boot1", Finding: xidFinding(0, 79, health.SeverityBroken)}}
	h.must(&NodeRegister{Name: "n1", BootID: "boot2", Health: &health.Report{Seq: 1, Events: events, Active: []health.Finding{hungMount}}})
	h.wantConditions("n1", "/shared drain x1")
	if got := h.transitionKinds(); got != "raised cleared raised" {
		t.Errorf("history: %s", got)
	}
}

func TestHealth_HarmlessEventsExpireAndGiveWay(t *testing.T) {
	h := newHarness(t)
	h.sendXid("n1", 0, 79, health.SeverityBroken)
	for code := range uint32(2 * maxLatched) {
		h.sendXid("n1", 0, 1000+code, health.SeverityInfo)
	}
	h.sendXid("n1", 1, 79, health.SeverityBroken)
	if n := len(h.m.Snapshot().NodeByName("n1").Health.Conditions); n != maxLatched {
		t.Errorf("got %d conditions, want %d", n, maxLatched)
	}
	h.now += 3600_000
	h.must(&AdvanceHealth{Nodes: []job.NodeID{1}})
	h.wantConditions("n1", "gpu0 fail x1", "gpu1 fail x1")
}

func TestHealth_FloodOnOneGPUDoesNotHideAnother(t *testing.T) {
	h := newHarness(t)
	for code := range uint32(maxLatched + 1) {
		h.sendXid("n1", 0, 1000+code, health.SeverityBroken)
	}
	h.sendXid("n1", 1, 63, health.SeverityDegraded)
	status := h.m.Snapshot().NodeByName("n1").Health
	if len(status.Conditions) != maxLatched || !status.BlocksDevice("gpu", 0) || !status.BlocksDevice("gpu", 1) {
		t.Errorf("got %d conditions, want %d that block both GPUs", len(status.Conditions), maxLatched)
	}
}

func TestHealth_FailEndsOnlyTheJobsOnTheGPU(t *testing.T) {
	for _, test := range []struct {
		name         string
		gres         string
		victim, safe int
	}{
		{"whole GPUs", "gpu", 1, 0},
		{"shards", gres.Shard, 2, 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			h := newHarness(t)
			cluster := testCluster("n1")
			cluster.Nodes[0].GRES.Counts = []gres.Item{{Name: gres.Shard, Count: 4}}
			h.must(&Configure{Cluster: cluster, Force: true})
			victim := h.runWithGRES(1, 0, test.gres, test.victim)
			others := []job.ID{h.runWithGRES(1, 1, test.gres, test.safe), h.runWithGRES(1, 2, "", 0)}
			h.sendXid("n1", 1, 79, health.SeverityBroken)
			j := h.job(victim)
			if j.State != job.NodeFail || j.Attempt.Result.FailedNode != "n1" || j.FaultSummary() != "node n1: gpu1: Xid 79" {
				t.Errorf("got state %s, failed node %q, faults %q", j.State, j.Attempt.Result.FailedNode, j.FaultSummary())
			}
			h.exit(victim, 1)
			h.wantState(victim, job.Pending, job.ReasonNone)
			for _, id := range others {
				if j := h.job(id); j.State != job.Running || len(j.Faults) > 0 {
					t.Errorf("job %d is %s with faults %v", id, j.State, j.Faults)
				}
			}
		})
	}
}

// Invariant 13: a hardware fault is never recorded as the job's failure.
func TestHealth_FailureOnBrokenHardwareIsNodeFail(t *testing.T) {
	drainXids := health.Config{Rules: []health.Rule{{Check: health.CheckXid, Action: health.ActionDrain}}}
	for _, test := range []struct {
		name     string
		config   health.Config
		finding  health.Finding
		exitCode uint32
		want     string
	}{
		{"its GPU is broken", drainXids, xidFinding(0, 79, health.SeverityBroken), 1, "NODE_FAIL"},
		{"a mount hangs", health.Config{}, hungMount, 1, "NODE_FAIL"},
		{"it succeeds anyway", health.Config{}, hungMount, 0, "COMPLETED"},
		{"another GPU is broken", drainXids, xidFinding(1, 79, health.SeverityBroken), 1, "FAILED"},
		{"application error", health.Config{}, xidFinding(0, 31, health.SeverityApplication), 1, "FAILED"},
		{"the monitor is broken", health.Config{}, health.Finding{Check: health.CheckGPUMonitor, Severity: health.SeverityBroken}, 1, "FAILED"},
		{"dry run", health.Config{DryRun: true}, xidFinding(0, 79, health.SeverityBroken), 1, "FAILED"},
	} {
		t.Run(test.name, func(t *testing.T) {
			h := newHarness(t)
			h.configureHealth(test.config)
			id := h.runWithGRES(1, 0, "gpu", 0)
			h.sendActive("n1", test.finding)
			h.wantState(id, job.Running, job.ReasonNone)
			h.exit(id, test.exitCode)
			if got := h.ends(id); !slices.Equal(got, []string{test.want}) {
				t.Errorf("got %v, want %s", got, test.want)
			}
		})
	}
}

func TestHealth_JobThatBreaksEveryGPUIsHeld(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	for range maxNodeFaults {
		start := h.startCmd(id, job.NoTask, 0, "n1")
		start.Alloc.Nodes[0].GRES = []job.GRESShare{{Name: "gpu", Type: "a100", Count: 1, Index: bitset.Of(0)}}
		h.must(start)
		h.sendXid("n1", 0, 109, health.SeverityBroken)
		h.exit(id, 1)
		h.must(&ClearHealth{Names: []string{"n1"}})
	}
	h.wantState(id, job.Pending, job.ReasonJobHoldMaxRequeue)
}

func TestHealth_ApplicationErrorsOfSeveralUsersCallForATest(t *testing.T) {
	h := newHarness(t)
	h.configureHealth(health.Config{EscalateUsers: 3})
	crash := func(uid, code uint32) {
		id := h.runWithGRES(uid, 0, "gpu", 0)
		h.sendXid("n1", 0, code, health.SeverityApplication)
		if len(h.job(id).Faults) != 1 {
			t.Errorf("job %d was not notified", id)
		}
		h.exit(id, 1)
	}
	for _, uid := range []uint32{1, 1, 2, 2} {
		crash(uid, 31)
	}
	h.wantConditions("n1", "gpu0 record x4")
	test := &health.Test{Name: "diag", AfterRepair: true}
	if h.node("n1").Health.IsSuspect(test) {
		t.Error("two users made the node suspect")
	}
	crash(3, 13)
	h.wantConditions("n1", "gpu0 record x4", "gpu0 record x1")
	if !h.node("n1").Health.IsSuspect(test) {
		t.Error("three users did not make the node suspect")
	}
}

func TestHealth_NewPolicyAppliesToExistingConditions(t *testing.T) {
	h := newHarness(t)
	h.configureHealth(health.Config{DryRun: true})
	id := h.runWithGRES(1, 0, "gpu", 0)
	h.sendXid("n1", 0, 109, health.SeverityBroken)
	h.wantConditions("n1", "gpu0 fail x1 dry-run")
	h.configureHealth(health.Config{Rules: []health.Rule{{Check: health.CheckXid, Codes: []uint32{109}, Action: health.ActionRecord}}})
	h.wantConditions("n1", "gpu0 record x1")
	h.wantState(id, job.Running, job.ReasonNone)
	h.configureHealth(health.Config{})
	h.wantState(id, job.NodeFail, job.ReasonNodeDown)
}

func TestHealth_SwitchErrorSparesJobsWithoutGPUs(t *testing.T) {
	h := newHarness(t)
	withGPU := h.runWithGRES(1, 0, "gpu", 1)
	without := h.runWithGRES(1, 1, "", 0)
	h.sendEvent("n1", health.Event{Finding: health.Finding{Check: health.CheckSXid, GRES: "gpu", Severity: health.SeverityBroken}})
	h.wantState(withGPU, job.NodeFail, job.ReasonNodeDown)
	h.wantState(without, job.Running, job.ReasonNone)
}

func TestOverrideHealth_HoldsUntilTheErrorGetsWorse(t *testing.T) {
	h := newHarness(t)
	h.sendXid("n1", 0, 154, health.SeverityDegraded)
	h.must(&OverrideHealth{Names: []string{"n1"}})
	id := h.runWithGRES(1, 0, "gpu", 0)
	h.configureHealth(health.Config{DryRun: true})
	h.configureHealth(health.Config{})
	h.sendXid("n1", 0, 154, health.SeverityDegraded)
	h.wantConditions("n1", "gpu0 repair x2 override")
	h.sendXid("n1", 0, 154, health.SeverityBroken)
	h.wantState(id, job.NodeFail, job.ReasonNodeDown)
}

func TestOverrideHealth_EndsWhenAFatalErrorRecurs(t *testing.T) {
	h := newHarness(t)
	h.sendXid("n1", 0, 79, health.SeverityBroken)
	h.must(&OverrideHealth{Names: []string{"n1"}})
	id := h.runWithGRES(1, 0, "gpu", 0)
	h.sendXid("n1", 0, 79, health.SeverityBroken)
	h.wantState(id, job.NodeFail, job.ReasonNodeDown)
}

func TestHealth_UncertainEventBlocksOnlyForAWhile(t *testing.T) {
	h := newHarness(t)
	h.sendEvent("n1", health.Event{Finding: health.Finding{Check: health.CheckNIC, ErrorCode: 2, Severity: health.SeverityDegraded}})
	h.advanceHealth(5 * time.Minute)
	h.wantConditions("n1", "drain x1")
	h.advanceHealth(5 * time.Minute)
	h.wantConditions("n1")
}

func TestHealth_KeepsAdministratorsDrain(t *testing.T) {
	h := newHarness(t)
	h.sendActive("n1", hungMount)
	reason := "new fans"
	h.must(&UpdateNodes{Names: []string{"n1"}, State: "DRAIN", Reason: &reason})
	h.sendActive("n1")
	if n := h.m.Snapshot().NodeByName("n1"); n.Available() || n.WithHealth().Reason != reason {
		t.Errorf("available: %t, reason %q", n.Available(), n.WithHealth().Reason)
	}
	var drains []string
	for _, r := range h.m.Snapshot().Outbox(0) {
		if r.Event != nil && r.Event.Kind == accounting.NodeDrained {
			drains = append(drains, r.Event.Reason)
		}
	}
	if !slices.Equal(drains, []string{"/shared: not responding"}) {
		t.Errorf("ended drains: %q", drains)
	}
}

func TestHealth_ScoreCountsEachOutageOnce(t *testing.T) {
	h := newHarness(t)
	wantFaults := func(when string, want uint32) {
		t.Helper()
		snap := h.m.Snapshot()
		if got := (snap.NodeByName("n1").Health.Score.At(snap.Now()) + 500) / 1000; got != want {
			t.Errorf("score after %s = %d, want %d", when, got, want)
		}
	}
	h.sendXid("n1", 0, 31, health.SeverityApplication)
	h.sendActive("n1", hungMount)
	wantFaults("errors of a program and a file server", 0)
	h.sendXid("n1", 0, 48, health.SeverityBroken)
	h.sendXid("n1", 0, 64, health.SeverityBroken)
	wantFaults("two errors of one outage", 1)
	h.must(&ClearHealth{Names: []string{"n1"}})
	h.sendXid("n1", 1, 79, health.SeverityBroken)
	wantFaults("a second outage", 2)
	h.lose(h.m.Snapshot().NodeByName("n1").ID)
	wantFaults("a timeout", 3)
}

func TestStart_RefusesBlockedGPU(t *testing.T) {
	h := newHarness(t)
	h.sendXid("n1", 0, 48, health.SeverityBroken)
	n := h.m.Snapshot().NodeByName("n1")
	for gpu, want := range []bool{false, true} {
		share := &job.GRESShare{Name: "gpu", Count: 1, Index: bitset.Of(gpu)}
		if got := isGRESAvailable(n, &NodeUse{}, share); got != want {
			t.Errorf("GPU %d is available = %v, want %v", gpu, got, want)
		}
	}
}

func TestNodeUnresponsive_ReplacesStaleConfigReason(t *testing.T) {
	stale := &SetNodeConfigStatus{Serial: 1, Stale: []job.NodeID{1}}
	silent := &NodeUnresponsive{Nodes: []job.NodeID{1}}
	for _, commands := range [][]Command{{stale, silent}, {silent, stale}} {
		h := newHarness(t)
		for _, c := range commands {
			h.must(c)
		}
		h.lose(1)
		if got := h.m.Snapshot().Node(1).Reason; got != "Not responding" {
			t.Errorf("got reason %q", got)
		}
	}
}

// healthCmd returns a command that raises, clears or expires conditions, or changes the policy.
func (g *generator) healthCmd() Command {
	finding := func() health.Finding {
		if g.pick("whole node", 4) == 0 {
			return hungMount
		}
		return xidFinding(uint32(g.pick("gpu", 2)), []uint32{0, 109}[g.pick("xid", 2)], health.Severity(1+g.pick("severity", 4)))
	}
	switch g.pick("health", 12) {
	case 4, 5, 6:
		c := &AdvanceRepair{Node: job.NodeID(1 + g.pick("node", 4)), MayStart: g.pick("may start", 4) != 0}
		if n := g.h.m.Snapshot().Node(c.Node); n != nil && n.Health != nil && len(n.Health.Repairs) > 0 {
			c.Ended = n.Health.Repairs[0].Since
			c.Error = []string{"", "failed"}[g.pick("result", 2)]
		}
		return c
	case 0:
		return &ClearHealth{Names: []string{g.node()}}
	case 1:
		g.h.now += job.Time(g.pick("hours", 2)) * 3600_000
		return &AdvanceHealth{Nodes: []job.NodeID{job.NodeID(1 + g.pick("node", 4))}}
	case 7:
		return &OverrideHealth{Names: []string{g.node()}, Cancel: g.pick("cancel", 2) == 0}
	case 2:
		return &ResetBreaker{Close: g.pick("close", 2) == 0, Apply: []string{g.node()}}
	case 3:
		c := &Configure{Cluster: *g.h.m.Snapshot().Cluster()}
		c.Cluster.Health = health.Config{
			DryRun:        g.pick("dry run", 4) == 0,
			EscalateUsers: 2,
			Repair:        health.RepairConfig{Steps: []health.RepairStep{health.StepReset, health.StepProgram}, Attempts: 2, MaxConcurrent: 2, Program: "/repair", Timeout: 60},
			Breaker:       health.BreakerConfig{Window: 60, MinNodes: uint32(g.pick("limit", 3)), MaxNodes: 2},
			Rules:         []health.Rule{{Check: health.CheckMountHang, Action: health.Action(1 + g.pick("action", 4))}},
		}
		return c
	}
	c := &HealthReport{Node: g.node(), Report: health.Report{Seq: g.h.index - uint64(g.pick("age", 3))}}
	if g.pick("polled", 2) == 0 {
		c.Report.Active = []health.Finding{finding()}
	}
	for i := range g.pick("events", 3) {
		c.Report.Events = append(c.Report.Events, health.Event{Seq: 3*g.h.index + uint64(i), Finding: finding(), Count: 1, Reset: g.pick("reset", 4) == 0})
	}
	return c
}

func TestHealthTest_JudgesTheLastLine(t *testing.T) {
	minimum := &health.Measurement{Milli: 2500, Unit: "GB/s"}
	for _, tt := range []struct {
		minimum *health.Measurement
		line    string
		signal  uint8
		want    health.Verdict
	}{
		{minimum, "result: 2.5 GB/s", 0, health.VerdictPassed},
		{minimum, "result: 2.5 MB/s", 0, health.VerdictFailed},
		{minimum, "done", 0, health.VerdictFailed},
		{nil, "result: 1", 0, health.VerdictPassed},
		{nil, "result: 1", 11, health.VerdictFailed},
		{nil, "result: fast", 0, health.VerdictFailed},
		{nil, "result: 1 2 3", 0, health.VerdictFailed},
	} {
		h := newHarness(t)
		h.configureHealth(health.Config{Tests: []health.Test{{Name: "speed", Program: []string{"/speed"}, Minimum: tt.minimum}}})
		id := h.startForIncidents(func(q *job.Request) {
			q.HealthTest = &job.HealthTest{Name: "speed", Suspect: "n1"}
			q.Placement.Nodes = []string{"n1"}
		}, "n1")
		h.must(&AttemptReport{Job: id, Node: "n1", Ended: true, Released: true, At: h.now, Detail: tt.line, Result: job.Result{Signal: tt.signal}})
		wantEqual(t, tt.line, h.node("n1").Health.TestResults[0].Verdict, tt.want)
	}
}

func TestFaults_FullListAdmitsOnlyWorseOnes(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.startOnGPU(id, "n1")
	for code := range uint32(9) {
		h.sendXid("n1", 0, 200+code, health.SeverityInfo)
	}
	wantEqual(t, "last fault", h.job(id).LastFault(), 8)
	h.sendXid("n1", 0, 79, health.SeverityBroken)
	wantEqual(t, "first fault", h.job(id).Faults[0].Number, 2)
	wantEqual(t, "last fault", h.job(id).LastFault(), 9)
}
