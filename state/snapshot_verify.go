package state

import (
	"bufio"
	"fmt"
	"io"
	"maps"
)

// VerifySnapshot reports whether Restore would accept a snapshot file. It runs the same decoder
// with the same limits and checks, but discards the jobs as it goes, so that it needs far less
// memory than the state.
func VerifySnapshot(r io.Reader) error { return VerifyConverted(r, nil) }

// VerifyConverted is to RestoreConverted as VerifySnapshot is to Restore.
func VerifyConverted(r io.Reader, c Converter) error {
	s := &restorer{t: &tables{}, converter: c}
	s.parallel = s.runAndDiscard
	s.t.init()
	s.decoders.init()
	if err := s.read(bufio.NewReaderSize(r, sectionSize)); err != nil {
		return fmt.Errorf("verify snapshot: %w", err)
	}
	return nil
}

// runAndDiscard is a ParallelFunc for one step of the job pipeline. Afterwards it drops the rows
// that the step added; their hashes have been summed by then.
func (s *restorer) runAndDiscard(tasks ...func()) {
	owners := maps.Clone(s.decoders.owners.rows)
	requests := maps.Clone(s.decoders.requests.rows)
	runSequentially(tasks...)
	s.decoders.owners.rows = owners
	s.decoders.requests.rows = requests
	for i := range s.decoders.all {
		clear(s.decoders.all[i].strings)
	}
	for k := range s.entries {
		s.entries[k] = s.entries[k][:0]
	}
	var empty Snapshot
	s.head.jobs -= uint64(s.t.work.jobs.Len()) // the number that is still expected
	s.t.work.jobs = empty.jobs
	s.t.work.arrays = empty.arrays
	s.t.work.outbox = empty.outbox
}
