package state

import (
	"fmt"
	"slices"

	"muster/internal/setof"
	"muster/job"
)

const (
	// A job is held once it has been rejected minRejectionsForHold times in a row, over more than maxRejectionTime.
	minRejectionsForHold          = 20
	maxRejectionTime     job.Time = 24 * 3_600_000
	// maxAvoidedNodes bounds job.Placement.Avoid. The nodes that rejected the job first are dropped.
	maxAvoidedNodes = 16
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
	if b := &r.Request.Batch; c.Ended && b.WorkDir == b.SubmitDir {
		limit = provenDirOpinions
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
// after which the job is held rather than failed.
func (m *Machine) hasOtherBatchNode(j *job.Job, tried []string) bool {
	p := m.work.Partition(j.Alloc.Partition)
	placement := &j.Request.Placement
	if p == nil || len(placement.Nodes) >= len(j.Alloc.Nodes) || len(j.Alloc.Nodes) == len(p.Nodes) {
		return false
	}
	m.charge(len(placement.Exclude))
	excluded := setof.List(slices.Concat(placement.Exclude, tried))
	return slices.ContainsFunc(p.Nodes, func(id job.NodeID) bool {
		n := m.work.Node(id)
		return n != nil && !excluded[n.Name]
	})
}

// isCleanRejection reports whether a report shows that no part of an attempt has run. That is certain only if it
// comes from the node of the batch script, which starts everything else. at is the index of the node's share.
func isCleanRejection(j *job.Job, c *AttemptReport, at int) bool {
	return c.Rejected && runsScriptOn(j, at) && j.Het.Offset == 0 && j.Alloc.Generation == 0 && j.Cancel == nil
}

// applyRejection handles a report for which isCleanRejection holds. The node's finding arrives first, and may
// already have ended the attempt as if it had run.
func (m *Machine) applyRejection(r *jobRow, c *AttemptReport) {
	switch {
	case r.State.IsActive():
		m.endRejected(r, c.Node, rejectionDetail(c.Node, c.Detail))
	case r.State == job.NodeFail && !r.Alloc.Rejected:
		if r.NodeFaults == maxNodeFaults {
			r.LaunchFailures = 0
		}
		r.NodeFaults -= min(r.NodeFaults, 1)
		r.markRejected(c.Node, rejectionDetail(c.Node, c.Detail))
	}
}

// endRejected ends an attempt that a node rejected before any part of it ran.
func (m *Machine) endRejected(r *jobRow, node, detail string) {
	m.endAttempt(r, job.NodeFail, job.ReasonNodeDown, m.work.now)
	r.markRejected(node, detail)
}

// markRejected records that a node was unfit for an ended attempt. The job is not to blame and
// has had no effect, so it is requeued even if it is not requeueable, and no failure is counted.
func (r *jobRow) markRejected(node, detail string) {
	r.editAlloc().Rejected = true
	if r.Flags&requeueFlags == 0 {
		r.Flags |= job.Requeued
	}
	r.Detail = detail
	r.Result.FailedNode = node
	r.Result.SystemComment = r.Detail
}

// countRejection delays the next attempt of a job that is being requeued, and steers it away from the node that
// has rejected the last one.
func (r *jobRow) countRejection(now job.Time) {
	avoid := r.Request.Placement.Avoid
	if node := r.Result.FailedNode; !slices.Contains(avoid, node) {
		r.setAvoidedNodes(append(slices.Clone(avoid[max(0, len(avoid)+1-maxAvoidedNodes):]), node))
	}
	r.Rejections = r.Rejections.Next(now, len(r.Request.Placement.Avoid))
	if r.Rejections.Count >= minRejectionsForHold && now-r.Rejections.Since > maxRejectionTime {
		r.LaunchFailures = maxLaunchFailures
	}
}

// expireAvoidance lets a pending job use all nodes again once that is due.
func (r *jobRow) expireAvoidance(now job.Time) {
	if len(r.Request.Placement.Avoid) > 0 && (r.Rejections == nil || r.Rejections.AvoidUntil <= now) {
		r.setAvoidedNodes(nil)
	}
}

func (r *jobRow) setAvoidedNodes(names []string) {
	request := *r.Request
	request.Placement.Avoid = names
	r.Request = &request
}
