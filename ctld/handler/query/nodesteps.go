package query

import (
	"context"

	"muster/api"
	"muster/ctld/service"
)

// nodeSteps lists what runs on a node, by the node's own word.
func nodeSteps(ctx context.Context, core service.Core, r *service.Request) error {
	var q api.NodeStepsRequest
	if err := r.Decode(&q); err != nil {
		return err
	}
	snap := core.Snapshot()
	r.Index = snap.Index()
	if snap.NodeNamed(q.Node) == nil {
		return api.Errorf(api.ErrNotFound, "node %s is no node of this cluster", q.Node)
	}
	steps, err := core.NodeSteps(ctx, q.Node)
	if err != nil {
		return err
	}
	reply := api.NodeStepsReply{}
	sees := sightOf(snap, r, "jobs")
	for _, s := range steps {
		j := snap.Job(s.Job)
		if !sees.all && s.UID != sees.uid && (j == nil || !sees.job(j)) {
			continue
		}
		if j != nil {
			s.End = j.Times.LimitEnd
		}
		reply.Steps = append(reply.Steps, s)
	}
	return r.Answer(&reply)
}
