package admin

import (
	"context"
	"fmt"
	"slices"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// checkDisabling validates the Disable and Enable fields of a request.
func checkDisabling(snap *state.Snapshot, r *service.Request, req *api.RevokeRequest) error {
	switch {
	case !req.Disable && !req.Enable:
		return nil
	case req.Role != job.RoleUser:
		return api.Invalid("only users can be disabled; add --role user")
	case req.Name == "" || len(req.Name) > maxUserName:
		return api.Invalid(fmt.Sprintf("a user name has 1 to %d bytes", maxUserName))
	case req.Enable && (req.Disable || req.Hold || req.JoinedHosts != ""):
		return api.Invalid("enabling a user takes no options")
	case req.Disable && slices.Contains([]string{"root", snap.Cluster().User, r.Caller.User}, req.Name):
		return api.Invalid("you cannot disable root, the controllers' user or yourself")
	}
	return nil
}

// stopUser cancels the jobs and crontab entries of a user, deletes the user's services, and lists them in reply. The user
// is disabled in snap, so none can be added. It does not need the name service, which may have dropped the user.
func stopUser(ctx context.Context, core service.Core, r *service.Request, snap *state.Snapshot, user, commandLine string, reply *api.RevokeReply) error {
	jobs := unfinishedJobs(snap, func(o *job.Owner) bool { return o.User == user })
	for chunk := range slices.Chunk(jobs, service.MaxTargets) {
		cancel := &state.Terminate{Targets: targetsOf(chunk), FinalState: job.Cancelled, EvenInGrace: true}
		if _, err := commitAgain(ctx, core, r, cancel, commandLine); err != nil {
			return err
		}
	}
	reply.Canceled = jobs[:min(len(jobs), maxListedJobs)]
	reply.MoreCanceled = uint32(len(jobs) - len(reply.Canceled))
	for reserved := range snap.Reservations() {
		if slices.Contains(reserved.Users, user) {
			reply.Reservations = append(reply.Reservations, reserved.Name)
		}
	}
	for v := range snap.Services() {
		if v.User != user {
			continue
		}
		if _, err := commitAgain(ctx, core, r, &state.ChangeService{UID: v.UID, Name: v.Name, Delete: true}, commandLine); err != nil {
			return err
		}
		reply.DeletedServices = append(reply.DeletedServices, v.Name)
	}
	return nil
}
