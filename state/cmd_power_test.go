package state

import (
	"strings"
	"testing"

	"muster/accounting"
	"muster/conf/settings"
	"muster/job"
	"muster/partition"
)

// newPowerHarness returns a cluster with power saving, in which n1 is on and c1 and c2 are cloud nodes.
func newPowerHarness(t *testing.T, edit func(*settings.Cluster)) *harness {
	h := newHarness(t)
	c := testCluster("n1", "c1", "c2")
	c.Power = settings.Power{SuspendProgram: "/s", ResumeProgram: "/r", Timers: partition.PowerTimers{ResumeTimeout: 60}}
	for i := 1; i < len(c.Nodes); i++ {
		c.Nodes[i].Flags = partition.NodeCloud | partition.NodePoweredDown
	}
	if edit != nil {
		edit(&c)
	}
	h.must(&Configure{Cluster: c, Force: true})
	return h
}

func (h *harness) ids(names ...string) []job.NodeID {
	var ids []job.NodeID
	for _, name := range names {
		ids = append(ids, h.node(name).ID)
	}
	return ids
}

func (h *harness) wantCondition(name, want string) {
	h.t.Helper()
	if got := h.condition(name); got != want {
		h.t.Fatalf("node %s is %q, want %q", name, got, want)
	}
}

func (h *harness) wantConfiguring(id job.ID, want bool) {
	h.t.Helper()
	if j := h.job(id); j.State != job.Running || j.Flags&job.Configuring != 0 != want {
		h.t.Fatalf("job %d is %s with flags %v; want it to run, configuring: %v", id, j.State, j.Flags, want)
	}
}

func TestPower_JobWaitsForBootAndHealthCheck(t *testing.T) {
	h := newPowerHarness(t, func(c *settings.Cluster) {
		c.Programs.HealthCheck = settings.HealthCheck{Program: "/check", Interval: 60, States: settings.HealthCheckAny}
	})
	id := h.submit(nil)
	h.start(id, "c1", "c2")
	allocated := h.job(id).Times.Start
	h.must(&ChangePower{Resume: h.ids("c1", "c2")})
	h.wantCondition("c1", "UP+POWERING_UP")
	for _, name := range []string{"c1", "c2"} {
		h.register(name, "boot1")
		h.wantConfiguring(id, true)
		h.must(&HealthCheckExit{Node: h.node(name).ID})
	}
	h.wantConfiguring(id, false)
	if times := h.job(id).Times; times.Start <= allocated || times.LimitEnd != times.Limit.EndAfter(times.Start) {
		t.Errorf("allocated at %d, but the clock runs from %d to %d", allocated, times.Start, times.LimitEnd)
	}
}

// A job that has not run is released whatever made its node unusable, and even if it is not requeueable.
func TestPower_FailedBootReleasesJob(t *testing.T) {
	reason := "no capacity"
	for _, tc := range []struct {
		name string
		fail func(h *harness)
		want string
	}{
		{"timeout", func(h *harness) { h.must(&ChangePower{TimedOut: h.ids("c1")}) }, "DOWN+POWERED_DOWN ResumeTimeout reached"},
		{"set down by the program", func(h *harness) {
			h.must(&UpdateNodes{Names: []string{"c1"}, State: "DOWN", Reason: &reason})
		}, "DOWN+POWERING_UP no capacity"},
		{"forced down", func(h *harness) {
			h.must(&UpdateNodes{Names: []string{"c1"}, State: "POWER_DOWN_FORCE"})
		}, "UP+POWER_DOWN+POWERED_DOWN"},
		{"too small", func(h *harness) { h.must(&NodeRegister{Name: "c1", BootID: "b", Problem: "small"}) }, "UP+INVALID_REG small"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			h := newPowerHarness(t, nil)
			id := h.submit(func(j *NewJob) { j.Request.Requeue = false })
			h.start(id, "n1", "c1")
			h.must(&ChangePower{Resume: h.ids("c1")})
			tc.fail(h)
			h.wantCondition("c1", tc.want)
			h.wantState(id, job.Pending, job.ReasonNone)
			if j := h.job(id); inRow(j, job.CauseHealthCheck, job.CauseNodeFault)+inRow(j, job.CauseLaunchFailure) != 0 || !strings.Contains(j.Attempt.Result.SystemComment, "c1") {
				t.Errorf("faults %d, launch failures %d, comment %q", inRow(j, job.CauseHealthCheck, job.CauseNodeFault), inRow(j, job.CauseLaunchFailure), j.Attempt.Result.SystemComment)
			}
			if h.m.Snapshot().NodeUse(h.node("n1").ID) != nil {
				t.Error("the job still holds n1")
			}
		})
	}
}

func TestPower_RepeatedFailedBootsHoldJob(t *testing.T) {
	h := newPowerHarness(t, nil)
	id := h.submit(nil)
	for range maxBootFailures {
		h.start(id, "c1")
		h.must(&ChangePower{Resume: h.ids("c1"), TimedOut: h.ids("c1")})
		h.must(&UpdateNodes{Names: []string{"c1"}, State: "RESUME"})
	}
	h.wantState(id, job.Pending, job.ReasonJobLaunchFailure)
}

