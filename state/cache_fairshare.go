package state

import (
	"sync"

	"muster/accounting"
	"muster/partition"
)

// fairShareCache holds the fair-share factors for the usage as of the last DecayUsage. They are
// computed on first use, never during Apply, and shared by snapshots until the registry, the usage
// or the configuration changes.
type fairShareCache struct {
	registry *accounting.Registry
	usage    tree[*usageRow]
	priority *partition.Priority

	once    sync.Once
	factors map[*accounting.Association]accounting.Fraction
}

// invalidateFairShares replaces the cache with an empty one based on the current state.
func (t *tables) invalidateFairShares() {
	t.work.fairShares = &fairShareCache{registry: t.work.registry, usage: copyTree(t.work.usage), priority: &t.work.cluster.Policy.Priority}
}

// FairShare returns the fair-share factor of a user association as of the last DecayUsage. a must
// belong to this snapshot's registry, or to its ForJobs.
func (s *Snapshot) FairShare(a *accounting.Association) accounting.Fraction {
	return s.fairShares.FairShare(a)
}

// FairShares returns a source of the same factors as FairShare that does not refer to the
// snapshot. Callers can keep it without keeping the snapshot's jobs in memory.
func (s *Snapshot) FairShares() interface {
	FairShare(a *accounting.Association) accounting.Fraction
} {
	return s.fairShares
}

// FairShare returns the factor of an association, computing all factors on the first call.
func (s *fairShareCache) FairShare(a *accounting.Association) accounting.Fraction {
	s.once.Do(func() {
		s.factors = map[*accounting.Association]accounting.Fraction{}
		usage := &Snapshot{registry: s.registry, usage: s.usage, accountUsage: &accountUsageCache{}}
		for _, share := range accounting.ComputeShares(s.registry.ForJobs(), usage, s.priority) {
			s.factors[share.Assoc] = share.Factor
		}
	})
	return s.factors[a]
}
