package query

import (
	"strconv"

	"muster/accounting"
	"muster/ctld/handler/dumpfile"
	"muster/ctld/service"
	"muster/partition"
	"muster/sched/quota"
	"muster/state"
)

// quotas lists the balances of accounts for muster quota, in tree order and with one row for each
// account and TRES. Counts are plain numbers, with memory in MB. limit is the account's GrpTRES, or
// empty, and capacity is that of the nodes in service.
func (t *tableBuilder) quotas() {
	t.setColumns("account parentname depth tres guaranteed used borrowed lent limit capacity")
	balances := t.quotaBalances()
	capacity := t.snap.Capacity((*partition.Node).Available)
	count := func(n uint64) string { return strconv.FormatUint(n, 10) }
	t.walk(func(a *accounting.Association, depth int) {
		if a.User != "" {
			return
		}
		for _, b := range balances[a.Account] {
			limit := ""
			if n, ok := a.Limits.GrpTRES.Get(b.TRES); ok {
				limit = count(n)
			}
			inService, _ := capacity.Get(b.TRES)
			t.addRow(a.Account, a.Parent, strconv.Itoa(depth), b.TRES,
				count(b.Guaranteed), count(b.Used), count(b.Borrowed), count(b.Lent), limit, count(inService))
		}
	})
}

// quotaBalances returns the balances of each account, sorted by TRES. It omits a TRES that the
// account neither uses nor has a guarantee for.
func (t *tableBuilder) quotaBalances() map[string][]quota.Balance {
	tree := quota.New(t.registry, t.snap)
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

// quotaCategory returns the PrivateData category that governs the quota table, which reveals both
// accounts and their usage.
func quotaCategory(snap *state.Snapshot, r *service.Request) string {
	if r.IsPrivate(snap, "usage") {
		return "usage"
	}
	return "accounts"
}

// quotaLists holds an account's balances as TRES lists, such as cpu=64,gres/gpu=8, for sshare.
type quotaLists struct {
	guaranteed, used, borrowed, lent string
}

func formatBalances(balances []quota.Balance) quotaLists {
	var guaranteed, used, borrowed, lent accounting.TRESList
	for _, b := range balances {
		guaranteed = guaranteed.With(b.TRES, b.Guaranteed)
		used = used.With(b.TRES, b.Used)
		borrowed = borrowed.With(b.TRES, b.Borrowed)
		lent = lent.With(b.TRES, b.Lent)
	}
	return quotaLists{
		guaranteed: dumpfile.FormatTRES(guaranteed),
		used:       dumpfile.FormatTRES(used),
		borrowed:   dumpfile.FormatTRES(borrowed),
		lent:       dumpfile.FormatTRES(lent),
	}
}
