package state

import (
	"iter"
	"maps"
	"slices"

	"muster/accounting"
	"muster/internal/wire"
	"muster/job"
)

// usageRow is what an association or a QOS has used. One that is in a tree is never
// changed: roots share it.
type usageRow struct {
	accounting.Usage
	sum Hash
}

func (u *usageRow) before(o *usageRow) bool { return u.Compare(&o.Usage) < 0 }

// usageKey names whose use it is.
type usageKey struct{ account, user, partition, qos string }

func (k usageKey) usage() accounting.Usage {
	return accounting.Usage{Account: k.account, User: k.user, Partition: k.partition, QOS: k.qos}
}

// Decay brings the use of associations and QOS up to date, once in each
// priority.calc_period: what was used before decays, and what running jobs have used
// since the last time is added.
type Decay struct {
	// Reset is the last moment at which past use was to be forgotten
	// (PriorityUsageResetPeriod), in the cluster's zone; 0: never. A later one than
	// that of the command before forgets it.
	Reset job.Time
}

// Kind implements Command.
func (*Decay) Kind() Kind { return KindDecay }

// Code implements wire.Message.
func (d *Decay) Code(c *wire.Coder) { wire.Int(c, 1, &d.Reset) }

// Usage is what an association (its three names) or a QOS has used so far; of running
// jobs up to UsageAt. It must not be changed.
func (r *Snapshot) Usage(account, user, partition, qos string) *accounting.Usage {
	k := usageKey{account, user, partition, qos}
	if row, ok := r.usage.Get(&usageRow{Usage: k.usage()}); ok {
		return &row.Usage
	}
	u := k.usage()
	return &u
}

// Usages yields all that was used, associations first, by name.
func (r *Snapshot) Usages() iter.Seq[*accounting.Usage] {
	return func(yield func(*accounting.Usage) bool) {
		r.usage.Scan(func(row *usageRow) bool { return yield(&row.Usage) })
	}
}

// UsageAt is up to when the use of running jobs is counted; 0: not yet.
func (r *Snapshot) UsageAt() job.Time { return r.counters.UsageAt }

// decay is Decay. The order is that of priority/multifactor: forget, decay, add.
func (m *Machine) decay(c *Decay) Result {
	count := &m.work.counters
	if c.Reset > count.UsageReset {
		if count.UsageReset != 0 {
			m.forgetUsage()
		}
		count.UsageReset = c.Reset
	}
	halfLife := m.work.cluster.Policy.Priority.HalfLife
	t := &charges{all: &m.tables, halfLife: halfLife, sums: map[usageKey]*accounting.Usage{}}
	if from, to := count.UsageAt, m.work.now; from != 0 && to > from {
		t.age(accounting.DecayOver(halfLife, uint64(to.Unix()-from.Unix())))
	}
	for j := range m.work.Holding() {
		if j.State.Active() {
			t.charge(j, j.Alloc, max(j.Times.Start, count.UsageAt), m.work.now)
		}
	}
	t.put()
	count.UsageAt = m.work.now
	m.renewShares()
	return Result{}
}

// forgetUsage sets all use to nothing.
func (t *tables) forgetUsage() { t.dropUsage(func(*usageRow) bool { return true }) }

// forgetUsageOf does so for one QOS, or for an association and all below it.
func (t *tables) forgetUsageOf(c *accounting.Change) {
	registry := t.work.registry
	t.dropUsage(func(row *usageRow) bool {
		switch {
		case c.QOS != nil:
			return row.QOS == c.QOS.Name
		case c.Assoc == nil || row.QOS != "":
			return false
		case c.Assoc.User != "":
			return row.Account == c.Assoc.Account && row.User == c.Assoc.User && row.Partition == c.Assoc.Partition
		}
		return registry.Within(row.Account, c.Assoc.Account)
	})
}

// dropUsage takes out what some associations or QOS have used.
func (t *tables) dropUsage(which func(*usageRow) bool) {
	var gone []*usageRow
	t.work.usage.Scan(func(row *usageRow) bool {
		if which(row) {
			gone = append(gone, row)
		}
		return true
	})
	for _, row := range gone {
		t.setUsage(row.Usage.Clone(), true)
	}
}

// chargeEnd counts what an attempt used until its end, when it ends. What was counted
// beyond the end, because the news of it came late, is taken off again.
func (t *tables) chargeEnd(old, now *jobRow) {
	if old == nil || old.Alloc == nil {
		return
	}
	ended := old.State.Active() && !now.State.Active()
	consumed := now.Alloc != nil && now.Alloc.Joules > old.Alloc.Joules
	if !ended && !consumed || !t.isCharged(&old.Job, old.Alloc.Partition) {
		return
	}
	sums := &charges{all: t, halfLife: t.work.cluster.Policy.Priority.HalfLife, sums: map[usageKey]*accounting.Usage{}}
	if ended {
		sums.charge(&old.Job, old.Alloc, max(old.Times.Start, t.work.counters.UsageAt), max(now.Times.End, old.Times.Start))
	}
	if consumed { // a node was given back, now or after the end
		sums.spend(&old.Job, old.Alloc.Partition, accounting.UsageOfEnergy(now.Alloc.Joules-old.Alloc.Joules), 0, (*accounting.Usage).Add)
	}
	sums.put()
}

