package state

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
)

// section is one section of a snapshot file and, for a job section, its decoded contents.
type section struct {
	number   int // zero-based position in the file
	bytes    []byte
	owners   []sectionRefs[ownerRow] // indexed by their number within the section
	requests []sectionRefs[requestRow]
	jobs     []*jobRow
	outbox   []numberedRow
	entries  [indexCount][]indexKey // index keys of jobs
	hash     Hash                   // sum of the hashes of all records
	err      error                  // decoding error
}

// sectionRefs counts the rows of one section that refer to an interned owner or request.
type sectionRefs[R any] struct {
	target *refCounted[R]
	refs   int
}

type numberedRow struct {
	number uint64
	row    *outboxRow
}

// read reads the next section from r and verifies its checksum. It returns io.EOF at the end of
// the file.
func (s *section) read(r io.Reader) error {
	var head [8]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		if err == io.EOF {
			return err
		}
		return fmt.Errorf("%w: %w", ErrCorruptSnapshot, err)
	}
	size := binary.LittleEndian.Uint32(head[:4])
	if size == 0 || size > maxSectionSize {
		return fmt.Errorf("%w: invalid section size of %d bytes", ErrCorruptSnapshot, size)
	}
	s.bytes = slices.Grow(s.bytes[:0], int(size))[:size]
	if _, err := io.ReadFull(r, s.bytes); err != nil {
		return fmt.Errorf("%w: truncated section: %w", ErrCorruptSnapshot, err)
	}
	if crc32.Checksum(s.bytes, crcTable) != binary.LittleEndian.Uint32(head[4:]) {
		return fmt.Errorf("%w: checksum mismatch", ErrCorruptSnapshot)
	}
	return nil
}

// isJobTable reports whether a table is stored in job sections, which can be decoded
// independently.
func isJobTable(table byte) bool {
	switch table {
	case tableOwners, tableRequests, tableSteps, tableJobs, tableOutbox, tableEvents, tableAudits, tableCorrections:
		return true
	}
	return false
}

// forEachRecord calls f for each record of the section, stopping at the first error.
func (s *section) forEachRecord(f func(table byte, record []byte) error) error {
	for b := s.bytes; len(b) > 0; {
		table := b[0]
		size, n := binary.Uvarint(b[1:])
		if n <= 0 || size > uint64(len(b)-1-n) {
			return fmt.Errorf("%w: record extends past the end of its section", ErrCorruptSnapshot)
		}
		record := b[1+n : 1+n+int(size)]
		b = b[1+n+int(size):]
		if err := f(table, record); err != nil {
			return fmt.Errorf("record of table %d: %w", table, err)
		}
	}
	return nil
}

// reset empties the section but keeps its buffers.
func (s *section) reset() {
	clear(s.owners)
	clear(s.requests)
	s.owners = s.owners[:0]
	s.requests = s.requests[:0]
	s.clearRows()
}

// commitRefs adds the section's references to the counts of the interned owners and requests.
func (s *section) commitRefs() {
	for _, u := range s.owners {
		u.target.refs += u.refs
	}
	for _, u := range s.requests {
		u.target.refs += u.refs
	}
}

// clearRows discards the decoded contents, except for the owners and requests.
func (s *section) clearRows() {
	clear(s.jobs)
	clear(s.outbox)
	s.jobs = s.jobs[:0]
	s.outbox = s.outbox[:0]
	for k := range s.entries {
		s.entries[k] = s.entries[k][:0]
	}
	s.hash = Hash{}
}
