package state

import (
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"

	"muster/accounting"
	"muster/health"
	"muster/internal/wire"
	"muster/job"
)

// ParallelFunc runs independent tasks and returns once all have finished. It may run them
// concurrently; the restored state is the same either way.
type ParallelFunc func(tasks ...func())

// runSequentially is a ParallelFunc that runs the tasks one after another.
func runSequentially(tasks ...func()) {
	for _, task := range tasks {
		task()
	}
}

// numDecoders is the number of tasks that decode job sections, and maxQueuedSections is the size
// of the batch they work on. Together they limit the extra memory of a restore to a few MB. A
// section of several blocks ends its batch.
const (
	numDecoders       = 4
	maxQueuedSections = 4 * numDecoders
)

// decoderPool decodes job sections into rows.
type decoderPool struct {
	all      [numDecoders]jobDecoder
	queued   []*section // waiting to be decoded
	decoded  []*section // waiting to be loaded, in file order
	spare    []*section
	owners   internTable[ownerRow]
	requests internTable[requestRow]
}

func (d *decoderPool) init() {
	d.owners.rows, d.requests.rows = map[Hash]*refCounted[ownerRow]{}, map[Hash]*refCounted[requestRow]{}
	for i := range d.all {
		decoder := &d.all[i]
		decoder.owners = &d.owners
		decoder.requests = &d.requests
		decoder.inUse = inUseTotals{}
		decoder.strings = map[string]string{}
		decoder.coder.Intern = decoder.intern
	}
}

// tasks returns one task per decoder. Together they decode all the given sections, each task
// claiming the next one that is left.
func (d *decoderPool) tasks(sections []*section) []func() {
	var next atomic.Int64
	out := make([]func(), len(d.all))
	for i := range d.all {
		decoder := &d.all[i]
		out[i] = func() {
			for at := next.Add(1); at <= int64(len(sections)); at = next.Add(1) {
				s := sections[at-1]
				s.err = s.forEachRecord(func(table byte, b []byte) error { return decoder.decodeRecord(s, table, b) })
			}
		}
	}
	return out
}

// getSection returns an empty section, reusing a recycled one if possible.
func (d *decoderPool) getSection() *section {
	if n := len(d.spare); n > 0 {
		next := d.spare[n-1]
		d.spare = d.spare[:n-1]
		return next
	}
	return &section{}
}

// putSection recycles a section that has been loaded.
func (d *decoderPool) putSection(s *section) {
	s.reset()
	d.spare = append(d.spare, s)
}

// totals returns the combined in-use totals of all decoded jobs.
func (d *decoderPool) totals() inUseTotals {
	sum := d.all[0].inUse
	for i := range d.all[1:] {
		for c, use := range d.all[1+i].inUse { // order does not matter: the values are summed
			sum.add(c, use)
		}
	}
	return sum
}

// internTable deduplicates owner or request rows across sections. It is safe for concurrent use.
type internTable[R any] struct {
	mu   sync.Mutex
	rows map[Hash]*refCounted[R]
}

func (t *internTable[R]) get(sum Hash) *refCounted[R] {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.rows[sum]
}

// lookup returns the row whose hash is the record b.
func (t *internTable[R]) lookup(b []byte) (*refCounted[R], error) {
	if len(b) == len(Hash{}) {
		if row := t.get(Hash(b)); row != nil {
			return row, nil
		}
	}
	return nil, fmt.Errorf("%w: no owner or request has the hash %x", ErrCorruptSnapshot, b)
}

// add stores row under its hash unless another decoder already did so, and returns the stored
// entry.
func (t *internTable[R]) add(sum Hash, row *R) *refCounted[R] {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rows[sum] == nil {
		t.rows[sum] = &refCounted[R]{row: row}
	}
	return t.rows[sum]
}

// jobDecoder decodes job sections, one at a time.
type jobDecoder struct {
	owners   *internTable[ownerRow]
	requests *internTable[requestRow]
	coder    wire.Coder
	hasher   hasher
	inUse    inUseTotals
	steps    *endedStep // ended steps that belong to the next job
	rows     slab[jobRow]
	entries  []indexEntry
	strings  map[string]string
	recent   [64]string // small cache in front of strings
}

