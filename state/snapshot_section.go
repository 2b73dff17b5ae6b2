package state

import (
	"encoding/binary"
	"fmt"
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

// read reads the next section from r and verifies its checksums. It returns io.EOF at the end of
// the file. The buffer grows one verified block at a time, so a corrupt length cannot exhaust
// memory.
func (s *section) read(r io.Reader) error {
	s.bytes = s.bytes[:0]
	for {
		continues, err := s.readBlock(r)
		if err != nil || !continues {
			return err
		}
	}
}

// readBlock appends the next block to the section and reports whether another one follows.
func (s *section) readBlock(r io.Reader) (continues bool, err error) {
	start := len(s.bytes)
	var head [8]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		if err == io.EOF && start == 0 {
			return false, err
		}
		return false, fmt.Errorf("%w: %w", ErrCorruptSnapshot, err)
	}
	length := binary.LittleEndian.Uint32(head[:4])
	size := int(length &^ blockContinues)
	if size == 0 || size > maxBlockSize {
		return false, fmt.Errorf("%w: invalid block size of %d bytes", ErrCorruptSnapshot, size)
	}
	s.bytes = slices.Grow(s.bytes, size)[:start+size]
	block := s.bytes[start:]
	if _, err := io.ReadFull(r, block); err != nil {
		return false, fmt.Errorf("%w: truncated block: %w", ErrCorruptSnapshot, err)
	}
	if blockChecksum(length, block) != binary.LittleEndian.Uint32(head[4:]) {
		return false, fmt.Errorf("%w: checksum mismatch", ErrCorruptSnapshot)
	}
	return length&blockContinues != 0, nil
}

// isJobTable reports whether a table is stored in job sections, which can be decoded
// independently.
func isJobTable(table byte) bool {
	switch table {
	case tableOwners, tableOwnerHashes, tableRequests, tableRequestHashes, tableSteps, tableJobs,
		tableOutbox, tableEvents, tableAudits, tableCorrections, tableTransitions, tableIncidents:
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

// reset empties the section but keeps its buffers, unless they are unusually large.
func (s *section) reset() {
	if cap(s.bytes) > maxBlockSize {
		s.bytes = nil
	}
	clear(s.owners)
	clear(s.requests)
	s.owners = s.owners[:0]
	s.requests = s.requests[:0]
	clear(s.jobs)
	clear(s.outbox)
	s.jobs = s.jobs[:0]
	s.outbox = s.outbox[:0]
	for k := range s.entries {
		s.entries[k] = s.entries[k][:0]
	}
	s.hash = Hash{}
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
