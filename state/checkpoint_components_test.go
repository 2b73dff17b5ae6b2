package state

import (
	"strings"
	"testing"

	"muster/job"
)

// Component 0 runs on n1 and component 1 on n2. The job may restart once.
func TestCheckpoint_ResumesHeterogeneousJobAsAWhole(t *testing.T) {
	for _, tt := range []struct{ name, events, want string }{
		{"no warning", "exit-0", "COMPLETED COMPLETED"},
		{"saved at the limit", "near-limit exit-0", "PENDING PENDING"},
		{"only the other node had warned", "near-limit-elsewhere exit-0", "PENDING PENDING"},
		{"the component times out first", "limit-1 exit-1", "PENDING PENDING"},
		{"the component has left when the script ends", "limit-1 release-1 exit-1", "PENDING PENDING"},
		{"restarts are bounded", "near-limit exit-0 start near-limit exit-0", "TIMEOUT TIMEOUT"},
		{"also if the component times out first", "limit-1 exit-1 start limit-1 exit-1", "TIMEOUT TIMEOUT"},
		{"also in turns", "near-limit exit-0 start limit-1 exit-1", "TIMEOUT TIMEOUT"},
		{"also if the job requeues itself", "near-limit requeue exit-1 start near-limit requeue exit-1", "TIMEOUT TIMEOUT"},
		{"drain of the component's node", "drain-1 exit-0", "PENDING PENDING"},
		{"a step of the component has saved", "drain-1 step-75 unhandled exit-0", "PENDING PENDING"},
		{"finished despite a drain", "drain-1 unhandled exit-0", "COMPLETED COMPLETED"},
		{"preempted", "preempt exit-0", "PENDING PENDING"},
		{"finished in the grace time", "preempt unhandled exit-0", "COMPLETED COMPLETED"},
		{"usage limit of the component", "usage-limit-1 exit-0", "PENDING PENDING"},
		{"crash", "exit-1", "PENDING PENDING"},
		{"crashes are bounded", "exit-1 later start exit-1", "FAILED FAILED"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := newHarness(t)
			h.configureResume(true)
			component := newJob()
			component.Request.Recovery = job.RecoveryOptions{
				CheckpointSignal: job.Signal{Number: 10, Before: 60}, RestartOnFailure: true, OnNodeFail: job.NodeFailRequeue,
			}
			ids := h.must(&Submit{Jobs: []NewJob{component, component}}).Jobs
			h.applyComponentEvents(ids, "start "+tt.events)
			checkInvariants(t, h.m.Snapshot())
			if got := h.job(ids[0]).State.String() + " " + h.job(ids[1]).State.String(); got != tt.want {
				t.Errorf("got %s, want %s", got, tt.want)
			}
		})
	}
}

func (h *harness) applyComponentEvents(ids []job.ID, events string) {
	h.t.Helper()
	var exit AttemptReport
	for event := range strings.FieldsSeq(events) {
		attempt := h.job(ids[0]).Attempt.Number
		release := &AttemptReport{Job: ids[1], Attempt: attempt, Node: "n2", Released: true}
		switch event {
		case "start":
			h.startHetOnTwoNodes(ids)
			exit = AttemptReport{Job: ids[0], Attempt: attempt, Node: "n1", Ended: true, Released: true}
		case "later":
			h.now += 600_000
		case "near-limit", "near-limit-elsewhere":
			exit.WarnedOfTimeLimit = event == "near-limit"
			h.now = h.job(ids[0]).Times.LimitEnd - 60_000
		case "unhandled":
			exit.SignalUnheard = true
		case "limit-1":
			h.now = h.job(ids[1]).Times.LimitEnd
			h.must(&AttemptReport{Job: ids[1], Attempt: attempt, Node: "n2", TimedOut: true})
		case "release-1":
			h.must(release)
		case "drain-1":
			h.must(&Reboot{Names: []string{"n2"}, ASAP: true})
			h.must(&WarnOfDrains{Jobs: ids})
		case "preempt":
			h.must(&Terminate{Targets: []Target{{Job: ids[0]}}, FinalState: job.Preempted, Then: job.ActionRequeue, Preemptor: 99})
		case "usage-limit-1":
			h.must(&Terminate{Targets: []Target{{Job: ids[1], ComponentOnly: true}}, FinalState: job.Timeout, AtUsageLimit: true})
		case "requeue":
			h.apply(NewEnvelope(&Requeue{Targets: []Target{{Job: ids[0]}}}, Actor{UID: h.job(ids[0]).Owner.UID}, RequestID{}))
		case "step-75":
			step := h.must(&StepCreate{Job: ids[1], Attempt: attempt, Step: stepOn(h, "n2", 0)}).Step
			h.must(&StepEnd{Job: ids[1], Attempt: attempt, Step: step, ExitCode: job.ExitSaved, At: h.now})
		case "exit-0", "exit-1":
			exit.Result.ExitCode = map[string]uint32{"exit-1": 1}[event]
			h.must(new(exit))
			h.do(release) // the component may have left already
		default:
			h.t.Fatalf("unknown event %q", event)
		}
	}
}