func TestPower_CancelledWaitIsNotCharged(t *testing.T) {
	h := newPowerHarness(t, nil)
	id := h.submit(nil)
	h.start(id, "c1")
	h.cancel(Target{Job: id})
	if j := h.job(id); !j.IsTerminal() || j.Times.Start != j.Times.End {
		t.Errorf("job is %s and ran from %d to %d", j.State, j.Times.Start, j.Times.End)
	}
}

func TestPower_AbandonedAllocationReleasesNodes(t *testing.T) {
	h := newPowerHarness(t, nil)
	id := h.submit(func(j *NewJob) { j.Request.Interactive = true })
	h.start(id, "c1", "c2")
	h.must(&CompleteAllocation{Job: id, Attempt: h.job(id).Attempt.Number, Signal: 2})
	if j := h.job(id); !j.IsTerminal() || h.m.Snapshot().NodeUse(h.node("c1").ID) != nil {
		t.Errorf("job is %s with flags %v; want it to have released its nodes", j.State, j.Flags)
	}
}

func TestPower_DrainDuringBootLetsJobRun(t *testing.T) {
	reason := "maintenance"
	for _, update := range []*UpdateNodes{{State: "POWER_DOWN_ASAP"}, {State: "DRAIN", Reason: &reason}} {
		h := newPowerHarness(t, nil)
		id := h.submit(nil)
		h.start(id, "c1")
		h.must(&ChangePower{Resume: h.ids("c1")})
		update.Names = []string{"c1"}
		h.must(update)
		h.register("c1", "boot1")
		h.wantConfiguring(id, false)
	}
}

func TestPower_DrainByHealthCheckReleasesJob(t *testing.T) {
	h := newPowerHarness(t, func(c *settings.Cluster) {
		c.Programs.HealthCheck = settings.HealthCheck{Program: "/check", Interval: 60, States: settings.HealthCheckAny}
	})
	id := h.submit(nil)
	h.start(id, "c1")
	h.must(&ChangePower{Resume: h.ids("c1")})
	h.register("c1", "boot1")
	reason := "no mount"
	h.must(&UpdateNodes{Names: []string{"c1"}, State: "DRAIN", Reason: &reason})
	h.must(&HealthCheckExit{Node: h.node("c1").ID})
	h.wantState(id, job.Pending, job.ReasonNone)
}

// A node kills its jobs when it learns of a restore, so none may be launched before it has done so.
func TestPower_JobWaitsForRestore(t *testing.T) {
	const restoreID = 7
	h := newPowerHarness(t, nil)
	h.must(&Recover{NextJob: 100, RestoreID: restoreID})
	id := h.submit(nil)
	h.start(id, "c1")
	h.must(&ChangePower{Resume: h.ids("c1")})
	h.must(&NodeRegister{Name: "c1", BootID: "boot1"})
	h.wantConfiguring(id, true)
	h.must(&NodeRegister{Name: "c1", BootID: "boot1", Restore: restoreID})
	h.wantConfiguring(id, false)
}

func TestPower_RequestsOnBusyNode(t *testing.T) {
	for _, tc := range []struct{ state, requested string }{
		{"POWER_DOWN", "UP+POWER_DOWN"},
		{"POWER_DOWN_ASAP", "UP+DRAIN+POWER_DOWN POWER_DOWN_ASAP"},
		{"", "UP+POWER_DOWN"}, // by the partition
	} {
		h := newPowerHarness(t, func(c *settings.Cluster) { c.Partitions[0].Power.DownOnIdle = tc.state == "" })
		id := h.submit(nil)
		h.start(id, "n1")
		h.must(&UpdateNodes{Names: []string{"n1"}, State: tc.state})
		h.must(&ChangePower{Suspend: h.ids("n1")}) // ignored while the job runs
		h.wantCondition("n1", tc.requested)
		h.exit(id, 0)
		h.mustFail(NoLongerFits, h.startCmd(h.submit(nil), job.NoTask, 0, "n1"))
		h.must(&ChangePower{Suspend: h.ids("n1")})
		h.wantCondition("n1", "UP+POWERING_DOWN")
	}
}

func TestPower_NodeThatIsOff(t *testing.T) {
	h := newPowerHarness(t, nil)
	h.must(&ChangePower{Suspend: h.ids("n1")})
	h.lose(h.ids("n1")...)
	h.mustFail(Stale, &NodeRegister{Name: "n1", BootID: "boot2"})
	h.wantCondition("n1", "UP+POWERING_DOWN")
	h.must(&ChangePower{PoweredDown: h.ids("n1")})
	if kind := nodeEventKind(h.node("n1")); kind != accounting.NodePoweredDown {
		t.Errorf("accounted as %s", kind)
	}
	h.register("n1", "boot1") // the old daemon reconnects to a new leader
	h.wantCondition("n1", "UP+POWERED_DOWN")
	h.register("n1", "boot2") // powered up by other means
	h.wantCondition("n1", "UP")

	h.must(&ChangePower{Resume: h.ids("c1"), TimedOut: h.ids("c1")})
	h.register("c1", "late")
	h.wantCondition("c1", "DOWN ResumeTimeout reached")
}

