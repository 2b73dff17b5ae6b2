package state

import (
	"sync"

	"muster/accounting"
	"muster/partition"

	"github.com/tidwall/btree"
)

// fairShares are the fair shares by the use that the last Decay left. They are worked
// out when somebody first asks, never in Apply; roots share them until accounts, use
// or configuration change.
type fairShares struct {
	registry *accounting.Registry
	usage    *btree.BTreeG[*usageRow]
	priority *partition.Priority

	once    sync.Once
	factors map[*accounting.Association]accounting.Fraction
}

// renewShares lets the fair shares follow from what is known now.
func (t *tables) renewShares() {
	t.work.shares = &fairShares{registry: t.work.registry, usage: t.work.usage.Copy(), priority: &t.work.cluster.Policy.Priority}
}

// FairShare is the fair-share factor of a user's association of the present book, as
// of the last Decay.
func (r *Snapshot) FairShare(a *accounting.Association) accounting.Fraction {
	return r.shares.FairShare(a)
}

// FairShares tells the same factors for as long as somebody likes, without the jobs of the
// root, which would stay in memory with it.
func (r *Snapshot) FairShares() interface {
	FairShare(a *accounting.Association) accounting.Fraction
} {
	return r.shares
}

// FairShare is Root.FairShare.
func (s *fairShares) FairShare(a *accounting.Association) accounting.Fraction {
	s.once.Do(func() {
		s.factors = map[*accounting.Association]accounting.Fraction{}
		for _, share := range accounting.SharesOf(s.registry, &Snapshot{usage: s.usage}, s.priority) {
			s.factors[share.Assoc] = share.Factor
		}
	})
	return s.factors[a]
}
