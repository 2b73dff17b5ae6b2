package why

import (
	"strings"
	"testing"

	"muster/api"
	"muster/job"
)

const endTime = job.Time(1_700_000_000_000)

func endedJob(state job.State, change func(*job.Job)) *job.Job {
	j := &job.Job{
		ID: 7, State: state, Owner: &job.Owner{UID: 1000, User: "anna"}, Request: &job.Request{}, Attempt: job.Attempt{Postmortem: &job.Postmortem{}},
		Alloc: &job.Allocation{BatchNode: 1, Nodes: []job.Share{{Node: 1, Name: "n1", MemoryMB: 100}}},
		Times: job.Times{Start: endTime - 60_000, End: endTime, LimitEnd: endTime, Limit: 1},
	}
	if change != nil {
		change(j)
	}
	return j
}

// afterStep makes the script exit with a code, the given number of seconds after a step has failed with code 1.
func afterStep(code uint32, seconds job.Time, isFollowed bool) func(*job.Job) {
	return func(j *job.Job) {
		end := endTime - seconds*1000
		first := &job.Failure{Task: 3, Node: "n1", At: end, ExitCode: 1, Finding: job.Finding{Signature: "disk_full", Line: "secret", Excerpt: []string{"secret"}}}
		j.Attempt.Result.ExitCode = code
		j.Attempt.Postmortem.Step = &job.FailedStep{State: job.Failed, End: end, Status: 1, IsFollowed: isFollowed, First: first}
	}
}

// afterTwoSteps makes the script exit at once when a second step has failed, the given number of seconds after the first.
func afterTwoSteps(seconds job.Time, signature string) func(*job.Job) {
	return func(j *job.Job) {
		afterStep(1, seconds, false)(j)
		first := &job.Failure{Node: "n1", At: endTime, ExitCode: 1, Finding: job.Finding{Signature: signature}}
		j.Attempt.Postmortem.Origin = j.Attempt.Postmortem.Step
		j.Attempt.Postmortem.Step = &job.FailedStep{ID: 1, State: job.Failed, End: endTime, Status: 1, First: first}
	}
}

