package authz

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

// jobCommentFields are the purely informational job fields.
var jobCommentFields = [...]string{"Comment", "AdminComment"}

// selfServiceStates are the states that root on a node may set for that node.
var selfServiceStates = [...]string{"DRAIN", "RESUME", "UNDRAIN"}

// authorizeNodeRoot authorizes a write by root on a compute node. Root maintains
// its own machine, so it may drain, resume and comment on that node, and comment on
// the jobs there. It may do nothing else, because the node's key could be stolen.
func (a *Authorizer) authorizeNodeRoot(ctx context.Context, node string, r *service.Request) *api.Error {
	// Do not let the node put another user's name into the audit log.
	r.Caller = api.Caller{User: rootName, Group: rootName, Host: node, Origin: r.Caller.Origin}
	isLocal, err := a.checkWithCatchUp(ctx, func() bool { return isNodeLocalUpdate(a.Store.Snapshot(), node, &r.Call) })
	if err != nil {
		return err
	}
	if isLocal {
		r.Caller.Authority = api.AuthorityRole // for this one update
		return nil
	}
	if r.Method == api.MethodStep.Name {
		return denied("root cannot start steps from compute node %s, so srun does not work in root's batch jobs; "+
			"submit the job as an ordinary user, or enter a user's job with sudo -u USER", node)
	}
	return denied("root on compute node %s may only drain, resume and comment on that node, and comment on "+
		"individual jobs running there; use a controller host for anything else", node)
}

// isNodeLocalUpdate reports whether call changes only fields that root on node may
// change.
func isNodeLocalUpdate(snap *state.Snapshot, node string, call *api.Call) bool {
	if call.Method != api.MethodUpdateNode.Name && call.Method != api.MethodUpdateJob.Name {
		return false
	}
	var req api.UpdateRequest
	if wire.DecodeUntrusted(call.Body, &req) != nil || req.Action != "" && req.Action != "update" {
		return false
	}
	hasTarget := false
	for _, p := range req.Pairs {
		var isTarget, allowed bool
		if call.Method == api.MethodUpdateNode.Name {
			isTarget = p.Name == "NodeName"
			allowed = isAllowedNodePair(node, p)
		} else {
			isTarget = p.Name == "JobId"
			allowed = isAllowedJobPair(snap, node, p)
		}
		if !allowed || p.Op != "" {
			return false
		}
		hasTarget = hasTarget || isTarget
	}
	return hasTarget
}

// isAllowedNodePair reports whether root on node may use p in a node update.
func isAllowedNodePair(node string, p api.Pair) bool {
	switch p.Name {
	case "NodeName":
		return p.Value == node
	case "Reason", "Comment":
		return true
	case "State":
		prefix := strings.ToUpper(p.Value)
		matches := func(s string) bool { return strings.HasPrefix(s, prefix) }
		return len(prefix) >= 3 && slices.ContainsFunc(selfServiceStates[:], matches)
	}
	return false
}

// isAllowedJobPair reports whether root on node may use p in a job update.
func isAllowedJobPair(snap *state.Snapshot, node string, p api.Pair) bool {
	if p.Name != "JobId" {
		return slices.Contains(jobCommentFields[:], p.Name)
	}
	for ref := range strings.SplitSeq(p.Value, ",") {
		if j := lookupSingleJob(snap, ref); j == nil || !isOnNode(snap, j, node) {
			return false
		}
	}
	return true
}

// lookupSingleJob resolves "id" to an ordinary job and "id_task" to an array task.
// It returns nil for whole arrays and heterogeneous jobs, which span other nodes.
func lookupSingleJob(snap *state.Snapshot, ref string) *job.Job {
	idText, taskText, isTask := strings.Cut(ref, "_")
	id, err := strconv.ParseUint(idText, 10, 32)
	if err != nil {
		return nil
	}
	if isTask {
		task, err := strconv.ParseUint(taskText, 10, 32)
		if err != nil || uint32(task) == job.NoTask {
			return nil
		}
		return snap.ArrayTask(job.ID(id), uint32(task))
	}
	if j := snap.Job(job.ID(id)); j != nil && j.Array.JobID == 0 && j.Het.Leader == 0 {
		return j
	}
	return nil
}

// isOnNode reports whether j is active or completing on node.
func isOnNode(snap *state.Snapshot, j *job.Job, node string) bool {
	n := snap.NodeByName(node)
	if n == nil {
		return false
	}
	for other := range snap.JobsOnNode(n.ID) {
		if other.ID == j.ID {
			return j.HoldsResources()
		}
	}
	return false
}
