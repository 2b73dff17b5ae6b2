package steps

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/job"
	"muster/noded/shepherd"
)

// task is one task of a step on this node.
type task struct {
	step     *step
	key      shepherd.Key
	rank     uint32
	local    uint32 // number on this node
	spec     *shepherd.Spec
	events   chan *shepherd.Event // from the loop, at most one of each kind
	told     bool                 // started is among them; the loop's
	process  int                  // its number, once it has started; the loop's
	pid      int
	first    atomic.Int32  // the same for other goroutines
	ready    chan struct{} // closed when the task has its ends of the pipes, or never will
	in       *input        // nil if it has a file instead
	out, err *output       // as well
	terminal bool          // between it and its pipes; what it writes is all in out then
	writing  sync.Mutex    // of in
	reading  sync.WaitGroup
	sampling sync.Mutex // of most
	most     job.Usage  // highest samples of what it has in memory
}

// pieceBytes is the longest piece of output in one message.
const pieceBytes = 32 << 10

// pipe is the name of a pipe of the task.
func (t *task) pipe(kind string) string {
	return filepath.Join(t.step.dir, kind+strconv.FormatUint(uint64(t.rank), 10))
}

// open makes the task's pipes. They belong to its user; the directory does not, so the
// names stay what they are.
func (t *task) open() error {
	s := t.step.start
	t.terminal = s.Terminal && t.rank == 0
	var failed error
	if (s.Stdin == "" || t.terminal) && t.wanted() {
		t.in, failed = t.openInput()
	}
	if failed == nil && (t.terminal || s.Stdout == "") {
		t.out, failed = t.openOutput("out")
	}
	if failed == nil && !t.terminal && (s.Stdout == "" || s.RelayStderr) && s.Stderr == "" {
		t.err, failed = t.openOutput("err")
	}
	return failed
}

// fifo makes a pipe that the task's user may open.
func (t *task) fifo(name string) error {
	if err := unix.Mkfifo(name, 0o600); err != nil {
		if t.step.again && err == unix.EEXIST {
			return nil
		}
		return fmt.Errorf("make pipe %s: %w", name, err)
	}
	if os.Geteuid() != 0 {
		return nil
	}
	return os.Chown(name, int(t.step.job.Launch.Uid), int(t.step.job.Launch.Gid))
}

// wanted tells whether the task gets srun's input.
func (t *task) wanted() bool {
	feed := t.step.start.Feed
	return feed == api.FeedAll || feed >= 0 && uint32(feed) == t.rank
}

// wantsInput tells whether input still reaches the task.
func (t *task) wantsInput() bool {
	t.writing.Lock()
	defer t.writing.Unlock()
	return t.in != nil
}

// write gives input to the task, of which from bytes came before; nil is its end. A task
// that does not read any more gets no more.
func (t *task) write(ctx context.Context, data []byte, from uint64) {
	if data == nil && t.terminal {
		data = []byte{4} // end of file, as typed
	}
	t.writing.Lock()
	in := t.in
	var err error
	if in != nil && data != nil {
		err = in.begin()
	}
	t.writing.Unlock()
	if in == nil {
		return
	}
	if err == nil {
		err = in.give(data, from)
	}
	if (data == nil || err != nil) && ctx.Err() == nil {
		t.closeInput()
		t.step.runner.node.Do(ctx, func() { t.step.runner.node.Shepherd().EndInput(t.key) })
	}
}

func (t *task) closeInput() {
	t.writing.Lock()
	defer t.writing.Unlock()
	if t.in != nil {
		t.in.close()
		t.in = nil
	}
}

// live follows the task until it has ended.
func (t *task) live(ctx context.Context) {
	begun := sync.OnceFunc(func() { close(t.ready) })
	defer begun()
	for {
		select {
		case e := <-t.events:
			switch {
			case e.Started != nil:
				t.begun(e.Started.PID)
				begun()
			case e.Failed != nil:
				t.failed(e.Failed)
				return
			case e.Exited != nil:
				t.exited(ctx, e.Exited)
				return
			}
		case <-ctx.Done():
			return // the daemon ends
		}
	}
}

// begun starts reading what the task writes. Until now nobody had the other end.
func (t *task) begun(pid int) {
	if t.pid != 0 {
		return
	}
	t.pid = pid
	t.first.Store(int32(pid))
	t.step.sendLater(&api.StepEvent{Started: &api.TaskStarted{Task: t.rank, PID: int32(pid)}})
	t.read()
	t.writing.Lock()
	defer t.writing.Unlock()
	if t.in != nil {
		t.in.begun()
	}
}

func (t *task) read() {
	for _, o := range []*output{t.out, t.err} {
		if o != nil {
			t.reading.Go(o.relay)
		}
	}
}

// failed reports a task that never ran. What the shepherd wrote for its user is
// in its pipe.
func (t *task) failed(f *shepherd.Failure) {
	if t.pid == 0 {
		t.read()
	}
	t.expire() // muster-pmix may hold its error output open
	t.reading.Wait()
	exit := &api.TaskExit{Task: t.rank, Status: f.Errno}
	switch f.Fault {
	case shepherd.FaultExec:
	case shepherd.FaultCalledOff: // killed before it began
		exit.Status = 0
		exit.Signal = uint8(unix.SIGKILL)
	case shepherd.FaultOutput:
		t.step.send(&api.StepEvent{Output: &api.Output{Task: t.rank, Error: true, Data: []byte("slurmstepd: error: " + f.Text + "\n")}})
		exit.Status = 1
	default:
		exit.Status = 1
		exit.Failure = f.Text
	}
	t.step.sendLater(&api.StepEvent{Exit: exit})
}

func (t *task) exited(ctx context.Context, e *shepherd.Exit) {
	if t.pid == 0 {
		t.begun(e.PID)
	}
	t.closeInput()
	t.epilogs(ctx)
	exit := &api.TaskExit{Task: t.rank, Status: e.Status, Signal: uint8(e.Signal)}
	// A shell says so of what it ran.
	killed := e.Signal == uint32(unix.SIGKILL) || e.Status == 128+uint32(unix.SIGKILL)
	if killed && t.step.memoryKills() > t.step.killsBefore {
		exit.Status = 0
		exit.Signal = outOfMemory
		t.step.lacked.Store(true)
	}
	t.sampling.Lock()
	exit.Usage = t.most
	t.sampling.Unlock()
	exit.Usage.UserUS = e.UserUS
	exit.Usage.SystemUS = e.SystemUS
	exit.Usage.ReadKB = e.ReadKB
	exit.Usage.WrittenKB = e.WrittenKB
	exit.Usage.MaxRSSKB = max(exit.Usage.MaxRSSKB, e.MaxRSSKB)
	t.step.sendLater(&api.StepEvent{Exit: exit})
}

// expire limits the wait for output that processes left behind hold open.
func (t *task) expire() {
	t.out.expire()
	t.err.expire()
}

// close closes all that is open.
func (t *task) close() {
	t.closeInput()
	t.out.stop()
	t.err.stop()
}
