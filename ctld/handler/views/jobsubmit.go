package views

import (
	"context"
	"slices"

	"muster/api/convert"
	"muster/api/pages"
	v1 "muster/api/v1"
	"muster/conf/settings"
	"muster/conf/templates"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/internal/english"
	"muster/internal/nss"
	"muster/job"
	"muster/partition"
	"muster/state"
)

func listSubmitChoices(ctx context.Context, core service.Core, r *service.Request, _ *struct{}) (*pages.SubmitChoices, error) {
	snap := core.Snapshot()
	registry := snap.Registry()
	choices := &pages.SubmitChoices{Accounts: []string{}, Partitions: []pages.SubmitPartition{}, Templates: []v1.JobTemplate{}}
	if user, err := (nss.System{}).UserByName(ctx, r.Caller.User); err == nil && user.UID == r.Caller.UID {
		choices.Home = user.Home
	}
	if user := registry.User(r.Caller.User); user != nil {
		choices.DefaultAccount = user.DefaultAccount
	}
	for _, assoc := range registry.UserAssocs(r.Caller.User) {
		choices.Accounts = append(choices.Accounts, assoc.Account)
	}
	slices.Sort(choices.Accounts)
	choices.Accounts = slices.Compact(choices.Accounts)
	for _, t := range templates.All(snap.Cluster().Templates) {
		description := english.Printable(templates.Description(t.Script))
		choices.Templates = append(choices.Templates, v1.JobTemplate{Name: t.Name, Description: description, Script: t.Script})
	}
	choices.TemplateProblem = templateProblem(&snap.Cluster().Gateway)
	if !r.IsPrivate(snap, "nodes") {
		choices.GPUTypes = convert.GPUCounts(readmodel.SharedGPUCounts(core, snap).Types)
	}
	if r.IsPrivate(snap, "partitions") {
		return choices, nil
	}
	for p := range snap.Partitions() {
		if p.Hidden || !p.AcceptsJobs() || !admitsCaller(snap, r, p, choices.Accounts) {
			continue
		}
		choice := pages.SubmitPartition{Name: p.Name, Default: p.Default}
		if p.MaxTime != job.Unlimited {
			choice.MaxTime = convert.Duration(p.MaxTime.Duration())
		}
		choices.Partitions = append(choices.Partitions, choice)
	}
	return choices, nil
}

// templateProblem says why no gateway leads browsers to exposed jobs, or returns "".
func templateProblem(gateway *settings.Gateway) string {
	const remedy = "; log in with ssh and run muster open, as in muster open jupyter, which needs no gateway. " +
		"For this form, ask an administrator to set gateway.url to an address such as https://*.example.org (docs/admin/gateway.md)"
	switch {
	case gateway.URL == "":
		return "this cluster has no gateway through which a browser could reach the job" + remedy
	case !gateway.HasOrigins():
		return "this cluster's gateway serves no browsers, because its address has no wildcard" + remedy
	}
	return ""
}

// admitsCaller reports whether the caller may use a partition with any of the accounts. It ignores the
// partition's rules on QOS, which the job can choose.
func admitsCaller(snap *state.Snapshot, r *service.Request, p *partition.Partition, accounts []string) bool {
	anyQOS := *p
	anyQOS.AllowQOS = nil
	anyQOS.DenyQOS = nil
	if len(accounts) == 0 {
		accounts = []string{""}
	}
	return slices.ContainsFunc(accounts, func(account string) bool {
		requester := &partition.Requester{UID: r.Caller.UID, User: r.Caller.User, Account: account, Groups: r.Caller.GroupNames, Accounts: snap.Registry()}
		reason, _ := anyQOS.CheckAccess(requester)
		return reason == job.ReasonNone
	})
}
