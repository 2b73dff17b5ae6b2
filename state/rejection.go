package state

import (
	"fmt"
	"slices"

	"muster/job"
)

const (
	// maxRejections is the number of consecutive rejections after which a job is held. They take about a day.
	maxRejections = 150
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

// forgiveInconclusive turns the report of an inconclusive launch failure into a rejection, unless the job has
// failed on so many tries that it must be at fault. It returns any other report as it is.
func forgiveInconclusive(j *job.Job, c *AttemptReport) *AttemptReport {
	limit := uint32(secondOpinions)
	if b := &j.Request.Batch; c.Ended && b.WorkDir == b.SubmitDir {
		limit = provenDirOpinions
	}
	if !c.Inconclusive || j.Rejections.Total() >= limit || j.Request.HealthTest != nil {
		return c
	}
	rejection := *c
	rejection.NodeFault = true
	rejection.Rejected = true
	rejection.Ended = false
	return &rejection
}

// isCleanRejection reports whether a report shows that no part of an attempt has run. That is certain only if it
// comes from the node of the batch script, which starts everything else. at is the index of the node's share.
func isCleanRejection(j *job.Job, c *AttemptReport, at int) bool {
	return c.Rejected && runsScriptOn(j, at) && j.Alloc.Generation == 0 && j.Cancel == nil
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
	r.Rejections = r.Rejections.Next(now)
	if r.Rejections.Count >= maxRejections {
		r.LaunchFailures = maxLaunchFailures
	}
	avoid := r.Request.Placement.Avoid
	if node := r.Result.FailedNode; !slices.Contains(avoid, node) {
		r.setAvoidedNodes(append(slices.Clone(avoid[max(0, len(avoid)+1-maxAvoidedNodes):]), node))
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
