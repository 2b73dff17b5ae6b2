package state

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/tidwall/btree"

	"muster/accounting"
	"muster/internal/paged"
	"muster/job"
)

// inUseRow counts the queued jobs and allocated resources of one association, account or QOS. It
// is derived from the job table and rebuilt on restore. Snapshots share rows, so a row may be
// modified only in the epoch that created it.
type heldRow struct {
	holder accounting.UsageKey
	use    accounting.InUse
	made   paged.Epoch
}

func (h *heldRow) before(o *heldRow) bool { return h.holder.Compare(&o.holder) < 0 }

// Use returns the jobs and resources that currently count against an association, account or QOS.
// On the working snapshot, the result is valid only until the next change.
func (r *Snapshot) Use(h accounting.UsageKey) accounting.InUse {
	if row, ok := r.held.Get(&heldRow{holder: h}); ok {
		return row.use
	}
	return accounting.InUse{}
}

// Below returns the jobs and resources that currently count against an account and all its
// descendants. It scans the accounts that have jobs, which are few even in a large cluster.
func (r *Snapshot) Below(account string) accounting.InUse {
	if !slices.ContainsFunc(r.registry.Below(account), func(a *accounting.Association) bool { return a.User == "" }) {
		return r.Use(accounting.UsageKey{Kind: accounting.HeldByAccount, Account: account})
	}
	var sum accounting.InUse
	r.held.Ascend(&heldRow{holder: accounting.UsageKey{Kind: accounting.HeldByAccount}}, func(row *heldRow) bool {
		if row.holder.Kind != accounting.HeldByAccount {
			return false
		}
		if r.registry.Within(row.holder.Account, account) {
			sum.Add(&row.use)
		}
		return true
	})
	return sum
}

// limitScope identifies the associations and QOS that a job counts against.
type claim struct {
	account, user, qos string
	partitions         string // comma-separated partitions that the job runs in or is pending for
}

// partition returns the first partition, which selects the partition-specific association.
func (c *claim) partition() string {
	first, _, _ := strings.Cut(c.partitions, ",")
	return first
}

// jobLoad is the contribution of one job record to the in-use counts of its scope.
type burden struct {
	claim
	submitted uint64          // number of jobs or tasks; 0 if the record does not count
	accruing  uint64          // number of pending jobs that accrue age priority
	alloc     *job.Allocation // nil if the job holds no resources
	end       job.Time        // when the time limit expires; 0 if there is none
	still     uint64          // seconds of run time left, for a suspended job
	stands    bool
	over      bool // the job is being terminated at its time limit
}

func burdenOf(r *jobRow) burden {
	active := r.State.Active()
	if r.State != job.Pending && !active {
		return burden{}
	}
	t := burden{claim: claim{account: r.Account, user: r.Owner.User, qos: r.QOS, partitions: strings.Join(r.Job.Request.Partitions, ",")},
		submitted: uint64(max(1, r.tasks))}
	if !active {
		t.accruing = accruing(r)
		return t
	}
	t.alloc = r.Alloc
	t.end = r.Times.LimitEnd
	t.over = r.Cancel != nil && r.Cancel.To == job.Timeout
	t.stands = r.State == job.Suspended
	if t.stands && t.end != 0 {
		t.still = uint64(max(0, (t.end - r.Times.Suspend).Unix()))
	}
	return t
}

func (t *burden) use() accounting.InUse {
	use := accounting.InUse{}
	if t.alloc != nil {
		use = accounting.UseOf(t.alloc)
		switch {
		case t.over:
		case t.stands && t.end != 0:
			use = use.Stopped(t.still)
		default:
			use = use.EndingAt(t.end)
		}
	}
	use.Submitted = t.submitted
	use.Accruing = t.accruing
	return use
}

// updateInUse updates the in-use counts when row old is replaced by updated. Either may be nil.
func (t *tables) recountHeld(old, now *jobRow) {
	if t.uncounted {
		return
	}
	var before, after burden
	if old != nil {
		before = burdenOf(old)
	}
	if now != nil {
		after = burdenOf(now)
	}
	if before == after {
		return
	}
	was := before.use()
	is := after.use()
	if before.claim == after.claim {
		t.countUse(after.claim, &was, &is)
		return
	}
	t.countUse(before.claim, &was, &accounting.InUse{})
	t.countUse(after.claim, &accounting.InUse{}, &is)
}

