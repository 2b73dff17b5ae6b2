package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"muster/conf/settings"
	"muster/health"
	"muster/internal/bitset"
	"muster/job"
	"muster/job/lifecycle"
	"muster/partition"
)

// newRecoveryHarness returns a harness with the nodes n1 to n6, a lease of 20 s, a wait for spares
// of a minute and a limit of three restarts.
func newRecoveryHarness(t tester) *harness {
	h := newHarness(t)
	cluster := testCluster("n1", "n2", "n3", "n4", "n5", "n6")
	cluster.Timers.Lease = 20
	cluster.Recovery = settings.Recovery{SpareWait: 60, MaxRestarts: 3, MaxBackoff: 60}
	h.must(&Configure{Cluster: cluster})
	h.register("n5", "boot1")
	h.register("n6", "boot1")
	return h
}

// replaceCmd returns the command for a list of replacements such as "n2>n4,n3>n5".
func (h *harness) replaceCmd(id job.ID, list string) *Reshape {
	c := &Reshape{Change: job.Reshape{Op: job.Replace, Job: id, Attempt: h.job(id).Attempt.Number}}
	for pair := range strings.SplitSeq(list, ",") {
		if failed, next, ok := strings.Cut(pair, ">"); ok {
			share := h.startCmd(id, job.NoTask, 0, next).Alloc.Nodes[0]
			c.Change.Leave = append(c.Change.Leave, h.node(failed).ID)
			c.Change.Join = append(c.Change.Join, share)
		}
	}
	return c
}

// applyRecoveryEvent applies an event of the form NAME or NAME:ARGUMENT to a job.
func (h *harness) applyRecoveryEvent(id job.ID, event string) {
	h.t.Helper()
	name, arg, _ := strings.Cut(event, ":")
	report := &AttemptReport{Job: id, Attempt: h.job(id).Attempt.Number, Node: arg, Released: true}
	switch name {
	case "broken":
		h.sendActive(arg, health.Finding{Check: health.CheckSXid, Severity: health.SeverityBroken})
	case "port-down": // drains the node, and ends no job
		h.sendActive(arg, health.Finding{Check: health.CheckIBDown, Severity: health.SeverityBroken})
	case "silent":
		h.must(&NodeUnresponsive{Nodes: []job.NodeID{h.node(arg).ID}})
	case "down":
		h.lose(h.node(arg).ID)
	case "expires":
		h.must(&NodeUnresponsive{Nodes: []job.NodeID{h.node(arg).ID}, ExpiredLease: 20})
	case "reboots":
		h.register(arg, "another boot")
	case "reconnects":
		h.register(arg, "boot1")
	case "stops":
		for node := range strings.SplitSeq(arg, ",") {
			report.Node = node
			h.must(report)
		}
	case "faults":
		report.NodeFault = true
		h.must(report)
	case "unkillable":
		h.must(&AttemptReport{Job: id, Attempt: report.Attempt, Node: arg, DrainReason: "Kill task failed", Unkillable: true})
	case "script-fails":
		report.Ended = true
		report.Result.ExitCode = 7
		h.must(report)
	case "script-succeeds":
		report.Ended = true
		h.must(report)
	case "replace":
		h.must(h.replaceCmd(id, arg))
	case "too-early":
		h.mustFail(WrongState, h.replaceCmd(id, arg))
	case "unfit":
		h.mustFail(NoLongerFits, h.replaceCmd(id, arg))
	case "step":
		step := stepOn(h, "n1", 0)
		second := stepOn(h, arg, 0)
		step.Nodes = append(step.Nodes, second.Nodes...)
		step.Parts = append(step.Parts, second.Parts...)
		h.must(&StepCreate{Job: id, Attempt: report.Attempt, Step: step})
	case "step-fails":
		h.must(&StepEnd{Job: id, Attempt: report.Attempt, ExitCode: 1, At: h.now})
	case "step-survives":
		h.must(&StepEnd{Job: id, Attempt: report.Attempt, Signal: signalKill, SucceededOn: bitset.Of(0), At: h.now})
	case "thaws":
		h.must(&AttemptReport{Job: id, Attempt: report.Attempt, Node: arg, FrozenSince: h.now - 30_000, At: h.now})
	case "hangs":
		h.must(&ReportHang{Run: RunOf(h.job(id))})
	case "auto-resume":
		h.must(&EnableAutoResume{Job: id, Attempt: report.Attempt})
	case "suspend":
		h.must(&Suspend{Targets: []Target{{Job: id}}, Preempt: true})
	case "cancel":
		h.cancel(Target{Job: id})
	case "preempt":
		h.must(&Terminate{Targets: []Target{{Job: id}}, FinalState: job.Preempted, Then: job.ActionRequeue, Grace: 60})
	case "minute":
		h.now += 60_000
	case "time-limit":
		h.now = h.job(id).Times.LimitEnd
	case "quarter-hour":
		h.now += 15 * 60_000
	default:
		h.t.Fatalf("unknown event %s", event)
	}
}

