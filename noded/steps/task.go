package steps

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/api/pb"
	"muster/job"
	"muster/job/failure"
	"muster/noded/host/cgroup"
	"muster/noded/shepherd"
)

// task is one task of a step on this node.
type task struct {
	step           *step
	key            shepherd.Key
	rank           uint32
	local          uint32 // index among the step's tasks on this node
	spec           *shepherd.Spec
	assigned       []*pb.AllocatedGres  // the result of devices
	events         chan *shepherd.Event // from the event loop; at most one of each kind
	startDelivered bool                 // the Started event was delivered; owned by the event loop
	excused        unix.Signal          // see Runner.Excuse; owned by the event loop
	loopPID        int                  // PID once started; owned by the event loop
	pid            int                  // PID once started; owned by the task's goroutine
	sharedPID      atomic.Int32         // PID for all other goroutines
	ready          chan struct{}        // closed once the task has opened its pipes, or never will
	in             *input               // nil if stdin is not relayed from srun
	out, err       *output              // nil if redirected to a file
	terminal       bool                 // has a terminal, so stdout and stderr both go to out
	inMu           sync.Mutex           // guards in
	relays         sync.WaitGroup
	peakMu         sync.Mutex // guards peak
	peak           job.Usage  // peak samples
	memoryPeak     cgroup.MemoryPeak
	cgroup         *cgroup.StepGroup // its own or the step's; nil without cgroups
	end            taskEnd
}

// pipePath returns the path of one of the task's pipes.
func (t *task) pipePath(kind string) string {
	return filepath.Join(t.step.dir, kind+strconv.FormatUint(uint64(t.rank), 10))
}

// openPipes creates the task's pipes. The user owns the pipes but not their directory, and so
// cannot replace them.
func (t *task) openPipes() error {
	s := t.step.start
	t.terminal = s.Terminal && t.rank == 0
	var err error
	if (s.Stdin == "" || t.terminal) && t.receivesStdin() {
		t.in, err = t.openInput()
	}
	if err == nil && (t.terminal || s.Stdout == "") {
		t.out, err = t.openOutput("out")
	}
	relaysStderr := !t.terminal && s.Stderr == "" && (s.Stdout == "" || s.RelayStderr)
	if err == nil && relaysStderr {
		t.err, err = t.openOutput("err")
	}
	return err
}

// createFIFO creates a named pipe that the task's user can open.
func (t *task) createFIFO(name string) error {
	if err := unix.Mkfifo(name, 0o600); err != nil {
		if t.step.resumed && err == unix.EEXIST {
			return nil
		}
		return fmt.Errorf("create pipe %s: %w", name, err)
	}
	return t.step.chownToUser(name)
}

// growPipe asks for a pipe to hold size bytes. The kernel may refuse, which only costs speed.
func growPipe(pipe *os.File, size int) {
	if c, err := pipe.SyscallConn(); err == nil {
		c.Control(func(fd uintptr) { unix.FcntlInt(fd, unix.F_SETPIPE_SZ, size) })
	}
}

// receivesStdin reports whether srun's stdin is directed to this task.
func (t *task) receivesStdin() bool {
	feed := t.step.start.StdinRank
	return feed == api.StdinAll || feed >= 0 && uint32(feed) == t.rank
}

// isInputOpen reports whether input can still be delivered to the task.
func (t *task) isInputOpen() bool {
	t.inMu.Lock()
	defer t.inMu.Unlock()
	return t.in != nil
}

// writeInput delivers data, which starts at stream offset from, to the task. nil data means EOF.
// If the task no longer reads, its input is closed.
func (t *task) writeInput(ctx context.Context, data []byte, from uint64) {
	if data == nil && t.terminal {
		data = []byte{4} // Ctrl-D, the terminal's EOF
	}
	t.inMu.Lock()
	in := t.in
	var err error
	if in != nil && data != nil {
		err = in.init()
	}
	t.inMu.Unlock()
	if in == nil {
		return
	}
	if err == nil {
		err = in.deliver(data, from)
	}
	if (data == nil || err != nil) && ctx.Err() == nil {
		t.closeInput()
		t.step.runner.host.Post(ctx, func() { t.step.runner.host.Shepherd().CloseStdin(t.key) })
	}
}

func (t *task) closeInput() {
	t.inMu.Lock()
	defer t.inMu.Unlock()
	if t.in != nil {
		t.in.close()
		t.in = nil
	}
}

