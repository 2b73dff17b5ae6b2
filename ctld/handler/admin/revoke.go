package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/api/identity"
	"muster/ctld/service"
	"muster/internal/english"
	"muster/internal/hostlist"
	"muster/internal/nss"
	"muster/job"
	"muster/state"
)

// Bounds on the jobs in the response to a revocation.
const (
	maxListedJobs = 10_000
	maxListedText = 64 // bytes
)

const maxUserName = 255 // bytes

var hostRoles = []string{roleCompute, roleLogin, roleRemote, roleController}

// revoke handles identity.revoke, which revokes all certificates issued so far to a daemon, or all
// tokens of a user, together with the credentials that came from them.
func revoke(ctx context.Context, core service.Core, r *service.Request, req *api.RevokeRequest) (*api.RevokeReply, error) {
	if !r.IsAdministrator(core.Snapshot()) {
		return nil, service.ErrNotAdministrator()
	}
	if err := checkDisabling(core.Snapshot(), r, req); err != nil {
		return nil, err
	}
	if req.Role == job.RoleUser && !req.Enable {
		if err := checkSpelling(ctx, core.Snapshot(), req.Name); err != nil {
			return nil, err
		}
	}
	if req.Enable {
		commandLine := new(service.CommandLine).Add("muster", "certs", "enable", req.Name).String()
		return new(api.RevokeReply), commitTrust(ctx, core, r, &state.ChangeTrust{Enable: req.Name}, commandLine)
	}
	if req.Retire {
		return retire(ctx, core, r, req)
	}
	before := currentTrust(core, core.Snapshot())
	if err := checkRevocation(core, before, req); err != nil {
		return nil, err
	}
	commandLine := new(service.CommandLine).Add("muster", "certs", "revoke", "--role", req.Role).Flag("--hold", req.Hold).Flag("--disable", req.Disable).
		Flag("--joined-hosts="+req.JoinedHosts, req.JoinedHosts != "").Add(req.Name).String()
	change := &state.ChangeTrust{
		Revoke:          &state.Revocation{Role: req.Role, Name: req.Name, Through: max(core.Now(), core.Authority().WallClock()), IsDisabled: req.Disable},
		KeepDescendants: req.JoinedHosts == api.KeepJoinedHosts,
	}
	if err := commitTrust(ctx, core, r, change, commandLine); err != nil {
		return nil, err
	}
	snap, err := core.WaitIndex(ctx, r.Index)
	if err != nil {
		return nil, err
	}
	reply := new(api.RevokeReply)
	for _, t := range before.Tokens {
		if core.Now() < t.Expires && snap.Trust().CheckOrigin(t.Origin) != nil {
			reply.Tokens = append(reply.Tokens, tokenRecord(&t))
		}
	}
	if !change.KeepDescendants {
		reply.Hosts = snap.Trust().Descendants(req.Role, req.Name)
	}
	isAffected := comesFromAny(job.Origin(reply.Hosts).With(job.Credential{Role: req.Role, Name: req.Name}))
	isStopped := func(user string) bool { return req.Disable && user == req.Name }
	if req.Disable {
		if err := stopUser(ctx, core, r, snap, req.Name, commandLine, reply); err != nil {
			return nil, err
		}
	}
	for v := range snap.Services() {
		if !isStopped(v.User) && isAffected(serviceOrigin(v)) {
			reply.Services = append(reply.Services, v.User+"/"+v.Name)
		}
	}
	jobs := unfinishedJobs(snap, func(o *job.Owner) bool {
		isOwn := req.Role == job.RoleUser && o.User == req.Name
		return !isStopped(o.User) && (isOwn || isAffected(o.Origin))
	})
	if req.Hold {
		if err := holdJobs(ctx, core, r, jobs, commandLine); err != nil {
			return nil, err
		}
	}
	reply.Jobs = jobs[:min(len(jobs), maxListedJobs)]
	reply.MoreJobs = uint32(len(jobs) - len(reply.Jobs))
	found := len(jobs) + len(reply.Services) + len(reply.Tokens) + len(reply.Hosts) + len(reply.Canceled) + len(reply.DeletedServices)
	reply.Unknown = found == 0 && !isKnown(ctx, snap, req)
	return reply, nil
}

