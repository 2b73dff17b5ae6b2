package why

import (
	"slices"

	"muster/api"
	"muster/internal/english"
	"muster/job"
)

// printRunning explains which nodes a running job needs.
func (p *printer) printRunning(r *api.WhyReply) {
	p.printElastic(r)
	switch {
	case r.Recovery != nil && r.Recovery.Current != nil && r.Recovery.Cause == job.CauseResize:
		p.line("Its script is being restarted at the new size.")
	case r.Recovery != nil:
		lacksNode := slices.ContainsFunc(r.Reasons, func(w api.WhyReason) bool { return w.Reason == job.ReasonNodeDown })
		p.printRecovery(r.Job, r.Recovery, len(r.Reasons) > 0 && !lacksNode)
	case r.MoveDeadline != 0:
		p.line("Job %s has been asked to save a checkpoint and leave %s. Its next place is kept free until %s.", r.Job, r.Degraded, p.date(r.MoveDeadline))
	case r.Degraded != "":
		p.line("Job %s keeps running on degraded hardware (%s). It will be asked to save a checkpoint once it has somewhere to go.", r.Job, r.Degraded)
	}
	if r.MissingSpares > 0 {
		p.line("Job %s is running, and is waiting for %s.", r.Job, english.Count(r.MissingSpares, "spare node"))
	}
}

// printElastic lists the resizes of an elastic job, and explains its size.
func (p *printer) printElastic(r *api.WhyReply) {
	e := r.Elastic
	if e == nil {
		return
	}
	for _, resize := range e.Resizes {
		p.line("At %s it %s.", p.date(resize.At), resize)
	}
	switch {
	case e.Size == 0:
	case e.Returning != "":
		p.line("It has to give up %s by %s, because %s.", e.Returning, p.date(e.Pending.Deadline), e.Pending.Cause.Clause())
	case e.Pending.IsGrowth():
		p.line("At %s it was asked to save a checkpoint, in order to restart on more nodes.", p.date(e.Pending.WarnedAt))
	default:
		p.line("It is elastic between %d and %d nodes, and has %d.", e.MinNodes, e.MaxNodes, e.Size)
	}
}

// printRecovery explains the recovery in progress of a running job.
func (p *printer) printRecovery(id string, r *api.JobRecovery, hasProspect bool) {
	p.line("Job %s is recovering in place (--on-node-fail=%s) and keeps its healthy nodes.", id, r.Action)
	if r.Current != nil && r.Cause == job.CauseCrash {
		p.line("  Its script failed on healthy nodes, and it has --restart-on-failure.")
	}
	if r.FailedNodes != "" {
		p.line("  Failed nodes: %s", r.FailedNodes)
	}
	if r.Spares != "" {
		p.line("  Spare nodes: %s", r.Spares)
	}
	if r.MaxRestarts != nil {
		p.line("  Restarts used: %d of %d", r.Restarts, *r.MaxRestarts)
	}
	switch phase, until := r.Phase(p.now); phase {
	case api.PhaseChecking:
		if r.RestartOnFailure {
			p.line("Its script has failed. It restarts once its nodes are checked, unless it is in a crash loop.")
			break
		}
		p.line("Its script has failed. It restarts if a node is at fault, and ends otherwise.")
	case api.PhaseStopping:
		p.line("It is waiting for its processes to stop. On an unreachable node, that takes until the job's lease expires.")
	case api.PhaseBackoff:
		p.line("Its restart is delayed until %s, because it has restarted recently.", p.date(until))
	case api.PhaseWaiting:
		if hasProspect {
			p.line("It is waiting for nodes that should be ready soon:")
			return
		}
		p.line("It is waiting for replacement nodes until %s (%s).", p.date(until), p.fromNow(until))
		p.line("It then continues on fewer nodes if its request allows that, and is otherwise requeued if it may be.")
	}
}
