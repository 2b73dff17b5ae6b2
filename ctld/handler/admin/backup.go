package admin

import (
	"context"

	"muster/api"
	"muster/ctld/service"
)

// backup streams a backup of the whole cluster. Only root may call it, because the backup contains
// every user's scripts and environments.
func backup(ctx context.Context, core service.Core, r *service.Request, _ *api.Empty, _ func(*api.BackupPart) error) error {
	if r.Caller.UID != 0 {
		return api.Reject(api.ErrDenied, api.CodeInvalidUser).WithHint("a backup contains all users' job scripts; run it as root on a controller or login host")
	}
	return core.Backup(ctx, func(p *api.BackupPart) error { return api.SendBackupPart(p, r.Send) })
}
