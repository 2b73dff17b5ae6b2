package state

import (
	"cmp"
	"sync"

	"muster/accounting"
)

// accountUsageCache holds the usage of each account. It is computed on first use and shared by all snapshots with the same
// usage and registry.
type accountUsageCache struct {
	once      sync.Once
	sums      map[string]*accounting.Usage // including the descendants
	inherited map[string]*accounting.Usage // from deleted associations
}

// invalidateAccountUsage discards the cached account totals.
func (t *tables) invalidateAccountUsage() { t.work.accountUsage = &accountUsageCache{} }

// SubtreeUsage returns the total usage of an account and all its descendants.
func (s *Snapshot) SubtreeUsage(account string) *accounting.Usage {
	return cmp.Or(s.sumAccountUsage().sums[account], &accounting.Usage{})
}

// inheritedUsage returns the usage of the deleted associations whose heir is the given account.
func (s *Snapshot) inheritedUsage(account string) *accounting.Usage {
	return cmp.Or(s.sumAccountUsage().inherited[account], &accounting.Usage{Account: account})
}

func (s *Snapshot) sumAccountUsage() *accountUsageCache {
	c := s.accountUsage
	c.once.Do(func() {
		c.sums, c.inherited = map[string]*accounting.Usage{}, map[string]*accounting.Usage{}
		add := func(sums map[string]*accounting.Usage, account string, u *accounting.Usage) {
			if sums[account] == nil {
				sums[account] = &accounting.Usage{Account: account}
			}
			sums[account].Add(u)
		}
		registry := s.registry.ForJobs()
		for u := range s.Usages() {
			if u.QOS != "" || u.Imported {
				continue
			}
			account := u.Account
			if u.User == "" || isOrphan(registry, u) {
				account = registry.Heir(account)
				add(c.inherited, account, u)
			}
			for a := registry.Assoc(account, "", ""); a != nil; a = registry.ParentAssoc(a) {
				add(c.sums, a.Account, u)
			}
		}
	})
	return c
}
