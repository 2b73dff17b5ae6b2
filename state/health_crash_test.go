package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/health"
	"muster/internal/bitset"
	"muster/job"
)

// findingFor returns a finding on GPU 0 that matches a row of the default policy.
func findingFor(r health.Response) health.Finding {
	f := health.Finding{Check: r.Check, Severity: cmp.Or(r.Severity, health.SeverityDegraded), Device: "gpu0", GRES: "gpu", Indexes: []uint32{0}}
	if r.Severity == 0 && r.Action == health.ActionRecord {
		f.Severity = health.SeverityInfo
	}
	if r.Codes != nil {
		f.ErrorCode = r.Codes[0]
	}
	return f
}

// startOnGPU starts a job on GPU 0 of each node, and lets a second pass.
func (h *harness) startOnGPU(id job.ID, nodes ...string) {
	h.t.Helper()
	start := h.startCmd(id, job.NoTask, 0, nodes...)
	for i := range start.Alloc.Nodes {
		start.Alloc.Nodes[i].GRES = []job.GRESShare{{Name: "gpu", Type: "a100", Count: 1, Index: bitset.Of(0)}}
	}
	h.must(start)
	h.now += 1000
}

// advanceHealth lets time pass, and does what the leader then would.
func (h *harness) advanceHealth(d time.Duration) {
	h.t.Helper()
	h.now = h.now.Add(d)
	h.must(&AdvanceHealth{Nodes: []job.NodeID{1, 2, 3, 4, 5, 6}})
}

var downPort = health.Finding{Check: health.CheckIBDown, Device: "mlx5_0/1", Severity: health.SeverityDegraded}

func TestCrash_RecoversExactlyIfTheTableSaysSo(t *testing.T) {
	timelines := []struct {
		events    string
		explained bool
	}{
		{"script-fails:n1 raise", true},
		{"raise script-fails:n1", true},
		{"raise clear minute script-fails:n1", true},
		{"raise clear quarter-hour script-fails:n1", false},
		{"script-fails:n1 minute raise", false},
	}
	for _, row := range health.Responses() {
		for _, action := range []job.NodeFailAction{job.NodeFailDefault, job.NodeFailRestartJob} {
			for _, timeline := range timelines {
				if row.Action == health.ActionFail && !timeline.explained {
					continue // the job does not live that long
				}
				h := newRecoveryHarness(t)
				id := h.submit(func(j *NewJob) {
					j.Request.Recovery.OnNodeFail = action
					j.Request.Container = &job.Container{Image: "image"}
				})
				h.startOnGPU(id, "n1", "n2")
				for event := range strings.FieldsSeq(timeline.events + " stops:n2") {
					switch event {
					case "raise":
						h.sendActive("n2", findingFor(row))
					case "clear":
						h.sendActive("n2")
					default:
						h.applyRecoveryEvent(id, event)
					}
				}
				j := h.job(id)
				recovers := (j.State == job.Pending || j.IsRecovering()) && j.HasOpenIncident()
				if want := timeline.explained && row.Lookback > 0; recovers != want || !want && j.State != job.Failed {
					t.Errorf("%s (%s), action %q, %s: %s, want a recovery = %t", row.Check, row.Text, action, timeline.events, h.describeRecovery(id), want)
				}
			}
		}
	}
}

func TestContainerFault_SparesOtherJobs(t *testing.T) {
	h := newRecoveryHarness(t)
	h.configureHealth(health.Config{GraceSeconds: 1, Rules: []health.Rule{{Severity: health.SeverityDegraded, Action: health.ActionFail}}})
	id := h.submit(nil)
	h.startOnGPU(id, "n1")
	h.sendActive("n1", health.Finding{Check: health.CheckContainer, Severity: health.SeverityDegraded})
	h.advanceHealth(time.Minute)
	if j := h.job(id); j.State != job.Running || len(j.Faults) > 0 {
		t.Errorf("the job is %s, and was told of %v", j.State, j.Faults)
	}
	n := h.node("n1")
	if !n.AvailableFor(&job.Request{}) || n.AvailableFor(&job.Request{Container: &job.Container{Image: "image"}}) {
		t.Error("the node does not refuse exactly the jobs with containers")
	}
	h.applyRecoveryEvent(id, "script-fails:n1")
	if j := h.job(id); j.State != job.Failed {
		t.Errorf("a job without containers that fails is %s", j.State)
	}
}

