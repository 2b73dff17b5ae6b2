package readmodel

import (
	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// Budgets returns the balances of all budgets at now, in the order of the account tree.
func Budgets(snap *state.Snapshot, now job.Time) (list []api.BudgetRecord) {
	byHolder := map[accounting.Holder][]accounting.Balance{}
	for _, b := range snap.Balances(now) {
		h := accounting.Holder{Account: b.Account, User: b.User, Partition: b.Partition}
		byHolder[h] = append(byHolder[h], b)
	}
	if len(byHolder) == 0 {
		return nil
	}
	zone := service.ClusterZone(snap)
	registry := snap.Registry().ForJobs()
	var visit func(*accounting.Association)
	visit = func(a *accounting.Association) {
		for _, b := range byHolder[a.Holder()] {
			first, next := b.Period.Span(b.Month)
			list = append(list, api.BudgetRecord{Balance: b, Start: max(service.MonthStart(first, zone), snap.SpendingSince()), End: service.MonthStart(next, zone)})
		}
		if a.User == "" {
			for _, child := range registry.Children(a.Account) {
				visit(child)
			}
		}
	}
	visit(registry.Assoc(accounting.RootAccount, "", ""))
	return list
}

// VisibleBudgets returns those of a list of budgets that the caller may see. Even where usage is private, users see the budgets
// that their own jobs draw on, because those decide whether the jobs run.
func VisibleBudgets(snap *state.Snapshot, r *service.Request, all []api.BudgetRecord) (list []api.BudgetRecord) {
	registry := snap.Registry().ForJobs()
	isOwn := map[accounting.Holder]bool{}
	for _, own := range registry.UserAssocs(r.Caller.User) {
		for a := own; a != nil; a = registry.ParentAssoc(a) {
			isOwn[a.Holder()] = true
		}
	}
	usage, accounts, users := r.Visibility(snap, "usage"), r.Visibility(snap, "accounts"), r.Visibility(snap, "users")
	for _, b := range all {
		isVisible := usage.CanSeeAccount(b.Account) && accounts.CanSeeAccount(b.Account) && (b.User == "" || users.CanSeeUsage(b.Account, b.User))
		if isVisible || isOwn[accounting.Holder{Account: b.Account, User: b.User, Partition: b.Partition}] {
			list = append(list, b)
		}
	}
	return list
}
