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
	imported                      bool // see accounting.Usage.Imported
}

func usageKeyOf(u *accounting.Usage) usageKey {
	return usageKey{u.Account, u.User, u.Partition, u.QOS, u.Imported}
}

func holderKey(h accounting.Holder) usageKey {
	return usageKey{account: h.Account, user: h.User, partition: h.Partition}
}

func (k usageKey) usage() accounting.Usage {
	return accounting.Usage{Account: k.account, User: k.user, Partition: k.partition, QOS: k.qos, Imported: k.imported}
}

// Usage returns the accumulated usage of an association (account, user and partition) or of a QOS.
// Running jobs are included up to UsageAt. The caller must not modify the result.
func (s *Snapshot) Usage(account, user, partition, qos string) *accounting.Usage {
	return s.usageOf(usageKey{account: account, user: user, partition: partition, qos: qos})
}

func (s *Snapshot) usageOf(k usageKey) *accounting.Usage {
	if row, ok := btreeOf(s.usage).Get(&usageRow{Usage: k.usage()}); ok {
		return &row.Usage
	}
	u := k.usage()
	return &u
}

// Usages yields all usage records, in the order of accounting.Usage.Compare.
func (s *Snapshot) Usages() iter.Seq[*accounting.Usage] {
	return func(yield func(*accounting.Usage) bool) {
		btreeOf(s.usage).Scan(func(row *usageRow) bool { return yield(&row.Usage) })
	}
}

// Shares returns the fair-share tree by the cluster's rule, in the order of accounting.ComputeShares.
func (s *Snapshot) Shares() []*accounting.Share {
	if s.takesTurns() {
		return accounting.ComputeTurns(s.registry, s, &s.cluster.Policy.Priority)
	}
	return accounting.ComputeShares(s.registry, s, &s.cluster.Policy.Priority)
}

func (s *Snapshot) takesTurns() bool { return s.cluster.Policy.Priority.TakeTurns }

// UsageAt returns the time up to which running jobs have been charged, or 0 before the first
// DecayUsage.
func (s *Snapshot) UsageAt() job.Time { return s.counters.UsageAt }

// UsageResetAt returns the start of the current usage period, or 0 if usage is never reset.
func (s *Snapshot) UsageResetAt() job.Time { return s.counters.UsageReset }

// chargedUntil returns the time up to which a running attempt has been charged.
func (t *tables) chargedUntil(j *job.Job) job.Time {
	return max(j.Times.Start, j.Alloc.SettledUntil, j.ConfirmedUntil(t.work.counters.UsageAt))
}

// resetUsage clears all usage.
func (t *tables) resetUsage() { t.deleteUsage(func(*usageRow) bool { return true }) }

// resetUsageFor clears the usage of the QOS in c, or of the association in c and its descendants.
func (t *tables) resetUsageFor(c *accounting.Change) {
	registry := t.work.registry
	t.deleteUsage(func(row *usageRow) bool {
		switch {
		case c.QOS != nil:
			return row.QOS == c.QOS.Name
		case c.Assoc == nil || row.QOS != "":
			return false
		case c.Assoc.User != "":
			return row.Account == c.Assoc.Account && row.User == c.Assoc.User && row.Partition == c.Assoc.Partition
		}
		return registry.IsWithin(row.Account, c.Assoc.Account)
	})
}