func TestNoise_TouchesNoJobAndLeavesNoMark(t *testing.T) {
	for _, row := range health.Responses() {
		// The container check blocks no device, and nodes do not report the version check.
		if row.Basis == health.Certain || row.Check == health.CheckContainer || row.Check == health.CheckVersion {
			continue
		}
		t.Run(fmt.Sprint(row.Check, row.Codes), func(t *testing.T) {
			h := newRecoveryHarness(t)
			h.configureHealth(health.Config{GraceSeconds: 180, ProbationSeconds: 3600})
			id := h.submit(nil)
			h.startOnGPU(id, "n1")
			h.sendActive("n1", findingFor(row))
			h.advanceHealth(2 * time.Minute)
			status := h.node("n1").Health
			if status.BlocksDevice("gpu", 0) != (row.Action > health.ActionRecord) || status.Any((*health.Condition).IsDisruptive) {
				t.Errorf("after two minutes: %+v, want at most a pause of new jobs", status.Conditions)
			}
			h.sendActive("n1")
			if risk := h.node("n1").Health.Risk(h.now); risk != 0 || len(h.job(id).Faults) > 0 {
				t.Errorf("the node's risk is %d, and the job was told of %v", risk, h.job(id).Faults)
			}

			h.sendActive("n1", findingFor(row))
			h.advanceHealth(time.Hour)
			want := row.Basis == health.Transient && row.Action > health.ActionRecord
			if got := h.node("n1").Health.Any((*health.Condition).AsksJobsToLeave); got != want {
				t.Errorf("after an hour, jobs are asked to leave = %t, want %t", got, want)
			}
			h.wantState(id, job.Running, job.ReasonNone)
		})
	}
}

func (h *harness) flapPort(node string) {
	h.t.Helper()
	h.sendActive(node, downPort)
	h.now += 1000
	h.sendActive(node)
}

func TestCrash_RetriesAreBounded(t *testing.T) {
	for _, test := range []struct {
		name  string
		flaps int // attempts during which the port flaps
		run   time.Duration
		want  int // retries
	}{
		{"one flap excuses one crash", 1, 0, 1},
		{"a flap in every attempt", 9, 0, maxSuspectedFaults},
		{"long runs start the count again", 4, suspicionMemory, 4},
	} {
		t.Run(test.name, func(t *testing.T) {
			h := newHarness(t)
			id := h.submit(nil)
			for i := 0; h.job(id).State == job.Pending; i++ {
				h.startOnGPU(id, "n1")
				h.now = h.now.Add(test.run)
				if i < test.flaps {
					h.flapPort("n1")
				}
				h.exit(id, 1)
			}
			if want := append(slices.Repeat([]string{"NODE_FAIL"}, test.want), "FAILED"); !slices.Equal(h.ends(id), want) {
				t.Errorf("got %v, want %v", h.ends(id), want)
			}
		})
	}
}

func TestContainerFault_ExcusesFewFailures(t *testing.T) {
	h := newHarness(t)
	id := h.submit(func(j *NewJob) { j.Request.Container = &job.Container{Image: "image"} })
	for range maxSuspectedFaults + 1 {
		h.startOnGPU(id, "n1")
		h.sendActive("n1", health.Finding{Check: health.CheckContainer, Severity: health.SeverityDegraded})
		h.exit(id, 1)
		h.sendActive("n1")
	}
	if want := append(slices.Repeat([]string{"NODE_FAIL"}, maxSuspectedFaults), "FAILED"); !slices.Equal(h.ends(id), want) {
		t.Errorf("got %v, want %v", h.ends(id), want)
	}
}

