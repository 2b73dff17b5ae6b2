package state

import (
	"iter"
	"slices"

	"muster/internal/paged"
	"muster/job"
)

// indexKey is an item of an ordered index. a is the value searched for, and b breaks ties; it
// usually holds the job ID.
type indexKey struct{ a, b uint64 }

func (k indexKey) less(o indexKey) bool { return k.a < o.a || k.a == o.a && k.b < o.b }

func (k indexKey) compare(o indexKey) int {
	switch {
	case k.less(o):
		return -1
	case k == o:
		return 0
	}
	return 1
}

// indexKind identifies one of the ordered indices over the job table. All indices are derived from
// the job records and rebuilt on restore.
type indexKind int

const (
	byUser       indexKind = iota // a: UID; b: job ID
	byName                        // a: name hash, with the lowest bit set if terminal; b: UID, job ID
	byArray                       // a: array ID; b: task index, job ID
	byQueue                       // pending jobs; a: inverted priority; b: job ID
	byNode                        // unreleased shares; a: node ID; b: job ID
	byAllocated                   // active jobs and jobs with unreleased shares; a: job ID
	byLimit                       // jobs whose time limit runs; a: its end; b: job ID
	byFinish                      // purgeable jobs; a: end time; b: job ID
	byDepend                      // a: slotKey or singletonKey; b: ID of the dependent job
	byDue                         // pending jobs; a: nextDueTime; b: job ID
	byRecovery                    // recovering jobs; a: start of the recovery; b: job ID
	byUserName                    // a: hash of the owner's name; b: job ID
	bySLUID                       // a: SLUID or ResizedSLUID; b: job ID
	byNotPending                  // jobs in any other state; b: job ID
	byIncident                    // jobs with current incidents; b: job ID
	indexCount
)

// indices holds all job indices. A nil element is not maintained; see Snapshot.jobIndex.
type indices [indexCount]tree[indexKey]

// treeDegree makes B-tree nodes a quarter of the default size, because each log entry copies the
// nodes on the path to every key that it changes.
const treeDegree = 8

func newIndex() tree[indexKey] {
	return newTree(indexKey.less, treeDegree)
}

func newIndices() indices {
	var x indices
	for k := range x {
		x[k] = newIndex()
	}
	return x
}

// freeze returns a copy-on-write copy that later changes to x do not affect.
func (x *indices) freeze() indices {
	var out indices
	for k := range x {
		if x[k] != nil {
			out[k] = copyTree(x[k])
		}
	}
	return out
}

// set adds a key to an index, if that index is maintained.
func (x *indices) set(k indexKind, e indexKey) {
	if x[k] != nil {
		btreeOf(x[k]).Set(e)
	}
}

// delete removes a key from an index, if that index is maintained.
func (x *indices) delete(k indexKind, e indexKey) {
	if x[k] != nil {
		btreeOf(x[k]).Delete(e)
	}
}

// jobIndex returns an index, building it on first use if necessary. A simulation maintains only
// the indices that have been read, since most of them serve RPCs and daemons that a simulation
// does not have.
func (s *Snapshot) jobIndex(k indexKind) tree[indexKey] {
	if s.indices[k] != nil {
		return s.indices[k]
	}
	x := newIndex()
	if s.jobs.Len() == 0 {
		return x // a read of an empty table is no reason to maintain the index
	}
	var entries []indexEntry
	for _, row := range paged.All(&s.jobs) {
		entries = appendEntries(entries[:0], &row.Job)
		for _, e := range entries {
			if e.kind == k {
				btreeOf(x).Set(e.indexKey)
			}
		}
		if e, ok := finishKey(&row.Job); ok && k == byFinish {
			btreeOf(x).Set(e)
		}
	}
	for _, u := range paged.All(&s.arrays) {
		if k == byFinish && u.isFinished() {
			btreeOf(x).Set(u.finishKey())
		}
	}
	s.indices[k] = x
	return x
}

// keysEqual yields the keys of an index whose a equals the given value, in ascending order.
func (s *Snapshot) keysEqual(k indexKind, a uint64) iter.Seq[indexKey] {
	return func(yield func(indexKey) bool) {
		btreeOf(s.jobIndex(k)).Ascend(indexKey{a: a}, func(e indexKey) bool { return e.a == a && yield(e) })
	}
}

// keysBelow yields the keys of an index whose a is less than limit, in ascending order.
func (s *Snapshot) keysBelow(k indexKind, limit uint64) iter.Seq[indexKey] {
	return func(yield func(indexKey) bool) {
		btreeOf(s.jobIndex(k)).Scan(func(e indexKey) bool { return e.a < limit && yield(e) })
	}
}

// indexEntry is a key together with the index it belongs to.
type indexEntry struct {
	kind indexKind
	indexKey
}

