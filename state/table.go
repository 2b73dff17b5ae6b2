package state

import (
	"sync/atomic"

	"muster/accounting"
	"muster/conf/settings"
	"muster/internal/paged"
	"muster/internal/taskset"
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
	work                   Snapshot
	epoch                  paged.Epoch
	hasher                 hasher
	dirty                  dirtySet
	wakeups                []wakeup                         // queued by the current command
	budget                 int                              // work left for the current command; see charge
	promisesEpoch          paged.Epoch                      // epoch that created the promise list
	changes                *Changes                         // change log for a simulation; nil otherwise
	skipInUse              bool                             // in-use counts are not maintained, because nothing reads them
	transitionErr          error                            // first illegal job transition of the current command
	requests               map[Hash]*refCounted[requestRow] // interned requests by hash
	owners                 map[Hash]*refCounted[ownerRow]   // interned owners by hash
	unstarted              map[keyRange]bool                // key ranges of the deferred wakeups that have not started
	resultKeys             map[RequestID]uint64             // key of each request in the results table
	lastScope              scopeRows                        // see mutableInUseRows
	freeUses               []*NodeUse                       // recycled from nodes that became idle; in no snapshot
	oldEntries, newEntries []indexEntry                     // scratch buffers
	rowPool                rowPool

	mayResizeDefaults bool // the configuration or the hardware of a node has changed since fitDefaultMemory
}

// init initializes new tables as those of an empty cluster.
func (t *tables) init() {
	t.work = Snapshot{
		cluster:  &settings.Cluster{},
		registry: &accounting.Registry{},
		inUse:    newInUseTree(),
		trust:    &Trust{},
		usage:    newTree((*usageRow).less, 0),
		blobs:    newBlobCounts(0),
		scanned:  new(atomic.Uint64),
		quotas:   newQuotaTable(),
		indices:  newIndices(),
		counters: counters{Job: 1, Node: 1, SLUID: 1, Outbox: 1, Result: 1, Priority: firstPriority, Version: 1},
	}
	t.epoch++
	t.requests = map[Hash]*refCounted[requestRow]{}
	t.owners = map[Hash]*refCounted[ownerRow]{}
	t.invalidateFairShares()
	t.invalidateAbsoluteLimits()
	t.invalidateNodeCache()
	t.invalidateAccountUsage()
	t.resultKeys = map[RequestID]uint64{}
	t.unstarted = map[keyRange]bool{}
}

// dirtySet lists the records that have changed but are not yet included in the state hash.
type dirtySet struct {
	jobs     []job.ID
	records  []uint64 // outbox numbers of ended attempts
	promises bool     // at least one promise has no hash yet
}

// edit returns a mutable copy of a job row, to be stored with put, or nil if there is no such job.
func (t *tables) edit(id job.ID) *jobRow {
	old := t.work.jobs.Get(uint64(id))
	if old == nil {
		return nil
	}
	r := t.rowPool.get()
	*r = *old
	r.epoch = t.epoch
	return r
}

// putJob stores a job row and updates all derived data. It is the only way to write to the job table,
// and the row must not be modified afterwards. If the state transition is illegal, it stores
// nothing, records the error in transitionErr and returns false.
func (t *tables) putJob(r *jobRow) bool {
	old := t.work.jobs.Get(uint64(r.ID))
	var before *job.Job
	if old != nil {
		before = &old.Job
	}
	if err := job.CheckTransition(before, &r.Job); err != nil {
		if t.transitionErr == nil {
			t.transitionErr = err
		}
		return false
	}
	same := old != nil && r.sharesWith(old)
	if !same {
		t.intern(r)
	}
	r.tasks = r.countTasks()
	t.charge(storeWork(&r.Job))
	t.newEntries = appendEntries(t.newEntries[:0], &r.Job)
	if old == nil {
		t.dirty.jobs = append(t.dirty.jobs, r.ID)
		t.work.indices.update(nil, t.newEntries)
	} else {
		if old.hashed {
			t.work.hash.sub(old.hash)
			t.dirty.jobs = append(t.dirty.jobs, r.ID)
		}
		t.oldEntries = appendEntries(t.oldEntries[:0], before)
		t.work.indices.update(t.oldEntries, t.newEntries)
		if !same {
			t.dropRefs(old)
		} else if t.changes == nil {
			t.work.quotas.addSteps(r.Owner.UID, int64(r.Attempt.StepBytes)-int64(old.Attempt.StepBytes))
		}
	}
	r.hashed = false
	t.updateAllocated(before, &r.Job)
	t.recordReleasedOverlaps(before, &r.Job)
	t.updateArrayCounts(old, r)
	t.updateInUse(old, r)
	t.updateFinishIndex(before, &r.Job)
	t.chargeEnd(old, r)
	paged.Set(&t.work.jobs, t.epoch, uint64(r.ID), r)
	t.changes.addJob(r.ID, before)
	t.retireRow(old)
	ended := r.IsTerminal() && (before == nil || !before.IsTerminal())
	if before != nil && before.State == job.Pending && r.State != job.Pending {
		t.deletePromise(r.ID)
	}
	started := r.State == job.Running && (before == nil || before.State == job.Pending)
	if ended || started {
		t.wakeDependents(r, before == nil || before.State == job.Pending)
	}
	t.queueTransitionMail(before, r)
	if ended {
		t.recordEnding(r)
	}
	t.emitJobEvent(before, r)
	return true
}

