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

// A month that is long over may lie on disk packed: the length of a head, the head, which
// tells what is in it, and the segment's file compressed (zstd). Who reads such a month
// has it unpacked for a while.
const (
	packedSuffix   = ".packed"
	unfinishedPack = "packed.new"
	unpackedDir    = "unpacked"
)

// packedHead is what is known of a packed segment as it lies.
type packedHead struct {
	Meta     segmentMeta
	FirstEnd job.Time // the earliest end of its jobs; 0: it has no jobs
	// LowID and HighID bound the ids of its jobs and arrays.
	LowID, HighID job.ID
	Corrects      bool // it has corrections
}

// Code implements wire.Message.
func (h *packedHead) Code(c *wire.Coder) {
	wire.Struct(c, 1, &h.Meta)
	wire.Int(c, 2, &h.FirstEnd)
	wire.Uint(c, 3, &h.LowID)
	wire.Uint(c, 4, &h.HighID)
	c.Bool(5, &h.Corrects)
}

// headOf reads the head out of a segment's file.
func headOf(tx *bolt.Tx, meta *segmentMeta) *packedHead {
	h := &packedHead{Meta: *meta, LowID: 1<<32 - 1, Corrects: tx.Bucket([]byte(bucketCorrection)) != nil}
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

// Pack packs the segments of months before one (2026-07), but never the last one, to
// which records are added. It takes its time: a quarter of one processor at most.
func (l *Ledger) Pack(ctx context.Context, before string) error {
	list := l.snapshot()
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

// PutAway removes what was unpacked for readers and not read since the call before.
func (l *Ledger) PutAway() error {
	var errs []error
	for _, s := range l.snapshot() {
		if s.isPacked() && !s.read.Swap(false) {
			errs = append(errs, s.putAway())
		}
	}
	return errors.Join(errs...)
}

// The following look at the head alone: nobody waits for a month that is just being
// unpacked for somebody else.

func (s *segment) isPacked() bool { return s.packed.Load() != nil }

// lacks tells whether a segment can have no job that ended in [from, to), where 0 is open.
func (s *segment) lacks(from, to job.Time) bool {
	if from != 0 && s.month < from.Std().UTC().Format(monthFormat) {
		return true // it has no records of later months than its own
	}
	head := s.packed.Load()
	return head != nil && (head.FirstEnd == 0 || to != 0 && head.FirstEnd >= to)
}

// mayHave tells whether a segment can have one of some jobs or arrays.
func (s *segment) mayHave(ids []job.ID) bool {
	head := s.packed.Load()
	return head == nil || slices.ContainsFunc(ids, func(id job.ID) bool { return id >= head.LowID && id <= head.HighID })
}

// view reads the segment's file. A packed one is unpacked first.
func (s *segment) view(f func(*bolt.Tx) error) error {
	s.gate.RLock()
	for s.db == nil {
		s.gate.RUnlock()
		if err := s.unpack(); err != nil {
			return fmt.Errorf("ledger: unpack month %s: %w", s.month, err)
		}
		s.gate.RLock()
	}
	defer s.gate.RUnlock()
	s.read.Store(true)
	return s.db.View(f)
}

func (s *segment) path() string         { return filepath.Join(s.dir, s.month+suffix) }
func (s *segment) packedPath() string   { return filepath.Join(s.dir, s.month+packedSuffix) }
func (s *segment) unpackedPath() string { return filepath.Join(s.dir, unpackedDir, s.month+suffix) }

// pack writes the packed file and then removes the other one. A crash leaves at least
// one of them whole.
func (s *segment) pack(ctx context.Context) error { return s.packFrom(ctx, s.state(), s.view) }

// packFrom packs what view gives to read, which takes the place of the segment's records.
func (s *segment) packFrom(ctx context.Context, meta segmentMeta, view func(func(*bolt.Tx) error) error) error {
	path := filepath.Join(s.dir, unfinishedPack)
	var head *packedHead
	err := view(func(tx *bolt.Tx) error {
		head = headOf(tx, &meta)
		return writePacked(ctx, path, head, tx)
	})
	if err == nil {
		err = os.Rename(path, s.packedPath())
	}
	if err == nil {
		err = durable.SyncDir(s.dir)
	}
	if err != nil {
		return errors.Join(err, removed(path))
	}
	s.gate.Lock()
	defer s.gate.Unlock()
	if s.db != nil {
		err = s.db.Close()
		s.db = nil
	}
	s.mu.Lock()
	s.meta = meta
	s.mu.Unlock()
	s.packed.Store(head)
	return errors.Join(err, removed(s.path()), removed(s.unpackedPath()))
}

func writePacked(ctx context.Context, path string, head *packedHead, tx *bolt.Tx) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	b := wire.Encode(nil, head)
	_, err = f.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...))
	z, zerr := zstd.NewWriter(f, zstd.WithEncoderConcurrency(1))
	if err = errors.Join(err, zerr); err == nil {
		_, err = tx.WriteTo(&leisurely{ctx, z})
		err = errors.Join(err, z.Close(), ctx.Err())
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// leisurely is a writer that rests three times as long as each piece took.
type leisurely struct {
	ctx context.Context
	to  io.Writer
}

// Write implements io.Writer. It fails when the context has ended.
func (l *leisurely) Write(b []byte) (int, error) {
	start := time.Now()
	n, err := l.to.Write(b)
	if err != nil {
		return n, err
	}
	return n, rest(l.ctx, start)
}

// rest waits three times as long as a piece of work took. It fails when the context has
// ended.
func rest(ctx context.Context, start time.Time) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(3 * time.Since(start)):
		return nil
	}
}