// deleteUsage deletes the usage rows for which match returns true.
func (t *tables) deleteUsage(match func(*usageRow) bool) {
	var matched []*usageRow
	btreeOf(t.work.usage).Scan(func(row *usageRow) bool {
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
	batch := &usageBatch{tables: t, halfLife: t.work.cluster.Policy.Priority.HalfLife, sums: map[usageKey]*accounting.Usage{}}
	if ended && !(faults.Enabled(faults.SkipCharge) && old.ID%2 == 0) {
		batch.charge(&old.Job, old.Alloc, t.chargedUntil(&old.Job), max(updated.Times.End, old.Times.Start))
	}
	if stagedOut {
		batch.charge(old.AsRun(), old.Alloc, old.Times.End, updated.Times.End)
	}
	if consumed { // a node was released, with or after the end of the attempt
		batch.accumulate(old.AsRun(), old.Alloc.Partition, accounting.EnergyUsage(updated.Alloc.Joules-old.Alloc.Joules), 0, (*accounting.Usage).Add)
	}
	batch.flush()
}

// isCharged reports whether the job has an association or QOS to charge its usage to.
func (t *tables) isCharged(j *job.Job, partition string) bool {
	registry := t.work.registry
	return t.work.takesTurns() || registry.AssocForJob(j.Account, j.Owner.User, partition) != nil || registry.LookupQOS(j.QOS) != nil || registry.LookupQOS(t.work.QOSFor(partition)) != nil
}

// usageBatch accumulates usage changes so that each row is written only once.
type usageBatch struct {
	tables     *tables
	halfLife   uint32
	ageSeconds uint64 // seconds since the charged usage ended, for its decay
	imported   bool   // the charged jobs ran under another workload manager
	sums       map[usageKey]*accounting.Usage
}

// get returns the mutable usage for k.
func (b *usageBatch) get(k usageKey) *accounting.Usage {
	u := b.sums[k]
	if u == nil {
		u = b.tables.work.usageOf(k).Clone()
		b.sums[k] = u
	}
	return u
}

// decay scales all usage by f, except that of QOS with the NoDecay flag.
func (b *usageBatch) decay(f accounting.Fraction) {
	if f == accounting.One {
		return
	}
	btreeOf(b.tables.work.usage).Scan(func(row *usageRow) bool {
		if q := b.tables.work.registry.LookupQOS(row.QOS); q == nil || !q.Flags.Has(accounting.NoDecay) {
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
	count := &b.tables.work.counters
	if reset := count.UsageReset; count.OutageStart < reset && reset <= count.OutageEnd && !b.imported {
		// An outage is charged afterwards, and may be long. Its part before a reset belongs to the old period.
		from = max(from, reset)
		to = max(to, reset)
	}
	seconds := to.Unix() - from.Unix()
	combine := (*accounting.Usage).Add
	if seconds < 0 {
		seconds = -seconds
		combine = (*accounting.Usage).Sub
	}
	if seconds == 0 {
		return
	}
	b.accumulate(j, a.Partition, accounting.AllocationUsage(a, uint64(seconds)), uint64(seconds), combine)
}

// accumulate scales the usage of the past seconds by the QOS usage factor, decays it, and merges
// it into the totals with combine.
func (b *usageBatch) accumulate(j *job.Job, partition string, usage accounting.Usage, seconds uint64, combine func(sum, with *accounting.Usage)) {
	registry := b.tables.work.registry
	if q := registry.LookupQOS(j.QOS); q != nil {
		if factor, ok := q.UsageFactor.Get(); ok {
			usage.Transform(func(s accounting.TRESSeconds) accounting.TRESSeconds { return s.MulThousandths(factor) })
		}
	}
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
	} else if (b.tables.work.takesTurns() || b.tables.work.cluster.Policy.EnforceDefined && j.Account == accounting.RootAccount) && !b.imported {
		charge(holderKey(registry.HolderFor(j.Account, j.Owner.User, partition)), decayed)
	}
	names := [2]string{j.QOS}
	if p := b.tables.work.Partition(partition); p != nil && p.QOS != j.QOS {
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

// flush writes the accumulated usage to the table.
func (b *usageBatch) flush() {
	for _, k := range slices.SortedFunc(maps.Keys(b.sums), usageKey.compare) {
		b.tables.setUsage(b.sums[k], false)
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
	if drop || u.IsZero() {
		btreeOf(t.work.usage).Delete(row)
		return
	}
	row.hash = t.hasher.hashRecord(tableUsage, 0, u)
	t.work.hash.add(row.hash)
	btreeOf(t.work.usage).Set(row)
}

// inheritUsage moves the usage that a renamed user had under oldUser to the association a.
func (t *tables) inheritUsage(a *accounting.Association, oldUser string) {
	for _, imported := range []bool{false, true} {
		u := t.work.usageOf(usageKey{account: a.Account, user: oldUser, partition: a.Partition, imported: imported}).Clone()
		t.setUsage(u, true)
		u.User = a.User
		t.setUsage(u, false)
	}
}

// pruneUsage deletes the usage of associations and QOS that no longer exist. As in Slurm, that of an
// association stays with the accounts above it, which old still knows. The usage of an implicit
// association goes to its user's first real one.
func (t *tables) pruneUsage(old *accounting.Registry) {
	registry := t.work.registry
	heirs := &usageBatch{tables: t, sums: map[usageKey]*accounting.Usage{}}
	t.deleteUsage(func(row *usageRow) bool {
		if row.QOS != "" {
			return registry.LookupQOS(row.QOS) == nil
		}
		if registry.Assoc(row.Account, row.User, row.Partition) != nil {
			return false
		}
		if holder := (accounting.Holder{Account: row.Account, User: row.User, Partition: row.Partition}); old.IsImplicit(holder) {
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
	heirs.flush()
}
