package query

import (
	"maps"
	"slices"

	"muster/accounting"
	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/sched/quota"
)

// quotas lists the balances of guarantees and budgets, which reveal both the accounts and their usage.
func (t *registryLister) quotas() {
	isVisible := t.visible("usage", "accounts")
	t.out.Quotas = slices.DeleteFunc(t.quotaRecords(), func(q api.QuotaRecord) bool { return !isVisible(q.Account, "") })
	t.out.Budgets = readmodel.VisibleBudgets(t.snap, t.request, readmodel.Budgets(t.snap, t.core.Now()))
}

// quotaJobs lists the running jobs that count against guarantees.
func (t *registryLister) quotaJobs() {
	byAccount := readmodel.QuotaJobs(t.core, t.snap, t.request.Visibility(t.snap, "jobs"))
	t.walk(func(a *accounting.Association, _ int) {
		if a.User == "" {
			t.out.QuotaJobs = append(t.out.QuotaJobs, byAccount[a.Account]...)
		}
	})
}

// quotaRecords returns the balances of all accounts in tree order.
func (t *registryLister) quotaRecords() (list []api.QuotaRecord) {
	balances := t.quotaBalances()
	capacity := t.snap.Capacity()
	t.walk(func(a *accounting.Association, depth int) {
		if a.User != "" {
			return
		}
		for _, b := range balances[a.Account] {
			record := api.QuotaRecord{
				Account: a.Account, Parent: a.Parent, Depth: uint32(depth), TRES: b.TRES,
				Guaranteed: b.Guaranteed, Used: b.Used, Blocked: b.Blocked, Borrowed: b.Borrowed, Lent: b.Lent,
			}
			if n, ok := a.Limits.GrpTRES.Get(b.TRES); ok {
				record.Limit = accounting.AtMost(n)
			}
			record.Capacity, _ = capacity.Get(b.TRES)
			list = append(list, record)
		}
	})
	return list
}

// quotaBalances returns the balances of each account, sorted by TRES. It omits a TRES that the
// account neither uses nor has a guarantee for.
func (t *registryLister) quotaBalances() map[string][]quota.Balance {
	report := readmodel.Guarantees(t.core, t.snap)
	if len(report.Balances) == 0 {
		return nil
	}
	guarantees := t.registry.Guarantees()
	byAccount := map[string][]quota.Balance{}
	for _, tres := range slices.Sorted(maps.Keys(report.Balances)) {
		for account, b := range report.Balances[tres] {
			if _, hasGuarantee := guarantees[account].Total.Get(tres); hasGuarantee || b.IsUsed {
				byAccount[account] = append(byAccount[account], b)
			}
		}
	}
	return byAccount
}