// retire ends the certificates of a host that leaves in good standing. Users' tokens, services and keys do not end
// merely because they were created there.
func retire(ctx context.Context, core service.Core, r *service.Request, req *api.RevokeRequest) (*api.RevokeReply, error) {
	if req.Role == job.RoleUser || req.Hold || req.JoinedHosts != "" {
		return nil, api.Invalid("only a host can be retired, and without further options; see muster certs revoke")
	}
	if !slices.Contains(hostRoles, req.Role) {
		return nil, api.Invalid(fmt.Sprintf("role %q: want compute, login, remote or controller", req.Role))
	}
	snap := core.Snapshot()
	if n := snap.NodeByName(req.Name); req.Role == roleCompute && n != nil && snap.NodeUse(n.ID) != nil {
		return nil, api.Invalid(fmt.Sprintf("%s still has jobs, which would fail; drain it and let them end, or use muster certs revoke if its key may have been stolen", req.Name))
	}
	if err := checkRevocation(core, snap.Trust(), &api.RevokeRequest{Role: req.Role, Name: req.Name, JoinedHosts: api.KeepJoinedHosts}); err != nil {
		return nil, err
	}
	commandLine := new(service.CommandLine).Add("muster", "certs", "retire", "--role", req.Role, req.Name).String()
	last := &job.Credential{Role: req.Role, Name: req.Name, Issued: max(core.Now(), core.Authority().WallClock())}
	if err := commitTrust(ctx, core, r, &state.ChangeTrust{Retire: last}, commandLine); err != nil {
		return nil, err
	}
	return &api.RevokeReply{Unknown: !isKnown(ctx, snap, req)}, nil
}

// revocationRecords lists what has been revoked, and the later certificates that were replaced or retired.
func revocationRecords(trust *state.Trust) []api.RevocationRecord {
	var list []api.RevocationRecord
	for _, r := range trust.Revocations {
		host := trust.Host(r.Role, r.Name)
		record := api.RevocationRecord{Role: r.Role, Name: r.Name, Through: r.Through, IsDisabled: r.IsDisabled,
			HasRejoined: host != nil && host.Certificate.Issued > r.RefusedThrough()}
		if r.Through >= 0 {
			list = append(list, record)
		}
		if r.Renewed > max(r.Through, 0) {
			record.Through = r.Renewed
			record.IsKeyOnly = true
			list = append(list, record)
		}
	}
	return list
}

// isKnown reports whether the cluster knows the host or user that a request names. It does not know
// a controller or login host that has never used a join token.
func isKnown(ctx context.Context, snap *state.Snapshot, req *api.RevokeRequest) bool {
	if req.Role == job.RoleUser {
		_, err := nss.System{}.UserByName(ctx, req.Name)
		return err == nil || snap.Registry().User(req.Name) != nil
	}
	return snap.Trust().Host(req.Role, req.Name) != nil || req.Role == roleCompute && snap.NodeByName(req.Name) != nil
}

// checkSpelling refuses a name that differs from a user's only in case. Revoking it would seem to work, and stop nobody.
func checkSpelling(ctx context.Context, snap *state.Snapshot, name string) error {
	meant := name
	if u, err := (nss.System{}).UserByName(ctx, name); err == nil {
		meant = u.Name
	} else if registry := snap.Registry(); registry.User(name) == nil {
		if at := slices.IndexFunc(registry.Users, func(u *accounting.User) bool { return strings.EqualFold(u.Name, name) }); at >= 0 {
			meant = registry.Users[at].Name
		}
	}
	if meant != name && strings.EqualFold(meant, name) {
		return api.Errorf(api.ErrInvalid, "nothing was revoked: the user's name is spelled %s; repeat the command with that name", meant)
	}
	return nil
}

// checkRevocation validates a request. A current Raft member cannot be revoked: it would still count
// toward quorum, so the cluster could lose its leader.
func checkRevocation(core service.Core, trust *state.Trust, req *api.RevokeRequest) error {
	nameErr := identity.CheckName(req.Name)
	switch {
	case req.Role == roleController && slices.ContainsFunc(core.Controllers(), func(c service.Controller) bool { return c.Name == req.Name }):
		return api.Invalid(fmt.Sprintf("%s is still a controller; remove it first with `muster controllers delete %s`", req.Name, req.Name))
	case req.Role != job.RoleUser && !slices.Contains(hostRoles, req.Role):
		return api.Invalid(fmt.Sprintf("role %q: want compute, login, remote or controller, or user to revoke a user's tokens", req.Role))
	case req.Name == "":
		return api.Invalid("the name of the host or user to revoke is required")
	case req.Role == job.RoleUser && len(req.Name) > maxUserName:
		return api.Invalid(fmt.Sprintf("a user name has at most %d bytes", maxUserName))
	case req.Role != job.RoleUser && nameErr != nil:
		return api.Invalid(fmt.Sprintf("nothing was revoked: host name %v; revoke one host at a time", nameErr))
	case req.JoinedHosts == api.RevokeJoinedHosts || req.JoinedHosts == api.KeepJoinedHosts:
		return nil
	case req.JoinedHosts != "":
		return api.Invalid(fmt.Sprintf("--joined-hosts %q: want revoke or keep", req.JoinedHosts))
	}
	// Most of a cluster may have joined through one host, and a revocation cannot be undone.
	var names []string
	needsChoice := false
	for _, host := range trust.Descendants(req.Role, req.Name) {
		if !trust.IsRevoked(host.Role, host.Name, host.Issued) {
			names = append(names, host.Name)
			needsChoice = needsChoice || host.Role == roleCompute || req.Role == roleController || req.Role == job.RoleUser
		}
	}
	if !needsChoice {
		return nil
	}
	return &api.Error{
		Kind: api.ErrInvalid,
		Text: fmt.Sprintf("nothing was revoked, because other hosts joined with tokens from %s: %s", req.Name, hostlist.Compress(names)),
		Hint: "add --joined-hosts revoke if an attacker may have created these tokens, and --joined-hosts keep otherwise",
	}
}

