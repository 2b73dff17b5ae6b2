package state

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"muster/internal/wire"
	"muster/job"
	"muster/partition"
)

// ErrCorruptSnapshot is wrapped by errors about a snapshot file that is truncated or corrupt.
var ErrDamaged = errors.New("state: snapshot is corrupt")

// maxSectionSize bounds the memory that a corrupt length field can make the reader allocate.
const largestSection = 1 << 28

// maxPreallocKeys bounds the number of index keys that are preallocated based on the header.
const mostRoom = 1 << 22

// restorer builds a machine from a snapshot file, loading its sections in order. Job sections are
// pipelined: one batch is decoded while the previous batch is loaded.
type restorer struct {
	m        *Machine
	together ParallelFunc
	head     header
	hash     Hash
	ended    bool
	entries  [indexCount][]key
	decode   jobDecoders
	old      section // decoding state for the jobs of a format 1 file
}

// Restore replaces the machine's state with the contents of a snapshot file. It verifies all
// checksums and the state hash first; on error the machine is unchanged.
func (m *Machine) Restore(r io.Reader) error { return m.RestoreTogether(r, oneByOne) }

// RestoreParallel is like Restore but uses parallel to run independent work concurrently.
func (m *Machine) RestoreTogether(r io.Reader, together ParallelFunc) error {
	s := &restorer{m: &Machine{}, together: together}
	s.m.reset()
	s.decode.start()
	if err := s.read(bufio.NewReaderSize(r, sectionSize)); err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	s.finish()
	n := s.m
	m.work = n.work
	m.requests = n.requests
	m.owners = n.owners
	m.answered = n.answered
	m.epoch = max(m.epoch, n.epoch) + 1
	m.unsummed = unsummed{}
	m.events = nil
	m.fault = nil
	m.publish()
	return nil
}

func (s *restorer) read(r io.Reader) error {
	magic := make([]byte, len(snapshotMagic))
	if _, err := io.ReadFull(r, magic); err != nil || string(magic) != snapshotMagic {
		return fmt.Errorf("%w: bad magic number", ErrDamaged)
	}
	for n := 0; ; n++ {
		next := s.decode.blank()
		next.number = n
		err := next.read(r)
		switch {
		case err == io.EOF && s.ended:
			return nil
		case err == io.EOF:
			err = fmt.Errorf("%w: missing end marker", ErrDamaged)
		case err == nil:
			err = s.section(next)
		}
		if err != nil {
			return fmt.Errorf("section %d: %w", n, err)
		}
	}
}

// handleSection queues a job section for decoding. For any other section it first drains the
// pipeline and then loads the section's records.
func (s *restorer) section(next *section) error {
	if s.head.format > 1 && !s.ended && aboutJobs(next.bytes[0]) {
		s.decode.read = append(s.decode.read, next)
		if len(s.decode.read) < mostAhead {
			return nil
		}
		return s.turn()
	}
	for len(s.decode.read)+len(s.decode.decoded) > 0 {
		if err := s.turn(); err != nil {
			return err
		}
	}
	defer s.decode.giveBack(next)
	return next.records(func(table byte, record []byte) error {
		if s.ended {
			return fmt.Errorf("%w: records after the end marker", ErrDamaged)
		}
		if (s.head.format == 0) != (table == tableHeader) {
			return fmt.Errorf("%w: the header must be the first record and appear only once", ErrDamaged)
		}
		if s.head.format == 1 && aboutJobs(table) {
			return s.oldJobs(table, record)
		}
		return s.record(table, record)
	})
}

// loadFormat1Job loads a job-related record of a format 1 file.
func (s *restorer) oldJobs(table byte, record []byte) error {
	if err := s.decode.all[0].record(&s.old, table, record); err != nil {
		return err
	}
	s.takeJobs(&s.old)
	s.old.taken()
	return nil
}

