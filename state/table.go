package state

import (
	"muster/internal/bitset"
	"muster/internal/paged"
	"muster/job"
)

// tables is the storage layer of Machine. It holds the working snapshot and keeps everything
// derived from it up to date: indices, counts, hashes, usage, mail and outbox records. It knows
// nothing about commands.
//
// The working snapshot is modified in place wherever the current epoch owns the data, and copied
// on write elsewhere. Publishing copies the Snapshot value and starts a new epoch, so published
// data never changes.
type tables struct {
	work       Snapshot
	epoch      paged.Epoch
	sum        summer
	unsummed   unsummed
	events     []job.ID                     // jobs that started or ended during the current command
	promisesOf paged.Epoch                  // epoch that created the promise list
	followed   *Changes                     // change log for a simulation; nil otherwise
	uncounted  bool                         // in-use counts are not maintained, because nothing reads them
	fault      error                        // first illegal job transition of the current command
	requests   map[Hash]*shared[requestRow] // interned requests by hash
	owners     map[Hash]*shared[ownerRow]   // interned owners by hash
	lastHeld   claimRows                    // see mutableInUseRows
	spareUses  []*NodeUse                   // recycled from nodes that became idle; in no snapshot
	old, now   []entry                      // scratch buffers
	spareRows  spareRows
}

// dirtySet lists the records that have changed but are not yet included in the state hash.
type unsummed struct {
	dirty    []job.ID
	records  []uint64 // outbox numbers of ended attempts
	promised bool     // at least one promise has no hash yet
}

// edit returns a mutable copy of a job row, to be stored with put, or nil if there is no such job.
func (t *tables) edit(id job.ID) *jobRow {
	old := t.work.jobs.Get(uint64(id))
	if old == nil {
		return nil
	}
	r := t.spareRows.next()
	*r = *old
	r.made = t.epoch
	return r
}

// put stores a job row and updates all derived data. It is the only way to write to the job table,
// and the row must not be modified afterwards. If the state transition is illegal, put stores
// nothing, records the error in transitionErr and returns false.
func (t *tables) put(r *jobRow) bool {
	old := t.work.jobs.Get(uint64(r.ID))
	var before *job.Job
	if old != nil {
		before = &old.Job
	}
	if err := job.CheckTransition(before, &r.Job); err != nil {
		if t.fault == nil {
			t.fault = err
		}
		return false
	}
	same := old != nil && r.sharesWith(old)
	if !same {
		t.share(r)
	}
	r.tasks = r.countTasks()
	t.now = appendEntries(t.now[:0], &r.Job)
	if old == nil {
		t.unsummed.dirty = append(t.unsummed.dirty, r.ID)
		t.work.indices.update(nil, t.now)
	} else {
		if old.summed {
			t.work.hash.sub(old.sum)
			t.unsummed.dirty = append(t.unsummed.dirty, r.ID)
		}
		t.old = appendEntries(t.old[:0], before)
		t.work.indices.update(t.old, t.now)
		if !same {
			t.unshare(old)
		}
	}
	r.summed = false
	t.recount(before, &r.Job)
	t.recountArray(old, r)
	t.recountHeld(old, r)
	t.refinish(before, &r.Job)
	t.chargeEnd(old, r)
	t.work.jobs.Set(t.epoch, uint64(r.ID), r)
	t.followed.job(r.ID, before)
	t.replaced(old)
	ended := r.Terminal() && (before == nil || !before.Terminal())
	if before != nil && before.State == job.Pending && r.State != job.Pending {
		t.unpromise(r.ID)
	}
	started := r.State == job.Running && (before == nil || before.State == job.Pending)
	if ended || started {
		t.events = append(t.events, r.ID)
	}
	t.mailOf(before, r)
	return true
}

// remove deletes a terminal job from the table.
func (t *tables) remove(old *jobRow) {
	if old.summed {
		t.work.hash.sub(old.sum)
	}
	t.old = appendEntries(t.old[:0], &old.Job)
	t.work.indices.update(t.old, nil)
	t.recount(&old.Job, nil)
	t.recountArray(old, nil)
	t.recountHeld(old, nil)
	t.work.jobs.Set(t.epoch, uint64(old.ID), nil)
	t.followed.job(old.ID, &old.Job)
	t.refinish(&old.Job, nil)
	t.unshare(old)
	t.replaced(old)
}

// updateHash adds the changed jobs, outbox records and promises to the state hash. A zero hash
// marks a record that has not been hashed yet.
func (t *tables) sumChanged() {
	for _, id := range t.unsummed.dirty {
		r := t.work.jobs.Get(uint64(id))
		if r == nil || r.summed {
			continue
		}
		t.sumShared(r)
		r.sum = t.sum.row(tableJobs, uint64(id), r)
		r.summed = true
		t.work.hash.add(r.sum)
	}
	for _, n := range t.unsummed.records {
		if row := t.work.outbox.Get(n); row != nil {
			t.sumShared(row.job)
			row.sum = t.sum.row(tableOutbox, n, row.job)
			t.work.hash.add(row.sum)
		}
	}
	if t.unsummed.promised {
		t.sumPromises()
	}
	t.unsummed.dirty = t.unsummed.dirty[:0]
	t.unsummed.records = t.unsummed.records[:0]
	t.unsummed.promised = false
}

// countTasks returns the number of array tasks in a row. The result is cached in r.tasks, because
// a pending set created in the current epoch is modified in place.
func (r *jobRow) countTasks() uint32 {
	switch {
	case r.Array.JobID == 0:
		return 0
	case r.Array.Waiting != nil:
		return uint32(r.Array.Waiting.Len())
	}
	return 1
}

// splitOff removes the given pending tasks from an array meta record and returns a row for them,
// which the caller must store. The row gets a new job ID unless no tasks remain, in which case it
// keeps the ID of the meta record. As in Slurm, the last task thus gets the array's own ID.
func (t *tables) splitOff(rest *jobRow, tasks *bitset.Set) *jobRow {
	n := uint32(tasks.Len())
	part := t.edit(rest.ID)
	if n < rest.tasks {
		left := t.edit(rest.ID)
		if left.fresh != t.epoch {
			left.Array.Waiting = left.Array.Waiting.Clone()
			left.fresh = t.epoch
		}
		left.Array.Waiting.Subtract(tasks)
		divideAge(part, left, n)
		t.put(left)
		part.ID = t.nextJob()
		part.SLUID = t.nextSLUID()
	}
	part.Array.Waiting = nil
	if n == 1 {
		part.Array.Task = uint32(tasks.Max())
	} else {
		part.Array.Waiting = tasks.Clone()
		part.fresh = t.epoch
	}
	part.summed = false
	return part
}

func (t *tables) nextJob() job.ID {
	id := t.work.counters.Job
	t.work.counters.Job++
	return id
}

func (t *tables) nextSLUID() uint64 {
	n := t.work.counters.SLUID
	t.work.counters.SLUID++
	return n
}

// nextPriority returns the default priority for a job. It counts down to a minimum of 1, like
// Slurm's priority/basic. With multifactor priority it is 1 until the leader computes the real
// value.
func (t *tables) nextPriority() uint32 {
	if t.work.cluster.Policy.Priority.Multifactor {
		return 1
	}
	p := t.work.counters.Priority
	t.work.counters.Priority = max(p-1, 1)
	return p
}
