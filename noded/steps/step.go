package steps

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"muster/api"
	"muster/internal/owneddir"
	"muster/job"
	"muster/noded/hook"
	"muster/noded/host/cgroup"
	"muster/noded/shepherd"
)

// drainTimeout is how long a step waits, after its tasks have exited, for output pipes that
// leftover processes hold open.
const drainTimeout = 2 * time.Second

// step is the part of a job step that runs on this node.
type step struct {
	runner            *Runner
	grant             *api.Grant
	grantErr          error          // why the grant may no longer launch tasks; see verifyGrant
	nodeIndex         uint32         // index of this node in the grant
	nodeGrant         *api.GrantNode // this node's entry in the grant
	start             *api.StepStart
	startBytes        int                // approximate size of start in memory
	shared            *shepherd.StepData // environment and arguments of all tasks
	tempDirEntry      string             // the TMPDIR entry of the environment
	job               *Job
	cgroup            *cgroup.StepGroup // the step's cgroup; nil without cgroups
	oomKilled         atomic.Bool       // a task was killed for exceeding the memory limit
	exits             exitTally
	killsLeftovers    atomic.Bool // processes that the tasks left behind have been sent SIGKILL
	dir               string
	tasks             []*task
	bindings          []binding          // by local task index
	mpi               mpiServer          // nil unless this is an MPI step
	x11               *x11Relay          // nil unless the tasks get a display
	peer              string             // address of srun's host
	killed            bool               // also kill tasks that are still starting; owned by the event loop
	isKillDeferred    bool               // a kill waits for Host.AfterReconcile; owned by the event loop
	killedAtOnce      bool               // no gentler signal came first; owned by the event loop
	stoppedAt         time.Time          // when the tasks were first told to end; owned by the event loop
	failure           *job.Failure       // the first among the tasks, once they have ended
	hooks             *hook.Group        // nil until the first task has been prepared
	setupErr          error              // why the helpers or hooks could not be set up
	abortTeardown     context.CancelFunc // set while the hooks are torn down; owned by the event loop
	notices           chan string        // messages for srun to print
	cancelLineWritten atomic.Bool        // the cancellation message has been written
	viewers           viewers
	events            *eventQueue   // events for srun
	watchOnce         sync.Once     // starts watchSrun
	prepared          atomic.Bool   // tasks and cgroup are complete, so other goroutines may read them
	tasksReady        chan struct{} // closed when prepared is set
	ended             atomic.Bool   // finished, although srun may still lack the last events
	done              chan struct{} // closed when the step has ended here or noded stops
	resumed           bool          // the tasks were started by a previous noded process
	resumedRunning    bool          // and not all had exited; otherwise their helpers may be gone too
	input             *inputQueue
	reservedTasks     int64         // acquired from Runner.taskQuota
	reservedBytes     int64         // acquired from Runner.memoryQuota
	inputConsumed     atomic.Uint64 // input bytes that all tasks have consumed

	lastAnnouncement atomic.Pointer[chan struct{}] // the result of the latest announce, or nil
	wait             atomic.Pointer[api.StepWait]  // the latest from srun, or nil
	abortedBy        atomic.Pointer[api.PMIClient] // the first process on this node to abort the MPI program, or nil
}

// send sends an event to srun and to attached viewers. It reports whether srun was connected.
func (st *step) send(e *api.StepEvent) bool { return st.sendOutput(nil, e) }

// sendLazily is like send for an event that may wait for the next one.
func (st *step) sendLazily(e *api.StepEvent) {
	e.Node = st.nodeIndex
	st.viewers.broadcast(e)
	st.events.sendLazily(e)
}

// sendOutput is like send for a chunk of the output stream o, which may be nil.
func (st *step) sendOutput(o *output, e *api.StepEvent) bool {
	e.Node = st.nodeIndex
	st.viewers.broadcast(e)
	return st.events.sendOutput(o, e)
}

// run runs the tasks until all have exited and their output has been queued. If noded stops first,
// the tasks are left running.
func (st *step) run(daemonCtx context.Context) {
	r := st.runner
	ctx, cancel := context.WithCancel(daemonCtx)
	var notices sync.WaitGroup
	defer notices.Wait()
	defer cancel()
	defer st.input.close()
	notices.Go(func() { st.guard(daemonCtx, func() { st.forwardNotices(ctx) }) })
	err := st.prepare(daemonCtx)
	if daemonCtx.Err() != nil { // srun will ask the next noded process
		st.close()
		return
	}
	if err != nil {
		if st.mpi != nil {
			st.mpi.stop()
		}
		st.x11.stop()
		st.close()
		if st.hooks.HasHooks() { // they may have started processes
			st.killLeftovers(daemonCtx)
		} else if st.cgroup != nil {
			st.cgroup.Remove()
		}
		st.removeFiles()
		st.send(&api.StepEvent{Lost: err.Error(), Failure: st.setupFailure(err)})
		r.host.Post(daemonCtx, func() { r.host.LaunchFailed(st.job.Launch) })
		return
	}
	st.prepared.Store(true)
	close(st.tasksReady)
	switch {
	case st.resumed:
		st.resumeMPI()
		st.takeOver(daemonCtx)
	case st.setupErr != nil:
		st.failTasks()
	default:
		r.host.Post(daemonCtx, func() { st.guard(daemonCtx, st.launchTasks) })
	}
	go st.guard(daemonCtx, func() { st.feedInput(ctx) })
	if st.start.OOMKillStep && st.cgroup != nil {
		go st.guard(daemonCtx, func() { st.killOnOOM(ctx) })
	}
	st.awaitTasks(daemonCtx)
	if daemonCtx.Err() != nil {
		st.close()
		return
	}
	st.writeOOMMessage()
	if st.mpi != nil {
		st.mpi.stop()
	}
	st.x11.stop()
	if st.servesSSH() {
		st.leaveProcessesToJob()
	} else {
		st.killLeftovers(daemonCtx)
	}
	st.drain()
	st.failure = st.findFirstFailure(daemonCtx, st.tasks)
	st.publishFailure(daemonCtx, st.failure)
	r.host.Post(daemonCtx, func() { r.host.TasksEnded(daemonCtx, st.attemptKey()) })
}

