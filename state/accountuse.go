package state

import (
	"sync"

	"muster/accounting"
)

// accountUsageCache holds the total usage of each account including its descendants. It is
// computed on first use and shared by all snapshots with the same usage and registry.
type accountUse struct {
	once sync.Once
	sums map[string]*accounting.Usage
}

// invalidateAccountUsage discards the cached account totals.
func (t *tables) renewAccountUse() { t.work.accountUse = &accountUse{} }

// UsageBelow returns the total usage of an account and all its descendants.
func (r *Snapshot) UsageBelow(account string) *accounting.Usage {
	c := r.accountUse
	c.once.Do(func() {
		c.sums = map[string]*accounting.Usage{}
		for u := range r.Usages() {
			if u.User == "" {
				continue // usage of a QOS, not of an association
			}
			for a := r.registry.Assoc(u.Account, "", ""); a != nil; a = r.registry.Above(a) {
				if c.sums[a.Account] == nil {
					c.sums[a.Account] = &accounting.Usage{}
				}
				c.sums[a.Account].Add(u)
			}
		}
	})
	if sum := c.sums[account]; sum != nil {
		return sum
	}
	return &accounting.Usage{}
}
