package admin

import (
	"context"
	"errors"
	"log/slog"

	"muster/accounting"
	"muster/api"
	"muster/ctld/nodes/nodecmd"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/slurm"
)

// setLogLevel implements scontrol setdebug. It sets the log level of the controllers, or of the
// named nodes' daemons, until they restart.
func setLogLevel(ctx context.Context, core service.Core, r *service.Request, req *api.LogLevelRequest) (*api.ChangeReply, error) {
	snap := core.Snapshot()
	if !r.IsAdministrator(snap) {
		return nil, api.Denied("Permission denied") // Slurm uses the errno text here
	}
	for _, n := range req.Nodes {
		if snap.NodeByName(n) == nil {
			return nil, api.Reject(api.ErrNotFound, api.CodeNodeName)
		}
	}
	levelName := slurm.LogLevelName(req.Level)
	w := new(service.CommandLine).Add("scontrol", "setdebug", levelName)
	part := accounting.AuditPart{Kind: accounting.AuditNode}
	names := req.Nodes
	if len(names) > 0 {
		w.Add("nodes=" + hostlist.Compress(names))
	} else {
		part.Kind = accounting.AuditController
		for _, c := range core.Controllers() {
			names = append(names, c.Name)
		}
	}
	part.SetObjects(hostlist.Compress(names), len(names))
	part.AddChange("LogLevel", "", levelName)
	if err := r.RecordAudit(ctx, core, w.String(), 0, part); err != nil {
		return nil, err
	}
	if err := applyLogLevel(ctx, core, slog.Level(req.Level), req.Nodes); err != nil {
		return nil, api.Errorf(api.ErrUnavailable, "%v", err)
	}
	return &api.ChangeReply{}, nil
}

// applyLogLevel sets the log level of the given nodes' daemons, or of the controllers if there are none.
func applyLogLevel(ctx context.Context, core service.Core, level slog.Level, nodes []string) error {
	if len(nodes) == 0 {
		return core.SetLogLevels(ctx, level)
	}
	var errs []error
	for _, reply := range nodecmd.SetLogLevel(level).SendAll(ctx, core, nodes) {
		errs = append(errs, reply.Err)
	}
	return errors.Join(errs...)
}

// setLocalLogLevel sets this controller's log level at the request of another controller.
func setLocalLogLevel(ctx context.Context, core service.Core, r *service.Request, req *api.LogLevelRequest) (*api.ChangeReply, error) {
	if err := core.SetLogLevel(ctx, slog.Level(req.Level)); err != nil {
		return nil, err
	}
	return &api.ChangeReply{}, nil
}

// resetStats implements sdiag --reset, which requires operator rights. It resets the leader's
// counters, the ones that sdiag shows.
func resetStats(_ context.Context, core service.Core, r *service.Request, _ *api.Empty) (*api.ChangeReply, error) {
	if !r.IsOperator(core.Snapshot()) {
		return nil, api.Reject(api.ErrDenied, api.CodeDenied)
	}
	core.ResetCounters()
	return &api.ChangeReply{}, nil
}