func (s *restorer) record(table byte, b []byte) error {
	w := &s.m.work
	switch table {
	case tableHeader:
		return s.header(b)
	case tableCluster:
		w.cluster = &partition.Cluster{}
		if err := wire.Decode(b, w.cluster); err != nil {
			return err
		}
		// An empty cluster, before the first Configure, is not part of the hash.
		if len(b) > 0 {
			w.clusterSum = s.sumOf(table, 0, b)
		}
		return nil
	case tableNodes:
		row := &nodeRow{}
		if err := wire.Decode(b, &row.Node); err != nil {
			return err
		}
		row.sum = s.sumOf(table, uint64(row.ID), b)
		w.cpus += uint64(row.Size().CPUs)
		w.nodes.Set(s.m.epoch, uint64(row.ID), row)
		return nil
	case tablePartitions:
		row := &partitionRow{}
		if err := wire.Decode(b, &row.Partition); err != nil {
			return err
		}
		row.members, row.sum = members(row.Nodes), s.sumOf(table, 0, b)
		w.partitions = append(w.partitions, row)
		return nil
	case tableReservations:
		row := &reservationRow{}
		if err := wire.Decode(b, &row.Reservation); err != nil {
			return err
		}
		row.members, row.sum = members(row.Nodes), s.sumOf(table, 0, b)
		w.reservations = append(w.reservations, row)
		return nil
	case tablePromises:
		row := &promiseRow{}
		if err := wire.Decode(b, &row.Planned); err != nil {
			return err
		}
		row.sum = s.sumOf(table, uint64(row.Job), b)
		w.promises = append(w.promises, row)
		return nil
	case tableCrontabs:
		row := &crontabRow{}
		if err := wire.Decode(b, &row.Crontab); err != nil {
			return err
		}
		row.sum = s.sumOf(table, uint64(row.UID), b)
		w.crontabs = append(w.crontabs, row)
		return nil
	case tableConfigurations:
		row := &configurationRow{}
		if err := wire.Decode(b, &row.Configuration); err != nil {
			return err
		}
		row.sum = s.sumOf(table, row.Serial, b)
		w.configs = append(w.configs, row)
		return nil
	case tableBook:
		return s.readBook(b)
	case tableTrust:
		w.trust = &Trust{}
		s.sumOf(table, 0, b)
		return wire.Decode(b, w.trust)
	case tableUsage:
		row := &usageRow{}
		if err := wire.Decode(b, &row.Usage); err != nil {
			return err
		}
		row.sum = s.sumOf(table, 0, b)
		w.usage.Set(row)
		return nil
	case tableEnd:
		return s.end(b)
	}
	return s.numbered(table, b)
}

// loadNumbered loads a record of a table whose records are prefixed with their key.
func (s *restorer) numbered(table byte, b []byte) error {
	n, size := binary.Uvarint(b)
	b = b[max(size, 0):]
	switch table {
	case tableMails:
		mail := &mailRow{}
		if err := wire.Decode(b, &mail.event); err != nil {
			return err
		}
		mail.sum = s.sumOf(table, n, b)
		s.m.work.mails.Set(s.m.epoch, n, mail)
		return nil
	case tableAnswers:
		a := &answer{}
		if err := wire.Decode(b, a); err != nil {
			return err
		}
		a.sum = s.sumOf(table, n, b)
		s.m.work.answers.Set(s.m.epoch, n, a)
		s.m.answered[a.id] = n
		return nil
	}
	return unknownTable(table)
}

func unknownTable(table byte) error {
	return fmt.Errorf("%w: snapshot table %d; upgrade this controller", ErrUnknown, table)
}

func (s *restorer) header(b []byte) error {
	if err := wire.Decode(b, &s.head); err != nil {
		return err
	}
	if s.head.format == 0 || s.head.format > snapshotFormat {
		return fmt.Errorf("%w: snapshot format %d (supported: %d); upgrade this controller", ErrUnknown, s.head.format, snapshotFormat)
	}
	w := &s.m.work
	w.index = s.head.index
	w.now = s.head.now
	w.hash = s.head.hash
	w.counters = s.head.counts
	w.order = s.head.order
	for _, k := range [...]indexKind{byUser, byName, byFinish} { // these indices contain most jobs
		s.entries[k] = make([]key, 0, min(s.head.jobs, mostRoom))
	}
	return nil
}

