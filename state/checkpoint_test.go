package state

import (
	"strings"
	"testing"

	"muster/conf/settings"
	"muster/job"
	"muster/partition"
)

// newCheckpointHarness starts a job with --checkpoint-signal on n1 and n2, with a limit of one restart.
func newCheckpointHarness(t *testing.T, action job.NodeFailAction) (*harness, job.ID) {
	h := newHarness(t)
	h.configureResume(true)
	id := h.submit(func(j *NewJob) {
		j.Request.Recovery.OnNodeFail = action
		j.Request.Recovery.CheckpointSignal = job.Signal{Number: 10, Before: 60}
	})
	h.start(id, "n1", "n2")
	return h, id
}

func (h *harness) configureResume(isAllowed bool) {
	c := testCluster("n1", "n2", "n3", "n4")
	c.Timers.KillWait = 30
	c.Recovery = settings.Recovery{MaxRestarts: 1, SpareWait: 60, ResumeAfterTimeLimit: isAllowed}
	h.must(&Configure{Cluster: c})
}

func (h *harness) applyCheckpointEvents(id job.ID, events string) {
	h.t.Helper()
	exit := AttemptReport{Job: id, Node: "n1", Ended: true, Released: true}
	maintain := func(in job.Time) {
		r := partition.Reservation{Name: "m", Start: h.now + in, End: h.now + in + 3600_000, Nodes: []job.NodeID{h.node("n2").ID}, Flags: []string{partition.FlagMaint}}
		h.must(&SetReservation{Create: true, Value: r})
	}
	for event := range strings.FieldsSeq(events) {
		exit.Attempt = h.job(id).Attempt.Number
		switch event {
		case "near-limit":
			exit.WarnedOfTimeLimit = true
			h.now = h.job(id).Times.LimitEnd - 60_000
		case "unhandled":
			exit.SignalUnheard = true
		case "local-step-0":
			step := h.must(&StepCreate{Job: id, Attempt: exit.Attempt, Step: stepOn(h, "n1", 0), EvenInGrace: true}).Step
			h.must(&StepEnd{Job: id, Attempt: exit.Attempt, Step: step, At: h.now})
		case "later":
			h.now += 180_000
		case "limit":
			exit.TimedOut = true
			h.must(&AttemptReport{Job: id, Attempt: exit.Attempt, Node: "n1", TimedOut: true})
		case "forbid":
			h.configureResume(false)
		case "drain":
			h.must(&Reboot{Names: []string{"n2"}, ASAP: true})
		case "drain-other":
			h.must(&Reboot{Names: []string{"n3"}, ASAP: true})
		case "maintenance-soon":
			maintain(30_000)
		case "maintenance-later":
			maintain(300_000)
		case "warn":
			h.must(&WarnOfDrains{Jobs: []job.ID{id}})
		case "preempt":
			h.must(&Terminate{Targets: []Target{{Job: id}}, FinalState: job.Preempted, Then: job.ActionRequeue, Preemptor: 99})
		case "submits-itself":
			h.must(&ResumeInsteadOfCopy{Job: id, Attempt: exit.Attempt})
		case "may-copy-itself":
			h.mustFail(WrongState, &ResumeInsteadOfCopy{Job: id, Attempt: exit.Attempt})
		case "cancel":
			h.cancel(Target{Job: id})
		case "step-75", "step-1", "step-0", "step-killed":
			step := h.must(&StepCreate{Job: id, Attempt: exit.Attempt, Step: stepOn(h, "n2", 0), EvenInGrace: true}).Step
			code := map[string]uint32{"step-75": job.ExitSaved, "step-1": 1, "step-killed": 138}[event]
			h.must(&StepEnd{Job: id, Attempt: exit.Attempt, Step: step, ExitCode: code, At: h.now})
		case "exit-0", "exit-1", "exit-75":
			exit.Result.ExitCode = map[string]uint32{"exit-1": 1, "exit-75": job.ExitSaved}[event]
			second := h.job(id).Alloc.Nodes[1].Name
			h.must(new(exit))
			h.must(&AttemptReport{Job: id, Attempt: exit.Attempt, Node: second, Released: true})
		case "start":
			h.start(id, "n1", "n2")
		default:
			h.t.Fatalf("unknown event %q", event)
		}
	}
}