// describeRecovery summarizes a job as "STATE ATTEMPT [NODES] [RECORDS]". A spare is marked with "+",
// and a failed node with "!".
func (h *harness) describeRecovery(id job.ID) string {
	j := h.job(id)
	var nodes, records []string
	if j.State.IsActive() {
		for _, s := range j.Alloc.Nodes {
			switch {
			case s.Leaving:
			case s.Spare:
				nodes = append(nodes, "+"+s.Name)
			case s.Failed:
				nodes = append(nodes, "!"+s.Name)
			default:
				nodes = append(nodes, s.Name)
			}
		}
	}
	for _, record := range h.m.Snapshot().OutboxJobs(0) {
		if record.ID == id && record.Flags&job.Resizing == 0 {
			records = append(records, strings.TrimSuffix(record.State.String()+"/"+record.Attempt.Result.FailedNode, "/"))
		}
	}
	state := job.StateName(j.State, j.Flags, false)
	if j.Expedited {
		state += "/expedited"
	}
	return fmt.Sprintf("%s %d %v %v", state, j.Attempt.Number, nodes, records)
}

// Each test starts a job on n1, n2 and n3, with its script on n1, and lists the events that follow.
func TestRecovery_InPlace(t *testing.T) {
	const restartAfterN2 = "broken:n2 stops:n1,n2,n3 replace:n2>n4 "
	withSpare := func(q *job.Request) { q.Recovery.SpareNodes = 1 }
	tests := []struct {
		name   string
		action job.NodeFailAction
		edit   func(*job.Request)
		events string
		want   string
	}{
		{"device fault", job.NodeFailRestartJob, nil, restartAfterN2, "RUNNING 1 [n1 n4 n3] [NODE_FAIL/n2]"},
		{"restart waits for the failed node", job.NodeFailRestartJob, nil,
			"broken:n2 stops:n1,n3 too-early:n2>n4", "RUNNING 0 [n1 !n2 n3] []"},
		{"restart waits for the healthy nodes", job.NodeFailRestartJob, nil,
			"broken:n2 stops:n1,n2 too-early:n2>n4", "RUNNING 0 [n1 !n2 n3] []"},
		{"a node that is down is not fenced", job.NodeFailRestartJob, nil,
			"down:n2 stops:n1,n3 too-early:n2>n4 expires:n2 replace:n2>n4", "RUNNING 1 [n1 n4 n3] [NODE_FAIL/n2]"},
		{"silence alone changes nothing", job.NodeFailRestartJob, nil, "silent:n2", "RUNNING 0 [n1 n2 n3] []"},
		{"script's node reboots", job.NodeFailRestartStep, nil,
			"reboots:n1 stops:n2,n3 replace:n1>n4", "RUNNING 1 [n4 n2 n3] [NODE_FAIL/n1]"},
		{"rebooted node serves again", job.NodeFailRestartJob, nil,
			"reboots:n2 stops:n1,n3 replace:n2>n2", "RUNNING 1 [n1 n2 n3] [NODE_FAIL/n2]"},
		{"node reports a fault", job.NodeFailRestartJob, nil,
			"faults:n3 stops:n1,n2 replace:n3>n4", "RUNNING 1 [n1 n2 n4] [NODE_FAIL/n3]"},
		{"second failure of a node that has stopped", job.NodeFailRestartJob, nil,
			"broken:n2 stops:n1,n2,n3 broken:n3 unfit:n2>n4 unfit:n2>n4,n3>n4 replace:n2>n4,n3>n5", "RUNNING 1 [n1 n4 n5] [NODE_FAIL/n2]"},
		{"second failure of a node that is stopping", job.NodeFailRestartJob, nil,
			"broken:n2 stops:n1,n2 down:n3 too-early:n2>n4,n3>n5 expires:n3 replace:n2>n4,n3>n5", "RUNNING 1 [n1 n4 n5] [NODE_FAIL/n2]"},
		{"repeated reports and a restart of noded", job.NodeFailRestartJob, nil,
			"broken:n2 stops:n1,n1 reconnects:n1 reconnects:n3 stops:n2 too-early:n2>n4 stops:n3 replace:n2>n4", "RUNNING 1 [n1 n4 n3] [NODE_FAIL/n2]"},
		{"processes that survive SIGKILL", job.NodeFailRestartJob, nil,
			"broken:n2 stops:n1 unkillable:n2 unkillable:n3 unfit:n2>n4,n3>n3 replace:n2>n4,n3>n5", "RUNNING 1 [n1 n4 n5] [NODE_FAIL/n2]"},
		{"broken replacement", job.NodeFailRestartJob, nil,
			"broken:n4 broken:n2 stops:n1,n2,n3 unfit:n2>n4 unfit:n2>n3", "RUNNING 0 [n1 !n2 n3] []"},

		{"program fails on healthy nodes", job.NodeFailRestartJob, nil, "script-fails:n1 stops:n2,n3", "FAILED 0 [] [FAILED]"},
		{"program succeeds", job.NodeFailRestartJob, nil, "script-succeeds:n1", "COMPLETING 0 [] []"},
		{"program fails before the device fault is found", job.NodeFailRestartJob, nil,
			"script-fails:n1 stops:n3 broken:n2 stops:n2 replace:n2>n4", "RUNNING 1 [n1 n4 n3] [NODE_FAIL/n2]"},
		{"program fails before the lease expires", job.NodeFailRestartJob, nil,
			"script-fails:n1 stops:n3 expires:n2 replace:n2>n4", "RUNNING 1 [n1 n4 n3] [NODE_FAIL/n2]"},
		{"program fails while a node is silent", job.NodeFailRestartJob, nil,
			"step:n2 silent:n2 step-fails script-fails:n1 reconnects:n2 stops:n2,n3 replace:n2>n4", "RUNNING 1 [n1 n4 n3] [NODE_FAIL/n2]"},
		{"script handles a failed step while a node is silent", job.NodeFailRestartJob, nil,
			"step:n2 silent:n2 step-fails reconnects:n2", "RUNNING 0 [n1 n2 n3] []"},
		{"program fails without a step on the silent node", job.NodeFailRestartJob, nil,
			"silent:n2 script-fails:n1 reconnects:n2 stops:n2,n3", "FAILED 0 [] [FAILED]"},
		{"program fails with a port down", job.NodeFailRestartJob, nil,
			"port-down:n2 script-fails:n1 stops:n2,n3 replace:n2>n4", "RUNNING 1 [n1 n4 n3] [NODE_FAIL/n2]"},

		{"step restarts without the other nodes stopping", job.NodeFailRestartStep, nil,
			"broken:n2 too-early:n2>n4 stops:n2 replace:n2>n4", "RUNNING 0 [n1 n4 n3] []"},
		{"a node runs an attempt only once", job.NodeFailRestartStep, nil,
			"reboots:n2 unfit:n2>n2 replace:n2>n4 reboots:n3 minute unfit:n3>n2", "RUNNING 0 [n1 n4 !n3] []"},
		{"script fails during a replacement", job.NodeFailRestartStep, nil,
			"broken:n2 stops:n2 script-fails:n1 too-early:n2>n4 stops:n3 replace:n2>n4", "RUNNING 1 [n1 n4 n3] [NODE_FAIL/n2]"},
		{"launcher finishes without the node", job.NodeFailContinue, nil,
			"broken:n2 script-succeeds:n1 stops:n2,n3", "COMPLETED 0 [] [COMPLETED]"},
		{"step outlives a node", job.NodeFailContinue, nil,
			"step:n2 expires:n2 replace:n2>n4 step-survives script-succeeds:n1 stops:n4,n3", "COMPLETED 0 [] [COMPLETED]"},
		{"last line hides a step that died with a node", job.NodeFailContinue, nil,
			"step:n2 expires:n2 replace:n2>n4 step-fails script-succeeds:n1 stops:n4,n3 minute replace", "RUNNING 1 [n1 n4 n3] [NODE_FAIL/n2]"},
		{"last line hides a step that died before the fault was found", job.NodeFailContinue, nil,
			"step:n2 step-fails script-succeeds:n1 broken:n2 stops:n2,n3 replace:n2>n4", "RUNNING 1 [n1 n4 n3] [NODE_FAIL/n2]"},
		{"lost step without a restart left", job.NodeFailContinue, func(q *job.Request) { q.Recovery.MaxRestarts = new(uint32(1)) },
			"step:n2 expires:n2 replace:n2>n4 step-fails script-succeeds:n1 stops:n4,n3", "NODE_FAIL 0 [] [NODE_FAIL/n2]"},
		{"launcher continues without a replacement", job.NodeFailContinue, nil,
			"expires:n2 unfit minute replace", "RUNNING 0 [n1 n3] []"},

		{"own spare", job.NodeFailRestartJob, withSpare,
			"broken:n2 stops:n1,n2,n3 replace:n2>n3", "RUNNING 1 [n1 n3] [NODE_FAIL/n2]"},
		{"spare fails", job.NodeFailRestartJob, withSpare, "broken:n3 stops:n3", "RUNNING 0 [n1 n2] []"},
		{"spare fails during a restart", job.NodeFailRestartJob, withSpare,
			"broken:n2 stops:n1,n2 expires:n3 unfit replace:n2>n4", "RUNNING 1 [n1 n4] [NODE_FAIL/n2]"},
		{"silent spare is not used", job.NodeFailRestartStep, withSpare,
			"silent:n3 expires:n2 unfit:n2>n3", "RUNNING 0 [n1 !n2 +n3] []"},
		{"the check does not wait for a spare", job.NodeFailRestartJob, withSpare, "script-fails:n1 stops:n2", "COMPLETING 0 [] []"},
		{"the restart after a check does", job.NodeFailRestartJob, withSpare,
			"port-down:n2 script-fails:n1 stops:n2 too-early:n2>n4 stops:n3 replace:n2>n4", "RUNNING 1 [n1 n4 +n3] [NODE_FAIL/n2]"},
		{"silent spare explains no failure", job.NodeFailRestartJob, withSpare,
			"silent:n3 script-fails:n1 stops:n2 expires:n3", "FAILED 0 [] [FAILED]"},

		{"no replacement", job.NodeFailRestartJob, nil,
			"broken:n2 stops:n1,n2,n3 unfit minute replace", "PENDING/expedited 1 [] [NODE_FAIL/n2]"},
		{"no time left for a restart", job.NodeFailRestartJob, nil,
			"broken:n2 stops:n1,n2,n3 time-limit replace:n2>n4", "PENDING/expedited 1 [] [NODE_FAIL/n2]"},
		{"no replacement and no requeue", job.NodeFailRestartJob, func(q *job.Request) { q.Requeue = false },
			"broken:n2 stops:n1,n2,n3 minute replace", "NODE_FAIL 0 [] [NODE_FAIL/n2]"},
		{"shrinks within its range", job.NodeFailRestartJob, func(q *job.Request) { q.Size.MinNodes = 2 },
			"broken:n1 stops:n1,n2,n3 unfit minute replace", "RUNNING 1 [n2 n3] [NODE_FAIL/n1]"},
		{"needs all its tasks", job.NodeFailRestartJob, func(q *job.Request) { q.Size = job.Size{MinNodes: 2, Tasks: 3} },
			"broken:n1 stops:n1,n2,n3 minute replace", "PENDING/expedited 1 [] [NODE_FAIL/n1]"},
		{"a node does not stop", job.NodeFailRestartJob, nil,
			"broken:n2 stops:n1,n3 quarter-hour replace stops:n2", "PENDING/expedited 1 [] [NODE_FAIL/n2]"},

		{"only a failed node puts the job first", job.NodeFailRestartJob, func(q *job.Request) { q.Recovery.HangTimeout = 60 },
			"hangs stops:n1,n3 quarter-hour replace stops:n2", "PENDING 1 [] [CANCELLED]"},
		{"a node fails after a hang", job.NodeFailRestartJob, func(q *job.Request) { q.Recovery.HangTimeout = 60 },
			"hangs stops:n1,n3 expires:n2 minute replace", "PENDING/expedited 1 [] [NODE_FAIL/n2]"},
		{"a hang does not override --no-requeue", job.NodeFailDefault, func(q *job.Request) {
			q.Requeue = false
			q.Recovery.HangTimeout = 60
		}, "auto-resume hangs stops:n1,n2,n3", "FAILED 0 [] [FAILED]"},
		{"a suspended job loses all nodes", job.NodeFailRestartJob, nil,
			"suspend expires:n1 expires:n2 expires:n3", "PENDING/expedited 1 [] [NODE_FAIL/n1]"},

		{"backoff", job.NodeFailRestartStep, nil,
			"expires:n2 replace:n2>n4 expires:n3 minute replace:n3>n5 expires:n4 too-early:n4>n6 minute replace:n4>n6", "RUNNING 0 [n1 n6 n5] []"},
		{"restart limit", job.NodeFailRestartJob, func(q *job.Request) { q.Recovery.MaxRestarts = new(uint32(1)) },
			restartAfterN2 + "broken:n3 stops:n1,n4,n3", "NODE_FAIL 1 [] [NODE_FAIL/n2 NODE_FAIL/n3]"},
		{"restart limit of a launcher", job.NodeFailContinue, func(q *job.Request) { q.Recovery.MaxRestarts = new(uint32(0)) },
			"expires:n2", "RUNNING 0 [n1 n3] []"},
		{"canceled during a restart", job.NodeFailRestartJob, nil,
			"broken:n2 stops:n1 cancel stops:n2,n3", "CANCELLED 0 [] [CANCELLED]"},
		{"preempted during a restart", job.NodeFailRestartJob, nil,
			"broken:n2 stops:n1,n2,n3 preempt", "PENDING 1 [] [PREEMPTED]"},
		{"fail", job.NodeFailFail, nil, "broken:n2 stops:n1,n2,n3", "NODE_FAIL 0 [] [NODE_FAIL/n2]"},
		{"fail after a crash", job.NodeFailFail, nil, "script-fails:n1 stops:n3 down:n2", "NODE_FAIL 0 [] [NODE_FAIL/n2]"},
		{"requeue", job.NodeFailRequeue, nil, "broken:n2 stops:n1,n2,n3", "PENDING 1 [] [NODE_FAIL/n2]"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			h := newRecoveryHarness(t)
			id := h.submit(func(j *NewJob) {
				j.Request.Recovery.OnNodeFail = tt.action
				if tt.edit != nil {
					tt.edit(&j.Request)
				}
			})
			h.start(id, "n1", "n2", "n3")
			started := h.job(id).Times
			for event := range strings.FieldsSeq(tt.events) {
				h.applyRecoveryEvent(id, event)
				checkInvariants(t, h.m.Snapshot())
			}
			if got := h.describeRecovery(id); got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
			if j := h.job(id); j.State.IsActive() && (j.Times.LimitEnd != started.LimitEnd+j.Alloc.LostTime || j.Alloc.LostTime > h.now-started.Start) {
				t.Errorf("the time limit moved from %d to %d, with %d ms lost", started.LimitEnd, j.Times.LimitEnd, j.Alloc.LostTime)
			}
		})
	}
}

