package state

import (
	"cmp"
	"slices"

	"muster/job"
)

// MaxPromises is the maximum number of pending jobs that can have a promised start.
const MaxPromises = 1000

// PromisedStart is a promise: a backfill reservation in the replicated state. It holds the start
// time and resources reserved for a pending job or array task.
type PromisedStart struct {
	Job       job.ID          `wire:"1"`
	Task      uint32          `wire:"4"` // array index; job.NoTask for an ordinary job
	Start     job.Time        `wire:"2"`
	Partition string          `wire:"5"`
	Nodes     []PromisedShare `wire:"3"`
	Licenses  []job.License   `wire:"6"`
	// Fingerprint identifies the request and rules that Nodes was computed from. The scheduler
	// discards a promise whose fingerprint no longer matches.
	Fingerprint  uint64      `wire:"7"`
	Limit        job.Minutes `wire:"8"`  // reduced time limit of a --time-min job, or 0
	Cover        uint8       `wire:"9"`  // a view.Cover
	HasPreempted bool        `wire:"11"` // jobs were preempted for this start
	Tentative    bool        `wire:"12"` // the job is beyond the reservation depth, so Start is only a forecast
	Turn         uint64      `wire:"13"` // see view.Promise.Turn
	// NextTasks holds the planned starts of the following tasks of an array.
	NextTasks []PromisedTask `wire:"10"`
}

// PromisedTask holds the fields of PromisedStart that differ between the tasks of an array.
type PromisedTask struct {
	Task     uint32          `wire:"1"`
	Start    job.Time        `wire:"2"`
	Nodes    []PromisedShare `wire:"3"`
	Licenses []job.License   `wire:"4"`
	Limit    job.Minutes     `wire:"5"`
}

// PromisedShare is the part of a promise that lies on one node. It counts cores and GRES but does
// not identify them.
type PromisedShare struct {
	Node     job.NodeID `wire:"1"`
	Tasks    uint32     `wire:"2"`
	CPUs     uint32     `wire:"3"`
	Cores    uint32     `wire:"4"`
	MemoryMB uint64     `wire:"5"`
	GRES     []uint64   `wire:"6"` // counts, indexed by the node's GRES kinds
	Booked   uint64     `wire:"7"` // see placement.NodeShare
}

// promiseRow is a promise with its hash.
type promiseRow struct {
	PromisedStart
	hash Hash
}

func (p *promiseRow) compare(id job.ID) int { return cmp.Compare(p.Job, id) }

// setPromise adds or replaces a promise. It returns false if MaxPromises would be exceeded.
func (t *tables) setPromise(p *PromisedStart) bool {
	at, found := slices.BinarySearchFunc(t.work.promises, p.Job, (*promiseRow).compare)
	if !found && len(t.work.promises) >= MaxPromises {
		return false
	}
	row := &promiseRow{PromisedStart: *p}
	t.unsharePromises()
	if found {
		t.work.hash.sub(t.work.promises[at].hash)
		t.work.promises[at] = row
	} else {
		t.work.promises = slices.Insert(t.work.promises, at, row)
	}
	t.dirty.promises = true
	return true
}

// hashPromises adds the promises that have no hash yet to the state hash.
func (t *tables) hashPromises() {
	for _, row := range t.work.promises {
		if row.hash == (Hash{}) {
			row.hash = t.hasher.hashRecord(tablePromises, uint64(row.Job), &row.PromisedStart)
			t.work.hash.add(row.hash)
		}
	}
}

// deletePromise removes a job's promised start (see PromisedStart), if it has one.
func (t *tables) deletePromise(id job.ID) {
	at, found := slices.BinarySearchFunc(t.work.promises, id, (*promiseRow).compare)
	if !found {
		return
	}
	t.work.hash.sub(t.work.promises[at].hash)
	t.unsharePromises()
	t.work.promises = slices.Delete(t.work.promises, at, at+1)
}

// unsharePromises copies the promise list if it dates from an earlier epoch, so that it can be
// modified without affecting published snapshots.
func (t *tables) unsharePromises() {
	t.changes.markPromises()
	if t.promisesEpoch != t.epoch {
		t.work.promises = slices.Clone(t.work.promises)
		t.promisesEpoch = t.epoch
	}
}

// Promises returns the promises of pending jobs, sorted by job ID. The caller must not modify
// them.
func (s *Snapshot) Promises() []*PromisedStart {
	out := make([]*PromisedStart, len(s.promises))
	for i, p := range s.promises {
		out[i] = &p.PromisedStart
	}
	return out
}

// PromiseCount returns the number of promises.
func (s *Snapshot) PromiseCount() int { return len(s.promises) }

// PromiseFor returns the promise of a job, or nil if it has none.
func (s *Snapshot) PromiseFor(id job.ID) *PromisedStart {
	if at, found := slices.BinarySearchFunc(s.promises, id, (*promiseRow).compare); found {
		return &s.promises[at].PromisedStart
	}
	return nil
}

// SamePromises reports whether two snapshots have the same promises. It takes constant time if the
// list was not touched between them.
func (s *Snapshot) SamePromises(o *Snapshot) bool {
	if len(s.promises) != len(o.promises) {
		return false
	}
	return len(s.promises) == 0 || &s.promises[0] == &o.promises[0] || slices.Equal(s.promises, o.promises)
}