func (s *restorer) end(b []byte) error {
	s.ended = true
	switch {
	case string(b) != string(s.head.hash[:]) || s.hash != s.head.hash:
		return fmt.Errorf("%w: state hash of the records does not match the header", ErrDamaged)
	case uint64(s.m.work.jobs.Len()) != s.head.jobs:
		return fmt.Errorf("%w: found %d jobs, header says %d", ErrDamaged, s.m.work.jobs.Len(), s.head.jobs)
	}
	for _, id := range s.m.work.order {
		if s.m.work.Node(id) == nil {
			return fmt.Errorf("%w: node %d is missing", ErrDamaged, id)
		}
	}
	return nil
}

// stepPipeline decodes the queued job sections while loading those that the previous call decoded.
func (s *restorer) turn() error {
	read, decoded := s.decode.read, s.decode.decoded
	tasks := append(s.decode.tasks(read), func() {
		for _, next := range decoded {
			next.countRefs()
			s.takeJobs(next)
		}
	})
	s.together(tasks...)
	for _, next := range decoded {
		s.decode.giveBack(next)
	}
	s.decode.read, s.decode.decoded = decoded[:0], read
	for _, next := range read {
		if next.err != nil {
			return fmt.Errorf("section %d: %w", next.number, next.err)
		}
	}
	return nil
}

// loadJobs adds the decoded jobs and outbox records of a section to the tables.
func (s *restorer) takeJobs(next *section) {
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
	m.work.jobs.Set(m.epoch, uint64(r.ID), r)
	m.recount(nil, &r.Job)
	if r.Array.JobID == 0 {
		return
	}
	u := m.work.arrays.Get(uint64(r.Array.JobID))
	if u == nil {
		u = &ArrayUse{ID: r.Array.JobID}
		m.work.arrays.Set(m.epoch, uint64(u.ID), u)
	}
	*u.class(&r.Job) += r.tasks
	if r.Terminal() {
		u.LastEnd = max(u.LastEnd, r.Times.End)
	}
}

func (s *restorer) addOutbox(n uint64, row *outboxRow) {
	s.m.work.outbox.Set(s.m.epoch, n, row)
	if r := row.job; r != nil && !r.Imported && r.Flags&job.Resizing == 0 {
		if j := s.m.work.jobs.Get(uint64(r.ID)); j != nil {
			j.out = max(j.out, n)
		}
	}
}

// finish builds the indices and all other data derived from the tables.
func (s *restorer) finish() {
	for _, u := range s.m.work.arrays.All() {
		if u.over() {
			s.entries[byFinish] = append(s.entries[byFinish], u.finished())
		}
	}
	tasks := []func(){s.derive}
	for k, list := range s.entries {
		tasks = append(tasks, func() {
			slices.SortFunc(list, key.compare)
			for _, e := range list {
				s.m.work.indices[k].Load(e)
			}
		})
	}
	s.together(tasks...)
}

// buildDerived builds all derived data other than the indices.
func (s *restorer) derive() {
	s.old.countRefs()
	s.m.owners = s.decode.owners.rows
	s.m.requests = s.decode.requests.rows
	s.m.work.blobs = newBlobCounts(2 * len(s.m.requests))
	for _, q := range s.m.requests { // order does not matter: the loop only increments counters
		s.m.work.blobs.count(&q.row.Request, 1)
	}
	s.decode.uses().put(&s.m.tables)
	s.m.renewShares()
	s.m.nameNodes()
}

func (s *restorer) sumOf(table byte, k uint64, b []byte) Hash {
	sum := s.m.sum.bytes(table, k, b)
	s.hash.add(sum)
	return sum
}

// hashEncoded is like hashRecord for a record that is already encoded.
func (s *summer) bytes(table byte, k uint64, b []byte) Hash {
	s.start(table, k)
	s.buf = append(s.buf, b...)
	return s.done()
}