// Other jobs get neither the healthy nodes nor the licenses of a job that waits for a replacement.
func TestRecovery_KeepsResources(t *testing.T) {
	for _, nodes := range [][]string{{"n1"}, {"n1", "n2"}} {
		h := newRecoveryHarness(t)
		id := h.submit(func(j *NewJob) { j.Request.Recovery.OnNodeFail = job.NodeFailRestartJob })
		start := h.startCmd(id, job.NoTask, 0, nodes...)
		start.Alloc.Licenses = []job.License{{Name: "lic", Count: 3}}
		h.must(start)
		h.applyRecoveryEvent(id, "expires:n1")
		other := h.submit(nil)
		for _, node := range nodes[1:] {
			h.applyRecoveryEvent(id, "stops:"+node)
			h.mustFail(NoLongerFits, h.startCmd(other, job.NoTask, 0, node))
		}
		start = h.startCmd(other, job.NoTask, 0, "n6")
		start.Alloc.Licenses = []job.License{{Name: "lic", Count: 1}}
		h.mustFail(NoLongerFits, start)
	}
}

// A failed script's exit status survives the check of the nodes, and RequeueExit applies to it.
func TestRecovery_CheckKeepsExitStatus(t *testing.T) {
	h := newRecoveryHarness(t)
	cluster := *h.m.Snapshot().Cluster()
	cluster.Policy.Requeueing.RequeueExit = []uint32{7}
	h.must(&Configure{Cluster: cluster})
	id := h.submit(func(j *NewJob) { j.Request.Recovery.OnNodeFail = job.NodeFailRestartJob })
	h.start(id, "n1", "n2")
	h.applyRecoveryEvent(id, "script-fails:n1")
	exitedAt := h.now
	h.applyRecoveryEvent(id, "stops:n2")
	h.wantState(id, job.Pending, job.ReasonBeginTime)
	if got := h.ends(id); !slices.Equal(got, []string{"FAILED"}) {
		t.Fatalf("recorded %v, want FAILED", got)
	}
	for _, record := range h.m.Snapshot().OutboxJobs(0) {
		if record.Attempt.Result.ExitCode != 7 || record.Times.End != exitedAt {
			t.Errorf("recorded exit code %d at %d, want 7 at %d", record.Attempt.Result.ExitCode, record.Times.End, exitedAt)
		}
	}
}

