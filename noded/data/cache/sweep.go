package cache

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/dirtree"
	"muster/internal/english"
)

// measureBackoff limits the time spent on measuring a directory that is still changing: the next
// measurement waits for this multiple of the duration of the last.
const measureBackoff = 20

// A user can change an entry without using it. Each entry is therefore measured again after auditBackoff times
// the duration of its last measurement, but no sooner than after minAuditInterval.
const (
	auditBackoff     = 5000
	minAuditInterval = time.Minute
)

// maxUserEntries bounds the entries of each user. Empty entries never reach the size bound, but each
// costs memory in noded and time in every sweep.
const maxUserEntries = 10000

// Info describes an entry.
type Info struct {
	UID     uint32
	Kind    Kind
	Label   string // chosen by the user; printable and of bounded length
	Bytes   int64
	LastUse time.Time
	InUse   bool
}

// record is the sweeper's knowledge of a directory in a user's part of the cache. Kind is "" unless the
// directory is a complete entry.
type record struct {
	Info
	path       string
	inode      uint64
	stale      bool // Bytes may be out of date
	measuredAt time.Time
	took       time.Duration // of the last measurement
}

// needsMeasuring reports whether the directory should be measured at now.
func (r *record) needsMeasuring(now time.Time) bool {
	age := now.Sub(r.measuredAt)
	hasRested := age >= measureBackoff*r.took
	isWritable := r.Kind == "" || r.Kind == Container
	switch {
	case r.measuredAt.IsZero(), age >= max(minAuditInterval, auditBackoff*r.took):
		return true
	case isWritable:
		return r.stale && (!r.InUse || hasRested)
	}
	// The other kinds rarely change, and can be large, so running jobs are spared the cost.
	return r.stale && !r.InUse && hasRested
}

// sweeper measures and evicts entries. It is not safe for concurrent use.
type sweeper struct {
	log      *slog.Logger
	stats    *counters
	location location
	records  map[string]*record // by path, as of the last scan

	emptying sync.Mutex

	maxUserEntries int // tests lower it
}

// List returns the entries for which match returns true.
func (m *Manager) List(ctx context.Context, match func(Info) bool) ([]Info, error) {
	var entries []Info
	err := m.withSweeper(ctx, func(s *sweeper) error {
		err := s.scan(ctx)
		for _, r := range s.entries() {
			if match(r.Info) {
				entries = append(entries, r.Info)
			}
		}
		return err
	})
	return entries, err
}

// Prune removes the unused entries for which match returns true. It returns all matching entries; InUse
// is set in each entry that was kept. The disk space is freed in the background.
func (m *Manager) Prune(ctx context.Context, match func(Info) bool) ([]Info, error) {
	defer m.RequestSweep()
	var matched []Info
	err := m.withSweeper(ctx, func(s *sweeper) error {
		if err := s.scan(ctx); err != nil {
			return err
		}
		for _, r := range s.entries() {
			if !match(r.Info) {
				continue
			}
			evicted, err := s.evict(ctx, r)
			if err != nil {
				return err
			}
			r.InUse = !evicted
			matched = append(matched, r.Info)
		}
		return nil
	})
	return matched, err
}

// Reclaim evicts unused entries other than containers until it has freed some bytes, or none is left.
func (m *Manager) Reclaim(ctx context.Context, bytes int64) error {
	return m.withSweeper(ctx, func(s *sweeper) error {
		if err := s.scan(ctx); err != nil {
			return err
		}
		return cmp.Or(s.shrink(ctx, bytes), s.emptyTrash())
	})
}

// Evict removes an entry that List has returned, and frees its space, unless it has been used since.
func (m *Manager) Evict(ctx context.Context, entry Info) (evicted bool, err error) {
	matched, err := m.Prune(ctx, func(i Info) bool {
		return i.UID == entry.UID && i.Kind == entry.Kind && i.Label == entry.Label && i.LastUse.Equal(entry.LastUse)
	})
	if err != nil || len(matched) == 0 || matched[0].InUse {
		return false, err
	}
	m.stats.evictions.Add(1)
	return true, m.withSweeper(ctx, (*sweeper).emptyTrash)
}

// sweep removes garbage and enforces the size bound. It reports whether an entry is being filled. Only one
// goroutine may call it.
func (m *Manager) sweep(ctx context.Context) (filling bool, err error) {
	trash := ""
	var emptyTrash func(string) error
	err = m.withSweeper(ctx, func(s *sweeper) error {
		trash = filepath.Join(s.location.root, trashName)
		emptyTrash = s.empty
		err := s.scan(ctx)
		filling = s.isFilling()
		return err
	})
	if err != nil || trash == "" {
		return filling, err
	}
	// Emptying the trash may take minutes, so it must not block List and Prune. It precedes eviction
	// because it frees space.
	trashErr := emptyTrash(trash)
	err = m.withSweeper(ctx, func(s *sweeper) error { return s.shrink(ctx, 0) })
	return filling, cmp.Or(err, trashErr, emptyTrash(trash))
}

