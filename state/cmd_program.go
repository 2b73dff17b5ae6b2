package state

import (
	"fmt"
	"slices"

	"muster/job"
	"muster/job/lifecycle"
)

// ProgramExit reports that the leader has run the PrologSlurmctld or EpilogSlurmctld of an attempt.
type ProgramExit struct {
	Job     job.ID `wire:"1"`
	Attempt uint32 `wire:"2"`
	Epilog  bool   `wire:"3"`
	Failure string `wire:"4"` // why the prolog failed; empty on success, and ignored for an epilog
}

// Kind implements Command.
func (*ProgramExit) Kind() Kind { return KindProgramExit }

func (c *ProgramExit) apply(m *Machine) Result {
	r := m.edit(c.Job)
	if r == nil || r.Attempt.Number != c.Attempt || c.Epilog && !r.AwaitsEpilog() || !c.Epilog && !r.AwaitsProlog() {
		return Result{Code: Stale, Text: fmt.Sprintf("attempt %d of job %d does not wait for this program", c.Attempt, c.Job)}
	}
	if !c.Epilog && c.Failure != "" {
		m.failProlog(r, c.Failure)
		return Result{Jobs: []job.ID{c.Job}}
	}
	next := *r.Alloc
	next.Nodes = slices.Clone(next.Nodes)
	r.Alloc = &next
	if c.Epilog {
		next.EpilogPending = false
		m.finish(r)
	} else {
		next.PrologPending = false
		m.finishConfiguring(r)
		m.put(r)
	}
	return Result{Jobs: []job.ID{c.Job}}
}

// failProlog requeues a job whose PrologSlurmctld has failed, or cancels it if it is not
// requeueable (slurm.conf(5)). A heterogeneous job is treated as a whole.
func (m *Machine) failProlog(failed *jobRow, cause string) {
	ids := []job.ID{failed.ID}
	if leader := m.work.jobs.Get(uint64(failed.Het.Leader)); leader != nil {
		ids = slices.Clone(leader.Het.IDs)
		slices.Reverse(ids) // the end of the leader would end the others first
	}
	for _, id := range ids {
		r := m.edit(id)
		if r == nil || !r.State.IsActive() {
			continue
		}
		r.Detail = cause
		m.terminate(r, &job.Cancel{Cause: job.CauseControllerProlog}, lifecycle.Event{At: m.work.now, Comment: cause})
		if r.IsRequeuing() {
			r.deferBegin(m.work.cluster.Policy.BeginAfterRequeue(m.work.now))
		}
		m.finish(r)
	}
}

// runsControllerPrograms reports whether jobs wait for PrologSlurmctld and EpilogSlurmctld. A
// simulation has no leader to run them.
func (m *Machine) runsControllerPrograms() bool { return m.changes == nil }