// openPacked reads the head of a packed segment.
func openPacked(dir, month string) (*segment, error) {
	s := &segment{dir: dir, month: month}
	f, head, err := s.openHead()
	if err != nil {
		return nil, fmt.Errorf("ledger %s: %w", s.packedPath(), err)
	}
	s.packed.Store(head)
	s.meta = head.Meta
	return s, f.Close()
}

// openHead opens the packed file and reads up to the end of its head.
func (s *segment) openHead() (*os.File, *packedHead, error) {
	f, err := os.Open(s.packedPath())
	if err != nil {
		return nil, nil, err
	}
	head := new(packedHead)
	var size [4]byte
	if _, err = io.ReadFull(f, size[:]); err == nil {
		var b bytes.Buffer
		if _, err = io.CopyN(&b, f, int64(binary.BigEndian.Uint32(size[:]))); err == nil {
			err = wire.Decode(b.Bytes(), head)
		}
	}
	if err == nil && head.Meta.Version != version {
		err = fmt.Errorf("it has version %d, this program reads %d", head.Meta.Version, version)
	}
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return f, head, nil
}

// unpack makes the segment's file again, beside the packed one.
func (s *segment) unpack() error {
	s.gate.Lock()
	defer s.gate.Unlock()
	if s.db != nil {
		return nil // another reader has done it
	}
	in, _, err := s.openHead()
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
		s.db, err = bolt.Open(s.unpackedPath(), 0o600, &bolt.Options{Timeout: lockWait, ReadOnly: true})
	}
	if err != nil {
		return errors.Join(err, removed(s.unpackedPath()))
	}
	return nil
}

// putAway removes the unpacked file.
func (s *segment) putAway() error {
	s.gate.Lock()
	defer s.gate.Unlock()
	if s.db == nil {
		return nil
	}
	err := s.db.Close()
	s.db = nil
	return errors.Join(err, removed(s.unpackedPath()))
}

// close closes the file if it is open.
func (s *segment) close() error {
	s.gate.Lock()
	defer s.gate.Unlock()
	if s.db == nil {
		return nil
	}
	return s.db.Close()
}

// removed removes a file that need not be there.
func removed(path string) error {
	if err := os.Remove(path); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// tidy removes what a crash has left, and lists the segments: their months, and which
// are packed. Of a month that is there both ways the packed file may go.
func tidy(dir string) (months []string, packed map[string]bool, err error) {
	err = errors.Join(removed(filepath.Join(dir, unfinished)), removed(filepath.Join(dir, unfinishedPack)), removed(filepath.Join(dir, unfinishedPurge)), os.RemoveAll(filepath.Join(dir, unpackedDir)))
	if err != nil {
		return nil, nil, err
	}
	entries, err := os.ReadDir(dir) // sorted by name, so by month, and plain files come first
	packed = map[string]bool{}
	for _, e := range entries {
		if month, ok := strings.CutSuffix(e.Name(), suffix); ok {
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