// comesFromAny returns a function that reports whether an origin includes any of the given hosts or users, whatever the
// issue time.
func comesFromAny(sources []job.Credential) func(job.Origin) bool {
	isSource := map[job.Credential]bool{}
	for _, c := range sources {
		isSource[job.Credential{Role: c.Role, Name: c.Name}] = true
	}
	matches := func(c job.Credential) bool { return isSource[job.Credential{Role: c.Role, Name: c.Name}] }
	return func(origin job.Origin) bool { return slices.ContainsFunc(origin, matches) }
}

// serviceOrigin returns the owner of a service, and the credentials through which it got its scripts, keys and sharing list.
func serviceOrigin(v *state.Service) job.Origin {
	origin := v.Sharing.Origin.With(job.Credential{Role: job.RoleUser, Name: v.User})
	for _, t := range v.Templates() {
		origin = append(origin, t.Owner.Origin...)
	}
	for _, key := range v.Keys {
		origin = append(origin, key.Origin...)
	}
	return origin
}

// unfinishedJobs returns the crontab entries, and the jobs that have not ended, whose owner matches. An array is listed once.
func unfinishedJobs(snap *state.Snapshot, matches func(*job.Owner) bool) []api.SubmittedJob {
	var list []api.SubmittedJob
	isListed := map[job.ID]bool{}
	for j := range snap.Jobs() {
		id := j.ID
		if j.Array.JobID != 0 {
			id = j.Array.JobID
		}
		isOver := j.IsTerminal() && j.Request.Cron.Spec == ""
		if isOver || isListed[id] || !matches(j.Owner) {
			continue
		}
		isListed[id] = true
		list = append(list, api.SubmittedJob{
			ID: id, State: j.State, User: english.Truncate(j.Owner.User, maxListedText),
			Name: english.Truncate(j.Request.Name, maxListedText), Cron: english.Truncate(j.Request.Cron.Spec, maxListedText),
		})
	}
	return list
}

// holdJobs places a hold on jobs that only an operator can release. A running job continues, but is held
// if it is requeued, as the job of a crontab entry is after each run.
func holdJobs(ctx context.Context, core service.Core, r *service.Request, jobs []api.SubmittedJob, commandLine string) error {
	var missed error
	for chunk := range slices.Chunk(jobs, service.MaxTargets) {
		targets := targetsOf(chunk)
		result, err := commitAgain(ctx, core, r, &state.Update{Target: targets[0], MoreTargets: targets[1:], Hold: new(job.HeldByAdmin)}, commandLine)
		if err != nil {
			return err
		}
		for _, skip := range result.Skipped {
			if j := core.Snapshot().Job(skip.Job); j != nil && j.Request.Cron.Spec != "" {
				missed = api.Errorf(api.ErrUnavailable, "the crontab entry of job %d is between two runs and was not held; retry", j.ID)
			}
		}
	}
	return missed
}

func targetsOf(jobs []api.SubmittedJob) []state.Target {
	targets := make([]state.Target, len(jobs))
	for i, j := range jobs {
		targets[i] = state.Target{Job: j.ID, ComponentOnly: true}
	}
	return targets
}

// commitAgain commits and audits a command even if the request is a retry, which may have found other objects.
// It is no error if the command's jobs have ended.
func commitAgain(ctx context.Context, core service.Core, r *service.Request, c state.Command, commandLine string) (state.Result, error) {
	e := r.NewAuditedEnvelope(core, c, commandLine)
	e.RequestID = state.RequestID{}
	result, err := r.Propose(ctx, core, e)
	if err != nil || result.Code == state.AlreadyDone || result.Code == state.NoSuchJob {
		return result, err
	}
	return result, service.ResultError(result)
}