// remove deletes a terminal job from the table.
func (t *tables) remove(old *jobRow) {
	if old.hashed {
		t.work.hash.sub(old.hash)
	}
	t.oldEntries = appendEntries(t.oldEntries[:0], &old.Job)
	t.work.indices.update(t.oldEntries, nil)
	t.updateAllocated(&old.Job, nil)
	t.updateArrayCounts(old, nil)
	t.updateInUse(old, nil)
	paged.Set(&t.work.jobs, t.epoch, uint64(old.ID), nil)
	t.changes.addJob(old.ID, &old.Job)
	t.updateFinishIndex(&old.Job, nil)
	t.dropRefs(old)
	t.retireRow(old)
}

// updateHash adds the changed jobs, outbox records and promises to the state hash. A zero hash
// marks a record that has not been hashed yet.
func (t *tables) updateHash() {
	for _, id := range t.dirty.jobs {
		r := t.work.jobs.Get(uint64(id))
		if r == nil || r.hashed {
			continue
		}
		t.hashOwnerAndRequest(r)
		if r.isHashedInParts(tableJobs) {
			r.hash = t.hasher.hashParts(r)
		} else {
			r.parts = nil
			r.hash = t.hasher.hashJob(tableJobs, uint64(id), r)
		}
		r.hashed = true
		t.work.hash.add(r.hash)
	}
	for _, n := range t.dirty.records {
		if row := t.work.outbox.Get(n); row != nil {
			t.hashOwnerAndRequest(row.job)
			row.hash = t.hasher.hashJob(tableOutbox, n, row.job)
			t.work.hash.add(row.hash)
		}
	}
	if t.dirty.promises {
		t.hashPromises()
	}
	t.dirty.jobs = t.dirty.jobs[:0]
	t.dirty.records = t.dirty.records[:0]
	t.dirty.promises = false
	t.hasher.trim()
}

// countTasks returns the number of array tasks in a row.
func (r *jobRow) countTasks() uint32 {
	switch {
	case r.Array.JobID == 0:
		return 0
	case r.IsArrayMeta():
		return uint32(r.Array.Pending.Len())
	}
	return 1
}

// splitOff removes the given pending tasks from an array meta record and returns a row for them,
// which the caller must store. The row gets a new job ID unless no tasks remain, in which case it
// keeps the ID of the meta record. As in Slurm, the last task thus gets the array's own ID.
func (t *tables) splitOff(meta *jobRow, tasks *taskset.Set) *jobRow {
	n := uint32(tasks.Len())
	part := t.edit(meta.ID)
	if n < meta.tasks {
		left := t.edit(meta.ID)
		left.Array.Pending = left.Array.Pending.Without(tasks)
		splitAccrual(part, left, n)
		t.putJob(left)
		part.ID = t.nextJobID()
		part.SLUID = t.nextSLUID()
		part.holdAtSplit = part.Hold
	}
	part.Array.Pending = nil
	if n == 1 {
		part.Array.Task = uint32(tasks.Max())
	} else {
		part.Array.Pending = tasks
	}
	part.hashed = false
	return part
}

func (t *tables) nextJobID() job.ID {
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
