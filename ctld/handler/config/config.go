// Package config handles muster conf apply and undo. It validates a cluster.toml, previews its
// changes and their consequences, and makes it the active configuration.
package config

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"muster/agent/hostcheck"
	"muster/api"
	"muster/conf"
	"muster/conf/settings"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm/opt"
	"muster/state"
	"muster/state/auditfields"
)

// Methods returns the RPC that changes the configuration.
func Methods() []service.Method {
	return []service.Method{service.Unary(api.MethodConfigure, configure)}
}

// describeRequest describes a configuration change for the audit log.
func describeRequest(q *api.ConfigureRequest) string {
	w := new(service.CommandLine)
	if q.RollbackTo != 0 {
		w.Add("configuration", "back", "to", strconv.FormatUint(q.RollbackTo, 10))
	} else {
		w.Add("configuration", "from", q.Name)
	}
	return w.Flag("--force", q.Force).String()
}

// configure handles config.apply. It previews a cluster.toml and, if Commit is set, applies it.
// The text is always validated here, even if the client has done so.
func configure(ctx context.Context, core service.Core, r *service.Request, req *api.ConfigureRequest) (*api.ConfigureReply, error) {
	snap := core.Snapshot()
	if !r.IsAdministrator(snap) {
		return nil, &api.Error{Kind: api.ErrDenied, Text: "only administrators may preview or change the configuration",
			Hint: "run the command as root on a controller host, such as a lab's first server"}
	}
	if req.Commit && r.Caller.Authority < api.AuthorityLogin { // the configuration names administrators, and programs that run as root
		return nil, api.Denied("a token can preview a configuration but not apply it; unset SLURM_JWT and run the command on a cluster host")
	}
	reply := api.ConfigureReply{Serial: snap.Configuration().Serial}
	after, err := requestedFile(snap, req, &reply)
	if err != nil {
		return nil, err
	}
	req.Source = after.Cluster.Source
	for _, o := range after.Cluster.Options {
		if opt.IsJobOption(o.Name) {
			return nil, api.Invalid(fmt.Sprintf("%s: site option --%s conflicts with a built-in option; choose another name", req.Name, o.Name))
		}
	}
	if completed := keepJoinedControllers(snap, after, core.Controllers()); completed != nil {
		after = completed
		req.Source = completed.Cluster.Source
		reply.Warnings = append(reply.Warnings, req.Name+": note: using the current list of controllers added by muster join")
	}
	for _, d := range after.Controllers {
		if !slices.ContainsFunc(core.Controllers(), func(m service.Controller) bool { return m.Name == d.Name }) {
			reply.Warnings = append(reply.Warnings, fmt.Sprintf("%s: note: controller %s has not joined or was deleted; set up its host, or remove its table", req.Name, d.Name))
		}
	}
	sameText := req.Source == snap.Cluster().Source
	if req.Commit {
		defer core.SubmitFilter().Stop() // so that the script reads its own files again
	}
	p := preview{snap: snap, after: after, isUndo: req.RollbackTo != 0, newControllers: req.RollbackTo != 0 || listsMembers(after, core.Controllers())}
	if err := p.compute(ctx); ctx.Err() != nil {
		return nil, ctx.Err()
	} else if err != nil {
		return nil, api.Invalid(req.Name + ": " + err.Error())
	}
	if err := p.checkNames(req.Name); err != nil {
		return nil, api.Invalid(err.Error())
	}
	if after.Need.Version > snap.Version() {
		p.notes = append(p.notes, after.Need.Field+" cannot be applied until the upgrade is finished with muster upgrade finalize")
	}
	for _, note := range p.notes {
		reply.Warnings = append(reply.Warnings, req.Name+": note: "+note)
	}
	if sameText && len(p.changes) == 0 {
		reply.Unchanged = true
		return &reply, nil
	}
	if req.RejectStale {
		if err := checkKeepsCreatedNodes(snap, after); err != nil {
			return nil, err
		}
		file := localFile{parsed: after, host: r.Caller.Host, modified: core.Now() - job.Time(req.FileAgeMS) - job.Time(r.AgeMS)}
		reason, err := file.staleReason(ctx, snap)
		if err != nil {
			return nil, err
		}
		if reason != "" && !sameText {
			return nil, staleFileError(req.Name, reason, reply.Serial, p.changes)
		}
		req.Base = reply.Serial // a concurrent change would make the file stale
	}
	if err := checkSubmitScript(ctx, core, r, after.Cluster.JobSubmit); err != nil {
		return nil, api.Invalid(req.Name + ": [submit]: " + err.Error())
	}
	reply.Changes = p.changes
	reply.Effects = p.effects
	reply.Displaced = p.ends
	if !req.Commit {
		return &reply, nil
	}
	if len(p.dropped) > 0 && !req.Force {
		return nil, &api.Error{Kind: api.ErrState,
			Text: "configuration not applied: it would drop changes that were made with scontrol:\n  " + strings.Join(p.dropped, "\n  "),
			Hint: "to keep them, put them in the file; to drop them, use muster conf apply or undo with --force"}
	}
	cmd := &state.Configure{Cluster: after.Cluster, BaseSerial: req.Base, Force: req.Force, RollbackTo: req.RollbackTo}
	cmd.RevokeThrough = core.Authority().WallClock()
	envelope := r.NewAuditedEnvelope(core, cmd, describeRequest(req))
	if after.Need.Version >= envelope.Need.Version {
		envelope.Need = after.Need
	}
	result, err := r.Propose(ctx, core, envelope)
	if err != nil {
		return nil, err
	}
	switch result.Code {
	case state.OK:
	case state.InUse:
		return nil, &api.Error{Kind: api.ErrState, Text: "configuration not applied: " + result.Text,
			Hint: "correct the file, or wait for any listed jobs to end; to make the change anyway, use muster conf apply or undo with --force"}
	case state.Conflict:
		return nil, &api.Error{Kind: api.ErrState, Text: "configuration not applied: " + result.Text, Hint: "review the diff again and retry"}
	default:
		return nil, service.ResultError(result)
	}
	now, err := core.WaitIndex(ctx, r.Index)
	if err != nil {
		return nil, err
	}
	reply.Serial = now.Configuration().Serial
	return &reply, nil
}

