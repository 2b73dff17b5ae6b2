package state

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
)

// section is one of a snapshot, and what was decoded of it if it is about jobs.
type section struct {
	number   int // in the snapshot, from 0
	bytes    []byte
	owners   []usedBy[ownerRow] // by their numbers in the section
	requests []usedBy[requestRow]
	jobs     []*jobRow
	outbox   []numberedRow
	entries  [indexCount][]key // of the jobs
	hash     Hash              // sum over all records
	err      error             // of decoding it
}

// usedBy is a shared record and how many rows of the section have it.
type usedBy[R any] struct {
	of   *shared[R]
	refs int
}

type numberedRow struct {
	number uint64
	row    *outboxRow
}

// read reads the next section and checks its bytes; io.EOF says that there is none.
func (s *section) read(r io.Reader) error {
	var head [8]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		if err == io.EOF {
			return err
		}
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	size := binary.LittleEndian.Uint32(head[:4])
	if size == 0 || size > largestSection {
		return fmt.Errorf("%w: it would have %d bytes", ErrDamaged, size)
	}
	s.bytes = slices.Grow(s.bytes[:0], int(size))[:size]
	if _, err := io.ReadFull(r, s.bytes); err != nil {
		return fmt.Errorf("%w: cut off: %w", ErrDamaged, err)
	}
	if crc32.Checksum(s.bytes, crcTable) != binary.LittleEndian.Uint32(head[4:]) {
		return fmt.Errorf("%w: a wrong checksum", ErrDamaged)
	}
	return nil
}

// aboutJobs tells whether a table is one of those whose sections can be decoded by themselves.
func aboutJobs(table byte) bool {
	switch table {
	case tableOwners, tableRequests, tableSteps, tableJobs, tableOutbox, tableEvents, tableAudits, tableFixes:
		return true
	}
	return false
}

// records calls f with each record.
func (s *section) records(f func(table byte, record []byte) error) error {
	for b := s.bytes; len(b) > 0; {
		table := b[0]
		size, n := binary.Uvarint(b[1:])
		if n <= 0 || size > uint64(len(b)-1-n) {
			return fmt.Errorf("%w: a record is longer than its section", ErrDamaged)
		}
		record := b[1+n : 1+n+int(size)]
		b = b[1+n+int(size):]
		if err := f(table, record); err != nil {
			return fmt.Errorf("record of table %d: %w", table, err)
		}
	}
	return nil
}

// reset empties the section and keeps its memory.
func (s *section) reset() {
	clear(s.owners)
	clear(s.requests)
	s.owners = s.owners[:0]
	s.requests = s.requests[:0]
	s.taken()
}

// countRefs adds the rows of the section to the uses of its owners and requests.
func (s *section) countRefs() {
	for _, u := range s.owners {
		u.of.refs += u.refs
	}
	for _, u := range s.requests {
		u.of.refs += u.refs
	}
}

// taken empties it of all but the owners and requests.
func (s *section) taken() {
	clear(s.jobs)
	clear(s.outbox)
	s.jobs = s.jobs[:0]
	s.outbox = s.outbox[:0]
	for k := range s.entries {
		s.entries[k] = s.entries[k][:0]
	}
	s.hash = Hash{}
}
