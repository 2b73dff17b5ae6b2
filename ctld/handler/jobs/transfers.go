package jobs

import (
	"context"
	"slices"

	"muster/api"
	"muster/ctld/nodes/nodecmd"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/job"
)

// maxTransferNodes bounds the nodes that one request asks for their progress.
const maxTransferNodes = 4

// listTransfers handles job.transfers. It omits nodes that do not respond.
func listTransfers(ctx context.Context, core service.Core, r *service.Request, req *api.WhyRequest) (*api.TransfersReply, error) {
	snap := core.Snapshot()
	found := readmodel.NewJobs(core, snap, 0).Find(&req.Job)
	if len(found) == 0 || !r.Visibility(snap, "jobs").CanSeeJobs(found) {
		return nil, readmodel.ErrNoJob()
	}
	reply := &api.TransfersReply{}
	at := slices.IndexFunc(found, func(j *job.Job) bool { return len(j.StagingNodes()) > 0 })
	if at < 0 {
		return reply, nil
	}
	j := found[at]
	nodes := j.StagingNodes()
	for _, answer := range nodecmd.Transfer(j.ID, j.Attempt.Number).SendAll(ctx, core, nodes[:min(len(nodes), maxTransferNodes)]) {
		if answer.Err == nil && answer.Result != nil {
			reply.Transfers = append(reply.Transfers, *answer.Result)
		}
	}
	return reply, nil
}
