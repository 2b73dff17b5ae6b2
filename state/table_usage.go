package state

import (
	"iter"
	"maps"
	"slices"

	"muster/accounting"
	"muster/internal/faults"
	"muster/job"
)

// usageRow is the accumulated usage of an association or a QOS. Snapshots share rows, so a row is
// immutable once it is in a tree.
type usageRow struct {
	accounting.Usage
	hash Hash
}

func (u *usageRow) less(o *usageRow) bool { return u.Compare(&o.Usage) < 0 }

// usageKey identifies an association (account, user and partition) or a QOS.
type usageKey struct {
	account, user, partition, qos string
	imported                      bool                    // see accounting.Usage.Imported
	period                        accounting.BudgetPeriod // 0 unless the row holds spending
}

func usageKeyOf(u *accounting.Usage) usageKey {
	return usageKey{u.Account, u.User, u.Partition, u.QOS, u.Imported, u.Period}
}

func holderKey(h accounting.Holder) usageKey {
	return usageKey{account: h.Account, user: h.User, partition: h.Partition}
}

func (k usageKey) usage() accounting.Usage {
	return accounting.Usage{Account: k.account, User: k.user, Partition: k.partition, QOS: k.qos, Imported: k.imported, Period: k.period}
}

// Usage returns the accumulated usage of an association (account, user and partition) or of a QOS. That of an account
// is what deleted associations have left it. Running jobs are included up to UsageAt. The caller must not modify the result.
func (s *Snapshot) Usage(account, user, partition, qos string) *accounting.Usage {
	if user == "" && qos == "" {
		return s.inheritedUsage(account)
	}
	return s.usageOf(usageKey{account: account, user: user, partition: partition, qos: qos})
}

func (s *Snapshot) usageOf(k usageKey) *accounting.Usage {
	if row, ok := btreeOf(s.usage).Get(&usageRow{Usage: k.usage()}); ok {
		return &row.Usage
	}
	u := k.usage()
	return &u
}

// Usages yields all records of decaying usage, in the order of accounting.Usage.Compare.
func (s *Snapshot) Usages() iter.Seq[*accounting.Usage] {
	return func(yield func(*accounting.Usage) bool) {
		s.scanUsage(0, func(row *usageRow) bool { return yield(&row.Usage) })
	}
}

// scanUsage calls visit for the rows of a period's spending or, for 0, of decaying usage, until it returns false.
func (s *Snapshot) scanUsage(period accounting.BudgetPeriod, visit func(*usageRow) bool) {
	btreeOf(s.usage).Ascend(&usageRow{Usage: accounting.Usage{Period: period}}, func(row *usageRow) bool { return row.Period == period && visit(row) })
}

// Shares returns the fair-share tree by the cluster's rule, in the order of accounting.ComputeShares.
func (s *Snapshot) Shares() []*accounting.Share {
	if s.takesTurns() {
		return accounting.ComputeTurns(s.registry.ForJobs(), s, &s.cluster.Policy.Priority)
	}
	return accounting.ComputeShares(s.registry.ForJobs(), s, &s.cluster.Policy.Priority)
}

func (s *Snapshot) takesTurns() bool { return s.cluster.Policy.Priority.TakeTurns }

// UsageAt returns the time up to which running jobs have been charged, or 0 before the first
// DecayUsage.
func (s *Snapshot) UsageAt() job.Time { return s.counters.UsageAt }

// UsageResetAt returns the start of the current usage period, or 0 if usage is never reset.
func (s *Snapshot) UsageResetAt() job.Time { return s.counters.UsageReset }

// chargedUntil returns the time up to which a running attempt has been charged.
func (s *Snapshot) chargedUntil(j *job.Job) job.Time {
	return max(j.Times.Start, j.Alloc.SettledUntil, j.ConfirmedUntil(s.counters.UsageAt))
}

// resetUsage clears all usage, but no spending.
func (t *tables) resetUsage() { t.deleteUsage(0, func(*usageRow) bool { return true }) }

// resetUsageFor clears the usage of the QOS in c, or of the association in c and its descendants.
func (t *tables) resetUsageFor(c *accounting.Change) {
	registry := t.work.registry.ForJobs()
	t.deleteUsage(0, func(row *usageRow) bool {
		switch {
		case c.QOS != nil:
			return row.QOS == c.QOS.Name
		case c.Assoc == nil || row.QOS != "":
			return false
		case c.Assoc.User != "":
			return row.Account == c.Assoc.Account && row.User == c.Assoc.User && row.Partition == c.Assoc.Partition
		}
		return registry.IsWithin(registry.Heir(row.Account), c.Assoc.Account)
	})
}

