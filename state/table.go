package state

import (
	"muster/internal/bitset"
	"muster/internal/paged"
	"muster/job"
)

// tables is the working root with what follows from each change of it: indices, counts,
// sums, use, mails and records that go to the ledger. It knows no commands.
//
// The working root is a Root whose tables are changed in place where this epoch
// owns them. Publishing copies the value and begins a new epoch: what was
// published never changes after.
type tables struct {
	work  Snapshot
	epoch paged.Epoch
	sum   summer
	unsummed
	events     []job.ID                     // jobs that started or ended in this command
	promisesOf paged.Epoch                  // epoch in which the list of promises was made
	followed   *Changes                     // what the view of a simulation follows; nil: roots are compared
	uncounted  bool                         // nobody asks what accounts and QOS hold: it is not counted
	fault      error                        // first illegal change that the command at hand tried
	requests   map[Hash]*shared[requestRow] // by sum
	owners     map[Hash]*shared[ownerRow]   // by sum
	lastHeld   claimRows                    // see heldRows
	spareUses  []*NodeUse                   // of nodes that have become idle; no root has them
	old, now   []entry                      // scratch
	spareRows
}

// unsummed is what has changed since the state hash was last right.
type unsummed struct {
	dirty    []job.ID // jobs whose sum is still to be made
	records  []uint64 // the same of records of ended jobs, by their number in the outbox
	promised bool     // some promise has no sum
}

// edit returns a copy of a row to change and put; nil if there is none.
func (t *tables) edit(id job.ID) *jobRow {
	old := t.work.jobs.Get(uint64(id))
	if old == nil {
		return nil
	}
	r := t.next()
	*r = *old
	r.made = t.epoch
	return r
}

// put is the only way into the job table: it checks the transition and keeps
// indices, use, shared records, events and the list of sums to be made. The row
// must not be changed after. An illegal change is refused and becomes the fault of
// the command.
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
		t.dirty = append(t.dirty, r.ID)
		t.work.indices.update(nil, t.now)
	} else {
		if old.summed {
			t.work.hash.sub(old.sum)
			t.dirty = append(t.dirty, r.ID)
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

// remove takes a terminal job out of the table.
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

// sumChanged brings the sums of jobs, records and promises that have changed into the hash. A
// sum of zeros stands for one that is still to be made.
func (t *tables) sumChanged() {
	for _, id := range t.dirty {
		r := t.work.jobs.Get(uint64(id))
		if r == nil || r.summed {
			continue
		}
		t.sumShared(r)
		r.sum = t.sum.row(tableJobs, uint64(id), r)
		r.summed = true
		t.work.hash.add(r.sum)
	}
	for _, n := range t.records {
		if row := t.work.outbox.Get(n); row != nil {
			t.sumShared(row.job)
			row.sum = t.sum.row(tableOutbox, n, row.job)
			t.work.hash.add(row.sum)
		}
	}
	if t.promised {
		t.sumPromises()
	}
	t.dirty = t.dirty[:0]
	t.records = t.records[:0]
	t.promised = false
}

// countTasks is the number of array tasks a row stands for. It is kept because
// the set of a rest that this epoch made is changed in place.
func (r *jobRow) countTasks() uint32 {
	switch {
	case r.Array.JobID == 0:
		return 0
	case r.Array.Waiting != nil:
		return uint32(r.Array.Waiting.Len())
	}
	return 1
}

// splitOff takes some waiting tasks out of an array's rest. It returns a copy of
// the row for them, not yet put: with a new id, or, if nothing would be left,
// with the rest's own: so the last task gets the array's own id, as in Slurm.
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

// nextPriority counts down, as Slurm's basic priority does, but not to 0. With
// multifactor priority it is the lowest, until the leader has worked it out.
func (t *tables) nextPriority() uint32 {
	if t.work.cluster.Policy.Priority.Multifactor {
		return 1
	}
	p := t.work.counters.Priority
	t.work.counters.Priority = max(p-1, 1)
	return p
}