// adjustInUse subtracts removed from, and adds added to, every count that the scope belongs to.
// Either may be empty.
func (t *tables) countUse(c claim, less, plus *accounting.InUse) {
	if less.Empty() && plus.Empty() {
		return
	}
	for _, row := range t.heldRows(c) {
		row.use.Remove(less)
		row.use.Add(plus)
		if row.use.Empty() {
			t.work.held.Delete(row)
			t.lastHeld.made = 0
		}
	}
}

// scopeRows caches the in-use rows of one scope.
type claimRows struct {
	claim
	rows []*heldRow
	made paged.Epoch // epoch in which rows are in the tree and mutable; 0 if invalid
}

// mutableInUseRows returns the in-use rows of a scope, ready to be modified. The most recent scope
// is cached, because the tasks of an array and the jobs of a workflow arrive consecutively.
func (t *tables) heldRows(c claim) []*heldRow {
	last := &t.lastHeld
	if last.made == t.epoch && last.claim == c {
		return last.rows
	}
	*last = claimRows{claim: c, rows: last.rows[:0], made: t.epoch}
	for holder := range accounting.Holders(c.account, c.user, c.partition(), c.qos, t.partitionQOS(c.partitions)) {
		row := &heldRow{holder: holder, made: t.epoch}
		if old, ok := t.work.held.Set(row); ok { // most rows must be replaced, so look up and insert in one search
			row.use = old.use
			if old.made != t.epoch {
				row.use = old.use.Clone()
			}
		}
		last.rows = append(last.rows, row)
	}
	return last.rows
}

// partitionQOS returns the distinct QOS of the given partitions. Both lists are comma-separated.
func (t *tables) partitionQOS(partitions string) string {
	if !strings.Contains(partitions, ",") {
		return t.work.QOSOf(partitions)
	}
	var out []string
	for name := range strings.SplitSeq(partitions, ",") {
		if q := t.work.QOSOf(name); q != "" && !slices.Contains(out, q) {
			out = append(out, q)
		}
	}
	return strings.Join(out, ",")
}

// QOSOf returns the name of a partition's QOS, or "" if it has none.
func (r *Snapshot) QOSOf(partition string) string {
	if p := r.partition(partition); p != nil {
		return p.QOS
	}
	return ""
}

// setPartitions replaces the partition list. Jobs count against the QOS of their partition, so the
// in-use counts are rebuilt if any partition's QOS has changed.
func (t *tables) setPartitions(list []*partitionRow) {
	before := t.work.partitions
	t.work.partitions = list
	t.renewRelative()
	t.renewKinds()
	qos := func(rows []*partitionRow) map[string]string {
		out := map[string]string{}
		for _, p := range rows {
			if p.QOS != "" {
				out[p.Name] = p.QOS
			}
		}
		return out
	}
	if !maps.Equal(qos(before), qos(list)) {
		t.countAllHeld()
	}
}

// rebuildInUse recomputes all in-use counts from the job table.
func (t *tables) countAllHeld() {
	t.work.held = heldTree()
	t.lastHeld = claimRows{}
	all := census{}
	for _, r := range t.work.jobs.All() {
		all.hold(r)
	}
	all.put(t)
}

func heldTree() *btree.BTreeG[*heldRow] {
	return btree.NewBTreeGOptions((*heldRow).before, btree.Options{NoLocks: true, Degree: treeDegree})
}

// inUseTotals accumulates the loads of many jobs by scope. Most jobs share a few scopes, so the
// tree is then updated once per scope instead of once per job.
type census map[claim]*accounting.InUse

// addJob adds the load of a job row.
func (t census) hold(r *jobRow) {
	if b := burdenOf(r); b.submitted != 0 {
		use := b.use()
		t.add(b.claim, &use)
	}
}

func (t census) add(c claim, use *accounting.InUse) {
	sum := t[c]
	if sum == nil {
		sum = &accounting.InUse{}
		t[c] = sum
	}
	sum.Add(use)
}

// flush adds the totals to the in-use tree of t.
func (t census) put(m *tables) {
	for _, c := range slices.SortedFunc(maps.Keys(t), claim.compare) {
		m.countUse(c, &accounting.InUse{}, t[c])
	}
}

func (c claim) compare(o claim) int {
	return cmp.Or(
		strings.Compare(c.account, o.account),
		strings.Compare(c.user, o.user),
		strings.Compare(c.partitions, o.partitions),
		strings.Compare(c.qos, o.qos),
	)
}