// checkTimeout bounds the search for an interpreter on all controllers.
const checkTimeout = time.Second

// checkSubmitScript checks that a new job submit script loads, and that no controller lacks its interpreter. A
// controller that does not respond is left to muster doctor.
func checkSubmitScript(ctx context.Context, core service.Core, r *service.Request, script settings.JobSubmitScript) error {
	snap := core.Snapshot()
	if script.Source == "" || script == snap.Cluster().JobSubmit {
		return nil
	}
	if r.Caller.Authority < api.AuthorityLogin { // a token must not run code on a controller, so the script is only compiled
		snap = nil
	}
	if err := core.SubmitFilter().Check(script, snap); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	controllers := core.Controllers()
	errs := make([]error, len(controllers))
	var checks sync.WaitGroup
	for i, c := range controllers {
		checks.Go(func() {
			report, err := core.CheckController(ctx, c.Name, &api.HostCheck{Lua: &script.Interpreter})
			if err != nil {
				return
			}
			for _, problem := range report.Problems {
				if problem.Check == hostcheck.CheckPrograms {
					errs[i] = fmt.Errorf("controller %s: %s", c.Name, problem.Text)
				}
			}
		})
	}
	checks.Wait()
	return errors.Join(errs...)
}

// keepJoinedControllers returns file with the active configuration's joined controllers, or nil if
// file needs no such change. muster join updates no other host's file, so most copies lack some.
func keepJoinedControllers(snap *state.Snapshot, file *conf.File, members []service.Controller) *conf.File {
	if listsMembers(file, members) || file.Cluster.Source == snap.Cluster().Source {
		return nil
	}
	source := conf.CopyJoinedControllers(file.Cluster.Source, snap.Cluster().Source)
	if source == file.Cluster.Source {
		return nil
	}
	completed, err := conf.ParseUnder("cluster.toml", []byte(source), file.Cluster.Defaults)
	if err != nil {
		return nil // file declares some of them itself, which the preview reports
	}
	return completed
}

// checkKeepsCreatedNodes keeps scontrol reconfigure, which shows no preview, from removing the nodes of scontrol create.
func checkKeepsCreatedNodes(snap *state.Snapshot, file *conf.File) error {
	var names []string
	for _, n := range snap.NodesRemovedBy(&file.Cluster) {
		if n.IsDynamic() {
			names = append(names, n.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return &api.Error{
		Kind: api.ErrState,
		Text: "the file would remove " + hostlist.Compress(names) + ", from scontrol create",
		Hint: "add a [[node]] table, or remove the nodes with muster conf apply",
	}
}

// listsMembers reports whether file has the current Raft members as they are. Applying a file never changes the
// membership, but it may declare further controllers, which the controller secret then admits.
func listsMembers(file *conf.File, members []service.Controller) bool {
	for _, m := range members {
		d, ok := file.Controller(m.Name)
		at := func(host string) bool { return net.JoinHostPort(host, strconv.Itoa(int(d.Port))) == m.Address }
		if !ok || d.Voter != m.Voter || !slices.ContainsFunc(d.Addresses, at) {
			return false
		}
	}
	return len(members) > 0
}

// requestedFile parses the request's text or, if the request is an undo, that of an earlier configuration.
func requestedFile(snap *state.Snapshot, req *api.ConfigureRequest, reply *api.ConfigureReply) (file *conf.File, err error) {
	list := snap.Configurations()
	if req.RollbackPrevious {
		if len(list) < 2 {
			return nil, &api.Error{Kind: api.ErrState, Text: "there is no previous configuration to restore"}
		}
		req.RollbackTo = list[len(list)-2].Serial
	}
	earlier := slices.IndexFunc(list, func(c *state.Configuration) bool { return c.Serial == req.RollbackTo })
	switch {
	case req.RollbackTo == 0 && len(auditfields.Config(req.Source)) == 0:
		return nil, api.Invalid("the configuration file is empty; start from the output of muster conf show")
	case req.RollbackTo == 0:
		file, err = conf.ParseNext(req.Name, []byte(req.Source), snap.Cluster())
	case earlier < 0:
		return nil, &api.Error{Kind: api.ErrNotFound, Text: fmt.Sprintf("configuration %d is not in the history", req.RollbackTo), Hint: "list the available ones with muster conf history"}
	default:
		req.Name = fmt.Sprintf("configuration %d", req.RollbackTo)
		reply.RollbackTo = req.RollbackTo
		file, err = conf.ParseUnder(req.Name, []byte(list[earlier].Source), list[earlier].Defaults)
	}
	if err != nil {
		return nil, api.Invalid(err.Error())
	}
	return file, nil
}

// Errors for settings that cannot be changed by applying a file.
var (
	errFixedName        = errors.New("the cluster name cannot be changed because all certificates contain it; restore the old name")
	errFixedControllers = errors.New("controllers cannot be changed or removed through cluster.toml; run muster controllers first, then make the [[controller]] tables match muster controllers list")
)
