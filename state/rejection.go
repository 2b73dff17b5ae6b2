package state

import (
	"fmt"
	"slices"

	"muster/internal/setof"
	"muster/job"
	"muster/job/lifecycle"
	"muster/partition"
)

const (
	// A job gets secondOpinions further attempts after an inconclusive failure. If the failure concerns the
	// directory that the job was submitted from, which is known to exist, it gets provenDirOpinions.
	secondOpinions    = 2
	provenDirOpinions = 10
)

// rejectionDetail describes a rejection to the job's owner.
func rejectionDetail(node, failure string) string {
	return fmt.Sprintf("node %s rejected the job: %s", node, failure)
}

// forgiveInconclusive turns the report of an inconclusive launch failure into a rejection, unless so many tries have
// failed that the job must be at fault. It returns any other report as it is.
func (m *Machine) forgiveInconclusive(r *jobRow, c *AttemptReport) *AttemptReport {
	if !c.Inconclusive || r.Request.HealthTest != nil {
		return c
	}
	var next job.Rejections
	if r.Rejections != nil {
		next = *r.Rejections
	}
	limit := secondOpinions
	if c.Ended && r.Request.Batch.HasProvenDir() {
		limit = provenDirOpinions
	} else if c.Ended && m.work.Version() >= 2 && lifecycle.WouldRejectionHold(&r.Job, m.work.now) {
		return c // no other node has become free to try the directory, and a release would not correct a typo
	}
	// On a busy cluster, a broken node is the only idle one. Its opinion counts once, unless there is no other.
	if !slices.Contains(next.Opinions, c.Node) || !m.hasOtherBatchNode(&r.Job, next.Opinions) {
		if len(next.Opinions) >= limit {
			return c
		}
		next.Opinions = append(slices.Clip(next.Opinions), c.Node)
	}
	r.Rejections = &next
	rejection := *c
	rejection.NodeFault = true
	rejection.Rejected = true
	rejection.Ended = false
	return &rejection
}

// hasOtherBatchNode reports whether a node other than the given ones might run a job's script. It errs toward yes,
// after which the job is retried for a day.
func (m *Machine) hasOtherBatchNode(j *job.Job, tried []string) bool {
	p := m.work.Partition(j.Alloc.Partition)
	placement := &j.Request.Placement
	if p == nil || len(placement.Nodes) >= len(j.Alloc.Nodes) || len(j.Alloc.Nodes) == len(p.Nodes) {
		return false
	}
	m.charge(len(placement.Exclude) + len(placement.Constraint))
	excluded := setof.List(slices.Concat(placement.Exclude, tried))
	features := partition.Expr{}
	if c, err := partition.ParseConstraint(placement.Constraint); err == nil && c.IsPerNode() {
		features = c.Any[0]
	}
	return slices.ContainsFunc(p.Nodes, func(id job.NodeID) bool {
		n := m.work.Node(id)
		return n != nil && !excluded[n.Name] && features.Matches(n.Features) && hasGRESOf(n, &j.Alloc.Nodes[0])
	})
}

// hasGRESOf reports whether a node has some of each GRES in a share.
func hasGRESOf(n *partition.Node, s *job.Share) bool {
	totals := n.GRES.Totals()
	return !slices.ContainsFunc(s.GRES, func(g job.GRESShare) bool { return totals.Count(g.Name) == 0 })
}

// isCleanRejection reports whether a report shows that no part of an attempt has run. That is certain only if it
// comes from the node of the batch script, which starts everything else. at is the index of the node's share.
func isCleanRejection(j *job.Job, c *AttemptReport, at int) bool {
	return c.Rejected && j.RunsScriptOn(at) && j.Het.Offset == 0 && j.Alloc.Generation == 0 && j.Attempt.Cancel == nil
}

// applyRejection handles a report for which isCleanRejection holds. The node's finding arrives first, and may
// already have ended the attempt as if it had run.
func (m *Machine) applyRejection(r *jobRow, c *AttemptReport) {
	if r.State.IsActive() || r.State == job.NodeFail {
		m.reject(r, job.CauseRejection, c.Node, rejectionDetail(c.Node, c.Detail))
	}
}

// reject records that a node was unfit for an attempt of which no part has run. The caller stores the row.
func (m *Machine) reject(r *jobRow, cause job.Cause, node, detail string) {
	r.Detail = detail
	m.interrupt(r, lifecycle.Event{Why: job.Interruption{Cause: cause, Node: node}, At: m.work.now, LosesAllocation: true, Comment: detail})
}

// expireAvoidance lets a pending job use all nodes again once that is due.
func (r *jobRow) expireAvoidance(now job.Time) {
	if r.AvoidedNodes() != nil && r.Rejections.AvoidUntil <= now {
		r.Rejections = new(*r.Rejections)
		r.Rejections.Avoid = nil
	}
}
