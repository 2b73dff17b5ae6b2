package state

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"

	"muster/internal/paged"
	"muster/internal/wire"
	"muster/job"
)

// ErrCorruptSnapshot is wrapped by errors about a snapshot file that is truncated or corrupt.
var ErrCorruptSnapshot = errors.New("state: snapshot is corrupt")

// maxPreallocKeys bounds the number of index keys that are preallocated based on the header.
const maxPreallocKeys = 1 << 22

// restorer builds the tables from a snapshot file, loading its sections in order. Job sections are
// pipelined: one batch is decoded while the previous batch is loaded.
type restorer struct {
	t        *tables
	parallel ParallelFunc
	head     snapshotHeader
	hash     Hash
	ended    bool
	entries  [indexCount][]indexKey
	decoders decoderPool

	converter   Converter // may be nil
	isConverted bool      // it has changed a record
}

// restore replaces the tables with the contents of a snapshot file. On error they are unchanged.
func (t *tables) restore(r io.Reader, parallel ParallelFunc, c Converter) error {
	s := &restorer{t: &tables{}, parallel: parallel, converter: c}
	s.t.init()
	s.decoders.init()
	if err := s.read(bufio.NewReaderSize(r, sectionSize)); err != nil {
		return err
	}
	s.finish()
	n := s.t
	t.work = n.work
	t.requests = n.requests
	t.owners = n.owners
	t.resultKeys = n.resultKeys
	t.unstarted = n.unstarted
	t.epoch = max(t.epoch, n.epoch) + 1
	t.dirty = dirtySet{}
	t.wakeups = nil
	t.transitionErr = nil
	return nil
}

func (s *restorer) read(r io.Reader) error {
	magic := make([]byte, len(snapshotMagic))
	if _, err := io.ReadFull(r, magic); err != nil || string(magic) != snapshotMagic {
		return fmt.Errorf("%w: bad magic number", ErrCorruptSnapshot)
	}
	for n := 0; ; n++ {
		next := s.decoders.getSection()
		next.number = n
		err := next.read(r)
		if err == nil && s.converter != nil {
			err = s.convert(next)
		}
		switch {
		case err == io.EOF && s.ended:
			return nil
		case err == io.EOF:
			err = fmt.Errorf("%w: missing end marker", ErrCorruptSnapshot)
		case err == nil:
			err = s.handleSection(next)
		}
		if err != nil {
			return fmt.Errorf("section %d: %w", n, err)
		}
	}
}

// handleSection queues a job section for decoding. For any other section it first drains the
// pipeline and then loads the section's records.
func (s *restorer) handleSection(next *section) error {
	if s.head.format != 0 && !s.ended && isJobTable(next.bytes[0]) {
		s.decoders.queued = append(s.decoders.queued, next)
		if len(s.decoders.queued) < maxQueuedSections && len(next.bytes) <= maxBlockSize {
			return nil
		}
		return s.stepPipeline()
	}
	for len(s.decoders.queued)+len(s.decoders.decoded) > 0 {
		if err := s.stepPipeline(); err != nil {
			return err
		}
	}
	defer s.decoders.putSection(next)
	return next.forEachRecord(func(table byte, record []byte) error {
		if s.ended {
			return fmt.Errorf("%w: records after the end marker", ErrCorruptSnapshot)
		}
		if (s.head.format == 0) != (table == tableHeader) {
			return fmt.Errorf("%w: the header must be the first record and appear only once", ErrCorruptSnapshot)
		}
		return s.loadRecord(table, record)
	})
}

// loadRecord decodes a record that is outside the job sections, and stores it.
func (s *restorer) loadRecord(table byte, b []byte) error {
	switch table {
	case tableHeader:
		return s.loadHeader(b)
	case tableLargeOwners:
		_, err := s.decoders.all[0].decodeOwner(b)
		return err
	case tableLargeRequests:
		_, err := s.decoders.all[0].decodeRequest(b)
		return err
	case tableEnd:
		return s.loadEnd(b)
	}
	for _, stored := range storedTables {
		if stored.number == table && stored.load != nil {
			return stored.load(s, b)
		}
	}
	return errUnknownTable(table)
}

func errUnknownTable(table byte) error {
	return fmt.Errorf("%w: snapshot table %d; upgrade this controller", ErrUnsupported, table)
}

func (s *restorer) loadHeader(b []byte) error {
	// The versions come first, because they explain any field that is unknown.
	if err := wire.Decode(b, &s.head); err != nil {
		return err
	}
	if s.head.format != snapshotFormat {
		return fmt.Errorf("%w: snapshot format %d (supported: %d); upgrade this controller", ErrUnsupported, s.head.format, snapshotFormat)
	}
	if err := s.head.counts.Version.Check(); err != nil {
		return fmt.Errorf("%w: %w", ErrUnsupported, err)
	}
	if err := wire.DecodeStrict(b, new(snapshotHeader)); err != nil {
		return err
	}
	w := &s.t.work
	w.index = s.head.index
	w.now = s.head.now
	w.counters = s.head.counts
	w.order = s.head.order
	for _, k := range [...]indexKind{byUser, byUserName, byName, bySLUID, byFinish} { // these indices contain most jobs
		s.entries[k] = make([]indexKey, 0, min(s.head.jobs, maxPreallocKeys))
	}
	return nil
}

