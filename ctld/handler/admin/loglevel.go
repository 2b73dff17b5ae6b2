package admin

import (
	"context"
	"log/slog"

	"muster/accounting"
	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/internal/hostlist"
)

// logLevel is scontrol setdebug: what the controllers, or some nodes' daemons, log
// until they are started again.
func logLevel(ctx context.Context, core service.Core, r *service.Request) error {
	var req api.LogLevelRequest
	if err := r.Decode(&req); err != nil {
		return err
	}
	snap := core.Snapshot()
	if !r.Administers(snap) {
		return api.Denied("Permission denied") // the system's text, not Slurm's own as elsewhere
	}
	for _, n := range req.Nodes {
		if snap.NodeNamed(n) == nil {
			return api.Errorf(api.ErrNotFound, "%s", slurm.TextNodeName)
		}
	}
	word := slurm.LogWord(req.Level)
	w := new(service.Words).Add("scontrol", "setdebug", word)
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
	part.Note("LogLevel", "", word)
	if err := r.Note(ctx, core, w.String(), 0, part); err != nil {
		return err
	}
	if err := core.SetLogLevels(ctx, slog.Level(req.Level), req.Nodes); err != nil {
		return api.Errorf(api.ErrUnavailable, "%v", err)
	}
	return r.Answer(&api.ChangeReply{})
}

// ownLogLevel is the part of logLevel in a controller that another one asks.
func ownLogLevel(ctx context.Context, core service.Core, r *service.Request) error {
	var req api.LogLevelRequest
	if err := r.Decode(&req); err != nil {
		return err
	}
	if err := core.SetLogLevel(ctx, slog.Level(req.Level)); err != nil {
		return err
	}
	return r.Answer(&api.ChangeReply{})
}

// resetStats is sdiag --reset, for operators: the counters of the leader, which are the
// ones that sdiag shows.
func resetStats(_ context.Context, core service.Core, r *service.Request) error {
	if !r.Operates(core.Snapshot()) {
		return api.Denied(slurm.TextDenied)
	}
	core.ResetCounters()
	return r.Answer(&api.ChangeReply{})
}
