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
	for killed, want := range map[bool]failure.Exit{
		true:  {Signal: uint8(unix.SIGKILL), IsStopped: true},
		false: {Code: 6, IsStopped: true},
	} {
		task := &task{step: &step{stoppedAt: time.Now().Add(-time.Second), killed: killed}}
		task.noteEnd(&shepherd.Event{Exited: &shepherd.Exit{Status: 6, EndMS: clock.MonotonicMS()}})
		task.end.exit = &api.TaskExit{Status: 6}
		if got := task.describeEnd().Exit; got != want {
			t.Errorf("killed = %v: got %+v, want %+v", killed, got, want)
		}
	}
}
