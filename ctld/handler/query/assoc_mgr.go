package query

import (
	"muster/accounting"
	"muster/api"
)

// assocManager lists users, associations and QOS with their current usage, for scontrol show
// assoc_mgr.
func (t *registryLister) assocManager() {
	out := &t.out.Manager
	isVisible := t.visible("usage", "users")
	for _, u := range t.registry.Users {
		if isVisible("", u.Name) {
			out.Users = append(out.Users, *u)
		}
	}
	registry := t.registry.ForJobs()
	names := trackedTRES(t.snap)
	now := max(t.core.Now(), t.snap.Now())
	describe := func(name string, use accounting.InUse, used *accounting.Usage) api.GroupUse {
		return api.GroupUse{
			Name: name, Jobs: use.Jobs, Submitted: use.Submitted, Accruing: use.Accruing, Held: nonzeroTRES(names, use.Get),
			RunMinutes:  nonzeroTRES(names, func(tres string) uint64 { return use.RemainingAt(tres, now).Seconds() / 60 }),
			UsedMinutes: nonzeroTRES(names, func(tres string) uint64 { return used.Get(tres).Seconds() / 60 }),
			RawUsage:    used.Raw.Seconds(), WallSeconds: used.Wall.Seconds(),
		}
	}
	for _, s := range t.snap.Shares() {
		if a := s.Assoc; isVisible(a.Account, a.User) && !registry.IsImplicit(a.Holder()) {
			out.Associations = append(out.Associations, api.AssociationUse{
				Association: t.association(registry.Effective(a), s.Depth), Share: t.shareRecord(s),
				LevelShares: t.levelShares(a), Use: describe("", t.inUse(a), &s.Usage),
			})
		}
	}
	add := func(list []api.GroupUse, name string, key accounting.UsageKey) []api.GroupUse {
		if use := t.snap.InUse(key); !use.IsEmpty() && isVisible(key.Account, key.User) {
			list = append(list, describe(name, use, &accounting.Usage{}))
		}
		return list
	}
	for _, q := range t.registry.QOS {
		record := api.QOSUse{QOS: *q}
		if isVisible("", "") { // the total would reveal the usage of other users
			held := t.snap.InUse(accounting.UsageKey{Kind: accounting.HeldByQOS, QOS: q.Name})
			record.Use = describe("", held, t.snap.Usage("", "", "", q.Name))
		}
		for _, a := range registry.Accounts {
			record.Accounts = add(record.Accounts, a.Name, accounting.UsageKey{Kind: accounting.HeldByQOSAccount, QOS: q.Name, Account: a.Name})
		}
		for _, u := range t.registry.Users {
			record.Users = add(record.Users, u.Name, accounting.UsageKey{Kind: accounting.HeldByQOSUser, QOS: q.Name, User: u.Name})
		}
		out.QOS = append(out.QOS, record)
	}
}

// inUse returns the resources held by an association's jobs. For an account it includes all
// descendants.
func (t *registryLister) inUse(a *accounting.Association) accounting.InUse {
	switch {
	case a.User == "":
		return t.registry.ForJobs().SubtreeInUse(t.snap, a.Account)
	case a.Partition != "":
		return t.snap.InUse(accounting.UsageKey{Kind: accounting.HeldByPartition, Account: a.Account, User: a.User, Partition: a.Partition})
	}
	return t.snap.InUse(accounting.UsageKey{Kind: accounting.HeldByAssoc, Account: a.Account, User: a.User})
}

// levelShares returns the total shares of an association and its siblings.
func (t *registryLister) levelShares(a *accounting.Association) (sum uint32) {
	registry := t.registry.ForJobs()
	above := registry.ParentAssoc(a)
	if above == nil {
		return 1
	}
	for _, b := range registry.Children(above.Account) {
		if b.Shares != accounting.SharesOfParent {
			sum += b.Shares
		}
	}
	return sum
}