// shrink evicts entries until the cache fits its bounds and its file system, and has freed at least some bytes. The changes to a
// container cannot be fetched again, so it is evicted here only if its user has too many entries; see Manager.Evict.
func (s *sweeper) shrink(ctx context.Context, bytes int64) error {
	space, err := s.location.space()
	if err != nil {
		return err
	}
	var total, containers int64
	counts := map[uint32]int{} // by user
	for _, r := range s.records {
		total += r.Bytes
		counts[r.UID]++
		if r.Kind == Container {
			containers += r.Bytes
		}
	}
	target := min(space.maxBytes+containers, total-space.shortfall)
	if bytes > 0 {
		target = min(target, total-bytes)
	}
	for _, r := range s.entries() {
		if (total <= target || r.Kind == Container) && counts[r.UID] <= s.maxUserEntries {
			continue
		}
		evicted, err := s.evict(ctx, r)
		if err != nil {
			s.log.Warn("failed to evict cache entry", "path", r.path, "err", err)
		}
		if evicted {
			level := slog.LevelInfo
			if r.Kind == Container {
				level = slog.LevelWarn
			}
			s.log.Log(ctx, level, "evicted cache entry", "uid", r.UID, "kind", r.Kind, "label", r.Label, "bytes", r.Bytes)
			s.stats.evictions.Add(1)
			total -= r.Bytes
			counts[r.UID]--
		}
	}
	s.stats.bytes.Store(total)
	s.stats.maxBytes.Store(space.maxBytes)
	return nil
}

// entries returns the complete entries in the order of eviction.
func (s *sweeper) entries() []*record {
	entries := slices.Collect(maps.Values(s.records))
	entries = slices.DeleteFunc(entries, func(r *record) bool { return r.Kind == "" })
	rank := func(r *record) int {
		if r.Kind == Container { // its contents cannot be fetched again
			return 1
		}
		return 0
	}
	slices.SortFunc(entries, func(a, b *record) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), a.LastUse.Compare(b.LastUse))
	})
	return entries
}

// isFilling reports whether the last scan found a fill in progress.
func (s *sweeper) isFilling() bool {
	for path := range s.records {
		if strings.HasPrefix(filepath.Base(path), fillPrefix) {
			return true
		}
	}
	return false
}

