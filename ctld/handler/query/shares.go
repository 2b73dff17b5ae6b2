package query

import (
	"math"
	"math/big"

	"muster/accounting"
	"muster/api"
)

// shares lists the fair-share tree (sshare(1)). Usage of finished jobs is included immediately,
// and that of running jobs up to the last calc_period.
func (t *registryLister) shares() {
	quotas := map[string][]api.QuotaRecord{}
	for _, q := range t.quotaRecords() {
		quotas[q.Account] = append(quotas[q.Account], q)
	}
	names := trackedTRES(t.snap)
	seconds := func(u *accounting.Usage) accounting.TRESList {
		return nonzeroTRES(names, func(name string) uint64 { return u.Get(name).Seconds() })
	}
	left := t.remainingUsage()
	isVisible := t.visible("usage")
	for _, s := range t.snap.Shares() {
		a := s.Assoc
		if !isVisible(a.Account, a.User) {
			continue
		}
		record := t.shareRecord(s)
		record.GrpTRESMins = a.Limits.GrpTRESMins
		record.UsedSeconds = seconds(&s.Usage)
		if running := left[a]; running != nil {
			record.RunSeconds = seconds(running)
		}
		if a.User == "" {
			record.Quotas = quotas[a.Account]
		}
		t.out.Shares = append(t.out.Shares, record)
	}
}

// shareRecord returns the record of s without its lists.
func (t *registryLister) shareRecord(s *accounting.Share) api.ShareRecord {
	a := s.Assoc
	record := api.ShareRecord{
		Account: a.Account, User: a.User, Partition: a.Partition, Parent: a.Parent, Depth: uint32(s.Depth), Shares: a.Shares,
		NormShares: ratio(s.NormShares), NormUsage: ratio(s.NormUsage), EffectiveUsage: ratio(s.EffectiveUsage),
		FairShare: api.NoRatio, LevelFS: ratio(s.LevelFS), RawUsage: s.Usage.Raw.Seconds(),
	}
	switch {
	case s.Rank > 0:
		record.FairShare = ratio(big.NewRat(int64(s.Rank), int64(s.Users)))
	case a.User != "":
		record.FairShare = api.NewRatio(float64(s.Factor) / float64(accounting.One))
	}
	if s.Depth == 0 {
		record.NormUsage = api.NoRatio
	}
	if s.Depth == 0 || a.Shares == accounting.SharesOfParent || t.snap.Cluster().Policy.Priority.Classic {
		record.LevelFS = api.NoRatio
	}
	return record
}

// ratio rounds r, for which nil means infinity.
func ratio(r *big.Rat) api.Ratio {
	if r == nil {
		return api.NewRatio(math.Inf(1))
	}
	x, _ := r.Float64()
	return api.NewRatio(x)
}

// remainingUsage returns the usage that running jobs will add if they run to their time limits,
// counted from the last usage update. It is summed for each association and its ancestors. Jobs
// without a limit are left out.
func (t *registryLister) remainingUsage() map[*accounting.Association]*accounting.Usage {
	registry := t.registry.ForJobs()
	left := map[*accounting.Association]*accounting.Usage{}
	for j := range t.snap.AllocatedJobs() {
		seconds := j.Times.LimitEnd.Unix() - max(t.snap.UsageAt(), j.Times.Start).Unix()
		if !j.State.IsActive() || j.Times.LimitEnd == 0 || seconds <= 0 {
			continue
		}
		use := accounting.AllocationUsage(j.Alloc, uint64(seconds))
		for a := registry.AssocForJob(j.Account, j.Owner.User, j.Alloc.Partition); a != nil; a = registry.ParentAssoc(a) {
			if left[a] == nil {
				left[a] = &accounting.Usage{}
			}
			left[a].Add(&use)
		}
	}
	return left
}