func TestCrash_RespectsMaxRestarts(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.submit(func(j *NewJob) {
		j.Request.Recovery.OnNodeFail = job.NodeFailRestartJob
		j.Request.Recovery.MaxRestarts = new(uint32)
	})
	h.startOnGPU(id, "n1")
	h.flapPort("n1")
	h.exit(id, 1)
	h.wantState(id, job.NodeFail, job.ReasonNodeDown)
}

// In the events, NAME=STATUS is a step, and a number is the script's exit.
func TestCrash_ReadsTheStepsOfTheScript(t *testing.T) {
	for _, test := range []struct {
		name, events       string
		byDefault, inPlace bool // whether the job runs again
	}{
		{"a last command hides the crash", "flap train=1 0", true, true},
		{"the script went on", "flap grep=1 minute 0", false, true},
		{"the script retried", "port-down:n1 train=1 train=0 0", false, false},
		{"a last step hides the crash", "port-down:n1 train=1 rm=0 0", false, true},
		{"the fault came later", "probe=1 minute disk train=0 0", false, false},
		{"the user canceled the step", "flap train=cancel 1", false, false},
		{"the script canceled a helper", "flap train=1 monitor=cancel 1", true, true},
		{"it did so long ago", "monitor=cancel minute flap 1", true, true},
	} {
		for action, want := range map[job.NodeFailAction]bool{job.NodeFailDefault: test.byDefault, job.NodeFailRestartJob: test.inPlace} {
			h := newRecoveryHarness(t)
			id := h.submit(func(j *NewJob) { j.Request.Recovery.OnNodeFail = action })
			h.startOnGPU(id, "n1")
			for event := range strings.FieldsSeq(test.events) {
				switch name, status, isStep := strings.Cut(event, "="); {
				case isStep:
					step := stepOn(h, "n1", 0)
					step.Name = name
					end := &StepEnd{Job: id, Step: job.StepID(h.job(id).Attempt.StepSeq)}
					if status != "0" {
						end.ExitCode = 1
					}
					h.must(&StepCreate{Job: id, Step: step})
					if status == "cancel" {
						h.must(&StepCancel{Job: id, Step: end.Step})
					}
					end.At = h.now
					h.must(end)
				case event == "flap":
					h.flapPort("n1")
				case event == "disk":
					h.sendActive("n1", health.Finding{Check: health.CheckDisk, ErrorCode: 6, Severity: health.SeverityDegraded})
				case event == "0", event == "1":
					h.exit(id, uint32(event[0]-'0'))
				default:
					h.applyRecoveryEvent(id, event)
				}
			}
			if got := !h.job(id).IsTerminal(); got != want {
				t.Errorf("%s, action %q: %s, want another run = %t", test.name, action, h.describeRecovery(id), want)
			}
		}
	}
}

func TestCrash_InterruptionBeginsAtTheCrash(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.startOnGPU(id, "n1")
	h.sendActive("n1", downPort)
	h.advanceHealth(24 * time.Hour)
	crashed := h.now
	h.exit(id, 1)
	if got := h.job(id).CurrentIncidents()[0].FaultAt; got != crashed {
		t.Errorf("the interruption began %v before the crash", crashed.Sub(got))
	}
}

func TestMayBeStalled_EndsWithTheStallOrTheGracePeriod(t *testing.T) {
	h := newHarness(t)
	h.configureHealth(health.Config{GraceSeconds: 180})
	id := h.submit(nil)
	h.startOnGPU(id, "n1")
	want := func(after time.Duration, want bool) {
		t.Helper()
		h.advanceHealth(after)
		if got := h.m.Snapshot().MayBeStalled(h.job(id), h.now); got != want {
			t.Errorf("MayBeStalled = %t, want %t", got, want)
		}
	}
	stall := health.Finding{Check: health.CheckMountHang, Severity: health.SeverityDegraded}
	h.sendActive("n1", stall)
	want(90*time.Second, true)
	h.sendActive("n1")
	want(10*time.Second, true)
	want(time.Minute, false)
	h.sendActive("n1", stall)
	want(3*time.Minute, false)
}

