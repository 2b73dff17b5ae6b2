package state

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"muster/accounting"
	"muster/conf/settings"
	"muster/internal/paged"
	"muster/internal/wire"
	"muster/job"
)

// ErrCorruptSnapshot is wrapped by errors about a snapshot file that is truncated or corrupt.
var ErrCorruptSnapshot = errors.New("state: snapshot is corrupt")

// maxPreallocKeys bounds the number of index keys that are preallocated based on the header.
const maxPreallocKeys = 1 << 22

// restorer builds a machine from a snapshot file, loading its sections in order. Job sections are
// pipelined: one batch is decoded while the previous batch is loaded.
type restorer struct {
	m        *Machine
	parallel ParallelFunc
	head     snapshotHeader
	hash     Hash
	ended    bool
	entries  [indexCount][]indexKey
	decoders decoderPool
}

// Restore replaces the machine's state with the contents of a snapshot file. It verifies all
// checksums and the state hash first; on error the machine is unchanged.
func (m *Machine) Restore(r io.Reader) error { return m.RestoreParallel(r, runSequentially) }

// RestoreParallel is like Restore but uses parallel to run independent work concurrently.
func (m *Machine) RestoreParallel(r io.Reader, parallel ParallelFunc) error {
	s := &restorer{m: &Machine{}, parallel: parallel}
	s.m.reset()
	s.decoders.init()
	if err := s.read(bufio.NewReaderSize(r, sectionSize)); err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	s.finish()
	n := s.m
	m.work = n.work
	m.requests = n.requests
	m.owners = n.owners
	m.resultKeys = n.resultKeys
	m.unstarted = n.unstarted
	m.epoch = max(m.epoch, n.epoch) + 1
	m.dirty = dirtySet{}
	m.wakeups = nil
	m.transitionErr = nil
	m.publish()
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

// loadRecord decodes a record that is not job-related and stores it in its table.
func (s *restorer) loadRecord(table byte, b []byte) error {
	w := &s.m.work
	switch table {
	case tableHeader:
		return s.loadHeader(b)
	case tableCluster:
		w.cluster = &settings.Cluster{}
		if err := wire.DecodeStrict(b, w.cluster); err != nil {
			return err
		}
		// An empty cluster, before the first Configure, is not part of the hash.
		if len(b) > 0 {
			w.clusterHash = s.addToHash(table, 0, b)
		}
		return nil
	case tableNodes:
		row := &nodeRow{}
		if err := wire.DecodeStrict(b, &row.Node); err != nil {
			return err
		}
		row.hash = s.addToHash(table, uint64(row.ID), b)
		w.cpus += uint64(row.Size().CPUs)
		paged.Set(&w.nodes, s.m.epoch, uint64(row.ID), row)
		return nil
	case tablePartitions:
		row := &partitionRow{}
		if err := wire.DecodeStrict(b, &row.Partition); err != nil {
			return err
		}
		row.members, row.hash = nodeSet(row.Nodes), s.addToHash(table, 0, b)
		w.partitions = append(w.partitions, row)
		return nil
	case tableReservations:
		row := &reservationRow{}
		if err := wire.DecodeStrict(b, &row.Reservation); err != nil {
			return err
		}
		row.members, row.hash = nodeSet(row.Nodes), s.addToHash(table, 0, b)
		w.reservations = append(w.reservations, row)
		return nil
	case tablePromises:
		row := &promiseRow{}
		if err := wire.DecodeStrict(b, &row.PromisedStart); err != nil {
			return err
		}
		row.hash = s.addToHash(table, uint64(row.Job), b)
		w.promises = append(w.promises, row)
		return nil
	case tableCrontabs:
		row := &crontabRow{}
		if err := wire.DecodeStrict(b, &row.Crontab); err != nil {
			return err
		}
		row.hash = s.addToHash(table, uint64(row.UID), b)
		w.crontabs = append(w.crontabs, row)
		return nil
	case tableServices:
		row := &serviceRow{}
		if err := wire.DecodeStrict(b, &row.Service); err != nil {
			return err
		}
		row.hash = s.addToHash(table, uint64(row.ID), b)
		paged.Set(&w.services, s.m.epoch, uint64(row.ID), row)
		return nil
	case tableConfigurations:
		row := &configurationRow{}
		if err := wire.DecodeStrict(b, &row.Configuration); err != nil {
			return err
		}
		row.hash = s.addToHash(table, row.Serial, b)
		w.configs = append(w.configs, row)
		return nil
	case tableLargeOwners:
		_, err := s.decoders.all[0].decodeOwner(b)
		return err
	case tableLargeRequests:
		_, err := s.decoders.all[0].decodeRequest(b)
		return err
	case tableRegistry:
		return s.readRegistry(b)
	case tableTrust:
		w.trust = &Trust{}
		s.addToHash(table, 0, b)
		return wire.DecodeStrict(b, w.trust)
	case tableBreaker:
		s.addToHash(table, 0, b)
		return wire.DecodeStrict(b, &w.breakers)
	case tableUsage:
		row := &usageRow{}
		if err := wire.DecodeStrict(b, &row.Usage); err != nil {
			return err
		}
		row.hash = s.addToHash(table, 0, b)
		btreeOf(w.usage).Set(row)
		return nil
	case tableEnd:
		return s.loadEnd(b)
	}
	return s.loadNumbered(table, b)
}

// loadNumbered loads a record of a table whose records are prefixed with their key.
func (s *restorer) loadNumbered(table byte, b []byte) error {
	n, size := binary.Uvarint(b)
	b = b[max(size, 0):]
	switch table {
	case tableMails:
		mail := &mailRow{}
		if err := wire.DecodeStrict(b, &mail.event); err != nil {
			return err
		}
		mail.hash = s.addToHash(table, n, b)
		paged.Set(&s.m.work.mails, s.m.epoch, n, mail)
		return nil
	case tableEventLog:
		return s.m.loadEvent(n, b)
	case tableAlerts:
		return s.m.loadAlert(n, b)
	case tableWakeups:
		w := &deferredWakeup{}
		if err := wire.DecodeStrict(b, w); err != nil {
			return err
		}
		w.hash = s.addToHash(table, n, b)
		paged.Set(&s.m.work.deferred, s.m.epoch, n, w)
		if w.isUnstarted() {
			s.m.unstarted[w.keys] = true
		}
		return nil
	case tableResults:
		a := &resultRow{}
		if err := wire.DecodeStrict(b, a); err != nil {
			return err
		}
		a.hash = s.addToHash(table, n, b)
		paged.Set(&s.m.work.results, s.m.epoch, n, a)
		s.m.resultKeys[a.id] = n
		return nil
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
	w := &s.m.work
	w.index = s.head.index
	w.now = s.head.now
	w.hash = s.head.hash
	w.counters = s.head.counts
	w.order = s.head.order
	for _, k := range [...]indexKind{byUser, byName, byFinish} { // these indices contain most jobs
		s.entries[k] = make([]indexKey, 0, min(s.head.jobs, maxPreallocKeys))
	}
	return nil
}

// loadEnd processes the end marker and verifies the restored state against the header.
func (s *restorer) loadEnd(b []byte) error {
	s.ended = true
	switch {
	case string(b) != string(s.head.hash[:]) || s.hash != s.head.hash:
		return fmt.Errorf("%w: state hash of the records does not match the header", ErrCorruptSnapshot)
	case uint64(s.m.work.jobs.Len()) != s.head.jobs:
		return fmt.Errorf("%w: found %d jobs, header says %d", ErrCorruptSnapshot, s.m.work.jobs.Len(), s.head.jobs)
	}
	for _, id := range s.m.work.order {
		if s.m.work.Node(id) == nil {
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
	m := s.m
	paged.Set(&m.work.jobs, m.epoch, uint64(r.ID), r)
	m.work.quotas.addRow(r, 1)
	m.updateAllocated(nil, &r.Job)
	if r.Array.JobID == 0 {
		return
	}
	u := m.work.arrays.Get(uint64(r.Array.JobID))
	if u == nil {
		u = &ArrayCounts{ID: r.Array.JobID}
		paged.Set(&m.work.arrays, m.epoch, uint64(u.ID), u)
	}
	m.addToArray(u, r)
}

func (s *restorer) addOutbox(n uint64, row *outboxRow) {
	paged.Set(&s.m.work.outbox, s.m.epoch, n, row)
	if row.job != nil {
		s.m.work.quotas.addRow(row.job, 1)
	}
	if r := row.job; r != nil && !r.Imported && r.Flags&job.Resizing == 0 {
		if j := s.m.work.jobs.Get(uint64(r.ID)); j != nil {
			j.lastOutbox = max(j.lastOutbox, n)
		}
	}
}

// finish builds the indices and all other data derived from the tables.
func (s *restorer) finish() {
	for _, u := range paged.All(&s.m.work.arrays) {
		if u.isFinished() {
			s.entries[byFinish] = append(s.entries[byFinish], u.finishKey())
		}
	}
	tasks := []func(){s.buildDerived}
	for k, list := range s.entries {
		tasks = append(tasks, func() {
			slices.SortFunc(list, indexKey.compare)
			for _, e := range list {
				btreeOf(s.m.work.indices[k]).Load(e)
			}
		})
	}
	s.parallel(tasks...)
}

// buildDerived builds all derived data other than the indices.
func (s *restorer) buildDerived() {
	s.m.owners = s.decoders.owners.rows
	s.m.requests = s.decoders.requests.rows
	s.m.work.blobs = newBlobCounts(2 * len(s.m.requests))
	for _, q := range s.m.requests { // order does not matter: the loop only increments counters
		s.m.work.blobs.add(&q.row.Request, 1)
	}
	for v := range s.m.work.Services() {
		s.m.countTemplates(v, 1)
	}
	s.decoders.totals().flush(&s.m.tables)
	s.m.invalidateFairShares()
	s.m.indexNodeNames()
}

// addToHash adds an encoded record to the running state hash and returns the record's hash.
func (s *restorer) addToHash(table byte, k uint64, b []byte) Hash {
	sum := s.m.hasher.hashEncoded(table, k, b)
	s.hash.add(sum)
	return sum
}

// readRegistry restores a record written by writeRegistry.
func (s *restorer) readRegistry(b []byte) error {
	all := &UpdateRegistry{}
	if err := wire.DecodeStrict(b, all); err != nil {
		return err
	}
	empty := &accounting.Registry{}
	next, err := empty.With(all.Changes)
	if err != nil {
		return err
	}
	next.Serial = all.BaseSerial
	m := s.m
	m.work.registry = next
	s.hash.add(m.hasher.hashRecord(tableRegistry, 1, serialRecord(next)))
	for _, r := range registryRecords(next) {
		s.hash.add(m.hasher.hashRecord(tableRegistry, 0, &registryRecord{r}))
	}
	return nil
}
