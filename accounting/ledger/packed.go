package ledger

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"
	bolt "go.etcd.io/bbolt"

	"muster/internal/durable"
	"muster/internal/wire"
	"muster/job"
)

// An old segment may be stored packed: a 4-byte header length, a packedHeader, and the bbolt file
// compressed with zstd. Reading it unpacks a temporary copy.
const (
	packedSuffix = ".packed"
	tmpPackFile  = "packed.new"
	unpackedDir  = "unpacked"
)

// packedHeader summarizes a packed segment, so that queries can skip it without unpacking.
type packedHeader struct {
	Meta     segmentMeta `wire:"1"`
	FirstEnd job.Time    `wire:"2"` // earliest job end time; 0 if there are no jobs
	// LowID and HighID bound the job and array IDs in the segment.
	LowID          job.ID `wire:"3"`
	HighID         job.ID `wire:"4"`
	HasCorrections bool   `wire:"5"`
}

// buildHeader computes the packedHeader from an open segment file.
func buildHeader(tx *bolt.Tx, meta *segmentMeta) *packedHeader {
	h := &packedHeader{Meta: *meta, LowID: 1<<32 - 1, HasCorrections: tx.Bucket([]byte(bucketCorrection)) != nil}
	if k, _ := tx.Bucket([]byte(bucketEnd)).Cursor().First(); k != nil {
		h.FirstEnd = job.Time(binary.BigEndian.Uint64(k))
	}
	for _, bucket := range []string{bucketJob, bucketArray} {
		c := tx.Bucket([]byte(bucket)).Cursor()
		if k, _ := c.First(); k != nil {
			h.LowID = min(h.LowID, job.ID(binary.BigEndian.Uint32(k)))
		}
		if k, _ := c.Last(); k != nil {
			h.HighID = max(h.HighID, job.ID(binary.BigEndian.Uint32(k)))
		}
	}
	return h
}

// Pack compresses the segments of all months earlier than before (such as "2026-07"), except the
// last segment, which is still appended to. It throttles itself to a quarter of one CPU.
func (l *Ledger) Pack(ctx context.Context, before string) error {
	list := l.currentSegments()
	for _, s := range list[:max(0, len(list)-1)] {
		if s.month >= before || s.isPacked() {
			continue
		}
		if err := s.pack(ctx); err != nil {
			return fmt.Errorf("ledger: pack month %s: %w", s.month, err)
		}
	}
	return nil
}

// EvictUnpacked removes the temporary copies of packed segments that have not been read since the
// previous call.
func (l *Ledger) EvictUnpacked() error {
	var errs []error
	for _, s := range l.currentSegments() {
		if s.isPacked() && !s.recentlyRead.Swap(false) {
			errs = append(errs, s.evict())
		}
	}
	return errors.Join(errs...)
}

// The following methods use only the header and take no lock, so a query never waits for an
// unrelated segment to be unpacked.

func (s *segment) isPacked() bool { return s.packed.Load() != nil }

// canSkip reports whether the segment certainly has no job that ended in [from, to). A bound of 0
// is open.
func (s *segment) canSkip(from, to job.Time) bool {
	if from != 0 && s.month < from.Std().UTC().Format(monthFormat) {
		return true // a segment holds no records that end after its month
	}
	header := s.packed.Load()
	if header == nil {
		return false
	}
	return header.FirstEnd == 0 || to != 0 && header.FirstEnd >= to
}

// mayContain reports whether the segment might hold one of the job or array IDs.
func (s *segment) mayContain(ids []job.ID) bool {
	header := s.packed.Load()
	return header == nil || slices.ContainsFunc(ids, func(id job.ID) bool { return id >= header.LowID && id <= header.HighID })
}

// view runs f in a read transaction, unpacking the segment first if necessary.
func (s *segment) view(f func(*bolt.Tx) error) error {
	s.dbMu.RLock()
	for s.db == nil {
		s.dbMu.RUnlock()
		if err := s.unpack(); err != nil {
			return fmt.Errorf("ledger: unpack month %s: %w", s.month, err)
		}
		s.dbMu.RLock()
	}
	defer s.dbMu.RUnlock()
	s.recentlyRead.Store(true)
	return s.db.View(f)
}

func (s *segment) path() string       { return filepath.Join(s.dir, s.month+segmentSuffix) }
func (s *segment) packedPath() string { return filepath.Join(s.dir, s.month+packedSuffix) }
func (s *segment) unpackedPath() string {
	return filepath.Join(s.dir, unpackedDir, s.month+segmentSuffix)
}

// pack writes the packed file and then removes the plain one. A crash leaves at least one of them
// intact.
func (s *segment) pack(ctx context.Context) error { return s.packFrom(ctx, s.currentMeta(), s.view) }

// packFrom replaces the segment with a packed copy of the database that view opens.
func (s *segment) packFrom(ctx context.Context, meta segmentMeta, view func(func(*bolt.Tx) error) error) error {
	path := filepath.Join(s.dir, tmpPackFile)
	var header *packedHeader
	err := view(func(tx *bolt.Tx) error {
		header = buildHeader(tx, &meta)
		return writePacked(ctx, path, header, tx)
	})
	if err == nil {
		err = os.Rename(path, s.packedPath())
	}
	if err == nil {
		err = durable.SyncDir(s.dir)
	}
	if err != nil {
		return errors.Join(err, removeIfExists(path))
	}
	s.dbMu.Lock()
	defer s.dbMu.Unlock()
	if s.db != nil {
		err = s.db.Close()
		s.db = nil
	}
	s.mu.Lock()
	s.meta = meta
	s.mu.Unlock()
	s.packed.Store(header)
	return errors.Join(err, removeIfExists(s.path()), removeIfExists(s.unpackedPath()))
}

