package accounting

import "slices"

// FairTree holds Fair Tree factors that include the lookahead of running jobs, and keeps them up
// to date as more jobs start. It is not safe for concurrent use.
type FairTree struct {
	tree    *shareTree
	byAssoc map[*Association]*Share
	ranked  bool // the factors are up to date
}

// NewFairTree returns the factors that ComputeShares would, without computing the ratios that only
// sshare needs. lookahead is in seconds.
func NewFairTree(reg *Registry, used UsageSource, inUse InUseSource, lookahead uint32) *FairTree {
	f := &FairTree{tree: newShareTree(reg, used, inUse, lookahead), byAssoc: make(map[*Association]*Share, len(reg.Assocs))}
	for _, s := range f.tree.all {
		f.byAssoc[s.Assoc] = s
	}
	return f
}

// FairShare implements FairShareSource. It returns 0 for an association that is not in the tree.
// The first call after a Charge ranks all users.
func (f *FairTree) FairShare(a *Association) Fraction {
	s := f.byAssoc[a]
	if s == nil {
		return 0
	}
	if !f.ranked {
		f.tree.rankUsers()
		f.ranked = true
	}
	return s.Factor
}

// Charge counts the billing of a starting job against the user association a.
func (f *FairTree) Charge(a *Association, billing uint64) {
	if s := f.byAssoc[a]; s != nil {
		f.tree.charge(s, billing)
		f.ranked = false
	}
}

// chargeRunningJobs charges every user association for the lookahead of its running jobs.
func (t *shareTree) chargeRunningJobs(inUse InUseSource) {
	// A user's association for all partitions governs the jobs that the partition-specific ones do
	// not. It sorts before them, so it comes right after them here.
	var inPartitions uint64
	var previous UsageKey
	for _, s := range slices.Backward(t.all) {
		a := s.Assoc
		if a.User == "" {
			continue
		}
		key := UsageKey{Kind: HeldByAssoc, Account: a.Account, User: a.User}
		if key != previous {
			previous = key
			inPartitions = 0
		}
		if a.Partition == "" {
			t.charge(s, inUse.InUse(key).Billing-inPartitions)
			continue
		}
		billing := inUse.InUse(UsageKey{Kind: HeldByPartition, Account: a.Account, User: a.User, Partition: a.Partition}).Billing
		t.charge(s, billing)
		inPartitions += billing
	}
}

// charge adds the lookahead of jobs with the given billing to a share and its ancestors.
func (t *shareTree) charge(s *Share, billing uint64) {
	usage := NewTRESSeconds(billing, uint64(t.lookahead))
	for ; s != nil; s = s.account {
		s.charged = s.charged.Add(usage)
	}
}