func TestEnded(t *testing.T) {
	const fullDisk = "task 3 of step 0 on n1 wrote to a full disk."
	for _, c := range []struct {
		state       job.State
		change      func(*job.Job)
		cause, want string
	}{
		{job.Completed, nil, "completed", "completed."},
		{job.Cancelled, func(j *job.Job) {
			j.Attempt.Result.UserCancelled = true
			j.RetiredAt = endTime
			j.RetiredFor = "had an old revision"
		}, "retired", "was retired by its service, because it had an old revision."},
		{job.Cancelled, func(j *job.Job) {
			j.Request.Interactive = true
			j.Attempt.Result.UserCancelled = true
			j.Detail = "host l1 has rebooted"
		}, "canceled", "was canceled by the controller, because host l1 has rebooted."},
		{job.Failed, afterStep(1, 0, false), "disk_full", "failed: " + fullDisk},
		{job.Failed, afterStep(1, 600, false), "disk_full", "failed, probably because " + fullDisk},
		{job.Failed, afterStep(9, 1, false), "disk_full", "failed, probably because " + fullDisk},
		{job.Failed, afterStep(9, 600, false), "unknown", "failed: its script on n1 exited with code 9."},
		{job.Failed, afterStep(1, 1, true), "disk_full", "failed, probably because " + fullDisk},
		{job.Failed, afterStep(1, 600, true), "unknown", "failed: its script on n1 exited with code 1."},
		{job.Failed, afterTwoSteps(5, "python_exception"), "disk_full", "failed, probably because " + fullDisk},
		{job.Failed, afterTwoSteps(600, "missing_file"), "disk_full", "failed, probably because " + fullDisk},
		{job.Failed, afterTwoSteps(600, "python_exception"), "python_exception", "failed: task 0 of step 1 on n1 raised a Python exception."},
		{job.Failed, func(j *job.Job) {
			afterStep(1, 0, false)(j)
			j.Attempt.Postmortem.Step.LostNode = "n2"
		}, "node_failure", "failed: step 0 was ended by the failure of n2."},
		{job.Failed, func(j *job.Job) {
			j.Request.Signal = job.Signal{Number: 15, Before: 30}
			j.Times.LimitEnd = endTime + 29_000
			j.Attempt.Result.ExitCode = 1
		}, "time_limit_signal", "failed, probably because --signal sent it SIGTERM before its time limit: its script on n1 exited with code 1."},
		{job.OutOfMemory, nil, "out_of_memory", "ran out of memory: its script on n1 exceeded the memory limit of 100 MiB for that node."},
		{job.Timeout, nil, "time_limit", "reached its time limit of 1 minute."},
		{job.Timeout, afterStep(0, 30, false), "time_limit", "reached its time limit of 1 minute, but before that " + fullDisk},
		{job.Timeout, func(j *job.Job) {
			j.Alloc.Reservation = "class"
			j.Alloc.ReservationEnd = endTime
		}, "reservation_ended", "was stopped at the end of reservation class."},
		{job.Cancelled, func(j *job.Job) {
			j.Attempt.Result = job.Result{UserCancelled: true, CancelledByUser: "root"}
		}, "canceled", "was canceled by root."},
		{job.Cancelled, func(j *job.Job) {
			j.Attempt.Result = job.Result{UserCancelled: true, SystemComment: "PrologSlurmctld failed"}
			j.Attempt.Ending.Cause = job.CauseControllerProlog
		}, "prolog_failed", "could not start: PrologSlurmctld failed."},
		{job.Cancelled, func(j *job.Job) {
			j.Alloc = nil
			j.Reason = job.ReasonDependencyNeverSatisfied
		}, "dependency", "was canceled, because its dependency can never be satisfied."},
		{job.Preempted, func(j *job.Job) {
			j.Preemption = &job.Preemption{Cause: job.PreemptedToReclaim}
		}, "preempted", "was preempted for another job, which reclaimed borrowed resources."},
		{job.NodeFail, func(j *job.Job) { // what the program printed is then an effect
			afterStep(1, 0, false)(j)
			j.Attempt.Postmortem.Interruption = &job.Interruption{Cause: job.CauseHealthCheck, Node: "n1", Evidence: "gpu0: Xid 79"}
		}, "node_failure", "was ended by the failure of n1: gpu0: Xid 79."},
		{job.Failed, func(j *job.Job) {
			j.Request.Signal.Number = 10
			j.Attempt.Result.Signal = 10
		}, "unhandled_signal", "failed: its script on n1 did not handle the SIGUSR1 that --signal requests."},
	} {
		j := endedJob(c.state, c.change)
		s := Ended(j, &Reader{JobID: "7"})
		if cause, title := CauseOf(j, false); s.Cause != c.cause || s.Sentence != "Job 7 "+c.want || cause != s.Cause || title != s.Title {
			t.Errorf("got %s (%s in a list): %s\nwant %s: Job 7 %s", s.Cause, cause, s.Sentence, c.cause, c.want)
		}
	}
}

func TestEnded_QuotesOutputOnlyToItsReaders(t *testing.T) {
	for _, mayRead := range []bool{true, false} {
		s := Ended(endedJob(job.Failed, afterStep(1, 0, false)), &Reader{MayReadOutput: mayRead})
		if text := Format(&api.WhyReply{Ended: s}); strings.Contains(text, "secret") != mayRead {
			t.Errorf("may read: %t, got\n%s", mayRead, text)
		}
	}
}

func TestEnded_MentionsThePrivateDirectoryOfAMissingFile(t *testing.T) {
	for path, want := range map[string]bool{"/tmp/data": true, "/home/a/tmp/data": false} {
		line := "FileNotFoundError: [Errno 2] No such file or directory: '" + path + "'"
		j := endedJob(job.Failed, nil)
		j.Attempt.Postmortem = &job.Postmortem{Script: &job.Failure{ExitCode: 1, Finding: job.Finding{Signature: "missing_file", Line: line}}}
		text := Format(&api.WhyReply{Ended: Ended(j, &Reader{MayReadOutput: true, PrivateDirs: []string{"/tmp"}})})
		if strings.Contains(text, "its own /tmp") != want {
			t.Errorf("for %s, got\n%s", path, text)
		}
	}
}

func TestEarlierUnsaved_DescribesTheDataDirectoryOfALostNode(t *testing.T) {
	old := &job.Job{Alloc: &job.Allocation{Unsaved: &job.UnsavedResults{Node: "n1", Dir: job.UnknownDataDir + "scratch/n1/3.0/scratch"}}}
	j := new(job.Job)
	j.Attempt.Number = 1
	if text := strings.Join(EarlierUnsaved(j, []*job.Job{old}), ""); !strings.Contains(text, "in scratch/n1/3.0/scratch below") {
		t.Errorf("got %q", text)
	}
}

