package steps

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/clock"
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
