package steps

import (
	"time"

	"muster/api"
)

// mpiInitGrace is how long tasks may stay in an MPI program that another task has failed to join. MPI_Init waits
// for all tasks, so they would hold their nodes until the time limit.
const mpiInitGrace = 30 * time.Second

// pmiClients tracks which tasks are between the initialization and the finalization of PMI. Reports and exits take
// different paths, and may arrive in either order. The zero value has no tasks.
type pmiClients struct {
	tasks map[uint32]pmiTask // by rank

	// The numbers of tasks that are running inside the MPI program, that failed inside it, and that failed before it.
	running, failedInside, failedBefore int
}

type pmiTask struct{ initialized, finalized, exited, failed bool }

// update records a report of a PMI server.
func (c *pmiClients) update(report *api.PMIClient) {
	t := c.tasks[report.Rank]
	t.initialized = true
	// A running task may start another MPI program. After its exit, the report is a repetition.
	t.finalized = report.Finalized || t.finalized && t.exited
	c.set(report.Rank, t)
}

// exit records the exit of a task.
func (c *pmiClients) exit(rank uint32, failed bool) {
	t := c.tasks[rank]
	t.exited = true
	t.failed = failed
	c.set(rank, t)
}

func (c *pmiClients) set(rank uint32, t pmiTask) {
	if c.tasks == nil {
		c.tasks = map[uint32]pmiTask{}
	}
	c.count(c.tasks[rank], -1)
	c.count(t, 1)
	c.tasks[rank] = t
}

func (c *pmiClients) count(t pmiTask, delta int) {
	switch {
	case t.finalized:
	case t.failed && t.initialized:
		c.failedInside += delta
	case t.failed:
		c.failedBefore += delta
	case t.initialized && !t.exited:
		c.running += delta
	}
}

// isStuck reports whether tasks wait for one that will never initialize PMI.
func (c *pmiClients) isStuck() bool { return c.failedBefore > 0 && c.running > 0 }

// terminateIfMPIFailed terminates the application if a task has failed that others would wait for. As in Slurm, the
// failure of a program that does not use PMI leaves the other tasks alone. The caller must hold the lock.
func (app *application) terminateIfMPIFailed() {
	if app.clients.failedInside > 0 {
		app.terminate((*stepRunner).terminateAfterFailure)
	}
	if !app.clients.isStuck() || app.initTimer != nil {
		return
	}
	app.initTimer = time.AfterFunc(mpiInitGrace, func() {
		app.mu.Lock()
		defer app.mu.Unlock()
		app.initTimer = nil
		if app.clients.isStuck() && !app.aborted {
			app.steps[0].cmd.In.Errorf("a task failed before MPI_Init, in which the others would wait forever")
			app.terminate((*stepRunner).terminateAfterFailure)
		}
	})
}