func TestEnded_ShowsOutputFirst(t *testing.T) {
	const times = "  It ended as FAILED at 2023-11-14T22:13:20, after 1m0s on n1.\n"
	guess := job.Finding{Signature: "missing_file", IsLikely: true, Line: "rm: no lock", Excerpt: []string{"rm: no lock"}, Errors: 1}
	redirected := guess
	redirected.IsRedirected = true
	step := func(f job.Finding) *job.FailedStep {
		return &job.FailedStep{State: job.Failed, End: endTime, Status: 1, First: &job.Failure{Task: 1, Node: "n1", At: endTime, Signal: 11, Finding: f}}
	}
	for name, c := range map[string]struct {
		code   uint32
		script job.Finding
		step   *job.FailedStep
		want   string
	}{
		"a message is no verdict": {1, guess, nil, "its script on n1 exited with code 1.\n  | rm: no lock\n" + times + "What to do:\n  If it could not find a file: "},
		"errors are redirected": {1, redirected, nil, "its script on n1 exited with code 1.\n  | rm: no lock\n" +
			"  The script redirects errors to a file, which Muster does not read. Look for the cause there.\n" + times + "What to do:\n  Read its output"},
		"a shell's code for a signal":         {141, job.Finding{}, nil, "its script on n1 exited with code 141, as a shell does when a command is killed by SIGPIPE.\n"},
		"mpirun's code for a missing program": {132, job.Finding{Signature: "missing_command", IsLikely: true}, nil, "its script on n1 exited with code 132.\n"},
		"an abort outweighs the crash after it": {1, job.Finding{Excerpt: []string{"1: truncated"}, Context: []string{"no module"}},
			step(job.Finding{Signature: "mpi_abort", IsAbort: true, Excerpt: []string{"truncated"}}),
			"task 1 of step 0 on n1 aborted the MPI program.\n  | truncated\n  | [elsewhere in the job's output:]\n  | no module\n" + times},
		"another task has printed the error": {1, job.Finding{Excerpt: []string{"no grid"}, Errors: 1}, step(job.Finding{IsAbort: true, Excerpt: []string{"ready"}}),
			"task 1 of step 0 on n1 aborted the MPI program.\n  | no grid\n  | [from that task:]\n  | ready\n"},
	} {
		j := endedJob(job.Failed, nil)
		j.Attempt.Postmortem = &job.Postmortem{Step: c.step, Script: &job.Failure{Node: "n1", At: endTime, ExitCode: c.code, Finding: c.script}}
		if got := Format(&api.WhyReply{Ended: Ended(j, &Reader{JobID: "7", MayReadOutput: true})}); !strings.HasPrefix(got, "Job 7 failed: "+c.want) {
			t.Errorf("%s: got\n%s", name, got)
		}
	}
}

func TestDecisive_PrefersObservedCauseOfComponent(t *testing.T) {
	component := func(j *job.Job) { j.Het.Leader = 7 }
	for _, leader := range []job.State{job.Completed, job.Failed} {
		records := []*job.Job{endedJob(leader, component), endedJob(job.OutOfMemory, component)}
		if got := Decisive(records); got != records[1] {
			t.Errorf("with a %s leader: got the %s record", leader, got.State)
		}
	}
}

func TestEnded_GivesAStepForEachWayToLoseASnapshot(t *testing.T) {
	j := endedJob(job.Failed, func(j *job.Job) { j.Attempt.Ending.Cause = job.CauseSnapshot })
	advice := func() string { return strings.Join(Ended(j, &Reader{JobID: "7"}).NextSteps, "\n") + "\n" }
	for _, options := range []string{"", " -- --snapshot --chdir DIR", " -- --snapshot", " -- --no-snapshot"} {
		if !strings.Contains(advice(), ": muster rerun 7"+options+"\n") {
			t.Errorf("no rerun with %q in\n%s", options, advice())
		}
	}
	j.Request.Interactive = true
	if got := advice(); strings.Contains(got, "muster rerun") || !strings.Contains(got, "Run the command again") {
		t.Errorf("for a job of srun, got\n%s", got)
	}
}