func TestError_ThatFollowsAJobIsBlamedOnIt(t *testing.T) {
	for _, test := range []struct {
		name       string
		code       uint32
		between    time.Duration
		crashFirst bool
		want       job.State
		blocked    bool
	}{
		{"the GPUs return", 109, 0, false, job.Failed, false},
		{"the program crashes first", 109, 0, true, job.Failed, false},
		{"the GPUs need a reset", 119, 0, false, job.Failed, true},
		{"they need one after a crash", 119, 0, true, job.Failed, true},
		{"days apart", 109, 48 * time.Hour, false, job.Pending, true},
		{"no program can cause it", 79, 0, false, job.Pending, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			h := newHarness(t)
			id := h.submit(nil)
			for _, nodes := range [][]string{{"n1", "n2"}, {"n3", "n4"}} {
				h.startOnGPU(id, nodes...)
				h.now = h.now.Add(test.between)
				if test.crashFirst {
					h.must(&AttemptReport{Job: id, Attempt: h.job(id).Attempt.Number, Node: nodes[0], Ended: true, Result: job.Result{ExitCode: 1}})
				}
				for _, node := range nodes {
					h.sendXid(node, 0, test.code, health.SeverityBroken)
				}
				h.exit(id, 1)
			}
			j := h.job(id)
			if isTold := strings.Contains(j.Attempt.Result.SystemComment, "followed the job"); j.State != test.want || isTold != (test.want == job.Failed) {
				t.Errorf("the job is %s (%s), want %s", j.State, j.Attempt.Result.SystemComment, test.want)
			}
			for n := range h.m.Snapshot().Nodes() {
				if got := n.Health.BlocksDevice("gpu", 0); got != test.blocked {
					t.Errorf("the GPU of %s is blocked = %t, want %t", n.Name, got, test.blocked)
				}
			}
		})
	}
}

func TestCrash_ReplacesOnlyNodesWithAFaultOfTheirOwn(t *testing.T) {
	for _, test := range []struct {
		fault health.Finding
		nodes []string
		want  string
	}{
		{hungMount, []string{"n2"}, "RUNNING 0 [n1 !n2] []"},
		{hungMount, []string{"n1", "n2"}, "RUNNING 0 [n1 n2] []"},
		{downPort, []string{"n1", "n2"}, "RUNNING 0 [!n1 !n2] []"},
	} {
		h := newRecoveryHarness(t)
		id := h.submit(func(j *NewJob) { j.Request.Recovery.OnNodeFail = job.NodeFailRestartJob })
		h.startOnGPU(id, "n1", "n2")
		for _, node := range test.nodes {
			h.sendActive(node, test.fault)
		}
		h.exit(id, 1)
		if got := h.describeRecovery(id); got != test.want {
			t.Errorf("%s on %v: got %s, want %s", test.fault.Check, test.nodes, got, test.want)
		}
	}
}

func TestCrash_InAContainerStepMarksPendingTasks(t *testing.T) {
	for _, image := range []string{"", "image"} {
		h := newRecoveryHarness(t)
		array := h.submitArray(nil, 0, 1)
		id := h.startTask(array, 0, "n1")
		step := stepOn(h, "n1", 1)
		step.Container = image
		h.must(&StepCreate{Job: id, Step: step})
		h.applyRecoveryEvent(id, "step-fails")
		h.sendActive("n1", health.Finding{Check: health.CheckContainer, Severity: health.SeverityDegraded})
		h.applyRecoveryEvent(id, "script-fails:n1")
		wantEqual(t, "requeued", h.job(id).State == job.Pending, image != "")
		for task := range h.m.Snapshot().ArrayJobs(array) {
			wantEqual(t, "starts containers", task.StartsContainers, image != "")
		}
	}
}

func TestRecoverStep_KeepsANodeWhoseFaultHasPassed(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.startWithSpare()
	c := &RecoverStep{Job: id, Node: h.node("n2").ID, Started: h.now}
	h.mustFail(WrongState, c)
	h.flapPort("n2")
	h.must(c)
	wantEqual(t, "vacancies", len(h.job(id).Alloc.Vacancies()), 0)
	wantEqual(t, "incidents", len(h.job(id).CurrentIncidents()), 1)
}
