package state

import (
	"fmt"
	"slices"

	"muster/job"
)

// PreflightExit reports the result of the preflight checks on all nodes of a job that waits for
// them (see job.Allocation.PreflightPending). It covers all components of a heterogeneous job.
type PreflightExit struct {
	Job     job.ID `wire:"1"` // the leader, for a heterogeneous job
	Attempt uint32 `wire:"2"`
	Node    string `wire:"3"` // a node that failed the check; empty if all passed
	Failure string `wire:"4"` // why it failed
}

// Kind implements Command.
func (*PreflightExit) Kind() Kind { return KindPreflightExit }

func (c *PreflightExit) apply(m *Machine) Result {
	j := m.work.Job(c.Job)
	if j == nil || j.Attempt.Number != c.Attempt || !slices.ContainsFunc(m.work.Components(j), (*job.Job).AwaitsPreflight) {
		return Result{Code: Stale, Text: fmt.Sprintf("attempt %d of job %d does not wait for a preflight check", c.Attempt, c.Job)}
	}
	if c.Node != "" {
		m.rejectWaiting(j, job.CauseRejection, c.Node, rejectionDetail(c.Node, c.Failure))
		return Result{Jobs: []job.ID{c.Job}}
	}
	for _, component := range m.work.Components(j) {
		if !component.AwaitsPreflight() {
			continue
		}
		r := m.edit(component.ID)
		next := *r.Alloc
		next.PreflightPending = false
		r.Alloc = &next
		m.finishConfiguring(r)
		m.put(r)
	}
	return Result{Jobs: []job.ID{c.Job}}
}

// rejectWaiting requeues a job that waits for its nodes because one of them is unfit, along with the
// other components of its heterogeneous job.
func (m *Machine) rejectWaiting(j *job.Job, cause job.Cause, node, detail string) {
	if leader := m.work.Job(j.Het.Leader); leader != nil {
		j = leader
	}
	// All components must end before the first is finished, which would cancel the others.
	var rows []*jobRow
	for _, component := range m.work.Components(j) {
		if component.State.IsActive() {
			r := m.edit(component.ID)
			m.reject(r, cause, node, detail)
			m.put(r)
			rows = append(rows, r)
		}
	}
	for _, ended := range rows {
		m.finish(m.edit(ended.ID))
	}
}

// Components returns the components of the heterogeneous job that j leads, or else only j.
func (s *Snapshot) Components(j *job.Job) []*job.Job {
	if j.Het.Leader != j.ID {
		return []*job.Job{j}
	}
	var list []*job.Job
	for _, id := range j.Het.IDs {
		if component := s.Job(id); component != nil {
			list = append(list, component)
		}
	}
	return list
}

// NeedsPreflight reports whether node n checks itself before j starts there. Health tests are
// exempt, because they are meant for nodes that may be faulty.
func (s *Snapshot) NeedsPreflight(j *job.Job, n job.NodeID) bool {
	if !s.cluster.Health.Node.Preflight.Enabled || j.Request.HealthTest != nil {
		return false
	}
	node := s.Node(n)
	return node != nil && (node.RunsPreflight || node.IsOff())
}

// waitsForPreflight reports whether a starting job must wait until the leader has collected the
// results of all its nodes. Otherwise part of it could run before another node rejects it.
func (m *Machine) waitsForPreflight(r *jobRow) bool {
	if r.IsSingleNodeBatch() || !m.runsControllerPrograms() {
		return false
	}
	return anyShare(r.Alloc, func(s *job.Share) bool { return m.work.NeedsPreflight(&r.Job, s.Node) })
}
