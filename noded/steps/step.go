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
	"muster/internal/rmtree"
	"muster/noded/cgroup"
	"muster/noded/shepherd"
)

// tailWait is how long a step waits for output that processes left behind hold open when all
// tasks have ended.
const tailWait = 2 * time.Second

// step is the part of one step on this node.
type step struct {
	runner *Runner
	grant  *api.Grant
	number uint32 // of this node in the grant
	part   *api.GrantNode
	start  *api.StepStart
	job    *Job
	group  *cgroup.Part // its own within the box; nil without control groups
	// killsBefore is memoryKills before it began.
	killsBefore uint64
	lacked      atomic.Bool // a task of it was killed for memory
	leave       func()      // when nothing is started in the box any more
	dir         string
	tasks       []*task
	bindings    []binding   // by task
	mpi         mpiServer   // nil: no MPI program
	peer        string      // address of srun's host
	killed      bool        // the loop's: tasks that are still being started are killed, too
	notices     chan string // for srun to show
	endSaid     atomic.Bool // its output says why it ends
	viewers
	line  *line         // to srun
	ended atomic.Bool   // only the last word to srun may be missing
	over  chan struct{} // closed when the step has ended here, or the daemon ends
	again bool          // its tasks were started by the daemon before
	input *inputQueue
	taken atomic.Uint64 // bytes of input that all tasks have
}

// send gives an event to srun and to those who look. It tells whether srun was there.
func (st *step) send(e *api.StepEvent) bool { return st.sendOf(nil, e) }

// sendLater is send for an event that may wait for the next one.
func (st *step) sendLater(e *api.StepEvent) {
	e.Node = st.number
	st.show(e)
	st.line.sendLater(e)
}

// sendOf sends a piece of a task's output.
func (st *step) sendOf(o *output, e *api.StepEvent) bool {
	e.Node = st.number
	st.show(e)
	return st.line.sendOf(o, e)
}

// run runs the tasks until all have ended and all that they wrote is on its way. When
// the daemon ends it leaves them as they are.
func (st *step) run(daemon context.Context) {
	r := st.runner
	life, end := context.WithCancel(daemon)
	var telling sync.WaitGroup
	defer telling.Wait()
	defer end()
	defer st.input.close()
	telling.Go(func() { st.tell(life) })
	if err := st.prepare(); err != nil {
		if st.mpi != nil {
			st.mpi.end()
		}
		st.close()
		st.removeFiles()
		if st.group != nil {
			st.group.Remove()
		}
		st.send(&api.StepEvent{Lost: err.Error()})
		return
	}
	if st.again {
		st.resumeMPI()
	}
	r.node.Do(daemon, func() {
		if st.again {
			st.adopt()
			return
		}
		for _, t := range st.tasks {
			r.tasks[t.key] = t
			r.node.Shepherd().Launch(t.spec)
		}
	})
	go st.feed(life)
	var running sync.WaitGroup
	for _, t := range st.tasks {
		running.Go(func() { t.live(daemon) })
	}
	running.Wait()
	if daemon.Err() != nil {
		st.close()
		return
	}
	st.sayMemory()
	if st.mpi != nil {
		st.mpi.end()
	}
	st.sweep(daemon)
	st.drain()
	r.node.Do(daemon, func() { r.node.TasksEnded(daemon, st.keyOf(0).Attempted()) })
}

// forget drops what is left of a step that has ended, once its srun has all of it. Until then the next daemon can
// tell how it ended, if this one is killed.
func (st *step) forget(daemon context.Context) {
	st.close()
	late := time.AfterFunc(resumeTime, st.line.close)
	defer late.Stop()
	defer context.AfterFunc(daemon, st.line.close)()
	st.line.awaitEmpty()
	if daemon.Err() != nil {
		return
	}
	st.removeFiles()
	keys := make([]shepherd.Key, len(st.tasks))
	for i, t := range st.tasks {
		t.out.forget()
		t.err.forget()
		keys[i] = t.key
	}
	st.runner.node.Do(daemon, func() { st.runner.node.Shepherd().Taken(keys...) })
}

// removeFiles removes the pipes of the tasks, and what they have left beside them.
func (st *step) removeFiles() {
	if err := rmtree.Remove(st.dir); err != nil {
		st.runner.cfg.Log.Warn("directory of a step stays", "job", st.grant.Job, "step", st.grant.Step, "err", err)
	}
}

// userDir makes a directory of the step's user.
func (st *step) userDir(name string) error {
	err := os.Mkdir(name, 0o700)
	if err == nil && os.Geteuid() == 0 {
		err = os.Chown(name, int(st.job.Launch.Uid), int(st.job.Launch.Gid))
	}
	if err != nil {
		return fmt.Errorf("directory of step %d.%d: %w", st.grant.Job, st.grant.Step, err)
	}
	return nil
}

// close closes this daemon's ends of the pipes.
func (st *step) close() {
	for _, t := range st.tasks {
		t.close()
	}
}

// keyOf is the key of a task.
func (st *step) keyOf(rank uint32) shepherd.Key {
	return shepherd.Key{Job: uint32(st.grant.Job), Attempt: st.grant.Attempt, Step: uint64(st.grant.Step) + 1, Task: rank}
}

// tell passes notices on to srun until ctx ends.
func (st *step) tell(ctx context.Context) {
	for {
		select {
		case text := <-st.notices:
			st.send(&api.StepEvent{Notice: text})
		case <-ctx.Done():
			return
		}
	}
}

// prepare makes the pipes of the tasks and says how each is launched.
func (st *step) prepare() error {
	k := st.keyOf(0)
	st.dir = st.runner.stepDir(k)
	if err := os.Mkdir(st.dir, 0o711); err != nil && !(st.again && errors.Is(err, os.ErrExist)) {
		return fmt.Errorf("directory of step %s: %w", k, err)
	}
	if err := errors.Join(st.bindTasks(), st.enclose()); err != nil {
		return err
	}
	if st.again || st.group == nil || !st.group.LimitsMemory() { // else the group is new
		st.killsBefore = st.memoryKills()
	}
	for local, rank := range st.part.Tasks {
		k.Task = rank
		t := &task{step: st, key: k, rank: rank, local: uint32(local), events: make(chan *shepherd.Event, 4), ready: make(chan struct{})}
		st.tasks = append(st.tasks, t)
		if err := t.open(); err != nil {
			return fmt.Errorf("pipes of task %d: %w", rank, err)
		}
		if err := t.describe(); err != nil {
			return err
		}
	}
	return nil
}

// drain waits for the rest of the output.
func (st *step) drain() {
	for _, t := range st.tasks {
		t.expire()
	}
	for _, t := range st.tasks {
		t.reading.Wait()
	}
}
