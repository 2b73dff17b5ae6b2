package admin

import (
	"context"
	"net"
	"strconv"

	"muster/accounting"
	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
)

// memberVerb is the step that a word names; 0 if none.
func memberVerb(word string) service.MemberVerb {
	switch word {
	case api.VerbAdd:
		return service.AddMember
	case api.VerbPromote:
		return service.Promote
	case api.VerbDemote:
		return service.Demote
	case api.VerbRemove:
		return service.RemoveMember
	case api.VerbTransfer:
		return service.Transfer
	}
	return 0
}

// controllers changes who the controllers are: controllers.change.
func controllers(ctx context.Context, core service.Core, r *service.Request) error {
	var q api.ControllersRequest
	if err := r.Decode(&q); err != nil {
		return err
	}
	if !r.Administers(core.Snapshot()) {
		return api.Denied(slurm.TextInvalidUser)
	}
	c := service.MemberChange{What: memberVerb(q.Verb), Name: q.Name, Address: q.Address, Force: q.Force}
	switch {
	case c.What == 0:
		return api.Invalid("controllers are not changed by " + strconv.Quote(q.Verb) + ", but by add, promote, demote, remove and transfer")
	case c.Name == "" && c.What != service.Transfer:
		return api.Invalid("which controller? Give its name")
	case c.What == service.AddMember:
		if host, port, err := net.SplitHostPort(c.Address); err != nil || host == "" || port == "" {
			return api.Invalid("controller " + c.Name + ": " + strconv.Quote(c.Address) + " is no address: want host:port")
		}
	}
	return changeMember(ctx, core, r, &q, c)
}

// changeMember records the change and makes it. One that fails is followed by a record
// of that, if there still is a leader to make it.
func changeMember(ctx context.Context, core service.Core, r *service.Request, q *api.ControllersRequest, c service.MemberChange) error {
	asked := new(service.Words).Add("muster", "controllers", q.Verb).Option("", q.Name).Flag(q.Address, q.Address != "").Flag("--force", q.Force).String()
	p := accounting.AuditPart{Kind: accounting.AuditController}
	p.SetObjects(q.Name, 1)
	p.Note("Member", memberNow(core, q.Name), q.Verb)
	if err := r.Note(ctx, core, asked, 0, p); err != nil {
		return err
	}
	err := core.ChangeMember(ctx, c)
	if err != nil {
		p.Changes = nil
		p.Note("Failed", "", err.Error())
		_ = r.Note(ctx, core, asked, 1, p) // the error that counts is the first
	}
	return err
}

// memberNow says what a controller is: leader, voter, not a voter, or "" for none.
func memberNow(core service.Core, name string) string {
	for _, m := range core.Controllers() {
		switch {
		case m.Name != name:
		case m.Leader:
			return "leader"
		case m.Votes:
			return "voter"
		default:
			return "not a voter"
		}
	}
	return ""
}