// run handles the task's events until it has ended.
func (t *task) run(ctx context.Context) {
	markReady := sync.OnceFunc(func() { close(t.ready) })
	defer markReady()
	for {
		select {
		case e := <-t.events:
			switch {
			case e.Started != nil:
				t.handleStarted(ctx, e.Started.PID)
				markReady()
			case e.Failed != nil:
				t.handleFailure(ctx, e.Failed)
				return
			case e.Exited != nil:
				t.handleExit(ctx, e.Exited)
				return
			}
		case <-ctx.Done():
			return // noded is stopping
		}
	}
}

// handleStarted reports the task's start and begins relaying its output, which had no writer until
// now.
func (t *task) handleStarted(ctx context.Context, pid int) {
	if t.pid != 0 {
		return
	}
	t.pid = pid
	t.sharedPID.Store(int32(pid))
	t.step.sendLazily(&api.StepEvent{Started: &api.TaskStarted{Task: t.rank, PID: int32(pid)}})
	t.startRelays(ctx)
	t.inMu.Lock()
	defer t.inMu.Unlock()
	if t.in != nil {
		t.in.closeReader()
	}
}

func (t *task) startRelays(ctx context.Context) {
	for _, o := range []*output{t.out, t.err} {
		if o != nil {
			t.relays.Go(func() { t.step.guard(ctx, o.relay) })
		}
	}
}

// handleFailure reports a task that never ran, after relaying any error message that the shepherd
// wrote to its pipe.
func (t *task) handleFailure(ctx context.Context, f *shepherd.Failure) {
	reachedShepherd := t.step.setupErr == nil // otherwise the pipes have no writer and never reach EOF
	if t.pid == 0 && reachedShepherd {
		t.startRelays(ctx)
	}
	t.expire() // muster-pmix may hold the task's stderr open
	t.relays.Wait()
	exit := &api.TaskExit{Task: t.rank, Status: f.Errno}
	switch f.Fault {
	case shepherd.FaultExec:
	case shepherd.FaultAborted: // killed before it started
		exit.Status = 0
		exit.Signal = uint8(unix.SIGKILL)
	case shepherd.FaultOutput:
		t.step.send(&api.StepEvent{Output: &api.Output{Task: t.rank, Stderr: true, Data: []byte("slurmstepd: error: " + f.Text + "\n")}})
		exit.Status = 1
	default:
		exit.Status = 1
		exit.Failure = f.Text
	}
	t.end.exit = exit
	t.end.finding = launchFinding(f)
	if !reachedShepherd { // the task's program is not to blame
		t.end.finding = errorFinding(failure.LaunchFailed, t.step.setupErr)
	}
	if t.end.at.IsZero() { // the event did not come from the shepherd
		t.end.at = time.Now()
		t.end.isStopped = f.Fault == shepherd.FaultAborted
	}
	t.step.reportExit(ctx, exit)
}

func (t *task) handleExit(ctx context.Context, e *shepherd.Exit) {
	if t.pid == 0 {
		t.handleStarted(ctx, e.PID)
	}
	t.closeInput()
	t.runEpilogs(ctx)
	exit := &api.TaskExit{Task: t.rank, Status: e.Status, Signal: uint8(e.Signal)}
	t.peakMu.Lock()
	exit.Usage = t.peak
	t.peakMu.Unlock()
	exit.Usage.GPU, _ = t.step.runner.cfg.GPUUsage(t.key, t.assigned)
	exit.Usage.UserUS = e.UserUS
	exit.Usage.SystemUS = e.SystemUS
	exit.Usage.ReadKB = e.ReadKB
	exit.Usage.WrittenKB = e.WrittenKB
	exit.Usage.MaxRSSKB = t.memoryPeak.ObserveExit(t.memory(nil), e.MaxRSSKB, len(t.step.tasks))
	t.end.exit = exit
	t.end.outputFrom = e.OutputFrom
	t.end.wrapperError = e.WrapperError
	t.step.reportExit(ctx, exit)
}

// expire limits the wait for output pipes that leftover processes hold open.
func (t *task) expire() {
	t.out.expire()
	t.err.expire()
}

// close closes noded's ends of the task's pipes.
func (t *task) close() {
	t.closeInput()
	t.out.closePipe()
	t.err.closePipe()
}