// isCharged tells whether there is an association or a QOS that the use by a job counts for.
func (t *tables) isCharged(j *job.Job, partition string) bool {
	registry := t.work.registry
	return registry.Of(j.Account, j.Owner.User, partition) != nil || registry.QOSNamed(j.QOS) != nil || registry.QOSNamed(t.work.QOSOf(partition)) != nil
}

// charges gathers changes of use, so that each row is written once.
type charges struct {
	all      *tables
	halfLife uint32
	ago      uint64 // seconds since what is charged was over, for which it has decayed
	sums     map[usageKey]*accounting.Usage
}

// of is the usage to be changed.
func (t *charges) of(k usageKey) *accounting.Usage {
	u := t.sums[k]
	if u == nil {
		u = t.all.work.Usage(k.account, k.user, k.partition, k.qos).Clone()
		t.sums[k] = u
	}
	return u
}

// age lets all use decay, but for QOS with NoDecay.
func (t *charges) age(f accounting.Fraction) {
	if f == accounting.One {
		return
	}
	t.all.work.usage.Scan(func(row *usageRow) bool {
		if q := t.all.work.registry.QOSNamed(row.QOS); q == nil || !q.Flags.Has(accounting.NoDecay) {
			u := t.of(usageKey{row.Account, row.User, row.Partition, row.QOS})
			u.Each(func(s accounting.Spent) accounting.Spent { return s.Scale(f) })
		}
		return true
	})
}

// charge counts what an attempt used between two times for its association, its QOS,
// and the QOS of its partition. Use of the past decays by its own length, as with
// priority/multifactor. With the times the other way round it is taken off.
func (t *charges) charge(j *job.Job, a *job.Allocation, from, to job.Time) {
	seconds := to.Unix() - from.Unix()
	join := (*accounting.Usage).Add
	if seconds < 0 {
		seconds = -seconds
		join = (*accounting.Usage).Sub
	}
	if seconds == 0 {
		return
	}
	t.spend(j, a.Partition, accounting.UsageOver(a, uint64(seconds)), uint64(seconds), join)
}

// spend joins what an attempt used in some seconds, which are over, to what was used before.
func (t *charges) spend(j *job.Job, partition string, whole accounting.Usage, seconds uint64, join func(sum, with *accounting.Usage)) {
	registry := t.all.work.registry
	if q := registry.QOSNamed(j.QOS); q != nil {
		if factor, ok := q.UsageFactor.Get(); ok {
			whole.Each(func(s accounting.Spent) accounting.Spent { return s.Thousandths(factor) })
		}
	}
	decayed := whole.Clone()
	f := accounting.DecayOver(t.halfLife, seconds+t.ago)
	decayed.Each(func(s accounting.Spent) accounting.Spent { return s.Scale(f) })
	if own := registry.Of(j.Account, j.Owner.User, partition); own != nil {
		join(t.of(usageKey{account: own.Account, user: own.User, partition: own.Partition}), decayed)
	}
	names := [2]string{j.QOS}
	if p := t.all.work.Partition(partition); p != nil && p.QOS != j.QOS {
		names[1] = p.QOS
	}
	for _, name := range names {
		switch q := registry.QOSNamed(name); {
		case q == nil:
		case q.Flags.Has(accounting.NoDecay):
			join(t.of(usageKey{qos: name}), &whole)
		default:
			join(t.of(usageKey{qos: name}), decayed)
		}
	}
}

// put writes what was gathered.
func (t *charges) put() {
	for _, k := range slices.SortedFunc(maps.Keys(t.sums), usageKey.compare) {
		t.all.setUsage(t.sums[k], false)
	}
}

func (k usageKey) compare(o usageKey) int {
	a := k.usage()
	b := o.usage()
	return a.Compare(&b)
}

// setUsage replaces one usage, or takes it out; one that is empty is not kept.
func (t *tables) setUsage(u *accounting.Usage, drop bool) {
	t.renewAccountUse()
	row := &usageRow{Usage: *u}
	if old, ok := t.work.usage.Get(row); ok {
		t.work.hash.sub(old.sum)
	}
	if drop || u.Empty() {
		t.work.usage.Delete(row)
		return
	}
	row.sum = t.sum.of(tableUsage, 0, u)
	t.work.hash.add(row.sum)
	t.work.usage.Set(row)
}

// inheritUsage gives an association what its user used in it under another name.
func (t *tables) inheritUsage(a *accounting.Association, was string) {
	u := t.work.Usage(a.Account, was, a.Partition, "").Clone()
	u.User = a.User
	t.setUsage(u, false)
}

// pruneUsage forgets what associations and QOS used that are no longer there.
func (t *tables) pruneUsage() {
	registry := t.work.registry
	t.dropUsage(func(row *usageRow) bool {
		return row.QOS != "" && registry.QOSNamed(row.QOS) == nil || row.QOS == "" && registry.Assoc(row.Account, row.User, row.Partition) == nil
	})
}
