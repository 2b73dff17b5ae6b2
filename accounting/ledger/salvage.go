package ledger

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"muster/accounting"
	"muster/internal/boltfile"
	"muster/job"
)

// salvaged is the position of a record whose checksum matched.
type salvaged struct {
	file   *os.File
	offset int64
	size   int
}

// salvager locates the intact records of damaged segments.
type salvager struct {
	first, last uint64 // the wanted record numbers
	records     map[uint64]salvaged
	files       []*os.File
}

// Salvage appends the records from dst.Last()+1 to through to dst, which is l or the ledger that
// Repair passed to its fill function. It takes them from the files in DamagedDir, and only if
// their checksums match. It stops at the first record that it cannot find, unless acceptLoss is
// set: then it appends an empty record in place of each, and returns how many are lost.
func (l *Ledger) Salvage(ctx context.Context, dst *Ledger, through uint64, acceptLoss bool) (lost uint64, err error) {
	s := &salvager{first: dst.Last() + 1, last: through, records: map[uint64]salvaged{}}
	defer s.close()
	if err := s.scanDir(l.DamagedDir()); err != nil {
		return 0, fmt.Errorf("ledger: salvage records from %s: %w", l.DamagedDir(), err)
	}
	placeholder := accounting.Record{PurgedEnd: s.firstEnd()}
	var batch []NumberedRecord
	for n := s.first; n <= through && ctx.Err() == nil; n++ {
		r, ok := s.read(n)
		if !ok && !acceptLoss {
			break
		}
		if !ok {
			r = placeholder
			lost++
		}
		batch = append(batch, NumberedRecord{Number: n, Record: r})
		if len(batch) == maxBatchRecords {
			if err := dst.Append(n, batch); err != nil {
				return lost, err
			}
			batch = nil
		}
	}
	if len(batch) == 0 {
		return lost, nil
	}
	return lost, dst.Append(batch[len(batch)-1].Number, batch)
}

func (s *salvager) close() {
	for _, f := range s.files {
		f.Close()
	}
}

// scanDir indexes the wanted records of all files in dir.
func (s *salvager) scanDir(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if e.Type().IsRegular() {
			err = errors.Join(err, s.scanFile(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

func (s *salvager) scanFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	s.files = append(s.files, f)
	seed := checksum([]byte(bucketRecord))
	return boltfile.Salvage(f, func(key, value []byte, offset int64) {
		if _, ok := verifyEntry(seed, key, value); !ok || len(key) != 8 {
			return
		}
		if n := binary.BigEndian.Uint64(key); n >= s.first && n <= s.last {
			s.records[n] = salvaged{file: f, offset: offset, size: len(value)}
		}
	})
}

// read returns a record, and whether it is intact.
func (s *salvager) read(n uint64) (accounting.Record, bool) {
	at, ok := s.records[n]
	if !ok {
		return accounting.Record{}, false
	}
	value := make([]byte, at.size)
	if _, err := at.file.ReadAt(value, at.offset); err != nil {
		return accounting.Record{}, false
	}
	payload, ok := verifyEntry(checksum([]byte(bucketRecord)), uint64Key(n), value)
	if !ok {
		return accounting.Record{}, false
	}
	r, err := Decode(payload)
	return r, err == nil
}

// firstEnd returns the end time of the first intact record, or else the current time. Lost records
// get this time, which assigns them to a month.
func (s *salvager) firstEnd() job.Time {
	for n := s.first; n <= s.last; n++ {
		if r, ok := s.read(n); ok {
			return r.End()
		}
	}
	return job.NewTime(time.Now())
}
