// Package config makes a cluster file the configuration, and says before what that
// would change.
package config

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/opt"
	"muster/conf"
	"muster/ctld/service"
	"muster/state"
)

// Methods are the calls that change the configuration.
func Methods() []service.Method {
	return []service.Method{{Name: api.MethodConfigure, Leader: true, Site: true, Handle: configure}}
}

func askedConfigure(q *api.ConfigureRequest) string {
	w := new(service.Words)
	if q.Undo != 0 {
		w.Add("configuration", "back", "to", strconv.FormatUint(q.Undo, 10))
	} else {
		w.Add("configuration", "from", q.Name)
	}
	return w.Flag("--force", q.Force).String()
}

// configure says what a cluster file would change, or makes it the configuration:
// config.apply. The text is checked here whatever the client said of it.
func configure(ctx context.Context, core service.Core, r *service.Request) error {
	var req api.ConfigureRequest
	if err := r.Decode(&req); err != nil {
		return err
	}
	snap := core.Snapshot()
	if !r.Administers(snap) {
		return api.Denied(slurm.TextInvalidUser)
	}
	reply := api.ConfigureReply{Serial: snap.Configuration().Serial}
	if err := chooseText(snap, &req, &reply); err != nil {
		return err
	}
	after, err := conf.Parse(req.Name, []byte(req.Source))
	if err != nil {
		return api.Invalid(err.Error())
	}
	for _, o := range after.Cluster.Options {
		if opt.IsJobOption(o.Name) {
			return api.Invalid(fmt.Sprintf("%s: Slurm has an option --%s, which keeps its meaning: give the site's own another name", req.Name, o.Name))
		}
	}
	reply.Warnings = after.WarningLines(req.Name)
	if req.Source == snap.Cluster().Source {
		reply.Same = true
		return r.Answer(&reply)
	}
	p := preview{snap: snap, after: after, newControllers: req.Undo != 0 || namesMembers(after, core.Controllers())}
	if err := p.make(); err != nil {
		return api.Invalid(req.Name + ": " + err.Error())
	}
	reply.Changes = p.changes
	reply.Effects = p.effects
	reply.Ends = p.ends
	if !req.Commit {
		return r.Answer(&reply)
	}
	cmd := &state.Configure{Cluster: after.Cluster, Base: req.Base, Force: req.Force, Undo: req.Undo}
	result, err := r.Propose(ctx, core, r.SealAsked(core, cmd, askedConfigure(&req)))
	if err != nil {
		return err
	}
	switch result.Code {
	case state.OK:
	case state.InUse:
		return &api.Error{Kind: api.ErrState, Text: "the configuration stays, running jobs have no place in the new one: " + result.Text,
			Hint: "let them end, or end them with --force"}
	case state.Conflict:
		return &api.Error{Kind: api.ErrState, Text: "the configuration stays: " + result.Text, Hint: "look at the difference again"}
	default:
		return service.ResultError(result)
	}
	now, err := core.WaitIndex(ctx, r.Index)
	if err != nil {
		return err
	}
	reply.Serial = now.Configuration().Serial
	return r.Answer(&reply)
}

// namesMembers tells whether the controllers of a file are the cluster's present ones. The file
// does not change them, but it has to follow when they were changed.
func namesMembers(file *conf.File, members []service.Controller) bool {
	for _, m := range members {
		d, ok := file.Controller(m.Name)
		at := func(host string) bool { return net.JoinHostPort(host, strconv.Itoa(int(d.Port))) == m.Address }
		if !ok || d.Votes != m.Votes || !slices.ContainsFunc(d.Addresses, at) {
			return false
		}
	}
	return len(members) == len(file.Controllers)
}

// Revise makes another text of the cluster file the configuration, for a change that
// somebody asked for in other words. Nothing that runs may end by it.
func Revise(ctx context.Context, core service.Core, r *service.Request, source, asked string) error {
	snap := core.Snapshot()
	if !r.Administers(snap) {
		return api.Denied(slurm.TextDenied)
	}
	after, err := conf.Parse("the cluster file", []byte(source))
	if err != nil {
		return api.Invalid(err.Error())
	}
	p := preview{snap: snap, after: after}
	if err := p.make(); err != nil {
		return api.Invalid(err.Error())
	}
	cmd := &state.Configure{Cluster: after.Cluster, Base: snap.Configuration().Serial}
	result, err := r.Propose(ctx, core, r.SealAsked(core, cmd, asked))
	if err != nil {
		return err
	}
	if result.Code != state.OK {
		return &api.Error{Kind: api.ErrState, Text: service.ResultText(result.Code, result.Text)}
	}
	return r.Answer(&api.ChangeReply{})
}

// chooseText puts the text of an earlier configuration into the request, if one is
// to come back.
func chooseText(snap *state.Snapshot, req *api.ConfigureRequest, reply *api.ConfigureReply) error {
	list := snap.Configurations()
	if req.Before {
		if len(list) < 2 {
			return &api.Error{Kind: api.ErrState, Text: "there is no configuration before the one in force"}
		}
		req.Undo = list[len(list)-2].Serial
	}
	if req.Undo == 0 {
		if req.Source == "" {
			return api.Invalid("a cluster file without any text")
		}
		return nil
	}
	for _, c := range list {
		if c.Serial == req.Undo {
			req.Name = fmt.Sprintf("configuration %d", c.Serial)
			req.Source = c.Source
			reply.Undo = c.Serial
			return nil
		}
	}
	return &api.Error{Kind: api.ErrNotFound, Text: fmt.Sprintf("configuration %d is not remembered", req.Undo), Hint: "muster conf history lists those that are"}
}

// errFixed refuses what a live cluster cannot change.
var (
	errFixedName        = errors.New("the name of a cluster is in all its certificates and stays: write the old one")
	errFixedControllers = errors.New("controllers are not changed by this; change them with muster controllers first, and have the [[controller]] tables say what muster controllers list shows")
)