func TestPower_AbortedPowerCycleReleasesNode(t *testing.T) {
	h := newPowerHarness(t, nil)
	h.start(h.submit(nil), "n1")
	h.must(&UpdateNodes{Names: []string{"n1"}, State: "POWER_UP_FORCE"})
	h.must(&ChangePower{Resume: h.ids("n1")})
	h.must(&UpdateNodes{Names: []string{"n1"}, State: "POWER_DOWN_FORCE"})
	h.must(&ChangePower{Suspend: h.ids("n1")})
	h.wantCondition("n1", "UP+POWERING_DOWN")
}

func TestPower_IdleOnNodeSuspend(t *testing.T) {
	for idle, want := range map[bool]string{false: "DOWN+POWERING_DOWN disk", true: "UP+POWERING_DOWN"} {
		h := newPowerHarness(t, func(c *settings.Cluster) { c.Power.IdleOnNodeSuspend = idle })
		h.must(&UpdateNodes{Names: []string{"n1"}, State: "DOWN", Reason: new("disk")})
		h.must(&ChangePower{Suspend: h.ids("n1")})
		h.wantCondition("n1", want)
	}
}

func TestPower_CloudMachine(t *testing.T) {
	h := newPowerHarness(t, nil)
	c1 := h.node("c1").ID
	h.must(&ChangePower{Resume: h.ids("c1", "c2")})
	h.must(&ChangePower{Tokens: []NodeToken{{c1, []byte("first")}, {c1, []byte("after a failover")}}})
	h.must(&UpdateNodes{Names: []string{"c1"}, Addresses: []string{"10.0.0.7"}, InstanceIDs: []string{"i-1"}})
	h.mustFail(Invalid, &UseNodeToken{Name: "c2", Hash: []byte("first")})
	issued := h.m.Snapshot().Now()
	h.must(&UseNodeToken{Name: "c1", Hash: []byte("first"), Issued: issued})
	h.mustFail(Invalid, &UseNodeToken{Name: "c1", Hash: []byte("first")})
	h.mustFail(Invalid, &UseNodeToken{Name: "c1", Hash: []byte("after a failover")})
	h.must(&NodeRegister{Name: "c1", BootID: "b", Address: []string{"c1", "10.1.0.7"}})
	if got := strings.Join(h.node("c1").Address, " "); got != "10.0.0.7 10.1.0.7" {
		t.Errorf("addresses: %s", got)
	}
	isRevoked := func() bool { return h.m.Snapshot().Trust().IsRevoked(computeRole, "c1", issued) }
	h.must(&ChangePower{Suspend: h.ids("c1")})
	if isRevoked() {
		t.Error("the certificate is revoked while the node powers down")
	}
	h.must(&ChangePower{PoweredDown: h.ids("c1")})
	if n := h.node("c1"); !isRevoked() || n.Address[0] != "c1" || n.InstanceID != "" {
		t.Errorf("revoked: %v, addresses %v, instance %q", isRevoked(), n.Address, n.InstanceID)
	}
}

func TestSetSuspendExclusions_NeedsTheCurrentOnes(t *testing.T) {
	h := newHarness(t)
	h.must(&SetSuspendExclusions{New: partition.SuspendExclusions{Nodes: "n1"}})
	h.mustFail(Conflict, &SetSuspendExclusions{New: partition.SuspendExclusions{Nodes: "n2"}})
	if got := h.m.Snapshot().Cluster().Power.Exclusions.Nodes; got != "n1" {
		t.Errorf("%q is excluded, want n1", got)
	}
}

func TestPower_OnlyTheLatestProgramExitCounts(t *testing.T) {
	h := newPowerHarness(t, nil)
	h.must(&ChangePower{Resume: h.ids("c1")})
	n := h.node("c1")
	for _, seq := range []uint32{n.Power.Seq - 1, n.Power.Seq} {
		h.must(&ChangePower{Exited: []PowerRun{{Node: n.ID, Seq: seq}}})
		wantEqual(t, "program is done", h.node("c1").Power.Pending == partition.PowerNone, seq == n.Power.Seq)
	}
}

func TestPower_ResumeCompletesPowerDownAndForgetsFaults(t *testing.T) {
	h := newPowerHarness(t, nil)
	h.must(&ChangePower{Resume: h.ids("c1")})
	h.must(&NodeRegister{Name: "c1", BootID: "boot", BootTime: h.now, Started: h.now})
	h.sendActive("c1", downPort)
	h.must(&UpdateNodes{Names: []string{"c1"}, State: "POWER_DOWN_FORCE"})
	h.must(&ChangePower{Suspend: h.ids("c1")})
	const power = partition.NodePoweringDown | partition.NodePoweredDown
	wantEqual(t, "flags", h.node("c1").Flags&power, partition.NodePoweringDown)
	h.must(&UpdateNodes{Names: []string{"c1"}, State: "RESUME"})
	wantEqual(t, "flags", h.node("c1").Flags&power, partition.NodePoweredDown)
	h.wantConditions("c1")
}
