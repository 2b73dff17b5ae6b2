package steps

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/internal/clock"
	"muster/job/failure"
	"muster/noded/shepherd"
)

// The rounded exit time of a task can precede the signal that has ended it.
func TestNoteEnd_TaskThatDiesOfSignalAtOnceIsStopped(t *testing.T) {
	for signal, want := range map[unix.Signal]bool{unix.SIGTERM: true, unix.SIGKILL: true, unix.SIGSEGV: false} {
		exit := &shepherd.Exit{Signal: uint32(signal), EndMS: clock.MonotonicMS() - 2}
		task := &task{step: &step{stoppedAt: time.Now(), killed: true}}
		task.noteEnd(&shepherd.Event{Exited: exit})
		if task.end.isStopped != want {
			t.Errorf("after %v: isStopped = %v, want %v", signal, task.end.isStopped, want)
		}
	}
}

// A rank that aborts an MPI program exits while srun's SIGKILL is on its way, and either may come first.
func TestDescribeEnd_TaskThatExitsAheadOfSIGKILLCountsAsKilled(t *testing.T) {
	for afterSIGTERM, want := range map[bool]failure.Exit{
		false: {Signal: uint8(unix.SIGKILL), IsStopped: true},
		true:  {Code: 6, IsStopped: true},
	} {
		task := &task{step: &step{}}
		if afterSIGTERM {
			task.step.markStopped(unix.SIGTERM)
		}
		task.step.markKilled()
		task.step.stoppedAt = task.step.stoppedAt.Add(-time.Second) // before the rounded exit time
		task.noteEnd(&shepherd.Event{Exited: &shepherd.Exit{Status: 6, EndMS: clock.MonotonicMS()}})
		task.end.exit = &api.TaskExit{Status: 6}
		if got := task.describeEnd().Exit; got != want {
			t.Errorf("afterSIGTERM = %v: got %+v, want %+v", afterSIGTERM, got, want)
		}
	}
}

// A frozen job is ended by killing its whole cgroup, not its steps.
func TestNoteSignal_TaskThatIsKilledWithItsJobHasNotFailed(t *testing.T) {
	r := &Runner{steps: newStepTable()}
	task := &task{step: &step{runner: r, grant: &api.Grant{Job: 1}}}
	r.steps.add(task.step)
	r.NoteSignal(task.step.attemptKey(), nil, unix.SIGKILL)
	task.noteEnd(&shepherd.Event{Exited: &shepherd.Exit{Signal: uint32(unix.SIGKILL), EndMS: clock.MonotonicMS() - 2}})
	if !task.end.isStopped || !task.end.isKilled {
		t.Errorf("got %+v, want a task that was stopped with SIGKILL", task.end)
	}
}
