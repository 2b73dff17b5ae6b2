package steps

import (
	"context"
	"slices"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// recordBroadcast handles job.record-broadcast.
func recordBroadcast(ctx context.Context, core service.Core, r *service.Request, req *api.RecordBroadcastRequest) (*api.Empty, error) {
	if _, err := lookupJob(core.Snapshot(), r, req.Job); err != nil {
		return nil, err
	}
	cmd := &state.RecordBroadcast{Job: req.Job, Sent: req.Sent, CaughtUp: req.CaughtUp}
	if req.Sent != nil {
		req.Sent.Host = r.Caller.Host
		if err := req.Sent.Validate(); err != nil {
			return nil, api.Invalid(err.Error())
		}
	}
	result, err := r.Propose(ctx, core, r.NewIdempotentEnvelope(cmd))
	if err != nil {
		return nil, err
	}
	return &api.Empty{}, service.ResultError(result)
}

// describeMissingData adds to a grant what an srun on host needs to bring the step's replacement nodes up to date.
func describeMissingData(g *api.Grant, j *job.Job, l *stepLayout, host string) {
	if j.Alloc.Generation == 0 || g.Attach {
		return
	}
	for _, b := range j.Alloc.Broadcasts {
		if b.Host != host { // or one host could make srun send it the files of another
			b.Source = ""
		}
		g.Broadcasts = append(g.Broadcasts, b)
	}
	for i := range l.nodes {
		g.Nodes[i].IsReplacement = len(l.nodes[i].share.Replaces) > 0
		g.Nodes[i].MissedBroadcasts = l.nodes[i].share.MissedBroadcasts
	}
	if at := slices.IndexFunc(j.Alloc.Nodes, func(s job.Share) bool { return s.IsWorking() && len(s.Replaces) == 0 }); at >= 0 {
		g.Survivor = j.Alloc.Nodes[at].Name
	}
}