func writePacked(ctx context.Context, path string, header *packedHeader, tx *bolt.Tx) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	b := wire.Encode(nil, header)
	_, err = f.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...))
	z, zerr := zstd.NewWriter(f, zstd.WithEncoderConcurrency(1))
	if err = errors.Join(err, zerr); err == nil {
		_, err = tx.WriteTo(&throttledWriter{ctx, z})
		err = errors.Join(err, z.Close(), ctx.Err())
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// throttledWriter sleeps after each write for three times as long as the write took.
type throttledWriter struct {
	ctx context.Context
	dst io.Writer
}

// Write implements io.Writer. It fails once the context is done.
func (w *throttledWriter) Write(b []byte) (int, error) {
	start := time.Now()
	n, err := w.dst.Write(b)
	if err != nil {
		return n, err
	}
	return n, throttle(w.ctx, start)
}

// throttle sleeps for three times the time elapsed since start. It returns early with an error if
// ctx is done.
func throttle(ctx context.Context, start time.Time) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(3 * time.Since(start)):
		return nil
	}
}

// openPacked opens a packed segment by reading only its header.
func openPacked(dir, month string) (*segment, error) {
	s := &segment{dir: dir, month: month}
	f, header, err := s.openHeader()
	if err != nil {
		return nil, fmt.Errorf("ledger %s: %w", s.packedPath(), err)
	}
	s.packed.Store(header)
	s.meta = header.Meta
	return s, f.Close()
}

// openHeader opens the packed file and reads its header. The file is left positioned at the
// compressed data.
func (s *segment) openHeader() (*os.File, *packedHeader, error) {
	f, err := os.Open(s.packedPath())
	if err != nil {
		return nil, nil, err
	}
	header := new(packedHeader)
	var size [4]byte
	_, err = io.ReadFull(f, size[:])
	var b bytes.Buffer
	if err == nil {
		_, err = io.CopyN(&b, f, int64(binary.BigEndian.Uint32(size[:])))
	}
	if err == nil {
		err = wire.Decode(b.Bytes(), header)
	}
	if err == nil && header.Meta.Version != segmentVersion {
		err = fmt.Errorf("unsupported segment version %d, expected %d", header.Meta.Version, segmentVersion)
	}
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return f, header, nil
}

// unpack decompresses the segment into a temporary file and opens it.
func (s *segment) unpack() error {
	s.dbMu.Lock()
	defer s.dbMu.Unlock()
	if s.db != nil {
		return nil // another reader was first
	}
	in, _, err := s.openHeader()
	if err != nil {
		return err
	}
	defer in.Close()
	if err := os.MkdirAll(filepath.Join(s.dir, unpackedDir), 0o700); err != nil {
		return err
	}
	out, err := os.OpenFile(s.unpackedPath(), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	z, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1))
	if err == nil {
		_, err = io.Copy(out, z)
		z.Close()
	}
	if err = errors.Join(err, out.Close()); err == nil {
		s.db, err = bolt.Open(s.unpackedPath(), 0o600, &bolt.Options{Timeout: lockTimeout, ReadOnly: true})
	}
	if err != nil {
		return errors.Join(err, removeIfExists(s.unpackedPath()))
	}
	return nil
}

// evict closes and removes the unpacked copy.
func (s *segment) evict() error {
	s.dbMu.Lock()
	defer s.dbMu.Unlock()
	if s.db == nil {
		return nil
	}
	err := s.db.Close()
	s.db = nil
	return errors.Join(err, removeIfExists(s.unpackedPath()))
}

// close closes the database if it is open.
func (s *segment) close() error {
	s.dbMu.Lock()
	defer s.dbMu.Unlock()
	if s.db == nil {
		return nil
	}
	return s.db.Close()
}

// removeIfExists removes a file and ignores a missing one.
func removeIfExists(path string) error {
	if err := os.Remove(path); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// scanDir removes files left over from a crash, and returns the months that have a segment and
// which of them are packed. If a month exists in both forms, the packed file is removed.
func scanDir(dir string) (months []string, packed map[string]bool, err error) {
	err = errors.Join(
		removeIfExists(filepath.Join(dir, tmpSegmentFile)),
		removeIfExists(filepath.Join(dir, tmpPackFile)),
		removeIfExists(filepath.Join(dir, tmpPurgeFile)),
		os.RemoveAll(filepath.Join(dir, unpackedDir)),
	)
	if err != nil {
		return nil, nil, err
	}
	entries, err := os.ReadDir(dir) // sorted by name: by month, plain before packed
	packed = map[string]bool{}
	for _, e := range entries {
		if month, ok := strings.CutSuffix(e.Name(), segmentSuffix); ok {
			months = append(months, month)
		}
		month, ok := strings.CutSuffix(e.Name(), packedSuffix)
		switch {
		case !ok:
		case len(months) > 0 && months[len(months)-1] == month:
			err = errors.Join(err, os.Remove(filepath.Join(dir, e.Name())))
		default:
			months = append(months, month)
			packed[month] = true
		}
	}
	return months, packed, err
}
