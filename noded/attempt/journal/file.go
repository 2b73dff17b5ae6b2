package journal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"muster/internal/atomicfile"
	"muster/internal/diskspace"
)

// logFile is an append-only file of checksummed batches. A batch is synced before the next is
// written, so a crash can corrupt only the last one, which was never reported as durable.
//
// A batch consists of:
//
//	4 bytes  magic number
//	4 bytes  length of the entries
//	4 bytes  CRC-32C of the journal ID and the entries
//	entries  each: sequence number (uvarint), report length (uvarint), report
//
// Fixed-size numbers are big-endian. An entry without a report deletes the report with that
// number. The first batch is special: it holds the 16-character journal ID and the next sequence
// number in 8 bytes.
//
// The file is compacted when it is opened and whenever it grows too large. Its blocks are allocated in advance, so
// that jobs can still end on a full disk, where compaction waits.
type logFile struct {
	name string
	id   string
	next uint64            // one more than the highest sequence number ever used
	live map[uint64][]byte // undeleted reports, by sequence number

	file *os.File
	lock *os.File
	size int64 // length of the valid part of the file
	// compactAt is the file size that triggers compaction. It is 0 if the file must not be appended to.
	compactAt int64
}

// entry is a report or the deletion of one.
type entry struct {
	number uint64
	report []byte // nil deletes the report
}

const (
	batchMagic      = 0x4d4a_0a1e
	batchHeaderSize = 12
	firstBatchSize  = 24      // payload bytes of the first batch
	minCompactSize  = 1 << 20 // minimum file size that triggers compaction
	reserveSize     = 1 << 20 // allocated beyond the size that triggers compaction
)

// errCorrupt means that a journal is invalid somewhere before its last batch.
var errCorrupt = errors.New("corrupt")

// openLog opens a journal file, creating it with the given id if it does not exist. A lock file
// prevents two processes from opening it at once.
func openLog(name, id string) (*logFile, error) {
	lock, err := lockFile(name + ".lock")
	if err != nil {
		return nil, fmt.Errorf("journal %s (is another node daemon running on this data directory?): %w", name, err)
	}
	j := &logFile{name: name, id: id, next: 1, live: map[uint64][]byte{}, lock: lock}
	b, err := os.ReadFile(name)
	if err == nil {
		err = j.load(b)
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = j.compact()
	}
	if diskspace.IsExhausted(err) && j.size > 0 {
		err = j.reuse(b[:j.size])
	}
	if err != nil {
		unlockFile(lock)
		return nil, fmt.Errorf("journal %s: %w", name, err)
	}
	return j, nil
}

