package state

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"

	"muster/internal/paged"
	"muster/internal/wire"
	"muster/job"
)

// A snapshot file consists of the magic string followed by sections. A section is a sequence of
// records, each of which is a table number, a length and the encoded value. The first record is
// the header; the last is the end marker, which repeats the state hash. Equal states produce
// identical files.
//
// A section is stored as one or more blocks, so neither a section nor a record has a maximum size.
// Each block is a 4-byte length, a 4-byte CRC-32C (both little endian) and that many bytes. The
// length of every block but the last of its section has the bit blockContinues set.
//
// Job records are stored in sections of their own, which can be decoded in parallel. Such a
// section lists every owner and request that its jobs use, once, ahead of the first job that uses
// it; jobs refer to them by position. A large owner or request is listed by its hash only, and is
// stored once ahead of all job sections; otherwise each task of an array could repeat it. The ended
// steps of a running job directly precede the job.
const (
	snapshotMagic  = "MUSTER\x00S"
	snapshotFormat = 3
	sectionSize    = 256 << 10 // a section is closed once it reaches this size
	maxBlockSize   = 1 << 20
	blockContinues = 1 << 31
)

var crcTable = crc32.MakeTable(crc32.Castagnoli)

// blockChecksum returns the CRC-32C of a block's data, seeded with its length field so that it
// also covers blockContinues.
func blockChecksum(length uint32, data []byte) uint32 { return crc32.Update(length, crcTable, data) }

// snapshotHeader holds the parts of the state that belong to no table.
type snapshotHeader struct {
	format uint32       `wire:"1"`
	index  uint64       `wire:"2"`
	now    job.Time     `wire:"3"`
	hash   Hash         `wire:"4"`
	counts counters     `wire:"5"`
	order  []job.NodeID `wire:"6"`
	jobs   uint64       `wire:"7"` // number of job records
}

// snapshotWriter writes records to a snapshot file, grouped into sections.
type snapshotWriter struct {
	w        io.Writer
	section  []byte
	record   []byte
	hasher   hasher
	owners   map[*ownerRow]uint64 // positions within the current section
	requests map[*requestRow]uint64
	err      error
}

// WriteSnapshot writes the state to w as a snapshot file. It takes no locks and may run while the
// machine applies further entries.
func (s *Snapshot) WriteSnapshot(w io.Writer) error {
	sw := &snapshotWriter{w: w, owners: map[*ownerRow]uint64{}, requests: map[*requestRow]uint64{}}
	if _, err := io.WriteString(w, snapshotMagic); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	sw.put(tableHeader, &snapshotHeader{format: snapshotFormat, index: s.index, now: s.now, hash: s.hash,
		counts: s.counters, order: s.order, jobs: uint64(s.jobs.Len())})
	for _, table := range storedTables {
		table.write(sw, s)
	}
	sw.record = append(sw.record[:0], s.hash[:]...)
	sw.endRecord(tableEnd)
	sw.flush()
	if sw.err != nil {
		return fmt.Errorf("write snapshot: %w", sw.err)
	}
	return nil
}

// writeJobs writes the jobs and the outbox, in sections of their own.
func writeJobs(sw *snapshotWriter, s *Snapshot) {
	sw.putLargeRows(s)
	sw.flush()
	for _, row := range paged.All(&s.jobs) {
		sw.putJob(tableJobs, 0, row)
	}
	sw.putOutbox(s)
	sw.flush()
}

// putLargeRows writes each large owner and request that a job or an outbox record uses.
func (s *snapshotWriter) putLargeRows(r *Snapshot) {
	written := map[Hash]bool{}
	putOnce := func(table byte, sum Hash, size int, m wire.Message) {
		if isLarge(size) && !written[sum] {
			written[sum] = true
			s.put(table, m)
		}
	}
	visit := func(row *jobRow) {
		putOnce(tableLargeOwners, row.owner.hash, row.owner.size, &row.owner.Owner)
		putOnce(tableLargeRequests, row.request.hash, row.request.size, &row.request.Request)
	}
	for _, row := range paged.All(&r.jobs) {
		visit(row)
	}
	for _, row := range paged.All(&r.outbox) {
		if row.job != nil {
			visit(row.job)
		}
	}
}

