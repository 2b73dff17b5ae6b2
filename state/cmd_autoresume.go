package state

import (
	"fmt"

	"muster/health"
	"muster/job"
	"muster/job/lifecycle"
)

// EnableAutoResume makes a running job that was submitted without --on-node-fail recover in place, as
// with restart-step (srun --auto-resume=1). An attempt without a lease gets a lease, which counts for
// a node only once the node has confirmed it with AttemptReport.LeaseHeld.
type EnableAutoResume struct {
	Job     job.ID `wire:"1"`
	Attempt uint32 `wire:"2"`
}

// Kind implements Command.
func (*EnableAutoResume) Kind() Kind { return KindEnableAutoResume }

func (c *EnableAutoResume) apply(m *Machine) Result {
	r := m.edit(c.Job)
	if r == nil || r.Attempt.Number != c.Attempt || !r.State.IsActive() || r.IsBooting() {
		return Result{Code: Stale, Text: fmt.Sprintf("attempt %d of job %d is not running", c.Attempt, c.Job)}
	}
	if err := r.CheckAutoResume(); err != nil {
		return Result{Code: Invalid, Text: err.Error()}
	}
	if r.NodeFailAction().IsInPlace() {
		return Result{}
	}
	alloc := r.editAlloc()
	alloc.AutoResume = true
	if alloc.Lease == 0 {
		alloc.Lease = m.work.cluster.Timers.Lease
		for i := range alloc.Nodes {
			alloc.Nodes[i].RequestLease()
		}
	}
	m.put(r)
	return Result{Jobs: []job.ID{c.Job}}
}

// RecoverStep starts a recovery in place because a node explains why tasks of a step have failed.
type RecoverStep struct {
	Job     job.ID     `wire:"1"`
	Attempt uint32     `wire:"2"`
	Node    job.NodeID `wire:"3"`
	// WasSilent means that the node did not respond when the tasks failed, but has returned. The job
	// keeps the node. Otherwise the node must have had a fault, and is replaced if it still has it.
	WasSilent bool     `wire:"4"`
	Started   job.Time `wire:"5"` // when the step did
}

// Kind implements Command.
func (*RecoverStep) Kind() Kind { return KindRecoverStep }

func (c *RecoverStep) apply(m *Machine) Result {
	r := m.edit(c.Job)
	n := m.work.Node(c.Node)
	if r == nil || n == nil || r.Attempt.Number != c.Attempt || !r.State.IsActive() || r.Attempt.Cancel != nil {
		return Result{Code: Stale, Text: fmt.Sprintf("attempt %d of job %d is not running", c.Attempt, c.Job)}
	}
	at := r.Alloc.ShareIndex(n.ID)
	if at < 0 || !r.Alloc.Nodes[at].IsWorking() || !r.NodeFailAction().IsInPlace() || r.Alloc.Recovery.StopsAllNodes() {
		return Result{Code: Stale, Text: fmt.Sprintf("job %d cannot restart a step on node %s", c.Job, n.Name)}
	}
	q := m.work.newStepInquiry(&r.Job, c.Started, m.work.now)
	cause := m.work.explainShare(q, &r.Alloc.Nodes[at])
	mayRestart := m.work.staysInPlace(&r.Job, lifecycle.Event{Why: job.Interruption{Cause: job.CauseNodeFault}, SparesScript: true})
	switch {
	case cause.blame >= health.BlamePresent:
		m.acceptExplanation(r, cause)
		for _, other := range m.work.explainUnfit(q) { // the next step would crash there too
			if loss := lossOf(other.node.ID, other.interruption()); loss.Lost != n.ID && m.work.staysInPlace(&r.Job, loss) {
				m.interrupt(r, loss)
			}
		}
		m.loseShare(r, n, cause.interruption(), false)
	case mayRestart && c.WasSilent:
		m.restartStep(r, m.work.silenceInterruption(n))
	case mayRestart && cause.blame == health.BlamePassed:
		m.acceptExplanation(r, cause)
		m.restartStep(r, cause.interruption())
	default:
		return Result{Code: WrongState, Text: fmt.Sprintf("node %s has no fault, or job %d has used all its restarts", n.Name, c.Job)}
	}
	return Result{Jobs: []job.ID{c.Job}}
}

// restartStep begins a recovery in which the job keeps all its nodes. It stores r.
func (m *Machine) restartStep(r *jobRow, why job.Interruption) {
	m.interrupt(r, lifecycle.Event{Why: why, SparesScript: true})
	m.store(r)
}
