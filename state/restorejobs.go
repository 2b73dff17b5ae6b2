package state

import (
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"

	"muster/accounting"
	"muster/internal/wire"
	"muster/job"
)

// ParallelFunc runs tasks that have nothing to do with each other, and returns when all have
// ended. It may run several at a time: what a machine comes to is the same either way.
type ParallelFunc func(tasks ...func())

// oneByOne is Together without company.
func oneByOne(tasks ...func()) {
	for _, task := range tasks {
		task()
	}
}

// decoders is how many tasks decode sections about jobs, and mostAhead how many sections they get
// at a time: so a restore takes a few MB beside what it builds.
const (
	decoders  = 4
	mostAhead = 4 * decoders
)

// jobDecoders turn sections about jobs into rows.
type jobDecoders struct {
	all      [decoders]jobDecoder
	read     []*section // to be decoded
	decoded  []*section // to be taken, in the order of the snapshot
	spare    []*section
	owners   sharedRows[ownerRow]
	requests sharedRows[requestRow]
}

func (d *jobDecoders) start() {
	d.owners.rows, d.requests.rows = map[Hash]*shared[ownerRow]{}, map[Hash]*shared[requestRow]{}
	for i := range d.all {
		one := &d.all[i]
		one.owners = &d.owners
		one.requests = &d.requests
		one.census = census{}
		one.strings = map[string]string{}
		one.coder.Intern = one.intern
	}
}

// tasks decode sections, each by whichever decoder comes to it first.
func (d *jobDecoders) tasks(sections []*section) []func() {
	var next atomic.Int64
	out := make([]func(), len(d.all))
	for i := range d.all {
		one := &d.all[i]
		out[i] = func() {
			for at := next.Add(1); at <= int64(len(sections)); at = next.Add(1) {
				s := sections[at-1]
				s.err = s.records(func(table byte, b []byte) error { return one.record(s, table, b) })
			}
		}
	}
	return out
}

// blank is a section to read into.
func (d *jobDecoders) blank() *section {
	if n := len(d.spare); n > 0 {
		next := d.spare[n-1]
		d.spare = d.spare[:n-1]
		return next
	}
	return &section{}
}

// giveBack keeps the memory of a section that was taken for the next ones.
func (d *jobDecoders) giveBack(s *section) {
	s.reset()
	d.spare = append(d.spare, s)
}

// uses is what all jobs that were decoded count for.
func (d *jobDecoders) uses() census {
	sum := d.all[0].census
	for i := range d.all[1:] {
		for c, use := range d.all[1+i].census { // order does not matter: it is a sum
			sum.add(c, use)
		}
	}
	return sum
}

// sharedRows has each owner, or each request, once, whichever sections name it.
type sharedRows[R any] struct {
	mu   sync.Mutex
	rows map[Hash]*shared[R]
}

func (t *sharedRows[R]) get(sum Hash) *shared[R] {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.rows[sum]
}

// add gives the row that is there, if another decoder was first, or else this one.
func (t *sharedRows[R]) add(sum Hash, row *R) *shared[R] {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rows[sum] == nil {
		t.rows[sum] = &shared[R]{row: row}
	}
	return t.rows[sum]
}

// jobDecoder decodes one section after the other.
type jobDecoder struct {
	owners   *sharedRows[ownerRow]
	requests *sharedRows[requestRow]
	coder    wire.Coder
	sum      summer
	census   census
	steps    *endedStep // of the next job
	rows     slab[jobRow]
	entries  []entry
	strings  map[string]string
	recent   [64]string // of strings, some that were met last
}