// appendEntries appends the index entries of a job record, sorted by kind and key. It omits
// byFinish, which can depend on the whole array; see finishKey.
func appendEntries(dst []indexEntry, j *job.Job) []indexEntry {
	id := uint64(j.ID)
	add := func(k indexKind, a, b uint64) { dst = append(dst, indexEntry{k, indexKey{a, b}}) }
	add(byUser, uint64(j.Owner.UID), id)
	add(byName, nameHash(j.Request.Name, j.IsTerminal()), uint64(j.Owner.UID)<<32|id)
	if j.Array.JobID != 0 {
		add(byArray, uint64(j.Array.JobID), uint64(j.Array.Task)<<32|id)
	}
	if j.State == job.Pending {
		add(byQueue, uint64(^j.Priority), id)
	}
	at := len(dst)
	if j.Alloc != nil {
		for i := range j.Alloc.Nodes {
			if s := &j.Alloc.Nodes[i]; s.HoldsResources() {
				add(byNode, uint64(s.Node), id)
			}
		}
	}
	if len(dst) > at || j.State.IsActive() {
		sortEntries(dst[at:])
		add(byAllocated, id, 0)
	}
	if j.State.IsActive() && !j.IsLimitPaused() && j.Times.LimitEnd != 0 {
		add(byLimit, uint64(j.Times.LimitEnd), id)
	}
	if j.State == job.Pending {
		dst = appendDependencies(dst, j)
		if due := nextDueTime(j); due != 0 {
			add(byDue, uint64(due), id)
		}
	}
	if j.IsRecovering() {
		add(byRecovery, uint64(j.DisturbedAt()), id)
	}
	add(byUserName, stringHash(j.Owner.User), id)
	add(bySLUID, j.SLUID, id)
	if j.ResizedSLUID != 0 { // it was assigned later, so it is greater
		add(bySLUID, j.ResizedSLUID, id)
	}
	if j.State != job.Pending {
		add(byNotPending, 0, id)
	}
	if len(j.CurrentIncidents()) > 0 {
		add(byIncident, 0, id)
	}
	return dst
}

// finishKey returns the byFinish key of a job and whether the job belongs in that index, which is
// true for terminal jobs outside arrays. An array is indexed under its own ID once all its tasks
// are terminal; see ArrayCounts.finishKey.
func finishKey(j *job.Job) (indexKey, bool) {
	return indexKey{uint64(j.Times.End), uint64(j.ID)}, j.Array.JobID == 0 && j.IsTerminal()
}

// update replaces the entries of an old record with those of a new one. Both lists must be sorted.
func (x *indices) update(old, updated []indexEntry) {
	i, k := 0, 0
	for i < len(old) || k < len(updated) {
		switch {
		case k == len(updated) || i < len(old) && old[i].less(updated[k]):
			x.delete(old[i].kind, old[i].indexKey)
			i++
		case i == len(old) || updated[k].less(old[i]):
			x.set(updated[k].kind, updated[k].indexKey)
			k++
		default:
			i++
			k++
		}
	}
}

func (e indexEntry) less(o indexEntry) bool {
	return e.kind < o.kind || e.kind == o.kind && e.indexKey.less(o.indexKey)
}

// sortEntries sorts entries that belong to the same index.
func sortEntries(list []indexEntry) {
	if len(list) > 1 {
		slices.SortFunc(list, func(a, b indexEntry) int { return a.indexKey.compare(b.indexKey) })
	}
}

// stringHash returns the FNV-1a hash of s. Callers resolve collisions by comparing the strings in the records.
func stringHash(s string) uint64 {
	h := uint64(14695981039346656037)
	for i := range len(s) {
		h = (h ^ uint64(s[i])) * 1099511628211
	}
	return h
}

// nameHash returns the hash of a job name, with the lowest bit replaced by terminal.
func nameHash(name string, terminal bool) uint64 {
	h := stringHash(name) &^ 1
	if terminal {
		h |= 1
	}
	return h
}

// jobID returns the job ID stored in the low half of k.b.
func (k indexKey) jobID() job.ID { return job.ID(uint32(k.b)) }

// updateFinishIndex maintains byFinish for jobs outside arrays. updateArrayCounts does so for
// arrays.
func (t *tables) updateFinishIndex(old, updated *job.Job) {
	if old != nil {
		if e, ok := finishKey(old); ok {
			t.work.indices.delete(byFinish, e)
		}
	}
	if updated != nil {
		if e, ok := finishKey(updated); ok {
			t.work.indices.set(byFinish, e)
		}
	}
}

// nextDueTime returns when a pending job must be reevaluated because its begin time, a
// dependency delay or its avoidance of nodes expires, or 0 if never.
func nextDueTime(j *job.Job) job.Time {
	var t job.Time
	if j.Reason == job.ReasonBeginTime {
		t = j.Begin()
	}
	if j.AvoidedNodes() != nil && (t == 0 || j.Rejections.AvoidUntil < t) {
		t = j.Rejections.AvoidUntil
	}
	for i := range j.Deps {
		d := &j.Deps[i]
		isDelayed := d.State == job.DependUnfulfilled && d.Due != 0
		if isDelayed && (t == 0 || d.Due < t) {
			t = d.Due
		}
	}
	return t
}
