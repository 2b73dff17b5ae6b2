package state

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"muster/conf/settings"
	"muster/event"
	"muster/health"
	"muster/job"
)

// newRolloutHarness returns a harness whose nodes can reboot. edit, if not nil, changes the configuration further.
func newRolloutHarness(t *testing.T, edit func(*settings.Cluster)) *harness {
	h := newHarness(t)
	h.reconfigure(func(c *settings.Cluster) {
		c.Programs.Reboot = "/sbin/reboot"
		if edit != nil {
			edit(c)
		}
	})
	return h
}

func (h *harness) startRollout(limit uint32, program string) {
	h.t.Helper()
	h.must(&ChangeRollout{Action: StartRollout, Names: []string{"n4", "n1", "n2", "n3", "n1"}, MaxConcurrent: limit, Program: program, TimeoutSeconds: 60})
}

// wantRollout advances the rolling update as far as it goes, and checks its state and the phases of n1 to n4.
func (h *harness) wantRollout(want string) {
	h.t.Helper()
	for h.do(&AdvanceRollout{}).Code == OK {
	}
	r := h.m.Snapshot().Rollout()
	got := r.State.String() + ":"
	for _, n := range r.Nodes {
		got += " " + n.Phase.String()
	}
	if got != want {
		h.t.Fatalf("got the rolling update %q, want %q (%+v)", got, want, r.Nodes)
	}
}

// bootUpdated reboots nodes, and lets the time pass for which they are watched.
func (h *harness) bootUpdated(names ...string) {
	h.t.Helper()
	for _, name := range names {
		h.register(name, fmt.Sprint("boot", h.now))
	}
	h.must(&AdvanceRollout{})
	h.now = h.now.Add(rolloutSettleTime)
}

func (h *harness) endProgram(node int, failure string) {
	h.t.Helper()
	entry := h.m.Snapshot().Rollout().Nodes[node-1]
	h.must(&AdvanceRollout{Node: entry.Name, Since: entry.Since, Error: failure})
}

func TestRollout_TakesOneNodeFirstAndThenTheEmptiest(t *testing.T) {
	h := newRolloutHarness(t, nil)
	wide, narrow := h.submit(nil), h.submit(nil)
	h.start(wide, "n1", "n2")
	h.must(h.startCmd(narrow, job.NoTask, 1, "n1"))
	h.startRollout(2, "")
	h.wantRollout("running: queued queued rebooting queued")
	h.bootUpdated("n3")
	h.wantRollout("running: queued draining updated rebooting")
	wantEqual(t, "n2", h.condition("n2"), "UP+DRAIN Rolling update")
	wantEqual(t, "n3", h.condition("n3"), "UP")
	checkSameSnapshots(t, h.m.Snapshot(), mustRestore(t, encodeSnapshot(t, h.m.Snapshot())).Snapshot())
	wantEqual(t, "restored update", mustRestore(t, encodeSnapshot(t, h.m.Snapshot())).Snapshot().Rollout(), h.m.Snapshot().Rollout())

	h.bootUpdated("n4")
	h.exit(wide, 0)
	h.wantRollout("running: draining rebooting updated updated")
	h.exit(narrow, 0)
	h.wantRollout("running: rebooting rebooting updated updated")
	h.bootUpdated("n1", "n2")
	h.wantRollout("completed: updated updated updated updated")
	h.mustFail(WrongState, &ChangeRollout{Action: CancelRollout})
}

