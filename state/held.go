package state

import (
	"maps"
	"slices"
	"strings"

	"github.com/tidwall/btree"

	"muster/accounting"
	"muster/internal/paged"
	"muster/job"
)

// heldRow counts what the jobs of one holder have in the queue and hold. It is
// derived from the job table and built anew on restore. Roots share it: it changes only in the epoch
// in which it was made.
type heldRow struct {
	holder accounting.UsageKey
	use    accounting.InUse
	made   paged.Epoch
}

func (h *heldRow) before(o *heldRow) bool { return h.holder.Compare(&o.holder) < 0 }

// Use implements accounting.Uses: what the jobs of a holder have in the queue and
// hold at present. Of a working root it holds until the next change.
func (r *Snapshot) Use(h accounting.UsageKey) accounting.InUse {
	if row, ok := r.held.Get(&heldRow{holder: h}); ok {
		return row.use
	}
	return accounting.InUse{}
}

// Below implements accounting.Totals: what the jobs of an account and all below it have. Few of
// the accounts of a large cluster have jobs at a time, so these are gone through.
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

// claim is for whom a record counts.
type claim struct {
	account, user, qos string
	partitions         string // that it runs in or waits for, with commas between them
}

// partition is the one that limits of associations for a partition look at.
func (c *claim) partition() string {
	first, _, _ := strings.Cut(c.partitions, ",")
	return first
}

// burden is what one record counts for, and for whom.
type burden struct {
	claim
	submitted uint64          // 0: it counts for nothing
	accruing  uint64          // waiting jobs that gather age
	alloc     *job.Allocation // nil: it holds nothing
	end       job.Time        // of its time limit; 0: none
	still     uint64          // seconds left to it, of a suspended job
	stands    bool            // it is suspended
	over      bool            // it is being ended at its time limit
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

// recountHeld brings the counts of accounts and QOS from one row of a job to the
// next. Either may be nil.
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

// countUse takes one use off all counts that a claim belongs to, and adds another. Either may be empty.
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

// claimRows are the counts that a claim belongs to.
type claimRows struct {
	claim
	rows []*heldRow
	made paged.Epoch // in which they are in the tree and may be changed; 0: in none
}

// heldRows gives the counts that a claim belongs to, to be changed. Those of the last claim are at hand:
// the tasks of an array and the jobs of a workflow come in a row.
func (t *tables) heldRows(c claim) []*heldRow {
	last := &t.lastHeld
	if last.made == t.epoch && last.claim == c {
		return last.rows
	}
	*last = claimRows{claim: c, rows: last.rows[:0], made: t.epoch}
	for holder := range accounting.Holders(c.account, c.user, c.partition(), c.qos, t.partitionQOS(c.partitions)) {
		row := &heldRow{holder: holder, made: t.epoch}
		if old, ok := t.work.held.Set(row); ok { // most rows have to be replaced: one search does both
			row.use = old.use
			if old.made != t.epoch {
				row.use = old.use.Clone()
			}
		}
		last.rows = append(last.rows, row)
	}
	return last.rows
}

// partitionQOS lists the QOS of some partitions, each once, with commas between them as
// between the names.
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

// QOSOf implements accounting.Partitions.
func (r *Snapshot) QOSOf(partition string) string {
	if p := r.partition(partition); p != nil {
		return p.QOS
	}
	return ""
}

// setPartitions replaces the partitions. If one has another QOS than before, all is
// counted anew: the jobs of a partition count for its QOS.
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

// countAllHeld counts anew what the jobs of all holders have.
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

// census sums up what many jobs count for. Most do so for the same few holders, so the tree
// of these is changed once for each claim and not for each job.
type census map[claim]*accounting.InUse

// hold is recountHeld for a job that was not there before.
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

// put counts all of it in the tree of what is held.
func (t census) put(m *tables) {
	for _, c := range slices.SortedFunc(maps.Keys(t), claim.compare) {
		m.countUse(c, &accounting.InUse{}, t[c])
	}
}

func (c claim) compare(o claim) int {
	for _, d := range [...]int{strings.Compare(c.account, o.account), strings.Compare(c.user, o.user),
		strings.Compare(c.partitions, o.partitions)} {
		if d != 0 {
			return d
		}
	}
	return strings.Compare(c.qos, o.qos)
}