// startWithSpare starts a job on n1 and n2, with the spare n3.
func (h *harness) startWithSpare() job.ID {
	id := h.submit(func(j *NewJob) {
		j.Request.Recovery = job.RecoveryOptions{OnNodeFail: job.NodeFailRestartStep, SpareNodes: 1}
	})
	h.start(id, "n1", "n2", "n3")
	return id
}

func TestRecovery_NoRecordEndsBeforeItStarts(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.startWithSpare()
	for event := range strings.FieldsSeq("script-fails:n1 minute expires:n3 stops:n2") {
		h.applyRecoveryEvent(id, event)
	}
	if j := h.job(id); j.State != job.Failed || j.Times.End != j.Times.Resized {
		t.Errorf("the job is %s with %+v, want it to have failed when its last record began", j.State, j.Times)
	}
}

func TestRecovery_ForgetsOldFailuresOfSpares(t *testing.T) {
	for pause, want := range map[job.Time]uint32{60_000: 1, 3600_000: 0} {
		h := newRecoveryHarness(t)
		id := h.startWithSpare()
		h.applyRecoveryEvent(id, "faults:n3")
		h.now += pause
		h.applyRecoveryEvent(id, "expires:n2")
		h.applyRecoveryEvent(id, "replace:n2>n4")
		if got := h.job(id).Alloc.FailedSpares; got != want {
			t.Errorf("after %d ms, %d failures count, want %d", pause, got, want)
		}
	}
}

