package quota

import (
	"slices"

	"muster/gres"
	"muster/partition/placement"
)

// Contest records the guarantees on which waiting jobs depend.
type Contest struct {
	ledger *Ledger
	scopes map[*scope]bool
}

// NewContest returns a Contest without jobs.
func (l *Ledger) NewContest() *Contest { return &Contest{ledger: l, scopes: map[*scope]bool{}} }

// Add records that a job of an account waits.
func (c *Contest) Add(account string) {
	for _, covers := range c.ledger.lookup(account).covers {
		for _, s := range covers {
			c.scopes[s] = true
		}
	}
}

// Affects reports whether a guarantee can cover both the jobs of an account and a waiting job.
func (c *Contest) Affects(account string) bool {
	return c.ledger.lookup(account).hasCover(func(s *scope) bool { return c.scopes[s] })
}

// MayCover reports whether any guarantee can cover the jobs of an account.
func (l *Ledger) MayCover(account string) bool {
	return l.lookup(account).hasCover(func(*scope) bool { return true })
}

// MayCharge reports whether a job on a node can count against any guarantee.
func (l *Ledger) MayCharge(h *placement.Host) bool {
	return slices.ContainsFunc(l.resources, func(r *resource) bool {
		installed, _ := r.acceleratorsOf(h)
		return installed > 0 || !gres.IsAccelerator(r.gres)
	})
}
