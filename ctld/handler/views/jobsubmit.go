package views

import (
	"context"
	"slices"
	"time"

	v1 "muster/api/v1"
	"muster/ctld/handler/service"
	"muster/internal/nss"
	"muster/job"
	"muster/partition"
	"muster/state"
)

func listSubmitChoices(ctx context.Context, core service.Core, r *service.Request, _ *struct{}) (*v1.SubmitChoices, error) {
	snap := core.Snapshot()
	registry := snap.Registry()
	choices := &v1.SubmitChoices{Accounts: []string{}, Partitions: []v1.SubmitPartition{}}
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
	if r.IsPrivate(snap, "partitions") {
		return choices, nil
	}
	for p := range snap.Partitions() {
		if p.Hidden || !p.AcceptsJobs() || !admitsCaller(snap, r, p, choices.Accounts) {
			continue
		}
		choice := v1.SubmitPartition{Name: p.Name, Default: p.Default}
		if p.MaxTime != job.Unlimited {
			choice.MaxTimeMS = int64(p.MaxTime) * time.Minute.Milliseconds()
		}
		choices.Partitions = append(choices.Partitions, choice)
	}
	return choices, nil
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