// listInterned adds an owner or request to the current job section: m as a record of table, or, if
// it is large, its hash as a record of hashTable.
func (s *snapshotWriter) listInterned(table, hashTable byte, sum Hash, size int, m wire.Message) {
	if isLarge(size) {
		s.record = append(s.record[:0], sum[:]...)
		s.endRecord(hashTable)
		return
	}
	s.record = wire.Encode(s.record[:0], m)
	s.endRecord(table)
}

func (s *snapshotWriter) putOutbox(r *Snapshot) {
	for n, row := range paged.All(&r.outbox) {
		if row.job != nil {
			s.putJob(tableOutbox, n, row.job)
			continue
		}
		table, record := row.record()
		s.putNumbered(table, n, record)
	}
}

// endRecord appends the buffered record to the current section.
func (s *snapshotWriter) endRecord(table byte) {
	s.section = append(s.section, table)
	s.section = binary.AppendUvarint(s.section, uint64(len(s.record)))
	s.section = append(s.section, s.record...)
}

// flushIfFull closes the current section if it has reached sectionSize.
func (s *snapshotWriter) flushIfFull() {
	if len(s.section) >= sectionSize {
		s.flush()
	}
}

func (s *snapshotWriter) put(table byte, m wire.Message) {
	s.record = wire.Encode(s.record[:0], m)
	s.endRecord(table)
	s.flushIfFull()
}

// putNumbered writes a record prefixed with its key n.
func (s *snapshotWriter) putNumbered(table byte, n uint64, m wire.Message) {
	s.record = wire.Encode(binary.AppendUvarint(s.record[:0], n), m)
	s.endRecord(table)
	s.flushIfFull()
}

// putJob writes a job record, preceded by its owner and request if they are new to the section,
// and by its list of ended steps.
func (s *snapshotWriter) putJob(table byte, key uint64, r *jobRow) {
	owner, ok := s.owners[r.owner]
	if !ok {
		owner = uint64(len(s.owners))
		s.owners[r.owner] = owner
		s.listInterned(tableOwners, tableOwnerHashes, r.owner.hash, r.owner.size, &r.owner.Owner)
	}
	request, ok := s.requests[r.request]
	if !ok {
		request = uint64(len(s.requests))
		s.requests[r.request] = request
		s.listInterned(tableRequests, tableRequestHashes, r.request.hash, r.request.size, &r.request.Request)
	}
	for _, step := range r.endedSteps.list() {
		s.record = wire.Encode(s.record[:0], step)
		s.endRecord(tableSteps)
	}
	s.record = s.record[:0]
	if table == tableOutbox {
		s.record = binary.AppendUvarint(s.record, key)
	}
	s.record = binary.AppendUvarint(s.record, owner)
	s.record = binary.AppendUvarint(s.record, request)
	s.record = s.hasher.appendJob(s.record, &r.Job)
	s.endRecord(table)
	s.flushIfFull()
}

// flush writes out the current section. Owners and requests are numbered afresh in the next one.
func (s *snapshotWriter) flush() {
	clear(s.owners)
	clear(s.requests)
	for rest := s.section; len(rest) > 0 && s.err == nil; {
		block := rest[:min(len(rest), maxBlockSize)]
		rest = rest[len(block):]
		s.err = writeBlock(s.w, block, len(rest) > 0)
	}
	s.section = s.section[:0]
}

func writeBlock(w io.Writer, data []byte, continues bool) error {
	length := uint32(len(data))
	if continues {
		length |= blockContinues
	}
	var head [8]byte
	binary.LittleEndian.PutUint32(head[:4], length)
	binary.LittleEndian.PutUint32(head[4:], blockChecksum(length, data))
	if _, err := w.Write(head[:]); err != nil {
		return err
	}
	_, err := w.Write(data)
	return err
}