// deleteUsage deletes the rows of scanUsage for which match returns true.
func (t *tables) deleteUsage(period accounting.BudgetPeriod, match func(*usageRow) bool) {
	var matched []*usageRow
	t.work.scanUsage(period, func(row *usageRow) bool {
		if match(row) {
			matched = append(matched, row)
		}
		return true
	})
	for _, row := range matched {
		t.setUsage(row.Usage.Clone(), true)
	}
}

// chargeEnd charges an attempt's final usage when it ends and when it has staged out, and its energy when a node is released.
// If the end was reported late, usage already charged beyond the end time is refunded.
func (t *tables) chargeEnd(old, updated *jobRow) {
	if old == nil || old.Alloc == nil || old.Alloc.AwaitsPower {
		return
	}
	ended := old.State.IsActive() && !updated.State.IsActive()
	stagedOut := old.IsStagingOut() && !updated.IsStagingOut()
	consumed := updated.Alloc != nil && updated.Alloc.Joules > old.Alloc.Joules
	if !ended && !stagedOut && !consumed || !t.isCharged(&old.Job, old.Alloc.Partition) {
		return
	}
	batch := t.newUsageBatch()
	if ended && !(faults.Enabled(faults.SkipCharge) && old.ID%2 == 0) {
		batch.charge(&old.Job, old.Alloc, t.work.chargedUntil(&old.Job), max(updated.Times.End, old.Times.Start))
	}
	if stagedOut {
		batch.charge(old.AsRun(), old.Alloc, old.Times.End, updated.Times.End)
	}
	if consumed { // a node was released, with or after the end of the attempt
		batch.accumulate(old.AsRun(), old.Alloc.Partition, accounting.EnergyUsage(updated.Alloc.Joules-old.Alloc.Joules), 0, (*accounting.Usage).Add)
	}
	t.flushUsage(batch)
}

// isCharged reports whether the job has an association or QOS to charge its usage to.
func (t *tables) isCharged(j *job.Job, partition string) bool {
	registry := t.work.registry.ForJobs()
	return t.work.takesTurns() || t.work.counters.Calendar != nil || registry.AssocForJob(j.Account, j.Owner.User, partition) != nil || registry.LookupQOS(j.QOS) != nil || registry.LookupQOS(t.work.QOSFor(partition)) != nil
}

// usageBatch accumulates usage changes so that each row is written only once.
type usageBatch struct {
	snap       *Snapshot
	halfLife   uint32
	ageSeconds uint64 // seconds since the charged usage ended, for its decay
	imported   bool   // the charged jobs ran under another workload manager
	sums       map[usageKey]*accounting.Usage
}

func (t *tables) newUsageBatch() *usageBatch {
	return &usageBatch{snap: &t.work, halfLife: t.work.cluster.Policy.Priority.HalfLife, sums: map[usageKey]*accounting.Usage{}}
}

// get returns the mutable usage for k.
func (b *usageBatch) get(k usageKey) *accounting.Usage {
	u := b.sums[k]
	if u == nil {
		u = b.snap.usageOf(k).Clone()
		b.sums[k] = u
	}
	return u
}

// decay scales all usage by f, except that of QOS with the NoDecay flag.
func (b *usageBatch) decay(f accounting.Fraction) {
	if f == accounting.One {
		return
	}
	b.snap.scanUsage(0, func(row *usageRow) bool {
		if q := b.snap.registry.LookupQOS(row.QOS); q == nil || !q.Flags.Has(accounting.NoDecay) {
			u := b.get(usageKeyOf(&row.Usage))
			u.Transform(func(s accounting.TRESSeconds) accounting.TRESSeconds { return s.Scale(f) })
		}
		return true
	})
}

// charge adds an attempt's usage between from and to to its association, its QOS and its
// partition's QOS. As in priority/multifactor, the usage is decayed by the length of the interval.
// If to is before from, the usage is subtracted.
func (b *usageBatch) charge(j *job.Job, a *job.Allocation, from, to job.Time) {
	b.spend(j, a, from, to)
	count := &b.snap.counters
	if reset := count.UsageReset; count.OutageStart < reset && reset <= count.OutageEnd && !b.imported {
		// An outage is charged afterwards, and may be long. Its part before a reset belongs to the old period.
		from = max(from, reset)
		to = max(to, reset)
	}
	if seconds, combine := chargedSeconds(from, to); seconds > 0 {
		b.accumulate(j, a.Partition, accounting.AllocationUsage(a, seconds), seconds, combine)
	}
}

