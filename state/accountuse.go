package state

import (
	"sync"

	"muster/accounting"
)

// accountUse is what was used in each account and all below it, added up when somebody first
// asks. Roots share it until use or the book changes, so that all of them would come to the same.
type accountUse struct {
	once sync.Once
	sums map[string]*accounting.Usage
}

// renewAccountUse lets these sums follow from what is known now.
func (t *tables) renewAccountUse() { t.work.accountUse = &accountUse{} }

// UsageBelow implements accounting.Sums.
func (r *Snapshot) UsageBelow(account string) *accounting.Usage {
	c := r.accountUse
	c.once.Do(func() {
		c.sums = map[string]*accounting.Usage{}
		for u := range r.Usages() {
			if u.User == "" {
				continue // of a QOS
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
