package state

import (
	"iter"
	"slices"

	"muster/job"

	"github.com/tidwall/btree"
)

// key is one entry of an ordered index: a is what is looked for, b tells apart
// those that are equal in it (mostly the job's id).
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

// indexKind numbers the ordered indices over the job table. All are derived
// from the records and built anew on restore.
type indexKind int

const (
	byUser    indexKind = iota // a: uid; b: id
	byName                     // a: hash of the name, lowest bit set once terminal; b: uid, id
	byArray                    // a: the array's id; b: task, id
	byQueue                    // a: priority turned round; b: id. Pending jobs
	byNode                     // a: node; b: id. Shares not released
	byHolding                  // a: id. Jobs with such shares
	byLimit                    // a: when the limit ends; b: id. Running jobs
	byFinish                   // a: when it ended; b: id. What Purge can take
	byDepend                   // a: what is waited for; b: id of the waiting job
	byDue                      // a: when to look again; b: id. Pending jobs
	indexCount
)

// indices are all of them; a copied value is a version of its own. One that is nil is not kept:
// see Root.indexed.
type indices [indexCount]*btree.BTreeG[key]

// treeDegree makes nodes a quarter of the usual size: each entry of the log copies the nodes on
// the paths to what it changes.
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

// freeze returns a version that stays as it is while x goes on.
func (x *indices) freeze() indices {
	var out indices
	for k := range x {
		if x[k] != nil {
			out[k] = x[k].Copy()
		}
	}
	return out
}

// set adds an entry to an index that is kept.
func (x *indices) set(k indexKind, e key) {
	if x[k] != nil {
		x[k].Set(e)
	}
}

// delete takes an entry out of an index that is kept.
func (x *indices) delete(k indexKind, e key) {
	if x[k] != nil {
		x[k].Delete(e)
	}
}

// indexed is one of the indices. The working root of a simulation keeps only those that somebody has
// read: most are there for calls and daemons, which it has none of. The first read makes the index.
func (r *Snapshot) indexed(k indexKind) *btree.BTreeG[key] {
	if r.indices[k] != nil {
		return r.indices[k]
	}
	x := newIndex()
	if r.jobs.Len() == 0 {
		return x // that nothing was found says nothing of who will ask later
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

// equal yields all entries of an index with a given a, by ascending b.
func (r *Snapshot) equal(k indexKind, a uint64) iter.Seq[key] {
	return func(yield func(key) bool) {
		r.indexed(k).Ascend(key{a: a}, func(e key) bool { return e.a == a && yield(e) })
	}
}

// below yields all entries with a below a limit, ascending.
func (r *Snapshot) below(k indexKind, limit uint64) iter.Seq[key] {
	return func(yield func(key) bool) {
		r.indexed(k).Scan(func(e key) bool { return e.a < limit && yield(e) })
	}
}

// entry is a key in one of the indices.
type entry struct {
	kind indexKind
	key
}

// appendEntries lists the index entries of a record, ordered by kind and key.
// That of byFinish is not among them: it depends on the whole array (see finished).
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

// finished is the entry in byFinish of a plain job that is over. An array has one, under its own id,
// once its last task is: see ArrayUse.finished.
func finished(j *job.Job) (key, bool) {
	return key{uint64(j.Times.End), uint64(j.ID)}, j.Array.JobID == 0 && j.Terminal()
}

// update turns the entries of an old record into those of a new one.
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
			i = i + 1
			k = k + 1
		}
	}
}

func (e entry) less(o entry) bool {
	return e.kind < o.kind || e.kind == o.kind && e.key.before(o.key)
}

// sortEntries orders entries of one kind.
func sortEntries(list []entry) {
	if len(list) > 1 {
		slices.SortFunc(list, func(a, b entry) int { return a.key.compare(b.key) })
	}
}

// nameHash is FNV-1a of a job name with the lowest bit saying whether the job
// is over. Names that collide are told apart by the records.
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

// jobOf is the job id in the low half of b.
func (k key) jobOf() job.ID { return job.ID(uint32(k.b)) }