func TestRollout_StopsAtTheFirstFailure(t *testing.T) {
	lostGPU := health.Finding{Check: health.CheckGPULost, Device: "gpu0", GRES: "gpu", Indexes: []uint32{0}, Severity: health.SeverityBroken}
	register := func(h *harness, isStarting bool) {
		h.must(&NodeRegister{Name: "n1", BootID: "boot2", Journal: "jn1", Problem: "no driver", Starting: isStarting})
	}
	for name, c := range map[string]struct {
		afterProgram func(*harness) // nil if the program fails
		cause        RolloutCause
		reason       string
	}{
		"program": {nil, RolloutProgramFailed, "Rolling update failed: the program failed"},
		"no boot": {func(h *harness) { h.must(&Reboot{TimedOut: []job.NodeID{1}}) }, RolloutRebootFailed, "Rolling update failed: not back from its reboot in time"},
		"late boot": {func(h *harness) {
			h.must(&Reboot{TimedOut: []job.NodeID{1}})
			h.register("n1", "boot2")
		}, RolloutRebootFailed, "Rolling update failed: not back from its reboot in time"},
		"problem": {func(h *harness) { register(h, false) }, RolloutNodeUnhealthy, "Rolling update failed: unhealthy: no driver"},
		"never ready": {func(h *harness) {
			register(h, true)
			h.now = h.now.Add(time.Minute)
			h.wantRollout("running: checking queued queued queued")
			h.now = h.now.Add(rolloutReadyTimeout)
		}, RolloutNodeNotReady, "Rolling update failed: not ready: no driver"},
		"one lost GPU": {func(h *harness) {
			h.bootUpdated("n1")
			h.sendActive("n1", lostGPU)
		}, RolloutNodeUnhealthy, "Rolling update failed: unhealthy: " + lostGPU.String()},
		"drained by a check": {func(h *harness) {
			h.bootUpdated("n1")
			h.must(&UpdateNodes{Names: []string{"n1"}, State: "DRAIN", Reason: new("NHC: no driver")})
		}, RolloutNodeDisabled, "NHC: no driver"},
		"set down during the reboot": {func(h *harness) {
			h.must(&UpdateNodes{Names: []string{"n1"}, State: "DOWN", Reason: new("smoke")})
			h.register("n1", "boot2")
		}, RolloutNodeDisabled, "smoke"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newRolloutHarness(t, nil)
			h.startRollout(4, "/update")
			h.wantRollout("running: program queued queued queued")
			h.mustFail(Stale, &AdvanceRollout{Node: "n1", Since: 1}) // the result of an earlier run
			if c.afterProgram == nil {
				h.endProgram(1, "exit status 1: secret")
			} else {
				h.endProgram(1, "")
				c.afterProgram(h)
			}
			h.wantRollout("stopped: failed queued queued queued")
			wantEqual(t, "cause", h.m.Snapshot().Rollout().Nodes[0].Cause, c.cause)
			wantEqual(t, "reason", h.node("n1").Reason, c.reason)
			wantEqual(t, "lasting drain", h.node("n1").HasLastingDrain(), true)
		})
	}
}

func TestRollout_AfterAFailureFinishesBegunNodesAndResumesWithOne(t *testing.T) {
	h := newRolloutHarness(t, nil)
	id := h.submit(nil)
	h.start(id, "n4")
	h.startRollout(3, "/update")
	h.wantRollout("running: program queued queued queued")
	h.endProgram(1, "")
	h.bootUpdated("n1")
	h.wantRollout("running: updated program program draining")
	h.endProgram(2, "exit status 1")
	h.wantRollout("stopped: updated failed program queued")
	wantEqual(t, "n4", h.condition("n4"), "UP")
	h.endProgram(3, "")
	h.bootUpdated("n3")
	h.wantRollout("stopped: updated failed updated queued")

	h.must(&UpdateNodes{Names: []string{"n2"}, State: "RESUME"})
	h.must(&ChangeRollout{Action: ResumeRollout})
	h.wantRollout("running: updated program updated queued")
}

func TestRollout_LeavesOtherDrainsAlone(t *testing.T) {
	h := newRolloutHarness(t, nil)
	h.start(h.submit(nil), "n2", "n3", "n4")
	h.must(&UpdateNodes{Names: []string{"n1"}, State: "DRAIN", Reason: new("RMA")})
	h.startRollout(1, "")
	h.wantRollout("running: queued draining queued queued")
	h.must(&UpdateNodes{Names: []string{"n2"}, State: "DRAIN", Reason: new("fan")})
	h.wantRollout("running: queued queued draining queued")
	h.must(&UpdateNodes{Names: []string{"n3"}, State: "RESUME"})
	h.wantRollout("running: queued queued skipped draining")
	h.lose(4)
	h.wantRollout("completed: skipped skipped skipped skipped")
	for name, want := range map[string]string{"n1": "UP+DRAIN RMA", "n2": "UP+DRAIN fan", "n3": "UP"} {
		wantEqual(t, name, h.condition(name), want)
	}
	wantEqual(t, "reason of the lost node", h.node("n4").Reason, "Not responding")
	h.register("n4", "boot2")
	wantEqual(t, "n4", h.condition("n4"), "UP")
}

func TestRollout_OutlastsARebootRequest(t *testing.T) {
	h := newRolloutHarness(t, nil)
	h.startRollout(1, "/update")
	h.must(&AdvanceRollout{})
	h.must(&Reboot{Names: []string{"n1"}, ASAP: true, Resume: true, Reason: "kernel"})
	h.wantRollout("running: draining queued queued queued")
	h.register("n1", "boot2")
	h.wantRollout("running: program queued queued queued")
	wantEqual(t, "n1", h.condition("n1"), "UP+DRAIN Rolling update")
}

func TestRollout_UpdatesNodesThatLackARequiredVersion(t *testing.T) {
	driver := func(version string) health.Facts {
		return health.Facts{{Name: health.FactGPUDriver, Values: []string{version}}}
	}
	h := newRolloutHarness(t, func(c *settings.Cluster) {
		c.Health.Requirements = []health.Requirement{{Versions: driver("580.*")}}
	})
	report := func(node, version string) {
		h.must(&HealthReport{Node: node, Report: health.Report{Stream: fmt.Sprint(h.now), Seq: 1, Facts: driver(version)}})
	}
	report("n1", "570.1")
	report("n2", "570.1")
	wantEqual(t, "n1 is available", h.node("n1").Available(), false)
	h.startRollout(1, "")
	h.wantRollout("running: rebooting queued queued queued")
	h.bootUpdated("n1")
	report("n1", "580.1")
	h.wantRollout("running: updated rebooting queued queued")
	h.bootUpdated("n2")
	h.wantRollout("running: updated checking queued queued") // its driver may still be loading
	h.now = h.now.Add(rolloutReadyTimeout)
	h.wantRollout("stopped: updated failed queued queued")
}