func TestRecovery_LostSpareIsNotBilled(t *testing.T) {
	h := newRecoveryHarness(t)
	cluster := testCluster("n1", "n2", "n3", "n4", "n5", "n6")
	cluster.Partitions[0].Billing = []job.TRESWeight{{TRES: "node", Weight: partition.BillingUnit}}
	h.must(&Configure{Cluster: cluster})
	id := h.submit(func(j *NewJob) {
		j.Request.Recovery = job.RecoveryOptions{OnNodeFail: job.NodeFailRestartJob, SpareNodes: 1}
	})
	h.start(id, "n1", "n2", "n3")
	h.applyRecoveryEvent(id, "broken:n3")
	if got := h.job(id).Alloc.Billing; got != 2 {
		t.Errorf("billing = %d, want 2", got)
	}
}

// The removal of a node would release it while the job's lease is still valid.
func TestRecovery_ForceKeepsLeasedNode(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.submit(func(j *NewJob) { j.Request.Recovery.OnNodeFail = job.NodeFailRestartJob })
	h.start(id, "n1", "n6")
	if res := h.do(&Configure{Cluster: testCluster("n1", "n2"), Force: true}); res.Code == OK {
		t.Error("a forced change removed the node")
	}
}

// checkRecovery checks the invariants of recoveries in place for a job with an allocation.
func checkRecovery(t tester, j *job.Job) {
	t.Helper()
	a := j.Alloc
	if a.Recovery != nil && (!j.State.IsActive() || j.Attempt.Cancel != nil || a.Recovery.Fenced != a.HasStoppedForRecovery()) {
		t.Fatalf("job %d is %s with recovery %+v and shares %+v", j.ID, j.State, a.Recovery, a.Nodes)
	}
	if a.Recovery != nil && !a.Recovery.IsChecking() && lifecycle.RuleFor(j.Attempt.Ending.Cause).IsIncident && !j.HasOpenIncident() {
		t.Fatalf("job %d has recovery %+v but no incident", j.ID, a.Recovery)
	}
	for i, s := range a.Nodes {
		isVacant := s.Failed && j.State.IsActive()
		switch {
		case a.ShareIndex(s.Node) != i:
			t.Fatalf("job %d has node %s twice", j.ID, s.Name)
		case s.Spare != (i >= len(a.Workers())), s.Spare && s.Failed:
			t.Fatalf("job %d has a misplaced spare: %+v", j.ID, a.Nodes)
		case (s.Stopping || isVacant) && a.Recovery == nil:
			t.Fatalf("job %d has share %+v but no recovery", j.ID, s)
		case s.Stopping && s.Released, isVacant && s.Stopping == s.Released:
			t.Fatalf("job %d has the inconsistent share %+v", j.ID, s)
		}
	}
}

