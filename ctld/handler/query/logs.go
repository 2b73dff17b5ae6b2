package query

import (
	"context"

	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
)

// mostAsked bounds the nodes that are asked for lines about one job.
const mostAsked = 1024

// logs gives what the daemons remember of a job: log.job. Lines name files and hosts, so
// they are for operators.
func logs(ctx context.Context, core service.Core, r *service.Request) error {
	var q api.LogsRequest
	if err := r.Decode(&q); err != nil {
		return err
	}
	snap := core.Snapshot()
	if !r.Operates(snap) {
		return api.Errorf(api.ErrDenied, "%s", slurm.TextDenied)
	}
	reply := &api.LogsReply{Zone: snap.Cluster().TimeZone}
	reply.Lines, reply.Silent = core.Logs(ctx, q.Job, q.Nodes[:min(len(q.Nodes), mostAsked)])
	return r.Answer(reply)
}

// ownLogs is the part of logs in a controller that another one asks.
func ownLogs(_ context.Context, core service.Core, r *service.Request) error {
	var q api.LogsRequest
	if err := r.Decode(&q); err != nil {
		return err
	}
	return r.Answer(&api.LogsReply{Lines: core.OwnLogs(q.Job)})
}
