package state

import (
	"cmp"
	"maps"
	"slices"

	"muster/accounting"
)

// The usage of a deleted association counts for the accounts that were above it, as in Slurm. From cluster version 2 on,
// its row stays in the table, so that an association that returns has its usage again; see accountUsageCache.

// inheritUsage moves the usage and spending that a renamed user had under oldUser to the association a.
func (t *tables) inheritUsage(a *accounting.Association, oldUser string) {
	keys := []usageKey{{}, {imported: true}}
	for _, period := range accounting.BudgetPeriods() {
		keys = append(keys, usageKey{period: period})
	}
	for _, k := range keys {
		k.account, k.user, k.partition = a.Account, oldUser, a.Partition
		u := t.work.usageOf(k).Clone()
		t.setUsage(u, true)
		u.User = a.User
		t.setUsage(u, false)
	}
}

// pruneUsage deletes the usage of the QOS that no longer exist, and moves that of an implicit association to its user's
// first real one. Before cluster version 2, it also moves that of deleted associations to their heirs. old is the previous registry.
func (t *tables) pruneUsage(old *accounting.Registry) {
	registry := t.work.registry.ForJobs()
	keepsRows := t.work.Version() >= 2
	heirs := t.newUsageBatch()
	t.deleteUsage(0, func(row *usageRow) bool {
		holder := accounting.Holder{Account: row.Account, User: row.User, Partition: row.Partition}
		switch {
		case row.QOS != "":
			return registry.LookupQOS(row.QOS) == nil
		case keepsRows && (row.Imported || !registry.IsImplicit(holder)): // for most rows, this takes no search
			return false
		case registry.Assoc(row.Account, row.User, row.Partition) != nil:
			return false
		case keepsRows || old.IsImplicit(holder):
			heir := registry.HolderFor("", row.User, "")
			if heir != holder {
				heirs.get(holderKey(heir)).Add(&row.Usage)
			}
			return heir != holder
		}
		for a := old.Assoc(row.Account, "", ""); a != nil; a = old.ParentAssoc(a) {
			if registry.Account(a.Account) != nil {
				heirs.get(usageKey{account: a.Account, imported: row.Imported}).Add(&row.Usage)
				break
			}
		}
		return true
	})
	t.flushUsage(heirs)
}

// bequeathUsage moves the usage of the deleted associations that match to their heirs in a registry.
func (t *tables) bequeathUsage(registry *accounting.Registry, match func(*accounting.Usage) bool) {
	heirs := t.newUsageBatch()
	t.deleteUsage(0, func(row *usageRow) bool {
		isMoved := row.QOS == "" && registry.Assoc(row.Account, row.User, row.Partition) == nil && match(&row.Usage)
		if isMoved {
			heirs.get(usageKey{account: registry.Heir(row.Account), imported: row.Imported}).Add(&row.Usage)
		}
		return isMoved
	})
	t.flushUsage(heirs)
}

// bequeathUnusedUsage bequeaths the usage of the deleted associations that have spent nothing in the year that ends, so that
// the table does not grow with everybody who has ever left.
func (t *tables) bequeathUnusedUsage() {
	registry := t.work.registry.ForJobs()
	t.bequeathUsage(registry, func(u *accounting.Usage) bool {
		spending := usageKey{account: u.Account, user: u.User, partition: u.Partition, period: accounting.Yearly}
		return isOrphan(registry, u) && t.work.usageOf(spending).IsZero()
	})
}

// bequeathImportedUsage bequeaths the usage of the deleted associations that have an imported part. Slurm counts that for
// their heirs, where a later import must find it to replace it.
func (t *tables) bequeathImportedUsage() {
	t.bequeathUsage(t.work.registry, func(u *accounting.Usage) bool {
		return !t.work.usageOf(usageKey{account: u.Account, user: u.User, partition: u.Partition, imported: true}).IsZero()
	})
}

// ImportedUsage returns the part of the usage that came from another workload manager, as a later import will find it.
func (s *Snapshot) ImportedUsage() (list []accounting.Usage) {
	sums := map[usageKey]*accounting.Usage{}
	for u := range s.Usages() {
		if !u.Imported {
			continue
		}
		k := usageKeyOf(u)
		if u.QOS == "" && s.registry.Assoc(u.Account, u.User, u.Partition) == nil {
			k = usageKey{account: s.registry.Heir(u.Account), imported: true}
		}
		sums[k] = cmp.Or(sums[k], new(k.usage()))
		sums[k].Add(u)
	}
	for _, k := range slices.SortedFunc(maps.Keys(sums), usageKey.compare) {
		list = append(list, *sums[k])
	}
	return list
}