func TestCheckpoint_DecidesOutcome(t *testing.T) {
	tests := []struct {
		name   string
		events string
		want   string // recorded attempts, and PENDING if the job is requeued
	}{
		{"no warning", "exit-75", "FAILED"},
		{"a copy before any warning", "may-copy-itself exit-0", "COMPLETED"},
		{"resumed in place of its copy", "near-limit unhandled submits-itself exit-0", "TIMEOUT PENDING"},
		{"a trap that outlasts the limit", "near-limit limit submits-itself exit-1", "TIMEOUT PENDING"},
		{"a copy after the last restart", "near-limit exit-1 start near-limit may-copy-itself exit-1", "TIMEOUT TIMEOUT"},
		{"saved at the time limit", "near-limit exit-75", "TIMEOUT PENDING"},
		{"saved before SIGKILL", "near-limit limit exit-75", "TIMEOUT PENDING"},
		{"finished after the warning", "near-limit unhandled exit-0", "COMPLETED"},
		{"a program without srun saves and exits with 0", "near-limit exit-0", "TIMEOUT PENDING"},
		{"the same in the grace time", "preempt exit-0", "PREEMPTED PENDING"},
		{"a task without a handler finishes", "near-limit unhandled local-step-0 exit-0", "COMPLETED"},
		{"a program without a handler is resumed", "near-limit unhandled limit exit-1", "TIMEOUT PENDING"},
		{"died from the warning", "near-limit exit-1", "TIMEOUT PENDING"},
		{"dying is bounded like saving", "near-limit exit-1 start near-limit exit-1", "TIMEOUT TIMEOUT"},
		{"dying gains nothing that the site forbids", "forbid near-limit exit-1", "TIMEOUT"},
		{"ignored the warning", "near-limit limit exit-1", "TIMEOUT PENDING"},
		{"a signaled task exits with 0", "near-limit step-0 unhandled exit-0", "TIMEOUT PENDING"},
		{"the tasks had ended before the signal", "step-0 near-limit unhandled exit-0", "COMPLETED"},
		{"died from a drain warning", "drain warn exit-1", "CANCELLED PENDING"},
		{"last line hides the death", "drain warn step-1 later unhandled exit-0", "CANCELLED PENDING"},
		{"a later step hides the death", "drain warn step-killed later step-0 unhandled exit-0", "CANCELLED PENDING"},
		{"a later step hides the death in the grace time", "preempt step-killed step-0 unhandled exit-0", "PREEMPTED PENDING"},
		{"failed long after a drain warning", "drain warn later exit-1", "CANCELLED PENDING"},
		{"a step failed before the warning", "step-1 later drain warn unhandled exit-0", "COMPLETED"},
		{"last line hides the status", "near-limit step-75 unhandled exit-0", "TIMEOUT PENDING"},
		{"a later step hides the status", "near-limit step-75 step-0 unhandled exit-0", "TIMEOUT PENDING"},
		{"restart limit", "near-limit exit-75 start exit-75", "TIMEOUT TIMEOUT"},
		{"forbidden by the site", "forbid near-limit exit-75", "TIMEOUT"},
		{"canceled while saving", "near-limit cancel exit-75", "CANCELLED"},
		{"saved for a preemptor", "preempt exit-75", "PREEMPTED PENDING"},
		{"finished in the grace time", "preempt unhandled exit-0", "COMPLETED"},
		{"step failed in the grace time", "preempt step-1 unhandled exit-0", "PREEMPTED PENDING"},
		{"exit after the grace time", "preempt limit exit-0", "PREEMPTED PENDING"},
		{"saved for a drain", "drain warn exit-75", "CANCELLED PENDING"},
		{"drain without a warning", "drain exit-75", "FAILED"},
		{"drain of another node", "drain-other warn exit-75", "FAILED"},
		{"maintenance", "maintenance-soon warn exit-75", "CANCELLED PENDING"},
		{"distant maintenance", "maintenance-later warn exit-75", "FAILED"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			h, id := newCheckpointHarness(t, job.NodeFailDefault)
			h.applyCheckpointEvents(id, tt.events)
			got := h.ends(id)
			if j := h.job(id); j.State == job.Pending {
				got = append(got, "PENDING")
				h.wantState(id, job.Pending, job.ReasonNone) // no BeginTime
			}
			if strings.Join(got, " ") != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestCheckpoint_AttemptKeepsBestDelivery(t *testing.T) {
	h, id := newCheckpointHarness(t, job.NodeFailDefault)
	h.must(&AttemptReport{Job: id, Node: "n2", Delivery: job.DeliveryHandled})
	h.must(&AttemptReport{Job: id, Node: "n1", Delivery: job.DeliveryUnhandled})
	if got := h.job(id).Attempt.Delivery; got != job.DeliveryHandled {
		t.Errorf("got delivery %d, want %d", got, job.DeliveryHandled)
	}
	h.applyCheckpointEvents(id, "near-limit exit-75 start")
	if got := h.job(id).Attempt.Delivery; got != job.DeliveryNone {
		t.Errorf("the next attempt has delivery %d", got)
	}
}

func TestCheckpoint_DeathIsNoFurtherIncident(t *testing.T) {
	for _, action := range []job.NodeFailAction{job.NodeFailDefault, job.NodeFailRestartJob, job.NodeFailRestartStep, job.NodeFailContinue} {
		for warning, want := range map[string]string{"drain warn": "drain", "near-limit": "", "preempt": ""} {
			h, id := newCheckpointHarness(t, action)
			h.applyCheckpointEvents(id, warning+" exit-1")
			if got, state := h.causes(id), h.job(id).State; got != want || state.HasEnded() {
				t.Errorf("%q with %q: %s after %q, want it to resume after %q", warning, action, state, got, want)
			}
		}
	}
}

func TestCheckpoint_DrainKeepsPlaceAndIgnoresRestartLimit(t *testing.T) {
	h, id := newCheckpointHarness(t, job.NodeFailDefault)
	h.applyCheckpointEvents(id, "near-limit exit-75 start")
	eligible := h.job(id).Times.Eligible
	h.applyCheckpointEvents(id, "drain warn warn")
	if got := h.job(id).Attempt.Drains.Nodes; len(got) != 1 {
		t.Errorf("warned of nodes %v, want one warning", got)
	}
	h.applyCheckpointEvents(id, "exit-75")
	h.wantState(id, job.Pending, job.ReasonNone)
	if got := h.job(id).Times.QueuedSince(); got != eligible {
		t.Errorf("queued since %d, want %d", got, eligible)
	}
}

func TestCheckpoint_DrainRestartsInPlace(t *testing.T) {
	for _, action := range []job.NodeFailAction{job.NodeFailRestartJob, job.NodeFailRestartStep, job.NodeFailContinue} {
		t.Run(action.String(), func(t *testing.T) {
			h, id := newCheckpointHarness(t, action)
			h.applyCheckpointEvents(id, "drain warn step-75 exit-75")
			share := h.startCmd(id, job.NoTask, 0, "n3").Alloc.Nodes[0]
			h.must(&Reshape{Change: job.Reshape{Op: job.Replace, Job: id, Leave: []job.NodeID{h.node("n2").ID}, Join: []job.Share{share}}})
			j := h.job(id)
			if j.State != job.Running || j.Attempt.Number != 1 || j.Alloc.Nodes[1].Name != "n3" || inRow(j, job.CauseHealthCheck, job.CauseNodeFault) != 0 {
				t.Fatalf("attempt %d is %s on %+v", j.Attempt.Number, j.State, j.Alloc.Nodes)
			}
			h.applyCheckpointEvents(id, "exit-75") // the warning was for the previous attempt
			if got := strings.Join(h.ends(id), " "); got != "CANCELLED FAILED" {
				t.Errorf("recorded %q, want CANCELLED FAILED", got)
			}
		})
	}
}

func TestCheckpoint_DrainWithoutReplacementIsNoNodeFailure(t *testing.T) {
	h, id := newCheckpointHarness(t, job.NodeFailRestartJob)
	h.applyCheckpointEvents(id, "drain warn step-75 exit-75")
	h.now += 60_000
	h.must(&Reshape{Change: job.Reshape{Op: job.Replace, Job: id}})
	if got, want := h.describeRecovery(id), "PENDING 1 [] [CANCELLED]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestCheckpoint_KillWaitServesAsGraceTime(t *testing.T) {
	h, id := newCheckpointHarness(t, job.NodeFailDefault)
	h.applyCheckpointEvents(id, "preempt")
	if j := h.job(id); !j.InGraceTime() || j.Attempt.Cancel.Grace != 30 || !j.Attempt.Cancel.SkipKillWait {
		t.Errorf("job is %s with %+v, want 30 s of grace time and no KillWait", j.State, j.Attempt.Cancel)
	}
}

func TestTimeLimit_ResumesJobWhetherOrNotItCouldSave(t *testing.T) {
	for _, test := range []struct {
		events string
		want   job.State
	}{
		{"minute", job.Pending},
		{"broken:n2 stops:n1,n2 replace:n2>n3 minute", job.Pending},
		{"minute broken:n2 stops:n1,n2 replace:n2>n3", job.Pending},
		{"minute silent:n2", job.Pending},
	} {
		h := newRecoveryHarness(t)
		cluster := *h.m.Snapshot().Cluster()
		cluster.Recovery.ResumeAfterTimeLimit = true
		h.must(&Configure{Cluster: cluster})
		id := h.submit(func(j *NewJob) {
			j.Request.Recovery = job.RecoveryOptions{OnNodeFail: job.NodeFailRestartJob, CheckpointSignal: job.Signal{Before: 70}}
		})
		start := h.startCmd(id, job.NoTask, 0, "n1", "n2")
		start.Limit = 2
		h.must(start)
		for event := range strings.FieldsSeq(test.events + " minute") {
			h.applyRecoveryEvent(id, event)
		}
		h.must(&AttemptReport{Job: id, Attempt: h.job(id).Attempt.Number, Node: "n1", TimedOut: true})
		h.exit(id, 143)
		if got := h.job(id).State; got != test.want {
			t.Errorf("%s: got %s, want %s", test.events, got, test.want)
		}
	}
}

func TestUpdate_LaterAttemptsInheritOnlyALimitThatLeavesTimeToWork(t *testing.T) {
	h, id := newCheckpointHarness(t, 0)
	for _, limit := range []job.Minutes{2, 1} {
		h.must(&Update{Target: Target{Job: id}, Limit: &limit, ByOperator: true})
	}
	if j := h.job(id); j.Times.Limit != 1 || j.Request.Timing.Limit != 2 {
		t.Errorf("this attempt has %d min and later ones %d, want 1 and 2", j.Times.Limit, j.Request.Timing.Limit)
	}
}