// decodeRecord decodes one record of a job section into s.
func (d *jobDecoder) decodeRecord(s *section, table byte, b []byte) error {
	switch table {
	case tableOwners:
		owner, err := d.decodeOwner(b)
		s.owners = append(s.owners, sectionRefs[ownerRow]{target: owner})
		return err
	case tableOwnerHashes:
		owner, err := d.owners.lookup(b)
		s.owners = append(s.owners, sectionRefs[ownerRow]{target: owner})
		return err
	case tableRequests:
		request, err := d.decodeRequest(b)
		s.requests = append(s.requests, sectionRefs[requestRow]{target: request})
		return err
	case tableRequestHashes:
		request, err := d.requests.lookup(b)
		s.requests = append(s.requests, sectionRefs[requestRow]{target: request})
		return err
	case tableSteps:
		step := &job.Step{}
		if err := d.coder.Next(b, step); err != nil {
			return err
		}
		d.hasher.begin(table, 0)
		d.hasher.buf = append(d.hasher.buf, b...)
		d.steps = d.hasher.appendEncodedStep(d.steps, step)
		return nil
	case tableJobs:
		row, err := d.decodeRow(s, table, 0, b)
		if err == nil {
			s.jobs = append(s.jobs, row)
			d.inUse.addJob(row)
			d.collectKeys(s, &row.Job)
		}
		return err
	}
	return d.decodeOutbox(s, table, b)
}

// decodeOwner returns the interned row for an encoded owner.
func (d *jobDecoder) decodeOwner(b []byte) (*refCounted[ownerRow], error) {
	sum := d.hasher.hashEncoded(tableOwners, 0, b)
	if interned := d.owners.get(sum); interned != nil {
		return interned, nil
	}
	row := &ownerRow{hash: sum}
	if err := d.coder.Next(b, &row.Owner); err != nil {
		return nil, err
	}
	row.size = len(b) + d.coder.Overhead()
	return d.owners.add(sum, row), nil
}

// decodeRequest returns the interned row for an encoded request.
func (d *jobDecoder) decodeRequest(b []byte) (*refCounted[requestRow], error) {
	sum := d.hasher.hashEncoded(tableRequests, 0, b)
	if interned := d.requests.get(sum); interned != nil {
		return interned, nil
	}
	row := &requestRow{hash: sum}
	if err := d.coder.Next(b, &row.Request); err != nil {
		return nil, err
	}
	row.size = len(b) + d.coder.Overhead()
	return d.requests.add(sum, row), nil
}

// decodeOutbox decodes a record of one of the outbox tables.
func (d *jobDecoder) decodeOutbox(s *section, table byte, b []byte) error {
	n, size := binary.Uvarint(b)
	b = b[max(size, 0):]
	row := &outboxRow{}
	var err error
	switch table {
	case tableOutbox:
		if row.job, err = d.decodeRow(s, table, n, b); err == nil {
			row.hash = row.job.hash
		}
	case tableEvents:
		row.event = &accounting.Event{}
		err = wire.DecodeStrict(b, row.event)
	case tableAudits:
		row.audit = &accounting.Audit{}
		err = wire.DecodeStrict(b, row.audit)
	case tableCorrections:
		row.correction = &accounting.Correction{}
		err = wire.DecodeStrict(b, row.correction)
	case tableTransitions:
		row.transition = &health.Transition{}
		err = wire.DecodeStrict(b, row.transition)
	case tableIncidents:
		row.incident = &job.Incident{}
		err = wire.DecodeStrict(b, row.incident)
	default:
		return errUnknownTable(table)
	}
	if row.job == nil {
		row.hash = d.hasher.hashEncoded(table, n, b)
		s.hash.add(row.hash)
	}
	s.outbox = append(s.outbox, numberedRow{n, row})
	return err
}

// decodeRow decodes a job and adds it to the section's hash, using the bytes as they were read.
func (d *jobDecoder) decodeRow(s *section, table byte, key uint64, b []byte) (*jobRow, error) {
	owner, n := binary.Uvarint(b)
	request, k := binary.Uvarint(b[max(n, 0):])
	isMalformed := n <= 0 || k <= 0
	if isMalformed || owner >= uint64(len(s.owners)) || request >= uint64(len(s.requests)) {
		return nil, fmt.Errorf("%w: job refers to an unknown owner or request", ErrCorruptSnapshot)
	}
	b = b[n+k:]
	s.owners[owner].refs++
	s.requests[request].refs++
	row := d.rows.next()
	row.owner = s.owners[owner].target.row
	row.request = s.requests[request].target.row
	row.endedSteps = d.steps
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
	if row.isHashedInParts(table) {
		row.hash = d.hasher.hashParts(row)
	} else {
		d.hasher.begin(table, key)
		d.hasher.buf = append(d.hasher.buf, b...)
		row.hash = d.hasher.finishJob(row)
	}
	row.hashed = true
	s.hash.add(row.hash)
	return row, nil
}

// collectKeys adds a job's index keys to the section. The byFinish keys of arrays are added later.
func (d *jobDecoder) collectKeys(s *section, j *job.Job) {
	d.entries = appendEntries(d.entries[:0], j)
	for _, e := range d.entries {
		s.entries[e.kind] = append(s.entries[e.kind], e.indexKey)
	}
	if e, ok := finishKey(j); ok {
		s.entries[byFinish] = append(s.entries[byFinish], e)
	}
}

// intern deduplicates short strings, which are mostly the same across jobs.
func (d *jobDecoder) intern(b []byte) string {
	if len(b) == 0 || len(b) > maxInternedLen {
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
