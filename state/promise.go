package state

import (
	"cmp"
	"fmt"
	"slices"

	"muster/internal/wire"
	"muster/job"
)

// MaxPromises is the maximum number of pending jobs that can have a promised start.
const MaxPromises = 1000

// maxDelays is the number of most recent delays that a job record keeps.
const maxDelays = 8

// UpdatePromises changes the set of promises, the committed backfill reservations. It lists only
// the differences from the current set.
type Promise struct {
	Set     []Planned
	Drop    []job.ID
	Delayed []Delayed
}

// PromisedStart is a promise: the start time and resources reserved for a pending job or array
// task.
type Planned struct {
	Job       job.ID
	Task      uint32 // array index; job.NoTask for an ordinary job
	Start     job.Time
	Partition string
	Nodes     []PlannedShare
	Licenses  []job.License
	// Fingerprint identifies the request and rules that Nodes was computed from. The scheduler
	// discards a promise whose fingerprint no longer matches.
	Shape uint64
	Limit job.Minutes // reduced time limit of a --time-min job, or 0
	// Rank is the job's priority tier and priority when the promise was made. The scheduler uses
	// it to detect jobs that have overtaken this one since.
	Rank    uint64
	Cleared bool // jobs were preempted for this start
	// NextTasks holds the planned starts of the following tasks of an array.
	Further []PlannedTask
}

// PromisedTask holds the fields of PromisedStart that differ between the tasks of an array.
type PlannedTask struct {
	Task     uint32
	Start    job.Time
	Nodes    []PlannedShare
	Licenses []job.License
	Limit    job.Minutes
}

// PromisedShare is the part of a promise that lies on one node. It counts cores and GRES but does
// not identify them.
type PlannedShare struct {
	Node     job.NodeID
	Tasks    uint32
	CPUs     uint32
	Cores    uint32
	MemoryMB uint64
	Devices  []uint64 // counts, indexed by the node's GRES kinds
	Booked   uint64   // see placement.NodeShare
}

// PromiseDelay reports that a promise cannot be kept, for a cause external to the scheduler. To is
// the new promised start, or 0 if there is none yet.
type Delayed struct {
	Job      job.ID
	From, To job.Time
	Cause    string
}

// promiseRow is a promise with its hash.
type promiseRow struct {
	Planned
	hash Hash
}

func (p *promiseRow) compare(id job.ID) int { return cmp.Compare(p.Job, id) }

// Code implements wire.Message.
func (p *Promise) Code(c *wire.Coder) {
	wire.Slice(c, 1, &p.Set)
	wire.Ints(c, 2, &p.Drop)
	wire.Slice(c, 3, &p.Delayed)
}

// Code implements wire.Message.
func (p *Planned) Code(c *wire.Coder) {
	wire.Uint(c, 1, &p.Job)
	wire.Int(c, 2, &p.Start)
	wire.Slice(c, 3, &p.Nodes)
	wire.Uint(c, 4, &p.Task)
	c.String(5, &p.Partition)
	wire.Slice(c, 6, &p.Licenses)
	c.Uint64(7, &p.Shape)
	wire.Uint(c, 8, &p.Limit)
	c.Uint64(9, &p.Rank)
	wire.Slice(c, 10, &p.Further)
	c.Bool(11, &p.Cleared)
}

// Code implements wire.Message.
func (p *PlannedTask) Code(c *wire.Coder) {
	wire.Uint(c, 1, &p.Task)
	wire.Int(c, 2, &p.Start)
	wire.Slice(c, 3, &p.Nodes)
	wire.Slice(c, 4, &p.Licenses)
	wire.Uint(c, 5, &p.Limit)
}

// Code implements wire.Message.
func (s *PlannedShare) Code(c *wire.Coder) {
	wire.Uint(c, 1, &s.Node)
	wire.Uint(c, 2, &s.Tasks)
	wire.Uint(c, 3, &s.CPUs)
	wire.Uint(c, 4, &s.Cores)
	c.Uint64(5, &s.MemoryMB)
	wire.Ints(c, 6, &s.Devices)
	c.Uint64(7, &s.Booked)
}

// Code implements wire.Message.
func (d *Delayed) Code(c *wire.Coder) {
	wire.Uint(c, 1, &d.Job)
	wire.Int(c, 2, &d.From)
	wire.Int(c, 3, &d.To)
	c.String(4, &d.Cause)
}

// apply updates the promises. It skips jobs that are no longer pending, since the scheduler may
// have worked on an older snapshot.
func (c *Promise) apply(m *Machine) Result {
	res := Result{}
	for _, id := range c.Drop {
		m.deletePromise(id)
	}
	for _, d := range c.Delayed {
		r := m.edit(d.Job)
		if r == nil || r.State != job.Pending {
			res.Skipped = append(res.Skipped, Skip{Job: d.Job, Code: WrongState, Text: "the job does not wait"})
			continue
		}
		kept := r.Delays[max(0, len(r.Delays)+1-maxDelays):]
		r.Delays = append(slices.Clone(kept), job.Delay{At: m.work.now, From: d.From, To: d.To, Cause: d.Cause})
		m.put(r)
	}
	for i := range c.Set {
		p := &c.Set[i]
		switch r := m.work.jobs.Get(uint64(p.Job)); {
		case r == nil || r.State != job.Pending:
			res.Skipped = append(res.Skipped, Skip{Job: p.Job, Code: WrongState, Text: "the job does not wait"})
		case !m.setPromise(p):
			res.Skipped = append(res.Skipped, Skip{Job: p.Job, Code: Invalid, Text: fmt.Sprintf("%d jobs have a promised start already", MaxPromises)})
		}
	}
	return res
}

// setPromise adds or replaces a promise. It returns false if the list is full.
func (t *tables) setPromise(p *Planned) bool {
	at, found := slices.BinarySearchFunc(t.work.promises, p.Job, (*promiseRow).compare)
	if !found && len(t.work.promises) >= MaxPromises {
		return false
	}
	row := &promiseRow{Planned: *p}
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
			row.hash = t.hasher.hashRecord(tablePromises, uint64(row.Job), &row.Planned)
			t.work.hash.add(row.hash)
		}
	}
}

// deletePromise removes a job's promise, if it has one.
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
func (s *Snapshot) Promises() []*Planned {
	out := make([]*Planned, len(s.promises))
	for i, p := range s.promises {
		out[i] = &p.Planned
	}
	return out
}

// PromiseCount returns the number of promises.
func (s *Snapshot) PromiseCount() int { return len(s.promises) }

// PromiseFor returns the promise of a job, or nil if it has none.
func (s *Snapshot) PromiseOf(id job.ID) *Planned {
	if at, found := slices.BinarySearchFunc(s.promises, id, (*promiseRow).compare); found {
		return &s.promises[at].Planned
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