// loadEnd processes the end marker and verifies the restored state against the header.
func (s *restorer) loadEnd(b []byte) error {
	s.ended = true
	s.t.work.hash = s.hash
	switch {
	case string(b) != string(s.head.hash[:]) || s.hash != s.head.hash && !s.isConverted:
		return fmt.Errorf("%w: state hash of the records does not match the header", ErrCorruptSnapshot)
	case uint64(s.t.work.jobs.Len()) != s.head.jobs:
		return fmt.Errorf("%w: found %d jobs, header says %d", ErrCorruptSnapshot, s.t.work.jobs.Len(), s.head.jobs)
	}
	for _, id := range s.t.work.order {
		if s.t.work.Node(id) == nil {
			return fmt.Errorf("%w: node %d is missing", ErrCorruptSnapshot, id)
		}
	}
	return nil
}

// stepPipeline decodes the queued job sections while loading those that the previous call decoded.
func (s *restorer) stepPipeline() error {
	read, decoded := s.decoders.queued, s.decoders.decoded
	tasks := append(s.decoders.tasks(read), func() {
		for _, next := range decoded {
			next.commitRefs()
			s.loadJobs(next)
		}
	})
	s.parallel(tasks...)
	for _, next := range decoded {
		s.decoders.putSection(next)
	}
	s.decoders.queued, s.decoders.decoded = decoded[:0], read
	for _, next := range read {
		if next.err != nil {
			return fmt.Errorf("section %d: %w", next.number, next.err)
		}
	}
	return nil
}

// loadJobs adds the decoded jobs and outbox records of a section to the tables.
func (s *restorer) loadJobs(next *section) {
	s.hash.add(next.hash)
	for _, r := range next.jobs {
		s.addJob(r)
	}
	for _, o := range next.outbox {
		s.addOutbox(o.number, o.row)
	}
	for k, list := range next.entries {
		s.entries[k] = append(s.entries[k], list...)
	}
}

// addJob adds a job to the job table. The indices are built later, by finish.
func (s *restorer) addJob(r *jobRow) {
	t := s.t
	paged.Set(&t.work.jobs, t.epoch, uint64(r.ID), r)
	t.work.quotas.addRow(r, 1)
	t.updateAllocated(nil, &r.Job)
	if r.Array.JobID == 0 {
		return
	}
	u := t.work.arrays.Get(uint64(r.Array.JobID))
	if u == nil {
		u = &ArrayCounts{ID: r.Array.JobID}
		paged.Set(&t.work.arrays, t.epoch, uint64(u.ID), u)
	}
	t.addToArray(u, r)
}

func (s *restorer) addOutbox(n uint64, row *outboxRow) {
	paged.Set(&s.t.work.outbox, s.t.epoch, n, row)
	if row.job != nil {
		s.t.work.quotas.addRow(row.job, 1)
	}
	if r := row.job; r != nil && !r.Imported && r.Flags&job.Resizing == 0 {
		if j := s.t.work.jobs.Get(uint64(r.ID)); j != nil {
			j.lastOutbox = max(j.lastOutbox, n)
		}
	}
}

// finish builds the indices and all other data derived from the tables.
func (s *restorer) finish() {
	for _, u := range paged.All(&s.t.work.arrays) {
		if u.isFinished() {
			s.entries[byFinish] = append(s.entries[byFinish], u.finishKey())
		}
	}
	tasks := []func(){s.buildDerived}
	for k, list := range s.entries {
		tasks = append(tasks, func() {
			slices.SortFunc(list, indexKey.compare)
			for _, e := range list {
				btreeOf(s.t.work.indices[k]).Load(e)
			}
		})
	}
	s.parallel(tasks...)
}

// buildDerived builds all derived data other than the indices.
func (s *restorer) buildDerived() {
	s.t.owners = s.decoders.owners.rows
	s.t.requests = s.decoders.requests.rows
	s.t.work.blobs = newBlobCounts(2 * len(s.t.requests))
	for _, q := range s.t.requests { // order does not matter: the loop only increments counters
		s.t.work.blobs.add(&q.row.Request, 1)
	}
	for v := range s.t.work.Services() {
		s.t.countTemplates(v, 1)
	}
	s.decoders.totals().flush(s.t)
	s.t.invalidateFairShares()
	s.t.indexNodeNames()
}

// addToHash adds an encoded record to the running state hash and returns the record's hash.
func (s *restorer) addToHash(table byte, k uint64, b []byte) Hash {
	sum := s.t.hasher.hashEncoded(table, k, b)
	s.hash.add(sum)
	return sum
}