// recoveryCmd returns a command that is likely to start or advance the recovery of a running job.
func (g *generator) recoveryCmd() Command {
	jobs := slices.Collect(g.h.m.Snapshot().AllocatedJobs())
	if len(jobs) == 0 {
		return g.startCmd()
	}
	j := jobs[g.pick("job", len(jobs))]
	share := j.Alloc.Nodes[g.pick("rank", len(j.Alloc.Nodes))]
	switch g.pick("auto-resume", 12) {
	case 0:
		return &EnableAutoResume{Job: j.ID, Attempt: j.Attempt.Number}
	case 1:
		return &AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: share.Name, LeaseHeld: true}
	case 2:
		return &RecoverStep{Job: j.ID, Attempt: j.Attempt.Number, Node: share.Node, WasSilent: g.pick("silent", 2) == 0}
	case 3, 4:
		c := &Reshape{Change: job.Reshape{Op: job.ReleaseSpares, Job: j.ID, Attempt: j.Attempt.Number}}
		if node := g.node(); j.MissingSpares() > 0 && g.h.m.Snapshot().NodeByName(node) != nil {
			c.Change.Op, c.Change.Join = job.AddSpare, g.h.startCmd(j.ID, job.NoTask, g.pick("core", 4), node).Alloc.Nodes
		}
		return c
	}
	if !j.IsRecovering() || g.pick("another failure", 5) == 0 {
		return g.interruptionCmd(j, &share)
	}
	if at := slices.IndexFunc(j.Alloc.Nodes, func(s job.Share) bool { return s.Stopping }); at >= 0 {
		return &AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: j.Alloc.Nodes[at].Name, Released: true, Joules: uint64(g.pick("joules", 2))}
	}
	g.h.now += job.Time(g.pick("minutes", 2)) * 60_000
	c := &Reshape{Change: job.Reshape{Op: job.Replace, Job: j.ID, Attempt: j.Attempt.Number}}
	for _, at := range j.Alloc.Vacancies() {
		if node := g.node(); g.h.m.Snapshot().NodeByName(node) != nil && g.pick("replaced", 4) > 0 {
			share := g.h.startCmd(j.ID, job.NoTask, g.pick("core", 4), node).Alloc.Nodes[0]
			c.Change.Leave = append(c.Change.Leave, j.Alloc.Nodes[at].Node)
			c.Change.Join = append(c.Change.Join, share)
		}
	}
	return c
}

