package query

import (
	"context"

	"muster/api"
	"muster/ctld/nodes/nodecmd"
	"muster/ctld/service"
)

// listNodeSteps returns the steps running on a node, as reported by its daemon.
func listNodeSteps(ctx context.Context, core service.Core, r *service.Request, q *api.NodeStepsRequest) (*api.NodeStepsReply, error) {
	snap := core.Snapshot()
	r.Index = snap.Index()
	if snap.NodeByName(q.Node) == nil {
		return nil, api.Errorf(api.ErrNotFound, "node %s does not exist in this cluster", q.Node)
	}
	steps, err := nodecmd.ListSteps().Send(ctx, core, q.Node)
	if err != nil {
		return nil, err
	}
	reply := api.NodeStepsReply{}
	vis := r.Visibility(snap, "jobs")
	for _, s := range steps {
		j := snap.Job(s.Job)
		isOwn := s.UID == r.Caller.UID
		jobVisible := j != nil && vis.CanSeeJob(j)
		if !vis.SeesAll() && !isOwn && !jobVisible {
			continue
		}
		if j != nil {
			s.End = j.Times.LimitEnd
		}
		reply.Steps = append(reply.Steps, s)
	}
	return &reply, nil
}
