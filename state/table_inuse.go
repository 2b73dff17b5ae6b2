package state

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"

	"muster/accounting"
	"muster/internal/paged"
	"muster/job"
)

// inUseRow counts the queued jobs and allocated resources of one association, account or QOS. It
// is derived from the job table and rebuilt on restore. Snapshots share rows, so a row may be
// modified only in the epoch that created it.
type inUseRow struct {
	key   accounting.UsageKey
	use   accounting.InUse
	epoch paged.Epoch
}

func (h *inUseRow) less(o *inUseRow) bool { return h.key.Compare(&o.key) < 0 }

// InUse returns the jobs and resources that currently count against an association, account or QOS.
// On the working snapshot, the result is valid only until the next change.
func (s *Snapshot) InUse(key accounting.UsageKey) accounting.InUse {
	if row, ok := btreeOf(s.inUse).Get(&inUseRow{key: key}); ok {
		return row.use
	}
	return accounting.InUse{}
}

// SubtreeInUse returns the jobs and resources that currently count against an account and all its
// descendants. It scans the accounts that have jobs, which are few even in a large cluster.
func (s *Snapshot) SubtreeInUse(account string) accounting.InUse {
	registry := s.registry.ForJobs()
	if !slices.ContainsFunc(registry.Children(account), func(a *accounting.Association) bool { return a.User == "" }) {
		return s.InUse(accounting.UsageKey{Kind: accounting.HeldByAccount, Account: account})
	}
	var sum accounting.InUse
	btreeOf(s.inUse).Ascend(&inUseRow{key: accounting.UsageKey{Kind: accounting.HeldByAccount}}, func(row *inUseRow) bool {
		if row.key.Kind != accounting.HeldByAccount {
			return false
		}
		if registry.IsWithin(row.key.Account, account) {
			sum.Add(&row.use)
		}
		return true
	})
	return sum
}

// UsersInUse implements accounting.TurnSource. The caller must not modify the counts.
func (s *Snapshot) UsersInUse() iter.Seq2[accounting.UsageKey, *accounting.InUse] {
	return func(yield func(accounting.UsageKey, *accounting.InUse) bool) {
		btreeOf(s.inUse).Ascend(&inUseRow{key: accounting.UsageKey{Kind: accounting.HeldByPartition}}, func(row *inUseRow) bool {
			return row.key.Kind == accounting.HeldByPartition && yield(row.key, &row.use)
		})
	}
}

// limitScope identifies the associations and QOS that a job counts against.
type limitScope struct {
	account, user, qos string
	partitions         string // comma-separated partitions that the job runs in or is pending for
}

// partition returns the first partition, which selects the partition-specific association.
func (c *limitScope) partition() string {
	first, _, _ := strings.Cut(c.partitions, ",")
	return first
}

// jobLoad is the contribution of one job record to the in-use counts of its scope.
type jobLoad struct {
	limitScope
	submitted   uint64          // number of jobs or tasks; 0 if the record does not count
	accruing    uint64          // number of pending jobs that accrue age priority
	alloc       *job.Allocation // nil if the job holds no resources
	limitEnd    job.Time        // when the time limit expires; 0 if there is none
	secondsLeft uint64          // seconds of run time left, for a suspended job
	suspended   bool
	timedOut    bool // the job is being terminated at its time limit
}

// newJobLoad returns the load of a job row. It is zero for a job that has ended for good.
func newJobLoad(r *jobRow) jobLoad {
	active := r.UsesAllocation()
	if r.State != job.Pending && !active && !r.IsRequeuing() {
		return jobLoad{}
	}
	load := jobLoad{limitScope: limitScope{account: r.Account, user: r.Owner.User, qos: r.QOS, partitions: strings.Join(r.Job.Request.Partitions, ",")},
		submitted: uint64(max(1, r.tasks))}
	if r.IsRequeuing() && !active {
		return load
	}
	if !active {
		load.accruing = accruingCount(r)
		return load
	}
	load.partitions = r.Alloc.Partition
	load.alloc = r.Alloc
	load.limitEnd = r.Times.LimitEnd
	load.timedOut = r.State.IsActive() && r.Attempt.Cancel != nil && r.Attempt.Cancel.FinalState == job.Timeout
	load.suspended = r.IsLimitPaused()
	if load.suspended && load.limitEnd != 0 {
		load.secondsLeft = uint64(max(0, (load.limitEnd - r.Times.Suspend).Unix()))
	}
	return load
}

func (l *jobLoad) inUse() accounting.InUse {
	use := accounting.InUse{}
	if l.alloc != nil {
		use = accounting.AllocationInUse(l.alloc)
		switch {
		case l.timedOut:
		case l.suspended && l.limitEnd != 0:
			use = use.Suspended(l.secondsLeft)
		default:
			use = use.EndingAt(l.limitEnd)
		}
	}
	use.Submitted = l.submitted
	use.Accruing = l.accruing
	return use
}

