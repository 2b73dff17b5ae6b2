package ledger

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"
	bolt "go.etcd.io/bbolt"

	"muster/internal/atomicfile"
	"muster/internal/boltfile"
	"muster/internal/wire"
	"muster/job"
)

// An old segment may be stored packed: the length and the CRC-32C of a packedHeader (4 bytes each),
// that header, and the bbolt file compressed with zstd, which has its own checksum. Reading it
// unpacks a temporary copy.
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
	// LowSLUID and HighSLUID bound the SLUIDs of the job records.
	LowSLUID  uint64 `wire:"100"`
	HighSLUID uint64 `wire:"101"`
}

// buildHeader computes the packedHeader from an open segment file.
func buildHeader(tx *transaction, meta *segmentMeta) *packedHeader {
	h := &packedHeader{Meta: *meta, LowID: 1<<32 - 1, HasCorrections: tx.table(bucketCorrection).first() != nil}
	if k := tx.table(bucketEnd).first(); k != nil {
		h.FirstEnd = job.Time(binary.BigEndian.Uint64(k))
	}
	if index := tx.table(bucketSLUID); index.first() != nil {
		h.LowSLUID = binary.BigEndian.Uint64(index.first())
		h.HighSLUID = binary.BigEndian.Uint64(index.last())
	}
	for _, bucket := range []string{bucketJob, bucketArray} {
		index := tx.table(bucket)
		if k := index.first(); k != nil {
			h.LowID = min(h.LowID, job.ID(binary.BigEndian.Uint32(k)))
		}
		if k := index.last(); k != nil {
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

// mayContainSLUID reports whether the segment might hold a record with one of the SLUIDs.
func (s *segment) mayContainSLUID(sluids []uint64) bool {
	header := s.packed.Load()
	return header == nil || slices.ContainsFunc(sluids, func(n uint64) bool { return n >= header.LowSLUID && n <= header.HighSLUID })
}

// view runs f in a read transaction, unpacking the segment first if necessary.
func (s *segment) view(f func(*transaction) error) error {
	return s.withDatabase(func(db *database) error { return db.view(f) })
}

// withDatabase calls f with the segment's database, and marks the segment if f finds damage.
func (s *segment) withDatabase(f func(*database) error) error {
	s.dbMu.RLock()
	for s.db == nil && s.health.err() == nil {
		s.dbMu.RUnlock()
		if err := s.health.observe(s.packedPath(), s.unpack()); err != nil {
			return fmt.Errorf("ledger: unpack month %s: %w", s.month, err)
		}
		s.dbMu.RLock()
	}
	defer s.dbMu.RUnlock()
	if err := s.health.err(); err != nil {
		return err
	}
	s.recentlyRead.Store(true)
	return s.health.observe(s.storedPath(), f(s.db))
}

// storedPath returns the path of the packed file if the segment is packed, else of the plain one.
func (s *segment) storedPath() string {
	if s.isPacked() {
		return s.packedPath()
	}
	return s.path()
}

func (s *segment) path() string       { return filepath.Join(s.dir, s.month+segmentSuffix) }
func (s *segment) packedPath() string { return filepath.Join(s.dir, s.month+packedSuffix) }
func (s *segment) unpackedPath() string {
	return filepath.Join(s.dir, unpackedDir, s.month+segmentSuffix)
}

// pack writes the packed file and then removes the plain one. A crash leaves at least one of them
// intact.
func (s *segment) pack(ctx context.Context) error {
	if err := s.verify(ctx); err != nil {
		return err
	}
	return s.packFrom(ctx, s.currentMeta(), s.view)
}

// packFrom replaces the segment with a packed copy of the database that view opens.
func (s *segment) packFrom(ctx context.Context, meta segmentMeta, view func(func(*transaction) error) error) error {
	path := filepath.Join(s.dir, tmpPackFile)
	var header *packedHeader
	err := view(func(tx *transaction) error {
		header = buildHeader(tx, &meta)
		return writePacked(ctx, path, header, tx.bolt)
	})
	s.dbMu.Lock()
	defer s.dbMu.Unlock()
	if err == nil {
		err = s.health.err() // the segment may have been set aside
	}
	if err == nil {
		err = os.Rename(path, s.packedPath())
	}
	if err == nil {
		err = atomicfile.SyncDir(s.dir)
	}
	if err != nil {
		return errors.Join(err, removeIfExists(path))
	}
	if s.db != nil {
		err = s.db.close()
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
	prefix := binary.BigEndian.AppendUint32(nil, uint32(len(b)))
	prefix = binary.BigEndian.AppendUint32(prefix, checksum(b))
	_, err = f.Write(append(prefix, b...))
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
func (s *segment) openPacked() error {
	s.sealed.Store(true)
	header, err := readHeader(s.packedPath())
	s.packed.Store(header)
	s.meta = header.Meta
	if err != nil && !errors.Is(err, boltfile.ErrDamaged) {
		return fmt.Errorf("ledger %s: %w", s.packedPath(), err)
	}
	return s.health.observe(s.packedPath(), err)
}

// openPackedFile opens a packed file at its compressed data. It also returns the encoded header,
// or nil if its checksum does not match.
func openPackedFile(path string) (f *os.File, header []byte, err error) {
	f, err = os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, boltfile.Damagef("the file was deleted")
	}
	if err != nil {
		return nil, nil, err
	}
	const maxHeaderSize = 4096
	var prefix [8]byte
	if _, err = io.ReadFull(f, prefix[:]); err == nil {
		header = make([]byte, min(binary.BigEndian.Uint32(prefix[:]), maxHeaderSize))
		_, err = io.ReadFull(f, header)
	}
	if err != nil || len(header) == 0 || checksum(header) != binary.BigEndian.Uint32(prefix[4:]) {
		header = nil
	}
	return f, header, nil
}

// readHeader returns the header of a packed file. After an error the header is empty, but not nil.
func readHeader(path string) (*packedHeader, error) {
	header := new(packedHeader)
	f, b, err := openPackedFile(path)
	if err != nil {
		return header, err
	}
	defer f.Close()
	if b == nil {
		return header, boltfile.Damagef("the header is truncated or its checksum does not match")
	}
	if err := wire.Decode(b, header); err != nil {
		return header, err
	}
	return header, checkVersion(&header.Meta)
}

// decompress writes the bbolt file within a packed file to out. Only errors of the input wrap
// boltfile.ErrDamaged.
func decompress(path string, out io.Writer) error {
	in, _, err := openPackedFile(path)
	if err != nil {
		return err
	}
	defer in.Close()
	z, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(64<<20))
	if err != nil {
		return err
	}
	defer z.Close()
	buf := make([]byte, 256<<10)
	for total := 0; ; {
		n, readErr := z.Read(buf)
		total += n
		if _, err := out.Write(buf[:n]); err != nil {
			return err
		}
		if readErr == io.EOF && total > 0 {
			return nil
		}
		if readErr != nil {
			return boltfile.Damagef("decompress: %v", readErr)
		}
	}
}

// unpack decompresses the segment into a temporary file and opens it.
func (s *segment) unpack() error {
	s.dbMu.Lock()
	defer s.dbMu.Unlock()
	if s.db != nil || s.health.err() != nil {
		return nil // another reader was first
	}
	if err := os.MkdirAll(filepath.Join(s.dir, unpackedDir), 0o700); err != nil {
		return err
	}
	out, err := os.OpenFile(s.unpackedPath(), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err = errors.Join(decompress(s.packedPath(), out), out.Close()); err == nil {
		s.db, err = openDatabase(s.unpackedPath(), bolt.Options{ReadOnly: true})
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
	err := s.db.close()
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
	return s.db.close()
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
		os.RemoveAll(filepath.Join(dir, stagingDir)),
	)
	if err != nil {
		return nil, nil, err
	}
	entries, err := os.ReadDir(dir) // sorted by name: by month, plain before packed
	packed = map[string]bool{}
	for _, e := range entries {
		if month, ok := strings.CutSuffix(e.Name(), segmentSuffix); ok && isMonth(month) {
			months = append(months, month)
		}
		month, ok := strings.CutSuffix(e.Name(), packedSuffix)
		switch {
		case !ok || !isMonth(month):
		case len(months) > 0 && months[len(months)-1] == month:
			err = errors.Join(err, os.Remove(filepath.Join(dir, e.Name())))
		default:
			months = append(months, month)
			packed[month] = true
		}
	}
	return months, packed, err
}
