package query

import (
	"slices"

	"muster/accounting"
	"muster/api"
	"muster/partition"
	"muster/sched/quota"
)

// quotas lists the balances of accounts, which reveal both the accounts and their usage.
func (t *registryLister) quotas() {
	isVisible := t.visible("usage", "accounts")
	t.out.Quotas = slices.DeleteFunc(t.quotaRecords(), func(q api.QuotaRecord) bool { return !isVisible(q.Account, "") })
}

// quotaRecords returns the balances of all accounts in tree order.
func (t *registryLister) quotaRecords() (list []api.QuotaRecord) {
	balances := t.quotaBalances()
	capacity := t.snap.Capacity((*partition.Node).Available)
	t.walk(func(a *accounting.Association, depth int) {
		if a.User != "" {
			return
		}
		for _, b := range balances[a.Account] {
			record := api.QuotaRecord{
				Account: a.Account, Parent: a.Parent, Depth: uint32(depth), TRES: b.TRES,
				Guaranteed: b.Guaranteed, Used: b.Used, Borrowed: b.Borrowed, Lent: b.Lent,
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
	tree := quota.FromTotals(t.registry, t.snap)
	if tree == nil {
		return nil
	}
	capacity := t.snap.Capacity((*partition.Node).Available)
	guarantees := t.registry.Guarantees()
	byAccount := map[string][]quota.Balance{}
	for _, tres := range tree.TRES() {
		inService, _ := capacity.Get(tres)
		for account, b := range tree.Balances(tres, inService) {
			if _, hasGuarantee := guarantees[account].Total.Get(tres); hasGuarantee || b.Used > 0 {
				byAccount[account] = append(byAccount[account], b)
			}
		}
	}
	return byAccount
}