// updateInUse updates the in-use counts when row old is replaced by updated. Either may be nil.
func (t *tables) updateInUse(old, updated *jobRow) {
	if t.skipInUse {
		return
	}
	var before, after jobLoad
	if old != nil {
		before = newJobLoad(old)
	}
	if updated != nil {
		after = newJobLoad(updated)
	}
	if before == after {
		return
	}
	removed := before.inUse()
	added := after.inUse()
	if before.limitScope == after.limitScope {
		t.adjustInUse(after.limitScope, &removed, &added)
		return
	}
	t.adjustInUse(before.limitScope, &removed, &accounting.InUse{})
	t.adjustInUse(after.limitScope, &accounting.InUse{}, &added)
}

// adjustInUse subtracts removed from, and adds added to, every count that the scope belongs to.
// Either may be empty.
func (t *tables) adjustInUse(scope limitScope, removed, added *accounting.InUse) {
	if removed.IsEmpty() && added.IsEmpty() {
		return
	}
	for _, row := range t.mutableInUseRows(scope) {
		row.use.Remove(removed)
		row.use.Add(added)
		if row.use.IsEmpty() {
			btreeOf(t.work.inUse).Delete(row)
			t.lastScope.epoch = 0
		}
	}
}

// scopeRows caches the in-use rows of one scope.
type scopeRows struct {
	limitScope
	rows  []*inUseRow
	epoch paged.Epoch // epoch in which rows are in the tree and mutable; 0 if invalid
}

// mutableInUseRows returns the in-use rows of a scope, ready to be modified. The most recent scope
// is cached, because the tasks of an array and the jobs of a workflow arrive consecutively.
func (t *tables) mutableInUseRows(scope limitScope) []*inUseRow {
	last := &t.lastScope
	if last.epoch == t.epoch && last.limitScope == scope {
		return last.rows
	}
	*last = scopeRows{limitScope: scope, rows: last.rows[:0], epoch: t.epoch}
	for key := range accounting.UsageKeys(scope.account, scope.user, scope.partition(), scope.qos, t.work.partitionQOS(scope.partitions)) {
		row := &inUseRow{key: key, epoch: t.epoch}
		if old, ok := btreeOf(t.work.inUse).Set(row); ok { // most rows must be replaced, so look up and insert in one search
			row.use = old.use
			if old.epoch != t.epoch {
				row.use = old.use.Clone()
			}
		}
		last.rows = append(last.rows, row)
	}
	return last.rows
}

// UsageKeys yields the keys of the in-use counts that include j.
func (s *Snapshot) UsageKeys(j *job.Job) iter.Seq[accounting.UsageKey] {
	scope := newJobLoad(&jobRow{Job: *j}).limitScope
	return accounting.UsageKeys(scope.account, scope.user, scope.partition(), scope.qos, s.partitionQOS(scope.partitions))
}

// partitionQOS returns the distinct QOS of the given partitions. Both lists are comma-separated.
func (s *Snapshot) partitionQOS(partitions string) string {
	if !strings.Contains(partitions, ",") {
		return s.QOSFor(partitions)
	}
	var out []string
	for name := range strings.SplitSeq(partitions, ",") {
		if q := s.QOSFor(name); q != "" && !slices.Contains(out, q) {
			out = append(out, q)
		}
	}
	return strings.Join(out, ",")
}

// QOSFor returns the name of a partition's QOS, or "" if it has none.
func (s *Snapshot) QOSFor(partition string) string {
	if p := s.partition(partition); p != nil {
		return p.QOS
	}
	return ""
}

// rebuildInUse recomputes all in-use counts from the job table.
func (t *tables) rebuildInUse() {
	t.work.inUse = newInUseTree()
	t.lastScope = scopeRows{}
	all := inUseTotals{}
	for _, r := range paged.All(&t.work.jobs) {
		all.addJob(r)
	}
	all.flush(t)
}

func newInUseTree() tree[*inUseRow] {
	return newTree((*inUseRow).less, treeDegree)
}

// inUseTotals accumulates the loads of many jobs by scope. Most jobs share a few scopes, so the
// tree is then updated once per scope instead of once per job.
type inUseTotals map[limitScope]*accounting.InUse

// addJob adds the load of a job row.
func (totals inUseTotals) addJob(r *jobRow) {
	if load := newJobLoad(r); load.submitted != 0 {
		use := load.inUse()
		totals.add(load.limitScope, &use)
	}
}

func (totals inUseTotals) add(c limitScope, use *accounting.InUse) {
	sum := totals[c]
	if sum == nil {
		sum = &accounting.InUse{}
		totals[c] = sum
	}
	sum.Add(use)
}

// flush adds the totals to the in-use tree of t.
func (totals inUseTotals) flush(t *tables) {
	for _, c := range slices.SortedFunc(maps.Keys(totals), limitScope.compare) {
		t.adjustInUse(c, &accounting.InUse{}, totals[c])
	}
}

func (c limitScope) compare(o limitScope) int {
	return cmp.Or(
		strings.Compare(c.account, o.account),
		strings.Compare(c.user, o.user),
		strings.Compare(c.partitions, o.partitions),
		strings.Compare(c.qos, o.qos),
	)
}

// accruingCount returns how many of the jobs or tasks in a pending row accrue age priority.
func accruingCount(r *jobRow) uint64 {
	switch {
	case r.Times.Accrue == 0:
		return 0
	case r.Array.Accruing > 0:
		return uint64(min(r.Array.Accruing, max(1, r.tasks)))
	}
	return uint64(max(1, r.tasks))
}