// reuse continues the existing file after its valid part. It writes that part again, in case the previous process failed
// to sync it.
func (j *logFile) reuse(valid []byte) error {
	f, err := os.OpenFile(j.name, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(valid)
	if err := errors.Join(err, f.Sync()); err != nil {
		return errors.Join(err, f.Close())
	}
	j.file = f
	j.compactAt = minCompactSize
	return nil
}

// lockFile opens and exclusively locks a file.
func lockFile(name string) (*os.File, error) {
	f, err := os.OpenFile(name, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		return nil, fmt.Errorf("lock %s: %w", name, err)
	}
	return f, nil
}

// unlockFile undoes lockFile. Closing alone would leave the lock with any child that is between fork and exec.
func unlockFile(f *os.File) {
	unix.Flock(int(f.Fd()), unix.LOCK_UN) // fails only if f is closed
	f.Close()
}

// load parses the contents of a journal file.
func (j *logFile) load(b []byte) error {
	const at = batchHeaderSize
	if len(b) < at+firstBatchSize {
		return fmt.Errorf("%w: the file header is truncated: %s", errCorrupt, corruptionHint)
	}
	j.id = string(b[at : at+16]) // needed first, since the checksum covers it
	first, n := j.parseBatch(b)
	if first == nil || len(first) != firstBatchSize {
		return fmt.Errorf("%w file header: %s", errCorrupt, corruptionHint)
	}
	j.next = binary.BigEndian.Uint64(first[16:])
	for off := n; off < len(b); off += n {
		var entries []byte
		entries, n = j.parseBatch(b[off:])
		if entries == nil {
			j.size = int64(off)
			return j.checkTail(b, off)
		}
		if !j.applyBatch(entries) {
			return fmt.Errorf("%w at byte %d: %s", errCorrupt, off, corruptionHint)
		}
	}
	j.size = int64(len(b))
	return nil
}

const corruptionHint = "move the file away and restart the node daemon; job reports that the controllers have not yet received will be lost"

// checkTail examines the invalid data at off. It is a harmless torn write unless a valid batch
// follows, which means corruption.
func (j *logFile) checkTail(b []byte, off int) error {
	magic := binary.BigEndian.AppendUint32(nil, batchMagic)
	for at := off + 1; ; at++ {
		i := bytes.Index(b[at:], magic)
		if i < 0 {
			return nil
		}
		at += i
		if at < len(b) {
			if entries, _ := j.parseBatch(b[at:]); entries != nil {
				return fmt.Errorf("%w at byte %d: %s", errCorrupt, off, corruptionHint)
			}
		}
	}
}

// parseBatch returns the entries and total length of the batch at the start of b. The entries are
// nil if the batch is invalid.
func (j *logFile) parseBatch(b []byte) ([]byte, int) {
	if len(b) < batchHeaderSize || binary.BigEndian.Uint32(b) != batchMagic {
		return nil, 0
	}
	n := int(binary.BigEndian.Uint32(b[4:]))
	if n == 0 || n > len(b)-batchHeaderSize {
		return nil, 0
	}
	entries := b[batchHeaderSize : batchHeaderSize+n]
	if binary.BigEndian.Uint32(b[8:]) != j.checksum(entries) {
		return nil, 0
	}
	return entries, batchHeaderSize + n
}

// checksum includes the journal ID, which users do not know, so that user-controlled text in a
// report cannot pass for a batch.
func (j *logFile) checksum(entries []byte) uint32 {
	table := crc32.MakeTable(crc32.Castagnoli)
	return crc32.Update(crc32.Checksum([]byte(j.id), table), table, entries)
}

// applyBatch applies the entries of a batch. It returns false if they are malformed.
func (j *logFile) applyBatch(b []byte) bool {
	for len(b) > 0 {
		number, n := binary.Uvarint(b)
		if n <= 0 {
			return false
		}
		b = b[n:]
		size, n := binary.Uvarint(b)
		if n <= 0 || size > uint64(len(b)-n) {
			return false
		}
		j.applyEntry(entry{number, b[n : n+int(size)]})
		b = b[n+int(size):]
	}
	return true
}

// applyEntry adds or deletes one report.
func (j *logFile) applyEntry(e entry) {
	if len(e.report) == 0 {
		delete(j.live, e.number)
		return
	}
	j.live[e.number] = e.report
	j.next = max(j.next, e.number+1)
}

// liveNumbers returns the sequence numbers of the undeleted reports, in order.
func (j *logFile) liveNumbers() []uint64 { return slices.Sorted(maps.Keys(j.live)) }

// append writes a batch and syncs it. After an error the batch has had no effect and can be
// retried.
func (j *logFile) append(entries []entry) error {
	b := j.encodeBatch(func(b []byte) []byte {
		for _, e := range entries {
			b = appendEntry(b, e)
		}
		return b
	})
	if j.size+int64(len(b)) > j.compactAt {
		err := j.compact()
		canWait := diskspace.IsExhausted(err) && j.compactAt > 0
		if err != nil && !canWait {
			return err
		}
	}
	_, err := j.file.WriteAt(b, j.size)
	if err == nil {
		err = unix.Fdatasync(int(j.file.Fd()))
	}
	if err != nil {
		// After a write error the kernel may drop the dirty pages and report that only once, so
		// force a rewrite instead of trusting this file.
		j.compactAt = 0
		return fmt.Errorf("write journal %s: %w", j.name, err)
	}
	j.size += int64(len(b))
	for _, e := range entries {
		j.applyEntry(e)
	}
	return nil
}

func appendEntry(b []byte, e entry) []byte {
	b = binary.AppendUvarint(b, e.number)
	b = binary.AppendUvarint(b, uint64(len(e.report)))
	return append(b, e.report...)
}

// encodeBatch returns a batch whose entries are appended by fill.
func (j *logFile) encodeBatch(fill func([]byte) []byte) []byte {
	b := fill(make([]byte, batchHeaderSize, 512))
	binary.BigEndian.PutUint32(b, batchMagic)
	binary.BigEndian.PutUint32(b[4:], uint32(len(b)-batchHeaderSize))
	binary.BigEndian.PutUint32(b[8:], j.checksum(b[batchHeaderSize:]))
	return b
}

// compact atomically replaces the file with one that holds only the undeleted reports.
func (j *logFile) compact() error {
	b := j.encodeBatch(func(b []byte) []byte { return binary.BigEndian.AppendUint64(append(b, j.id...), j.next) })
	if len(j.live) > 0 {
		b = append(b, j.encodeBatch(func(b []byte) []byte {
			for _, n := range j.liveNumbers() {
				b = appendEntry(b, entry{n, j.live[n]})
			}
			return b
		})...)
	}
	f, err := os.OpenFile(j.name+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	compactAt := max(minCompactSize, 2*int64(len(b)))
	err = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, compactAt+reserveSize)
	if !diskspace.IsExhausted(err) { // not every file system can allocate in advance
		_, err = f.Write(b)
	}
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = os.Rename(j.name+".new", j.name)
	}
	if err == nil {
		j.size = 0 // the old file is gone
		j.compactAt = 0
		err = atomicfile.SyncDir(filepath.Dir(j.name))
	}
	if err != nil {
		f.Close()
		os.Remove(f.Name()) // to free its blocks
		return fmt.Errorf("compact journal: %w", err)
	}
	if j.file != nil {
		j.file.Close()
	}
	j.file = f
	j.size = int64(len(b))
	j.compactAt = compactAt
	return nil
}

func (j *logFile) close() {
	j.file.Close()
	unlockFile(j.lock)
}
