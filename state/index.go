package state

import (
	"iter"
	"slices"

	"muster/job"

	"github.com/tidwall/btree"
)

// indexKey is an item of an ordered index. a is the value searched for, and b breaks ties; it
// usually holds the job ID.
type key struct{ a, b uint64 }

func (k key) before(o key) bool { return k.a < o.a || k.a == o.a && k.b < o.b }

func (k key) compare(o key) int {
	switch {
	case k.before(o):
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
	byUser    indexKind = iota // a: UID; b: job ID
	byName                     // a: name hash, with the lowest bit set if terminal; b: UID, job ID
	byArray                    // a: array ID; b: task index, job ID
	byQueue                    // pending jobs; a: inverted priority; b: job ID
	byNode                     // unreleased shares; a: node ID; b: job ID
	byHolding                  // jobs with unreleased shares; a: job ID
	byLimit                    // running jobs; a: end of the time limit; b: job ID
	byFinish                   // purgeable jobs; a: end time; b: job ID
	byDepend                   // a: dependencyKey; b: ID of the dependent job
	byDue                      // pending jobs; a: nextDueTime; b: job ID
	indexCount
)

// indices holds all job indices. A nil element is not maintained; see Snapshot.jobIndex.
type indices [indexCount]*btree.BTreeG[key]

// treeDegree makes B-tree nodes a quarter of the default size, because each log entry copies the
// nodes on the path to every key that it changes.
const treeDegree = 8

func newIndex() *btree.BTreeG[key] {
	return btree.NewBTreeGOptions(key.before, btree.Options{NoLocks: true, Degree: treeDegree})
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
			out[k] = x[k].Copy()
		}
	}
	return out
}

// set adds a key to an index, if that index is maintained.
func (x *indices) set(k indexKind, e key) {
	if x[k] != nil {
		x[k].Set(e)
	}
}

// delete removes a key from an index, if that index is maintained.
func (x *indices) delete(k indexKind, e key) {
	if x[k] != nil {
		x[k].Delete(e)
	}
}

// jobIndex returns an index, building it on first use if necessary. A simulation maintains only
// the indices that have been read, since most of them serve RPCs and daemons that a simulation
// does not have.
func (r *Snapshot) indexed(k indexKind) *btree.BTreeG[key] {
	if r.indices[k] != nil {
		return r.indices[k]
	}
	x := newIndex()
	if r.jobs.Len() == 0 {
		return x // a read of an empty table is no reason to maintain the index
	}
	var entries []entry
	for _, row := range r.jobs.All() {
		entries = appendEntries(entries[:0], &row.Job)
		for _, e := range entries {
			if e.kind == k {
				x.Set(e.key)
			}
		}
		if e, ok := finished(&row.Job); ok && k == byFinish {
			x.Set(e)
		}
	}
	for _, u := range r.arrays.All() {
		if k == byFinish && u.over() {
			x.Set(u.finished())
		}
	}
	r.indices[k] = x
	return x
}

// keysEqual yields the keys of an index whose a equals the given value, in ascending order.
func (r *Snapshot) equal(k indexKind, a uint64) iter.Seq[key] {
	return func(yield func(key) bool) {
		r.indexed(k).Ascend(key{a: a}, func(e key) bool { return e.a == a && yield(e) })
	}
}

// keysBelow yields the keys of an index whose a is less than limit, in ascending order.
func (r *Snapshot) below(k indexKind, limit uint64) iter.Seq[key] {
	return func(yield func(key) bool) {
		r.indexed(k).Scan(func(e key) bool { return e.a < limit && yield(e) })
	}
}

// indexEntry is a key together with the index it belongs to.
type entry struct {
	kind indexKind
	key
}

// appendEntries appends the index entries of a job record, sorted by kind and key. It omits
// byFinish, which can depend on the whole array; see finishKey.
func appendEntries(dst []entry, j *job.Job) []entry {
	id := uint64(j.ID)
	add := func(k indexKind, a, b uint64) { dst = append(dst, entry{k, key{a, b}}) }
	add(byUser, uint64(j.Owner.UID), id)
	add(byName, nameHash(j.Request.Name, j.Terminal()), uint64(j.Owner.UID)<<32|id)
	if j.Array.JobID != 0 {
		add(byArray, uint64(j.Array.JobID), uint64(j.Array.Task)<<32|id)
	}
	if j.State == job.Pending {
		add(byQueue, uint64(^j.Priority), id)
	}
	at := len(dst)
	if j.Alloc != nil {
		for i := range j.Alloc.Nodes {
			if s := &j.Alloc.Nodes[i]; !s.Released {
				add(byNode, uint64(s.Node), id)
			}
		}
	}
	if len(dst) > at {
		sortEntries(dst[at:])
		add(byHolding, id, 0)
	}
	if j.State == job.Running && j.Times.LimitEnd != 0 {
		add(byLimit, uint64(j.Times.LimitEnd), id)
	}
	if j.State == job.Pending {
		at = len(dst)
		dst = appendDependencies(dst, j)
		sortEntries(dst[at:])
		if due := dueAt(j); due != 0 {
			add(byDue, uint64(due), id)
		}
	}
	return dst
}

// finishKey returns the byFinish key of a job and whether the job belongs in that index, which is
// true for terminal jobs outside arrays. An array is indexed under its own ID once all its tasks
// are terminal; see ArrayCounts.finishKey.
func finished(j *job.Job) (key, bool) {
	return key{uint64(j.Times.End), uint64(j.ID)}, j.Array.JobID == 0 && j.Terminal()
}

// update replaces the entries of an old record with those of a new one. Both lists must be sorted.
func (x *indices) update(old, now []entry) {
	i, k := 0, 0
	for i < len(old) || k < len(now) {
		switch {
		case k == len(now) || i < len(old) && old[i].less(now[k]):
			x.delete(old[i].kind, old[i].key)
			i++
		case i == len(old) || now[k].less(old[i]):
			x.set(now[k].kind, now[k].key)
			k++
		default:
			i++
			k++
		}
	}
}

func (e entry) less(o entry) bool {
	return e.kind < o.kind || e.kind == o.kind && e.key.before(o.key)
}

// sortEntries sorts entries that belong to the same index.
func sortEntries(list []entry) {
	if len(list) > 1 {
		slices.SortFunc(list, func(a, b entry) int { return a.key.compare(b.key) })
	}
}

// nameHash returns the FNV-1a hash of a job name, with the lowest bit replaced by terminal.
// Callers resolve collisions by comparing the names in the records.
func nameHash(name string, over bool) uint64 {
	h := uint64(14695981039346656037)
	for i := range len(name) {
		h = (h ^ uint64(name[i])) * 1099511628211
	}
	h &^= 1
	if over {
		h |= 1
	}
	return h
}

// jobID returns the job ID stored in the low half of k.b.
func (k key) jobOf() job.ID { return job.ID(uint32(k.b)) }
