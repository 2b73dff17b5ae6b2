package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"muster/internal/faults"
)

// segmentBytes is the size of a segment, enough for a few seconds on a busy cluster.
const segmentBytes = 4 << 20

// headerPageSize is reserved for the segment header, so that no record shares a page with it.
const headerPageSize = 4096

const headerMagic = 0x4853534d

// headerBytes covers magic, checksum, log ID, generation, first record number and the flushed
// flag.
const headerBytes = 4 + 4 + 8 + 8 + 8 + 8

// disk is a fixed-size file. Data from a successful WriteAt survives a power failure.
type disk interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
}

// header is stored at the start of a segment.
type header struct {
	id         uint64 // log ID
	generation uint64 // incremented on every segment reset
	first      uint64 // sequence number of the first record
	flushed    bool   // all earlier entries are in the backing store
}

func (h header) encode() []byte {
	le := binary.LittleEndian
	buf := make([]byte, headerBytes)
	le.PutUint32(buf, headerMagic)
	le.PutUint64(buf[8:], h.id)
	le.PutUint64(buf[16:], h.generation)
	le.PutUint64(buf[24:], h.first)
	if h.flushed {
		buf[32] = 1
	}
	le.PutUint32(buf[4:], checksum(h.id, buf[8:]))
	return buf
}

// readHeader decodes a header and reports whether it is intact.
func readHeader(buf []byte) (header, bool) {
	le := binary.LittleEndian
	if len(buf) < headerBytes || le.Uint32(buf) != headerMagic {
		return header{}, false
	}
	h := header{id: le.Uint64(buf[8:]), generation: le.Uint64(buf[16:]), first: le.Uint64(buf[24:]), flushed: buf[32] == 1}
	return h, checksum(h.id, buf[8:headerBytes]) == le.Uint32(buf[4:])
}

// segment is one of the log's two files. It is overwritten in place after each reset, so writes
// never change file metadata.
type segment struct {
	disk   disk
	size   int64
	header header
	end    int64  // offset of the next record
	next   uint64 // sequence number of the next record
}

// reset empties the segment by writing a new header.
func (s *segment) reset(h header) error {
	if _, err := s.disk.WriteAt(h.encode(), 0); err != nil {
		return err
	}
	s.header = h
	s.end = headerPageSize
	s.next = h.first
	return nil
}

// fits reports whether a record of n bytes fits in the remaining space.
func (s *segment) fits(n int) bool { return s.end+int64(n) <= s.size }

// fitsEmpty reports whether a record of n bytes fits in an empty segment.
func (s *segment) fitsEmpty(n int) bool { return headerPageSize+int64(n) <= s.size }

// seal blocks appends until the next reset.
func (s *segment) seal() { s.end = s.size }

// append writes one record durably. After an error, the next record is written at the same offset.
func (s *segment) append(buf []byte) error {
	if _, err := s.disk.WriteAt(buf, s.end); err != nil {
		return err
	}
	s.end += int64(len(buf))
	s.next++
	return nil
}

// errDamaged means that stored entries can no longer be read. Its text completes a sentence, as in
// "segment 0 is damaged".
var errDamaged = errors.New("is damaged")

// load reads the whole segment and decodes its header. valid is false if the header is torn, which
// a crash during reset can cause.
func (s *segment) load() (data []byte, valid bool, err error) {
	data = make([]byte, s.size)
	if _, err := s.disk.ReadAt(data, 0); err != nil {
		return nil, false, err
	}
	s.header, valid = readHeader(data)
	return data, valid, nil
}

// readRecords returns the segment's entries and sets the append position.
func (s *segment) readRecords(data []byte) ([]*raft.Log, error) {
	var logs []*raft.Log
	s.end = headerPageSize
	s.next = s.header.first
	for {
		r, ok := readRecord(data[s.end:], s.header.id, s.header.generation)
		if !ok || r.number != s.next {
			break
		}
		logs = append(logs, r.logs...)
		s.end += int64(r.size)
		s.next++
	}
	if s.hasRecordPastEnd(data) {
		return nil, fmt.Errorf("%w at byte %d", errDamaged, s.end)
	}
	return logs, nil
}

// reconstructHeader restores the header that a segment had before a reset that a crash
// interrupted. Its old records are still intact.
func (s *segment) reconstructHeader(data []byte, id, generation uint64) {
	s.header = header{id: id, generation: generation}
	if r, ok := readRecord(data[headerPageSize:], id, generation); ok {
		s.header.first = r.number
	}
}

// hasRecordPastEnd reports whether an intact record follows the last readable one. That indicates
// corruption rather than a crash, because each record is durable before the next is written.
func (s *segment) hasRecordPastEnd(data []byte) bool {
	for at := s.end; at+recordHeaderSize <= int64(len(data)); at += align {
		if binary.LittleEndian.Uint32(data[at:]) != recordMagic {
			continue
		}
		if r, ok := readRecord(data[at:], s.header.id, s.header.generation); ok && r.number > s.next {
			return true
		}
	}
	return false
}

// slowDisk delays each write by 5 ms, for fault injection.
type slowDisk struct{ disk }

// WriteAt implements io.WriterAt.
func (s slowDisk) WriteAt(b []byte, at int64) (int, error) {
	time.Sleep(5 * time.Millisecond)
	return s.disk.WriteAt(b, at)
}

// segmentPaths returns the paths of the two segment files in dir.
func segmentPaths(dir string) [2]string {
	return [2]string{filepath.Join(dir, "tail-0"), filepath.Join(dir, "tail-1")}
}

// openDisk opens a segment file for synchronous writes.
func openDisk(path string) (disk, error) {
	flags := os.O_RDWR | syscall.O_DSYNC
	if faults.Enabled(faults.TailNoSync) {
		flags = os.O_RDWR
	}
	f, err := os.OpenFile(path, flags, 0)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil && info.Size() != segmentBytes {
		err = fmt.Errorf("%s has %d bytes, expected %d", path, info.Size(), segmentBytes)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	if faults.Enabled(faults.SlowSync) {
		return slowDisk{f}, nil
	}
	return f, nil
}

// createChunkBytes is the write size for a new file. The kernel caches a large write as one unit
// where it can, and then walks the whole unit on every later write into it.
const createChunkBytes = 64 << 10

// createSegmentFile preallocates a zero-filled file, so that later writes change no metadata.
func createSegmentFile(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	zeros := make([]byte, createChunkBytes)
	for at := 0; at < segmentBytes && err == nil; at += len(zeros) {
		_, err = f.Write(zeros)
	}
	return errors.Join(err, f.Sync(), f.Close())
}

// Files returns the names of the log's files in its directory.
func Files() []string {
	names := segmentPaths("")
	return names[:]
}
