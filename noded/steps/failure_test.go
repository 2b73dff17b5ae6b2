package steps

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/internal/clock"
	"muster/job"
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

// A rank that aborts an MPI program is killed with the others, or crashes.
func TestNewFailure_BlamesTheTaskThatAborted(t *testing.T) {
	st := &step{runner: &Runner{cfg: Config{LeaderNow: time.Now}}, start: &api.StepStart{TaskOffset: 2}, grant: &api.Grant{}, nodeGrant: &api.GrantNode{}}
	st.abortedBy.Store(&api.PMIClient{Rank: 3})
	for rank, want := range []bool{false, true} {
		task := &task{step: st, rank: uint32(rank), end: taskEnd{isStopped: true, exit: &api.TaskExit{Signal: uint8(unix.SIGSEGV)}}}
		if f := task.newFailure(job.Finding{}); (f != nil) != want || want && (!f.Finding.IsAbort || f.IsStopped || f.Task != 3) {
			t.Errorf("rank %d: got %+v", rank, f)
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
	if !task.end.isStopped {
		t.Errorf("got %+v, want a task that was stopped", task.end)
	}
}
