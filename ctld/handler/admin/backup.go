package admin

import (
	"context"

	"muster/api"
	"muster/ctld/service"
	"muster/state"
)

// backup streams a backup of the whole cluster. Only root may call it, because the backup contains
// every user's scripts and environments.
func backup(ctx context.Context, core service.Core, r *service.Request, _ *api.Empty, _ func(*api.BackupPart) error) error {
	if r.Caller.UID != 0 {
		return api.Reject(api.ErrDenied, api.CodeInvalidUser).WithHint("a backup contains all users' job scripts; run it as root on a controller or login host")
	}
	return core.Backup(ctx, func(p *api.BackupPart) error { return api.SendBackupPart(p, r.Send) })
}

// recordBackup handles backup.record. It is separate from the stream, because that also serves the simulator, and because
// only the caller knows whether the file was written.
func recordBackup(ctx context.Context, core service.Core, r *service.Request, _ *api.Empty) (*api.Empty, error) {
	if r.Caller.UID != 0 {
		return nil, api.Reject(api.ErrDenied, api.CodeInvalidUser).WithHint("only root takes backups")
	}
	result, err := r.Propose(ctx, core, r.NewAuditedEnvelope(core, &state.RecordBackup{}, "muster backup"))
	if err != nil {
		return nil, err
	}
	return &api.Empty{}, service.ResultError(result)
}