// interruptionCmd returns a command that interrupts job j on the given share, or prepares for that.
func (g *generator) interruptionCmd(j *job.Job, share *job.Share) Command {
	switch g.pick("interruption", 16) {
	case 0:
		return &ReportHang{Run: RunOf(j), Evidence: "no output", LastProgress: g.h.now}
	case 1:
		return &FirstProgress{Run: RunOf(j), At: g.h.now}
	case 2:
		if g.pick("idle GPUs", 2) == 0 {
			idle := job.IdleGPUs{Count: uint32(g.pick("idle", 3)), ShortestSeconds: 1800, LongestSeconds: 1800}
			return &ReportIdleGPUs{Findings: []IdleFinding{{Run: RunOf(j), Idle: idle}}}
		}
		slow := Straggler{Node: share.Node, Evidence: "slow"}
		return &ReportStragglers{Run: RunOf(j), Slow: []Straggler{slow}}
	case 3:
		if g.pick("waiting step", 2) == 0 {
			return &StepWait{Job: j.ID, Attempt: j.Attempt.Number, Step: job.WaitingStep{PID: uint32(g.pick("srun", 2))}, IsOver: g.pick("wait is over", 3) == 0}
		}
		return &EnableAutoResume{Job: j.ID, Attempt: j.Attempt.Number}
	case 4:
		return &AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: share.Name, LeaseHeld: true}
	case 5:
		return &RecoverStep{Job: j.ID, Attempt: j.Attempt.Number, Node: share.Node, WasSilent: g.pick("was silent", 2) == 0}
	case 6:
		return &SetSparePools{Changes: []PoolChange{{Node: share.Node, Partition: "main", State: partition.SpareIdle}}}
	case 7:
		return &AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: share.Name, DrainReason: "Kill task failed", Unkillable: true}
	case 8:
		return &AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: share.Name, FrozenSince: g.h.now - 5000, At: g.h.now}
	case 9:
		return &AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: share.Name, Parked: true}
	case 10:
		return &AnnounceAbsence{Node: share.Name, BootID: "boot1", Seconds: 300}
	case 11:
		return &RecordBroadcast{Job: j.ID, Sent: &job.Broadcast{Source: "/a", Dest: "/b"}}
	}
	return &NodeUnresponsive{Nodes: []job.NodeID{share.Node}, ExpiredLease: 20}
}

// TestRandomRecoveries is like TestRandomCommands for a state in which jobs recover in place.
func TestRandomRecoveries(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		g := &generator{T: rt, h: newRecoveryHarness(rt), ends: map[[2]uint64]int{}, seen: 1}
		for core := range 2 {
			nodes := []string{"n1", "n2", "n5", "n3", "n6"}[:1+g.pick("nodes", 5)]
			id := g.h.submit(func(j *NewJob) {
				options := &j.Request.Recovery
				options.HangTimeout = 60
				options.CheckpointSignal.Before = uint16(60 * g.pick("checkpoints", 2))
				if g.pick("in place", 4) == 0 {
					return
				}
				options.OnNodeFail = job.NodeFailRestartJob + job.NodeFailAction(g.pick("action", 3))
				options.SpareNodes = uint32(g.pick("spares", min(len(nodes), 3)))
				options.RestartOnFailure = g.pick("restart on failure", 2) == 0
				j.Request.Size.MinNodes = uint32(g.pick("minimum", 3))
			})
			g.h.must(g.h.startCmd(id, job.NoTask, core, nodes...))
		}
		for range rapid.IntRange(1, 60).Draw(rt, "steps") {
			c := g.recoveryCmd()
			if g.pick("other command", 2) == 0 {
				c = g.command()
			}
			if res := g.h.do(c); strings.Contains(res.Text, "internal error") {
				rt.Fatalf("%T %+v: %s", c, c, res.Text)
			}
			checkInvariants(rt, g.h.m.Snapshot())
			g.checkEnds()
		}
		g.checkTerminal()
		g.replay()
	})
}

