package state

import (
	"slices"

	"muster/health"
	"muster/job"
)

// ReportStragglers records which nodes of a run have become persistently slower than its other nodes,
// and which have caught up. A job can influence the evidence, so the command never gives a node a
// condition or raises its fault score.
type ReportStragglers struct {
	Run      Run          `wire:"1"`
	Slow     []Straggler  `wire:"2"`
	CaughtUp []job.NodeID `wire:"3"`
}

// Straggler is a slow node of a job.
type Straggler struct {
	Node     job.NodeID `wire:"1"`
	Evidence string     `wire:"2"`
	Since    job.Time   `wire:"3"` // start of the first slow window
	// HasReplacement means that another node is free to take over.
	HasReplacement bool `wire:"4"`
}

// Kind implements Command.
func (*ReportStragglers) Kind() Kind { return KindReportStragglers }

func (c *ReportStragglers) apply(m *Machine) Result {
	j := m.work.Job(c.Run.Job)
	if j == nil || !j.IsWatchedForStragglers() || RunOf(j) != c.Run {
		return staleRun(c.Run)
	}
	r := m.edit(j.ID)
	alloc := r.editAlloc()
	alloc.Stragglers = slices.DeleteFunc(slices.Clone(alloc.Stragglers), func(id job.NodeID) bool { return slices.Contains(c.CaughtUp, id) })
	m.put(r)
	for i := range c.Slow {
		m.handleStraggler(m.edit(j.ID), &c.Slow[i])
	}
	return Result{Jobs: []job.ID{j.ID}}
}

// MayReplaceStragglers reports whether a job wants its slow nodes replaced and has a restart left.
func (s *Snapshot) MayReplaceStragglers(j *job.Job) bool {
	return j.Request.Recovery.OnStraggler == job.StragglerReplace && s.mayRecoverInPlace(j)
}

// handleStraggler reports a slow node unless it is already known, and starts its replacement if that
// is wanted and possible. It stores r if it changes it.
func (m *Machine) handleStraggler(r *jobRow, s *Straggler) {
	n := m.work.Node(s.Node)
	isWorker := slices.ContainsFunc(r.Alloc.Workers(), func(share job.Share) bool { return share.Node == s.Node && share.IsInUse() })
	if n == nil || !isWorker {
		return
	}
	mayReplace := m.work.MayReplaceStragglers(&r.Job)
	replaces := mayReplace && s.HasReplacement
	if !r.Alloc.IsStraggler(n.ID) {
		alloc := r.editAlloc()
		alloc.Stragglers = append(slices.Clip(alloc.Stragglers), n.ID)
		m.recordTransition(health.Transition{Kind: health.Straggler, Node: n.Name, Detail: s.Evidence, Jobs: []job.ID{r.ID}})
	} else if !replaces {
		return
	}

	text := "node " + n.Name + ": straggler: " + s.Evidence
	switch {
	case replaces:
		text += "; replacing it"
	case mayReplace:
		text += "; keeping it until another node is free"
	case r.Request.Recovery.OnStraggler == job.StragglerReplace:
		text += "; keeping it because no restart is left"
	}
	if faults := r.WithFault(m.work.now, uint8(health.SeverityInfo), text); faults != nil {
		r.Faults = faults
	}
	if !replaces {
		m.put(r)
		return
	}
	since := min(max(s.Since, r.Times.Start), m.work.now)
	m.loseShare(r, n, job.Interruption{Cause: job.CauseStraggler, Node: n.Name, Evidence: s.Evidence, FaultAt: since}, false)
}
