package admin

import (
	"context"
	"fmt"

	"muster/api"
	"muster/ctld/service"
	"muster/state"
)

// renameUser handles user.rename.
func renameUser(ctx context.Context, core service.Core, r *service.Request, req *api.RenameUserRequest) (*api.Empty, error) {
	if !r.IsAdministrator(core.Snapshot()) {
		return nil, service.ErrNotAdministrator()
	}
	if min(len(req.From), len(req.To)) == 0 || max(len(req.From), len(req.To)) > maxUserName {
		return nil, api.Invalid(fmt.Sprintf("a user name has 1 to %d bytes", maxUserName))
	}
	commandLine := new(service.CommandLine).Add("muster", "accounts", "rename-user", req.From, req.To).String()
	return &api.Empty{}, commitTrust(ctx, core, r, &state.ChangeTrust{Rename: &state.Rename{From: req.From, To: req.To}}, commandLine)
}