func (d *jobDecoder) record(s *section, table byte, b []byte) error {
	switch table {
	case tableOwners:
		sum := d.sum.bytes(table, 0, b)
		of := d.owners.get(sum)
		if of == nil {
			row := &ownerRow{sum: sum}
			if err := d.coder.Next(b, &row.Owner); err != nil {
				return err
			}
			of = d.owners.add(sum, row)
		}
		s.owners = append(s.owners, usedBy[ownerRow]{of: of})
		return nil
	case tableRequests:
		sum := d.sum.bytes(table, 0, b)
		of := d.requests.get(sum)
		if of == nil {
			row := &requestRow{sum: sum}
			if err := d.coder.Next(b, &row.Request); err != nil {
				return err
			}
			of = d.requests.add(sum, row)
		}
		s.requests = append(s.requests, usedBy[requestRow]{of: of})
		return nil
	case tableSteps:
		step := &job.Step{}
		if err := d.coder.Next(b, step); err != nil {
			return err
		}
		d.sum.start(table, 0)
		d.sum.buf = append(d.sum.buf, b...)
		d.steps = d.sum.appendCoded(d.steps, step)
		return nil
	case tableJobs:
		row, err := d.row(s, table, 0, b)
		if err == nil {
			s.jobs = append(s.jobs, row)
			d.census.hold(row)
			d.index(s, &row.Job)
		}
		return err
	}
	return d.outbox(s, table, b)
}

// outbox is record for the tables of the outbox.
func (d *jobDecoder) outbox(s *section, table byte, b []byte) error {
	n, size := binary.Uvarint(b)
	b = b[max(size, 0):]
	row := &outboxRow{}
	var err error
	switch table {
	case tableOutbox:
		if row.job, err = d.row(s, table, n, b); err == nil {
			row.sum = row.job.sum
		}
	case tableEvents:
		row.event = &accounting.Event{}
		err = wire.Decode(b, row.event)
	case tableAudits:
		row.audit = &accounting.Audit{}
		err = wire.Decode(b, row.audit)
	case tableFixes:
		row.fix = &accounting.Correction{}
		err = wire.Decode(b, row.fix)
	default:
		return unknownTable(table)
	}
	if row.job == nil {
		row.sum = d.sum.bytes(table, n, b)
		s.hash.add(row.sum)
	}
	s.outbox = append(s.outbox, numberedRow{n, row})
	return err
}

// row decodes a job and takes it into the hash, over the bytes as they are.
func (d *jobDecoder) row(s *section, table byte, key uint64, b []byte) (*jobRow, error) {
	owner, n := binary.Uvarint(b)
	request, k := binary.Uvarint(b[max(n, 0):])
	if n <= 0 || k <= 0 || owner >= uint64(len(s.owners)) || request >= uint64(len(s.requests)) {
		return nil, fmt.Errorf("%w: a job names an owner or request that is not there", ErrDamaged)
	}
	b = b[n+k:]
	s.owners[owner].refs++
	s.requests[request].refs++
	row := d.rows.next()
	row.owner, row.request, row.ended = s.owners[owner].of.row, s.requests[request].of.row, d.steps
	d.steps = nil
	if err := d.coder.Next(b, &row.Job); err != nil {
		return nil, err
	}
	row.Owner = &row.owner.Owner
	row.Request = &row.request.Request
	row.tasks = row.countTasks()
	if table == tableJobs {
		key = uint64(row.ID)
	}
	d.sum.start(table, key)
	d.sum.buf = append(d.sum.buf, b...)
	row.sum = d.sum.rowDone(row)
	row.summed = true
	s.hash.add(row.sum)
	return row, nil
}

// index notes the entries of a job, without that of an array in byFinish.
func (d *jobDecoder) index(s *section, j *job.Job) {
	d.entries = appendEntries(d.entries[:0], j)
	for _, e := range d.entries {
		s.entries[e.kind] = append(s.entries[e.kind], e.key)
	}
	if e, over := finished(j); over {
		s.entries[byFinish] = append(s.entries[byFinish], e)
	}
}

// intern shares short strings, of which most jobs have the same few.
func (d *jobDecoder) intern(b []byte) string {
	if len(b) == 0 || len(b) > longestName {
		return string(b)
	}
	last := &d.recent[(len(b)+int(b[len(b)-1]))%len(d.recent)]
	if *last == string(b) { // a look into the map is as much work as the rest of a short field
		return *last
	}
	v, ok := d.strings[string(b)]
	if !ok {
		v = string(b)
		d.strings[v] = v
	}
	*last = v
	return v
}

// slab hands out zero values that lie side by side, which costs less than one allocation for
// each. The memory of slabSize of them stays until none is used any more.
type slab[T any] struct{ free []T }

const slabSize = 16

func (s *slab[T]) next() *T {
	if len(s.free) == 0 {
		s.free = make([]T, slabSize)
	}
	v := &s.free[0]
	s.free = s.free[1:]
	return v
}
