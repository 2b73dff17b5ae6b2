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

// ParallelFunc runs independent tasks and returns once all have finished. It may run them
// concurrently; the restored state is the same either way.
type ParallelFunc func(tasks ...func())

// runSequentially is a ParallelFunc that runs the tasks one after another.
func oneByOne(tasks ...func()) {
	for _, task := range tasks {
		task()
	}
}

// numDecoders is the number of tasks that decode job sections, and maxQueuedSections is the size
// of the batch they work on. Together they limit the extra memory of a restore to a few MB.
const (
	decoders  = 4
	mostAhead = 4 * decoders
)

// decoderPool decodes job sections into rows.
type jobDecoders struct {
	all      [decoders]jobDecoder
	read     []*section // waiting to be decoded
	decoded  []*section // waiting to be loaded, in file order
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

// tasks returns one task per decoder. Together they decode all the given sections, each task
// claiming the next one that is left.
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

// getSection returns an empty section, reusing a recycled one if possible.
func (d *jobDecoders) blank() *section {
	if n := len(d.spare); n > 0 {
		next := d.spare[n-1]
		d.spare = d.spare[:n-1]
		return next
	}
	return &section{}
}

// putSection recycles a section that has been loaded.
func (d *jobDecoders) giveBack(s *section) {
	s.reset()
	d.spare = append(d.spare, s)
}

// totals returns the combined in-use totals of all decoded jobs.
func (d *jobDecoders) uses() census {
	sum := d.all[0].census
	for i := range d.all[1:] {
		for c, use := range d.all[1+i].census { // order does not matter: the values are summed
			sum.add(c, use)
		}
	}
	return sum
}

// internTable deduplicates owner or request rows across sections. It is safe for concurrent use.
type sharedRows[R any] struct {
	mu   sync.Mutex
	rows map[Hash]*shared[R]
}

func (t *sharedRows[R]) get(sum Hash) *shared[R] {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.rows[sum]
}

// add stores row under its hash unless another decoder already did so, and returns the stored
// entry.
func (t *sharedRows[R]) add(sum Hash, row *R) *shared[R] {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rows[sum] == nil {
		t.rows[sum] = &shared[R]{row: row}
	}
	return t.rows[sum]
}

// jobDecoder decodes job sections, one at a time.
type jobDecoder struct {
	owners   *sharedRows[ownerRow]
	requests *sharedRows[requestRow]
	coder    wire.Coder
	sum      summer
	census   census
	steps    *endedStep // ended steps that belong to the next job
	rows     slab[jobRow]
	entries  []entry
	strings  map[string]string
	recent   [64]string // small cache in front of strings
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

// decodeOutbox decodes a record of one of the outbox tables.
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

// decodeRow decodes a job and adds it to the section's hash, using the bytes as they were read.
func (d *jobDecoder) row(s *section, table byte, key uint64, b []byte) (*jobRow, error) {
	owner, n := binary.Uvarint(b)
	request, k := binary.Uvarint(b[max(n, 0):])
	isMalformed := n <= 0 || k <= 0
	if isMalformed || owner >= uint64(len(s.owners)) || request >= uint64(len(s.requests)) {
		return nil, fmt.Errorf("%w: job refers to an unknown owner or request", ErrDamaged)
	}
	b = b[n+k:]
	s.owners[owner].refs++
	s.requests[request].refs++
	row := d.rows.next()
	row.owner = s.owners[owner].of.row
	row.request = s.requests[request].of.row
	row.ended = d.steps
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

// collectKeys adds a job's index keys to the section. The byFinish keys of arrays are added later.
func (d *jobDecoder) index(s *section, j *job.Job) {
	d.entries = appendEntries(d.entries[:0], j)
	for _, e := range d.entries {
		s.entries[e.kind] = append(s.entries[e.kind], e.key)
	}
	if e, over := finished(j); over {
		s.entries[byFinish] = append(s.entries[byFinish], e)
	}
}

// intern deduplicates short strings, which are mostly the same across jobs.
func (d *jobDecoder) intern(b []byte) string {
	if len(b) == 0 || len(b) > longestName {
		return string(b)
	}
	last := &d.recent[(len(b)+int(b[len(b)-1]))%len(d.recent)]
	if *last == string(b) { // a map lookup would double the cost of decoding a short field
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

// slab allocates values in chunks of slabSize, which is cheaper than allocating each one. A chunk
// stays in memory until none of its values is referenced.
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