func TestRollout_AdmitsOnlyTestsUntilTheyPass(t *testing.T) {
	h := newRolloutHarness(t, func(c *settings.Cluster) {
		c.Health.DryRun = true // a failed test stops the update whatever the policy
		c.Health.Tests = []health.Test{{Name: "burn", AfterRepair: true, Program: []string{"/burn"}}}
	})
	runTest := func(node string, status uint32) {
		wantEqual(t, node+" is available", h.node(node).Available(), false)
		id := h.submit(func(j *NewJob) {
			j.Request.HealthTest = &job.HealthTest{Name: "burn", Trigger: job.TriggerRepair, Suspect: node}
			j.Request.Placement.Nodes = []string{node}
		})
		h.start(id, node)
		h.exit(id, status)
	}
	h.startRollout(1, "/update")
	h.wantRollout("running: program queued queued queued")
	wantEqual(t, "admits tests during the program", h.node("n1").AvailableForTest(job.TriggerRepair), false)
	h.endProgram(1, "")
	h.bootUpdated("n1")
	h.wantRollout("running: testing queued queued queued")
	runTest("n1", 0)
	h.wantRollout("running: updated program queued queued")
	wantEqual(t, "flags of n1", h.node("n1").Flags, 0)
	h.endProgram(2, "")
	h.bootUpdated("n2")
	h.wantRollout("running: updated testing queued queued")
	runTest("n2", 1)
	h.wantRollout("stopped: updated failed queued queued")
	if got := h.condition("n2"); !strings.HasPrefix(got, "UP+DRAIN Rolling update failed: a health test failed: burn") {
		t.Errorf("n2 is %s", got)
	}
}

func TestRollout_PauseResumeAndCancel(t *testing.T) {
	h := newRolloutHarness(t, nil)
	start := &ChangeRollout{Action: StartRollout, Names: []string{"n1"}, MaxConcurrent: 1}
	h.mustFail(WrongState, &ChangeRollout{Action: PauseRollout})
	h.mustFail(NoSuchNode, &ChangeRollout{Action: StartRollout, Names: []string{"n1", "n9"}, MaxConcurrent: 1})
	h.mustFail(Invalid, &ChangeRollout{Action: StartRollout, Names: []string{"n1"}})
	id := h.submit(nil)
	h.start(id, "n1", "n2", "n3", "n4")
	h.auditText = "muster rollout"
	h.startRollout(2, "")
	h.mustFail(Exists, start)
	h.mustFail(WrongState, &ChangeRollout{Action: ResumeRollout})
	h.auditText = ""
	h.wantRollout("running: draining queued queued queued")
	h.must(&ChangeRollout{Action: PauseRollout})
	h.wantRollout("paused: queued queued queued queued")
	wantEqual(t, "n1", h.condition("n1"), "UP")

	h.exit(id, 0)
	h.must(&ChangeRollout{Action: ResumeRollout})
	h.wantRollout("running: rebooting queued queued queued")
	h.must(&ChangeRollout{Action: CancelRollout})
	h.mustFail(Exists, start)
	h.mustFail(WrongState, &ChangeRollout{Action: ResumeRollout})
	h.bootUpdated("n1")
	h.wantRollout("canceled: updated queued queued queued")
	h.must(start)
}

func TestRollout_AlertsWhileAFailureHasStoppedIt(t *testing.T) {
	for _, action := range []RolloutAction{ResumeRollout, CancelRollout} {
		h := newRolloutHarness(t, func(c *settings.Cluster) { c.Notify.Webhook = "http://alerts.example.org" })
		h.startRollout(1, "/update")
		h.wantRollout("running: program queued queued queued")
		h.endProgram(1, "exit status 1")
		open := h.m.Snapshot().OpenAlerts()
		if len(open) != 1 || open[0].Name != event.AlertRollout || open[0].Node != "n1" {
			t.Fatalf("got the open alerts %+v", open)
		}
		refusal := h.do(&ChangeRollout{Action: StartRollout, Names: []string{"n2"}, MaxConcurrent: 1})
		wantEqual(t, "the refusal names the remedy", strings.Contains(refusal.Text, "muster rollout resume"), true)
		h.must(&ChangeRollout{Action: action})
		var ended []bool
		for _, a := range h.m.Snapshot().RetainedAlerts() {
			ended = append(ended, a.End != 0)
		}
		wantEqual(t, "ends of the queued alerts", ended, []bool{false, true})
		wantEqual(t, "open alerts", len(h.m.Snapshot().OpenAlerts()), 0)
	}
}
