package why

import (
	"strings"
	"testing"

	"muster/api"
	"muster/job"
)

// step returns a step on n1 that ran between two seconds of the job's minute. One that ran to the end was stopped.
func step(id job.StepID, from, to job.Time) job.Step {
	s := job.Step{ID: id, State: job.Completed, Nodes: []job.NodeID{1}, Start: endTime - 60_000 + from*1000, End: endTime - 60_000 + to*1000}
	if to >= 60 {
		s.State = job.Cancelled
	}
	return s
}

// profile returns a minute in which the job computed for the first busySeconds.
func profile(busySeconds job.Time) (p *job.Profile) {
	for at := job.Time(0); at < 60; at += 4 {
		point := job.ProfilePoint{Seconds: 4}
		if at < busySeconds {
			point.CPUHundredths = 400
		}
		p = p.Plus(job.NewProfile(endTime-60_000+at*1000, point))
	}
	return p
}

func waitingSince(second job.Time) []job.WaitingStep {
	return []job.WaitingStep{{Name: "train", Since: endTime - 60_000 + second*1000, Resource: "CPUs", Node: 1}}
}

func TestTimeout_NamesAStalledPartBeforeAnyAdviceOnTime(t *testing.T) {
	const unconditional, conditional = "\n  Raise --time", "More time helps only if"
	for _, c := range []struct {
		name             string
		change           func(*job.Job)
		sentence, advice string
		onTime           string // how time is advised; "" if it is not
	}{
		{"a worker of the script is killed", func(j *job.Job) { j.Attempt.Postmortem.HasScriptMemoryKill = true },
			"a process of its script on n1 was killed for exceeding the memory limit of 100 MiB", "muster rerun 7 -- --mem=200M", ""},
		{"a step exceeds its own limit", func(j *job.Job) {
			afterStep(0, 50, false)(j)
			s := j.Attempt.Postmortem.Step
			s.State, s.First.Signal, s.First.MemoryMB = job.OutOfMemory, job.OOMSignal, 40
		}, "task 3 of step 0 on n1 exceeded the memory limit of 40 MiB", "--mem of that srun", ""},
		{"a server's step dies", afterStep(0, 50, false), "task 3 of step 0 on n1 wrote to a full disk", "wait -n", conditional},
		{"a task dies", func(j *job.Job) {
			afterStep(0, 50, false)(j)
			j.Attempt.Postmortem.Step.End = endTime
		}, "task 3 of step 0 on n1 wrote to a full disk", "--kill-on-bad-exit", ""},
		{"a task succeeds early", func(j *job.Job) {
			j.Attempt.Steps = []job.Step{step(0, 0, 60)}
			j.Attempt.Steps[0].EarlyExit = &job.EarlyExit{Task: 1, Seconds: 58}
		}, "task 1 of step 0 had exited with code 0, and other tasks ran on for 58s", "--wait", conditional},
		{"a server outlives its client", func(j *job.Job) {
			j.Attempt.Steps, j.Alloc.Profile = []job.Step{step(0, 0, 60), step(1, 1, 10)}, profile(10)
		}, "step 1 had completed, and step 0 ran on for 50s", "wait -n", conditional},
		{"a step never starts", func(j *job.Job) {
			j.Attempt.Steps, j.Attempt.WaitingSteps = []job.Step{step(0, 0, 60)}, waitingSince(1)
		}, "a step (train) had waited 59s for CPUs on n1, held by step 0", "--overlap", conditional},
		{"all processes wait", func(j *job.Job) { j.Alloc.Profile = profile(10) }, "It had been idle for at least", "--hang-timeout", conditional},

		{"it computes", func(j *job.Job) { j.Alloc.Profile = profile(60) }, "of 1 minute.\n", "", unconditional},
		{"steps run one after another", func(j *job.Job) { j.Attempt.Steps = []job.Step{step(0, 0, 10), step(1, 11, 60)} }, "of 1 minute.\n", "", unconditional},
		{"a longer step computes", func(j *job.Job) {
			j.Attempt.Steps, j.Alloc.Profile = []job.Step{step(0, 0, 60), step(1, 1, 10)}, profile(60)
		}, "of 1 minute.\n", "", unconditional},
		{"a later step computes after an ignored failure", func(j *job.Job) {
			afterStep(0, 50, false)(j)
			j.Attempt.Steps, j.Alloc.Profile = append(j.Attempt.Steps, step(1, 11, 60)), profile(60)
		}, "of 1 minute.\n", "", unconditional},
		{"a queue of steps advances", func(j *job.Job) {
			j.Attempt.Steps, j.Attempt.WaitingSteps = []job.Step{step(0, 0, 30), step(1, 30, 60)}, waitingSince(1)
		}, "of 1 minute.\n", "", unconditional},
		{"a step ends on its signal", func(j *job.Job) {
			afterStep(0, 20, false)(j)
			j.Request.Signal = job.Signal{Number: 15, Before: 30}
		}, "of 1 minute.\n", "", unconditional},
	} {
		text := Format(&api.WhyReply{Ended: Ended(endedJob(job.Timeout, c.change), &Reader{JobID: "7", MayReadOutput: true})})
		first := text[:strings.IndexByte(text, '\n')+1]
		advisesTime := strings.Contains(text, "--time,")
		if !strings.Contains(first, c.sentence) || !strings.Contains(text, c.advice) || !strings.Contains(text, c.onTime) || advisesTime != (c.onTime != "") {
			t.Errorf("%s: want %q, %q and %q, got\n%s", c.name, c.sentence, c.advice, c.onTime, text)
		}
	}
}