// The nodes of a wide job report in one entry, with the same result as in separate entries.
func TestRecovery_BatchesStopReports(t *testing.T) {
	var hashes []Hash
	for _, isBatched := range []bool{true, false} {
		h := newRecoveryHarness(t)
		id := h.submit(func(j *NewJob) { j.Request.Recovery.OnNodeFail = job.NodeFailRestartJob })
		h.start(id, "n1", "n2", "n3", "n4", "n5")
		h.applyRecoveryEvent(id, "broken:n2")
		var reports []Envelope
		for _, node := range []string{"n3", "n2", "n4", "n4", "n1", "n5", "n3"} {
			report := &AttemptReport{Job: id, Node: node, Released: true, Joules: 10}
			reports = append(reports, NewEnvelope(report, h.actor, RequestID{}))
		}
		if isBatched {
			h.apply(reports...)
		} else {
			for _, report := range reports {
				h.apply(report)
				h.now -= 1000
			}
		}
		if a := h.job(id).Alloc; !a.Recovery.Fenced || a.Joules != 50 {
			t.Errorf("batched %t: fenced = %t with %d J, want true with 50 J", isBatched, a.Recovery.Fenced, a.Joules)
		}
		hashes = append(hashes, h.m.Snapshot().Hash())
	}
	if hashes[0] != hashes[1] {
		t.Error("batching changed the state")
	}
}

func TestReleaseSpares_DropsOnlyUnusableOnes(t *testing.T) {
	for name, tt := range map[string]struct {
		domains  []partition.Domain
		isFaulty bool
		want     string
	}{
		"same domain":       {[]partition.Domain{"a.1", "a.1", "a.1"}, false, "[n1 n2 +n3]"},
		"other domain":      {[]partition.Domain{"a.1", "a.1", "b.1"}, false, "[n1 n2]"},
		"unknown domain":    {[]partition.Domain{"a.1", "a.1", ""}, false, "[n1 n2 +n3]"},
		"scattered workers": {[]partition.Domain{"a.1", "b.1", "c.1"}, false, "[n1 n2 +n3]"},
		"faulty":            {nil, true, "[n1 n2]"},
	} {
		h := newDomainHarness(t, tt.domains...)
		id := h.submit(func(n *NewJob) {
			n.Request.Recovery = job.RecoveryOptions{OnNodeFail: job.NodeFailRestartStep, SpareNodes: 1}
		})
		h.startOnGPU(id, "n1", "n2", "n3")
		if tt.isFaulty {
			h.sendActive("n3", downPort)
			h.advanceHealth(time.Hour)
		}
		h.must(&Reshape{Change: job.Reshape{Op: job.ReleaseSpares, Job: id}})
		wantEqual(t, name, h.describeRecovery(id), "RUNNING 0 "+tt.want+" []")
	}
}

func TestRecovery_EscalatesToTheScriptOnlyIfRequeueable(t *testing.T) {
	for requeue, want := range map[bool]Code{true: OK, false: WrongState} {
		h := newRecoveryHarness(t)
		id := h.startForIncidents(func(q *job.Request) {
			q.Recovery.OnNodeFail = job.NodeFailRestartStep
			q.Requeue = requeue
		}, "n1", "n2")
		h.applyRecoveryEvent(id, "expires:n2")
		wantEqual(t, "code", h.do(&Reshape{Change: job.Reshape{Op: job.RestartScript, Job: id}}).Code, want)
		wantEqual(t, "stops all nodes", h.job(id).Alloc.Recovery.StopsAllNodes(), requeue)
	}
}

func TestRecovery_RemembersThatItPreempted(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.startWithSpare()
	victim := h.run("n4", 1)
	h.applyRecoveryEvent(id, "expires:n2")
	h.must(&Terminate{Targets: []Target{{Job: victim}}, FinalState: job.Preempted, Preemptor: id})
	wantEqual(t, "has preempted", h.job(id).Alloc.Recovery.HasPreempted, true)
}

func TestRecovery_SwapsARebootedNodeWithTheSpare(t *testing.T) {
	h := newDomainHarness(t, "a.1", "a.1", "a.1")
	id := h.submit(func(n *NewJob) {
		n.Request.Recovery = job.RecoveryOptions{OnNodeFail: job.NodeFailRestartJob, SpareNodes: 1, MaxRestarts: new(uint32(3))}
	})
	h.startOnGPU(id, "n1", "n2", "n3")
	h.must(&NodeRegister{Name: "n2", BootID: "boot2", Journal: "jn2", Domain: "a.1", IMEXChannels: 4})
	h.applyRecoveryEvent(id, "stops:n1,n3")
	h.applyRecoveryEvent(id, "replace:n2>n3")
	wantEqual(t, "job", h.describeRecovery(id), "RUNNING 1 [n1 n3 +n2] [NODE_FAIL/n2]")
	wantEqual(t, "channels", len(heldChannels(t, h.m.Snapshot())["a"]), 1)
}

func TestNoKill_SurvivesTheFaultOfAWorker(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.startForIncidents(func(q *job.Request) { q.NoKill = true }, "n1", "n2")
	h.applyRecoveryEvent(id, "faults:n2")
	wantEqual(t, "job", h.describeRecovery(id), "RUNNING 0 [n1] []")
}