// chargedSeconds returns the length of an interval, and the function that charges it, or refunds it if to is before from.
func chargedSeconds(from, to job.Time) (seconds uint64, combine func(sum, with *accounting.Usage)) {
	if to < from {
		return uint64(from.Unix() - to.Unix()), (*accounting.Usage).Sub
	}
	return uint64(to.Unix() - from.Unix()), (*accounting.Usage).Add
}

// applyUsageFactor scales usage by the factor of a job's QOS.
func applyUsageFactor(registry *accounting.Registry, j *job.Job, usage *accounting.Usage) {
	if q := registry.LookupQOS(j.QOS); q != nil {
		if factor, ok := q.UsageFactor.Get(); ok {
			usage.Transform(func(s accounting.TRESSeconds) accounting.TRESSeconds { return s.MulThousandths(factor) })
		}
	}
}

// accumulate scales the usage of the past seconds by the QOS usage factor, decays it, and merges
// it into the totals with combine.
func (b *usageBatch) accumulate(j *job.Job, partition string, usage accounting.Usage, seconds uint64, combine func(sum, with *accounting.Usage)) {
	registry := b.snap.registry.ForJobs()
	applyUsageFactor(registry, j, &usage)
	charge := func(k usageKey, u *accounting.Usage) {
		combine(b.get(k), u)
		if b.imported {
			k.imported = true
			combine(b.get(k), u)
		}
	}
	decayed := usage.Clone()
	f := accounting.DecayFactor(b.halfLife, seconds+b.ageSeconds)
	decayed.Transform(func(s accounting.TRESSeconds) accounting.TRESSeconds { return s.Scale(f) })
	if assoc := registry.AssocForJob(j.Account, j.Owner.User, partition); assoc != nil {
		charge(usageKey{account: assoc.Account, user: assoc.User, partition: assoc.Partition}, decayed)
	} else if b.imported && registry.Account(j.Account) != nil { // the user has left the account
		charge(usageKey{account: j.Account}, decayed)
	} else if (b.snap.takesTurns() || b.snap.cluster.Policy.EnforceDefined && j.Account == accounting.RootAccount) && !b.imported {
		charge(holderKey(registry.HolderFor(j.Account, j.Owner.User, partition)), decayed)
	}
	names := [2]string{j.QOS}
	if p := b.snap.Partition(partition); p != nil && p.QOS != j.QOS {
		names[1] = p.QOS
	}
	for _, name := range names {
		switch q := registry.LookupQOS(name); {
		case q == nil:
		case q.Flags.Has(accounting.NoDecay):
			charge(usageKey{qos: name}, &usage)
		default:
			charge(usageKey{qos: name}, decayed)
		}
	}
}

// flushUsage writes the usage that a batch has accumulated to the table.
func (t *tables) flushUsage(b *usageBatch) {
	for _, k := range slices.SortedFunc(maps.Keys(b.sums), usageKey.compare) {
		t.setUsage(b.sums[k], false)
	}
}

func (k usageKey) compare(o usageKey) int {
	a := k.usage()
	b := o.usage()
	return a.Compare(&b)
}

// setUsage stores a usage record. It deletes the record instead if drop is set or u is empty.
func (t *tables) setUsage(u *accounting.Usage, drop bool) {
	t.invalidateAccountUsage()
	row := &usageRow{Usage: *u}
	if old, ok := btreeOf(t.work.usage).Get(row); ok {
		t.work.hash.sub(old.hash)
	}
	if drop || u.IsZero() && len(u.Announced) == 0 {
		btreeOf(t.work.usage).Delete(row)
		return
	}
	row.hash = t.hasher.hashRecord(tableUsage, 0, u)
	t.work.hash.add(row.hash)
	btreeOf(t.work.usage).Set(row)
}

// isOrphan reports whether a row holds the decaying usage of a deleted association.
func isOrphan(registry *accounting.Registry, u *accounting.Usage) bool {
	return u.QOS == "" && registry.Assoc(u.Account, u.User, u.Partition) == nil &&
		!registry.IsImplicit(accounting.Holder{Account: u.Account, User: u.User, Partition: u.Partition})
}