func TestMemoryKill_IsNamedWhateverEndsTheJob(t *testing.T) {
	for _, state := range []job.State{job.Timeout, job.Cancelled, job.Preempted, job.NodeFail} {
		j := endedJob(state, func(j *job.Job) {
			j.Attempt.Postmortem.HasScriptMemoryKill = true
			j.Attempt.Result.UserCancelled = state == job.Cancelled
		})
		if s := Ended(j, &Reader{}); !strings.Contains(s.Sentence, "killed for exceeding the memory limit") || !strings.Contains(strings.Join(s.NextSteps, ""), "--mem") {
			t.Errorf("%s: got %+v", state, s)
		}
	}
}

func TestTrouble_NamesKillsAndWaitingStepsOfARunningJob(t *testing.T) {
	j := endedJob(job.Running, func(j *job.Job) {
		j.Attempt.Phase = job.PhaseRunning
		j.Attempt.Steps = []job.Step{{State: job.Running, Start: endTime - 60_000, Nodes: []job.NodeID{1}}}
		j.Attempt.WaitingSteps = waitingSince(30)
	})
	for cause, kills := range map[string][]MemoryKill{"waiting_step": nil, "out_of_memory": {{job.BatchStep, "n1"}}} {
		s := Trouble(&Unfinished{Job: j, MemoryKills: kills, Now: endTime}, &Reader{JobID: "7"})
		if text := s.Sentence + strings.Join(s.Evidence, ""); s.Cause != cause || !strings.Contains(text, "has waited 30s for CPUs on n1, held by step 0") {
			t.Errorf("want %s, got %+v", cause, s)
		}
	}
}

func TestTrappedWarning_SaysThatTheScriptLeftItsStep(t *testing.T) {
	j := endedJob(job.Timeout, func(j *job.Job) {
		j.Request.Recovery.CheckpointSignal = job.Signal{Number: 10, Before: 20}
		j.Times.LimitEnd = endTime + 20_000
		j.Attempt.Delivery = job.DeliveryTrapped
		j.Attempt.Steps = []job.Step{step(0, 0, 60)}
	})
	text := Format(&api.WhyReply{Ended: Ended(j, &Reader{})})
	if !strings.Contains(text, "ended while step 0 still ran") || !strings.Contains(text, "until wait; do :; done") || strings.Contains(text, "foreground") || strings.Contains(text, "Submit it again") {
		t.Error(text)
	}
}

func TestPending_StatesEachReasonOnce(t *testing.T) {
	held, limit := api.WhyReason{Reason: job.ReasonJobHeldUser, Detail: "its user holds it"}, api.WhyReason{Reason: job.ReasonLicenses, Detail: "no license is free"}
	text := Format(&api.WhyReply{Job: "7", State: job.Pending, Reasons: []api.WhyReason{held, limit, limit}})
	if strings.Count(text, held.Detail) != 1 || strings.Count(text, limit.Detail) != 1 || !strings.Contains(text, "JobHeldUser") {
		t.Error(text)
	}
}

func TestIgnoredStep_AdviceCoversBackgroundSteps(t *testing.T) {
	s := Ended(endedJob(job.Completed, afterStep(0, 1, false)), &Reader{})
	if advice := strings.Join(s.NextSteps, "\n"); !strings.Contains(advice, "set -e") || !strings.Contains(advice, "wait -n") {
		t.Error(advice)
	}
}

func TestOutOfMemory_RerunsAllFailedTasksOfAnArray(t *testing.T) {
	j := endedJob(job.OutOfMemory, func(j *job.Job) { j.Array.JobID = 5 })
	if s := Ended(j, &Reader{JobID: "5_2", MayReadOutput: true, IsExample: true}); !strings.HasSuffix(s.NextSteps[0], "muster rerun 5 --failed -- --mem=200M") {
		t.Error(s.NextSteps)
	}
}
