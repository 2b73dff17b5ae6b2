package admin

import (
	"context"
	"strconv"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/state/auditfields"
)

// parseMemberOp returns the membership operation that verb names, or 0.
func parseMemberOp(verb string) service.MemberOp {
	switch verb {
	case api.VerbDemote:
		return service.Demote
	case api.VerbDelete:
		return service.RemoveMember
	case api.VerbTransfer:
		return service.Transfer
	}
	return 0
}

// changeControllers handles controllers.change, which changes the Raft membership or transfers
// leadership.
func changeControllers(ctx context.Context, core service.Core, r *service.Request, req *api.ControllersRequest) (*api.ChangeReply, error) {
	if !r.IsAdministrator(core.Snapshot()) {
		return nil, service.ErrNotAdministrator()
	}
	return nil, applyControllerVerb(ctx, core, r, req)
}

func applyControllerVerb(ctx context.Context, core service.Core, r *service.Request, req *api.ControllersRequest) error {
	switch req.Verb {
	case api.VerbEnroll:
		return enroll(ctx, core, r, req)
	case api.VerbActivate:
		return activate(ctx, core, r, req.Name)
	}
	c := service.MemberChange{Op: parseMemberOp(req.Verb), Name: req.Name, Force: req.Force}
	switch {
	case c.Op == 0:
		return api.Invalid("unknown controller operation " + strconv.Quote(req.Verb) + "; use demote, delete or transfer, or add a controller with muster join")
	case c.Name == "" && c.Op != service.Transfer:
		return api.Invalid("a controller name is required")
	}
	if err := changeMember(ctx, core, r, req, c); err != nil {
		return err
	}
	if c.Op == service.RemoveMember {
		return forgetJoined(ctx, core, r, c.Name)
	}
	return nil
}

// changeMember audits the change and then applies it. If it fails, a second audit record is
// written, provided that this controller is still the leader.
func changeMember(ctx context.Context, core service.Core, r *service.Request, req *api.ControllersRequest, c service.MemberChange) error {
	commandLine := new(service.CommandLine).Add("muster", "controllers", req.Verb).Option("", req.Name).Flag("--force", req.Force).String()
	p := accounting.AuditPart{Kind: accounting.AuditController}
	p.SetObjects(req.Name, 1)
	p.AddChange("Member", memberRole(core, req.Name), req.Verb)
	if err := r.RecordAudit(ctx, core, commandLine, 0, p); err != nil {
		return err
	}
	err := core.ChangeMember(ctx, c)
	if err != nil {
		p.Changes = nil
		p.AddChange("Failed", "", err.Error())
		_ = r.RecordAudit(ctx, core, commandLine, 1, p) // best effort; the caller needs the first error
	}
	return err
}

// memberRole returns "leader", "voter" or "not a voter" for a controller, or "" if it is not a
// member.
func memberRole(core service.Core, name string) string {
	for _, m := range core.Controllers() {
		switch {
		case m.Name != name:
		case m.Leader:
			return "leader"
		case m.Voter:
			return "voter"
		default:
			return "not a voter"
		}
	}
	return ""
}

// confirmTime handles time.confirm. The audit record follows the action, because nothing can be
// committed while the controller waits.
func confirmTime(ctx context.Context, core service.Core, r *service.Request, _ *api.Empty) (*api.ConfirmTimeReply, error) {
	if !r.IsAdministrator(core.Snapshot()) {
		return nil, api.Denied("only an administrator may confirm the time; run the command as root on the controller")
	}
	before := core.Now()
	core.ConfirmTime(ctx)
	now := core.Now()
	p := accounting.AuditPart{Kind: accounting.AuditController}
	p.SetObjects("clock", 1)
	p.AddChange("Time", auditfields.FormatTime(before), auditfields.FormatTime(now))
	if err := r.RecordAudit(ctx, core, "muster controllers confirm-time", 0, p); err != nil {
		return nil, err
	}
	return &api.ConfirmTimeReply{Now: now}, nil
}