// scan updates the records and moves garbage to the trash.
func (s *sweeper) scan(ctx context.Context) error {
	s.removeExpiredPins()
	users, err := os.ReadDir(s.location.root)
	if err != nil {
		return err
	}
	records := make(map[string]*record, len(s.records))
	for _, user := range users {
		uid, err := strconv.ParseUint(user.Name(), 10, 32)
		if err != nil {
			continue
		}
		userDir, err := s.location.openUserDir(uint32(uid))
		if err != nil {
			s.log.Debug("skipping cache directory", "uid", uid, "err", err)
			continue
		}
		count := 0
		dirtree.ForEachName(ctx, userDir, func(name string) {
			// A user who creates entries faster than they are evicted must not exhaust noded's memory.
			flooded := count >= 2*s.maxUserEntries
			if r := s.inspect(ctx, userDir, uint32(uid), name, flooded); r != nil {
				records[r.path] = r
				count++
			}
		})
		userDir.Close()
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	s.records = records
	return nil
}

func (l *location) openUserDir(uid uint32) (*os.File, error) {
	root, err := os.Open(l.root)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	return dirtree.OpenSubdir(root, strconv.FormatUint(uint64(uid), 10))
}

// inspect returns the record of a name in a user's directory, or nil if the name is garbage or has
// vanished. With discard, an unused entry is garbage too.
func (s *sweeper) inspect(ctx context.Context, userDir *os.File, uid uint32, name string, discard bool) *record {
	path := filepath.Join(s.location.root, userDir.Name(), name)
	dir, err := dirtree.OpenSubdir(userDir, name)
	if err == unix.ENOTDIR {
		unix.Unlinkat(int(userDir.Fd()), name, 0)
	}
	if err != nil {
		return nil
	}
	defer dir.Close()
	kind := kindOf(name)
	unused, err := s.claim(ctx, dir, path)
	if err != nil {
		return nil
	}
	isGarbage := unused && (kind == "" || discard)
	if isGarbage && s.moveToTrash(path) == nil {
		return nil
	}
	unix.Flock(int(dir.Fd()), unix.LOCK_UN) // measuring must not delay Store.Lookup
	if !unused {
		touch(dir) // a killed process cannot record the end of its use
	}
	stat, err := dirtree.StatAt(int(dir.Fd()), "")
	if err != nil {
		return nil
	}
	lastUse := time.Unix(stat.Mtime.Sec, int64(stat.Mtime.Nsec))
	if now := time.Now(); stat.Mtime.Sec > now.Unix() { // a forged time would postpone eviction forever
		touch(dir)
		lastUse = now
	}

	r := s.records[path]
	if r == nil || r.inode != stat.Ino {
		r = &record{Info: Info{UID: uid, Kind: kind}, path: path, inode: stat.Ino}
	}
	r.stale = r.stale || r.InUse || !lastUse.Equal(r.LastUse)
	r.Label = readLabel(dir)
	r.InUse = !unused
	r.LastUse = lastUse
	if start := time.Now(); r.needsMeasuring(start) {
		r.Bytes = dirtree.Measure(ctx, dir).Bytes
		r.stale = ctx.Err() != nil
		r.measuredAt = start
		r.took = time.Since(start)
	}
	return r
}

// kindOf returns the kind of the entry with the given directory name, or "" if it is not an entry.
func kindOf(name string) Kind {
	prefix, hash, _ := strings.Cut(name, "-")
	kind := Kind(prefix)
	if len(hash) != 2*hashBytes || !slices.Contains([]Kind{Image, Layer, Container, Dataset}, kind) {
		return ""
	}
	return kind
}

// readLabel returns the label of an entry, without characters that could control a terminal.
func readLabel(dir *os.File) string {
	var buf [maxLabelBytes]byte
	n, err := unix.Readlinkat(int(dir.Fd()), labelName, buf[:])
	if err != nil {
		return ""
	}
	return english.Printable(string(buf[:n]))
}

// claim reports whether the directory at path is neither locked nor pinned. If so, it stays unused until
// dir is closed or unlocked.
func (s *sweeper) claim(ctx context.Context, dir *os.File, path string) (unused bool, err error) {
	err = lockAt(dir, path, unix.LOCK_EX|unix.LOCK_NB)
	if err == unix.EWOULDBLOCK {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if kindOf(filepath.Base(path)) != Dataset {
		return true, nil
	}
	pinned := false
	dirtree.ForEachName(ctx, dir, func(name string) {
		pin, isPin := strings.CutPrefix(name, pinPrefix)
		if !isPin {
			return
		}
		if _, err := os.Readlink(filepath.Join(s.location.root, pinsName, pin)); err == nil {
			pinned = true
			return
		}
		unix.Unlinkat(int(dir.Fd()), name, 0)
	})
	return !pinned, ctx.Err()
}

func (s *sweeper) removeExpiredPins() {
	dir := filepath.Join(s.location.root, pinsName)
	pins, _ := os.ReadDir(dir) // missing until the first pin is added
	for _, pin := range pins {
		path := filepath.Join(dir, pin.Name())
		if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
			os.Remove(path)
		}
	}
}

// evict moves an entry to the trash, unless it is in use.
func (s *sweeper) evict(ctx context.Context, r *record) (evicted bool, err error) {
	if r.InUse {
		return false, nil
	}
	userDir, err := s.location.openUserDir(r.UID)
	if err != nil {
		return false, err
	}
	defer userDir.Close()
	dir, err := dirtree.OpenSubdir(userDir, filepath.Base(r.path))
	if err != nil {
		return false, err
	}
	defer dir.Close()
	unused, err := s.claim(ctx, dir, r.path)
	if !unused || err != nil {
		return false, err
	}
	if err := s.moveToTrash(r.path); err != nil {
		return false, err
	}
	delete(s.records, r.path)
	// A power loss must not bring back an entry whose files are partly removed.
	return true, userDir.Sync()
}

// moveToTrash takes a locked directory out of its user's reach.
func (s *sweeper) moveToTrash(path string) error {
	trash := filepath.Join(s.location.root, trashName)
	err := os.MkdirAll(trash, 0o700)
	if err == nil {
		err = unix.Rename(path, filepath.Join(trash, rand.Text()))
	}
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return dirtree.Remove(path) // the disk has no room even for a name
	}
	return err
}

func (s *sweeper) emptyTrash() error { return s.empty(filepath.Join(s.location.root, trashName)) }

// empty removes what is in the trash. Unlike the other methods, it is safe for concurrent use.
func (s *sweeper) empty(trash string) error {
	s.emptying.Lock()
	defer s.emptying.Unlock()
	items, _ := os.ReadDir(trash) // missing until it is first needed
	var errs []error
	for _, item := range items {
		path := filepath.Join(trash, item.Name())
		if item.IsDir() {
			errs = append(errs, dirtree.Remove(path))
		} else { // a user replaced the directory just before it was moved
			errs = append(errs, os.Remove(path))
		}
	}
	return errors.Join(errs...)
}
