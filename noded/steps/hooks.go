package steps

import (
	"context"
	"slices"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/job/failure"
	"muster/noded/hook"
	"muster/noded/host/procs"
	"muster/noded/shepherd"
)

// setUpHooks binds the step's hooks and, unless a previous noded process did so, sets them up.
// first is the specification of the step's first task on this node. A failure is left in st.setupErr.
func (st *step) setUpHooks(ctx context.Context, first *shepherd.Spec) {
	g := &hook.Group{
		Options:   hook.Options{Container: st.start.Container},
		Dir:       st.dir,
		FirstNode: st.nodeIndex == 0,
		Viewer:    st.viewer(),
		Template:  *first,
		Runner:    st.runner,
		Notify:    st.writeStderr,
	}
	g.Options.TransfersContainer = st.grant.Hidden && isContainerTransfer(st.start.Programs[0].Args)
	if len(st.tasks[0].deniedDevices()) > 0 { // helpers serve all tasks
		if helpers, err := st.cgroup.CreateTaskGroup("special", nil); err != nil {
			st.setupErr = err
		} else {
			g.Template.CgroupsV1, g.Template.CgroupV2 = helpers.V1Dirs(), helpers.V2Dir()
		}
	}
	if tracker, ok := st.job.Tracker.(*procs.Tracker); ok {
		g.Template.Limits = []shepherd.Limit{tracker.MarkerLimit()}
	}
	if !st.grant.Hidden {
		st.job.Hooks.MarkUsed()
	}
	st.hooks = st.job.Hooks.BindGroup(g)
	if !st.resumed && st.setupErr == nil {
		st.setupErr = st.hooks.Setup(ctx)
	}
}

func (st *step) viewer() hook.Viewer {
	s := st.start
	switch {
	case s.Terminal: // srun shows only the first task
		return hook.Viewer{Terminal: st.nodeIndex == 0}
	case s.Stderr != "", s.Stdout != "" && !s.RelayStderr: // each node or task has its own file
		return hook.Viewer{}
	}
	return hook.Viewer{Terminal: s.StderrIsTerminal, Nodes: len(st.grant.Nodes), Index: int(st.nodeIndex)}
}

// failTasks ends the tasks with exit code 1 instead of launching them, after their helpers or hooks could
// not be set up. Refusing the step would make srun report a node failure.
func (st *step) failTasks() {
	st.writeStderr(ErrorLine(st.setupErr))
	for _, t := range st.tasks {
		t.events <- &shepherd.Event{Failed: &shepherd.Failure{Key: t.key, Fault: shepherd.FaultExec, Errno: 1}}
	}
}

// tearDownHooks tears down the step's hooks before the exit of its last task on this node is
// reported. srun judges a step by its tasks, so a failure changes that exit.
func (st *step) tearDownHooks(ctx context.Context, last *api.TaskExit) {
	if !st.hooks.HasHooks() || st.setupErr != nil {
		return
	}
	teardownCtx, abort := context.WithCancel(ctx)
	defer abort()
	st.runner.host.Post(ctx, func() {
		st.abortTeardown = abort
		if st.killed {
			abort()
		}
	})
	err := st.hooks.Teardown(teardownCtx)
	if err == nil || ctx.Err() != nil {
		return
	}
	st.writeStderr(ErrorLine(err))
	if last.Status == 0 && last.Signal == 0 {
		last.Status = 1
		st.tasks[slices.Index(st.nodeGrant.Tasks, last.Task)].end.finding = errorFinding(failure.TeardownFailed, err)
	}
}

// markKilled records that the step is being killed, which also aborts the teardown of its hooks. It
// runs on the event loop.
func (st *step) markKilled() {
	st.killed = true
	st.markStopped(unix.SIGKILL)
	if st.abortTeardown != nil {
		st.abortTeardown()
	}
}