// launchTasks sends the tasks to the shepherd. It runs on the event loop.
func (st *step) launchTasks() {
	r := st.runner
	_, err := r.host.Job(st.attemptKey(), st.grant.UID)
	if r.killed[st.attemptKey()][uint32(st.grant.Step)] {
		st.markKilled()
	}
	for _, t := range st.tasks {
		if err != nil || st.killed { // the job or step is ending, and nothing would abort a launch that hangs
			t.events <- &shepherd.Event{Failed: &shepherd.Failure{Key: t.key, Fault: shepherd.FaultAborted}}
			continue
		}
		r.tasks[t.key] = t
		r.host.Shepherd().Launch(t.spec)
	}
}

// cleanUp removes the files and exit records of a finished step once srun has acknowledged all its
// events, or will not return. Until then, a restarted noded can still report how the step ended.
func (st *step) cleanUp(daemonCtx context.Context) {
	st.close()
	defer context.AfterFunc(daemonCtx, st.events.close)()
	st.events.waitUntilAcked()
	if daemonCtx.Err() != nil {
		return
	}
	st.removeFiles()
	keys := make([]shepherd.Key, len(st.tasks))
	for i, t := range st.tasks {
		t.out.closeSpool()
		t.err.closeSpool()
		keys[i] = t.key
	}
	st.runner.host.Post(daemonCtx, func() { st.runner.host.Shepherd().Ack(keys...) })
}

// createDir creates the step's directory. Only a resumed step may find it in place.
func (st *step) createDir() error {
	if _, err := os.Lstat(st.dir); err == nil && !st.resumed {
		return os.ErrExist
	}
	return owneddir.Ensure(st.dir)
}

// removeFiles removes the step's directory with its pipes and spool files.
func (st *step) removeFiles() {
	if err := owneddir.Remove(st.dir); err != nil {
		st.runner.cfg.Log.Warn("failed to remove step directory", "job", st.grant.Job, "step", st.grant.Step, "err", err)
	}
}

// createUserDir creates a directory owned by the step's user.
func (st *step) createUserDir(name string) error {
	if err := owneddir.CreateFor(name, st.job.Launch.Uid, st.job.Launch.Gid); err != nil {
		return fmt.Errorf("create directory for step %d.%d: %w", st.grant.Job, st.grant.Step, err)
	}
	return nil
}

// chownToUser makes the step's user the owner of a file in the step's directory.
func (st *step) chownToUser(name string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	return os.Chown(name, int(st.job.Launch.Uid), int(st.job.Launch.Gid))
}

// close closes noded's ends of the tasks' pipes.
func (st *step) close() {
	for _, t := range st.tasks {
		t.close()
	}
}

// attemptKey returns the shepherd key of the attempt that the step belongs to.
func (st *step) attemptKey() shepherd.Key { return st.taskKey(0).AttemptKey() }

// taskKey returns the shepherd key of the task with the given rank.
func (st *step) taskKey(rank uint32) shepherd.Key {
	return shepherd.Key{Job: uint32(st.grant.Job), Attempt: st.grant.Attempt, Step: uint64(st.grant.Step) + 1, Task: rank}
}

// forwardNotices sends notices to srun until ctx is canceled.
func (st *step) forwardNotices(ctx context.Context) {
	for {
		select {
		case text := <-st.notices:
			st.send(&api.StepEvent{Notice: text})
		case <-ctx.Done():
			return
		}
	}
}

// prepare creates the step's directory, cgroup and pipes, builds each task's launch
// specification, and sets up the hooks.
func (st *step) prepare(ctx context.Context) error {
	k := st.taskKey(0)
	st.dir = st.runner.stepDir(k)
	if st.start.Resume != nil && !st.resumed && st.wasPrepared() {
		if err := st.discardPreparation(ctx); err != nil {
			return fmt.Errorf("clean up the interrupted launch of step %s: %w", k, err)
		}
	}
	if err := st.createDir(); err != nil {
		return fmt.Errorf("create directory for step %s: %w", k, err)
	}
	st.recordGrant()
	if err := errors.Join(st.buildSharedData(), st.bindTasks(), st.createCgroup()); err != nil {
		return err
	}
	for local, rank := range st.nodeGrant.Tasks {
		k.Task = rank
		t := &task{step: st, key: k, rank: rank, local: uint32(local), events: make(chan *shepherd.Event, 4), ready: make(chan struct{})}
		t.assigned = t.devices()
		st.tasks = append(st.tasks, t)
		if err := t.openPipes(); err != nil {
			return fmt.Errorf("create pipes for task %d: %w", rank, err)
		}
		if err := t.buildSpec(); err != nil {
			return err
		}
		if local == 0 {
			if st.setupErr != nil { // a helper failed to start, possibly because of the node
				st.runner.host.Post(ctx, func() { st.runner.host.LaunchFailed(st.job.Launch) })
			}
			st.setUpHooks(ctx, t.spec)
		}
		t.wrapCommand()
		if err := t.reserveSpec(); err != nil {
			return err
		}
	}
	return nil
}

// drain waits for the tasks' remaining output.
func (st *step) drain() {
	for _, t := range st.tasks {
		t.expire()
	}
	for _, t := range st.tasks {
		t.relays.Wait()
	}
}
