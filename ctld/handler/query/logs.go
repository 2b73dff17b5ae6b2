package query

import (
	"context"

	"muster/api"
	"muster/ctld/service"
)

// maxLogNodes is the maximum number of nodes queried for the log lines of one job.
const maxLogNodes = 1024

// getLogs handles log.job, which collects the daemons' buffered log lines about a job or for a bundle. It requires
// operator rights, because the lines mention files and hosts.
func getLogs(ctx context.Context, core service.Core, r *service.Request, q *api.LogsRequest) (*api.LogsReply, error) {
	snap := core.Snapshot()
	if !r.IsOperator(snap) {
		return nil, api.Reject(api.ErrDenied, api.CodeDenied).WithHint("only operators and administrators may read the daemons' logs")
	}
	reply := &api.LogsReply{}
	q.Nodes = q.Nodes[:min(len(q.Nodes), maxLogNodes)]
	reply.Lines, reply.Unresponsive = core.Logs(ctx, q)
	return reply, nil
}

// getLocalLogs returns this controller's log lines at the request of another
// controller.
func getLocalLogs(_ context.Context, core service.Core, r *service.Request, q *api.LogsRequest) (*api.LogsReply, error) {
	return &api.LogsReply{Lines: core.LocalLogs(q)}, nil
}
