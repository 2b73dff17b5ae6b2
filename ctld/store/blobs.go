package store

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"runtime"
	"slices"
	"sync"
	"time"

	"muster/internal/atomicfile"
	"muster/internal/diskspace"
	"muster/job"
	"muster/state"
)

// blobStore holds batch scripts and environments, addressed by hash, in a few large files (packs).
// On some file systems creating a file per blob costs half a millisecond, and appending a
// twentieth of that.
//
// Writes are not synced immediately, because the Raft log holds the same data until the next
// snapshot. flush syncs them before a snapshot lets Raft truncate the log. For the same reason,
// blobs can wait in memory while the disk is full.
type blobStore struct {
	dir string
	// keepBytes bounds the unreferenced blobs that a sweep keeps.
	keepBytes int64

	mu           sync.Mutex
	packs        map[uint64]*pack
	last         *pack // the pack being appended to; nil before the first put
	index        map[job.Hash]location
	recent       map[job.Hash]bool    // written by this process since the last sweep
	unreferenced map[job.Hash]*orphan // as of the last sweep
	cache        blobCache
	lastEntry    decodedEntry

	unwritten      map[job.Hash][]byte // blobs for which the disk had no room
	unwrittenBytes int
}

// maxUnwrittenBytes bounds the blobs that wait for room. Only a follower gets that many, because a leader with a full
// disk refuses users' jobs.
const maxUnwrittenBytes = 256 << 20

// decodedEntry caches the Raft entry last read from a pack, because its jobs tend to start one
// after another.
type decodedEntry struct {
	loc   location
	entry *state.Entry
}

// hashBlob returns the content address of a blob; see job.Hash.
func hashBlob(data []byte) (h job.Hash) {
	sum := sha256.Sum256(data)
	copy(h[:], sum[:])
	return h
}

func openBlobs(dir string) (*blobStore, error) {
	b := &blobStore{dir: dir, keepBytes: keptBlobBytes, packs: map[uint64]*pack{}, index: map[job.Hash]location{},
		recent: map[job.Hash]bool{}, unreferenced: map[job.Hash]*orphan{}, unwritten: map[job.Hash][]byte{}}
	list, err := openPacks(dir)
	if err != nil {
		return nil, fmt.Errorf("open blob store %s: %w", dir, err)
	}
	for _, p := range list {
		b.packs[p.number] = p
		b.last = p
		if err := p.scan(b.setLocation); err != nil {
			return nil, errors.Join(fmt.Errorf("scan blob store %s: %w", dir, err), b.close())
		}
	}
	return b, nil
}

func (b *blobStore) close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	var errs []error
	for _, p := range b.packs {
		errs = append(errs, p.file.Close())
	}
	clear(b.packs)
	return errors.Join(errs...)
}

// put writes blobs without caching them. A copy written by an earlier process is verified first,
// because a power failure may have corrupted it.
func (b *blobStore) put(list ...state.Blob) error { return b.putEntry(nil, list) }

// putEntry is like put for the blobs of a Raft entry. It stores the encoded entry instead of the
// blobs if that is smaller.
func (b *blobStore) putEntry(entry []byte, list []state.Blob) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	var toWrite []state.Blob
	for _, x := range list {
		loc, stored := b.index[x.Hash]
		if !stored || !b.recent[x.Hash] && !b.isIntact(loc, x.Hash) {
			toWrite = append(toWrite, x)
		}
		b.recent[x.Hash] = true
	}
	if len(toWrite) == 0 {
		return nil
	}
	if err := b.append(entry, toWrite); err != nil {
		for _, x := range toWrite {
			delete(b.recent, x.Hash)
		}
		isInLog := entry != nil
		if isInLog && diskspace.IsExhausted(err) && b.unwrittenBytes < maxUnwrittenBytes {
			b.hold(toWrite)
			return nil
		}
		return fmt.Errorf("write %d blobs, starting with %x: %w", len(toWrite), toWrite[0].Hash, err)
	}
	return nil
}

// hold keeps blobs in memory until writeHeld succeeds.
func (b *blobStore) hold(list []state.Blob) {
	for _, x := range list {
		b.unwrittenBytes += len(x.Data) - len(b.unwritten[x.Hash])
		b.unwritten[x.Hash] = bytes.Clone(x.Data)
	}
}

// writeHeld writes the blobs for which the disk had no room.
func (b *blobStore) writeHeld() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for h, data := range b.unwritten {
		if err := b.append(nil, []state.Blob{{Hash: h, Data: data}}); err != nil {
			return fmt.Errorf("write blob %x: %w", h, err)
		}
		b.recent[h] = true
		b.unwrittenBytes -= len(data)
		delete(b.unwritten, h)
	}
	return nil
}

func (b *blobStore) isIntact(loc location, h job.Hash) bool {
	_, err := b.read(loc, h)
	return err == nil
}

// errDamaged means that a stored blob does not match its hash. It wraps fs.ErrNotExist, so callers
// treat a corrupt blob as missing.
var errDamaged = fmt.Errorf("stored data is corrupt: %w", fs.ErrNotExist)

// read reads a blob and verifies its hash.
func (b *blobStore) read(loc location, h job.Hash) ([]byte, error) {
	var data []byte
	var err error
	if loc.blobs == 0 {
		data, err = loc.read()
	} else {
		data, err = b.readEntry(loc, h)
	}
	if err == nil && hashBlob(data) != h {
		err = errDamaged
	}
	return data, err
}

// readEntry extracts a blob from a stored Raft entry.
func (b *blobStore) readEntry(loc location, h job.Hash) ([]byte, error) {
	cached := b.lastEntry
	if cached.loc != loc {
		data, err := loc.read()
		if err != nil {
			return nil, err
		}
		entry, err := new(entryDecoder).decode(data)
		if err != nil {
			return nil, errDamaged
		}
		cached = decodedEntry{loc, entry}
		if loc.size <= maxRetainedBuffer {
			b.lastEntry = cached
		}
	}
	for _, x := range cached.entry.Blobs {
		if x.Hash == h {
			return bytes.Clone(x.Data), nil // do not retain the whole entry
		}
	}
	return nil, errDamaged
}

// append writes blobs to the last pack, starting a new one if that is full. entry is the Raft
// entry that contains them, or nil.
func (b *blobStore) append(entry []byte, list []state.Blob) error {
	if b.last == nil || b.last.size >= packBytes {
		if err := b.startPack(); err != nil {
			return err
		}
	}
	locs, err := b.last.append(entry, list)
	if err != nil {
		return err
	}
	for i, x := range list {
		b.setLocation(x.Hash, locs[i])
	}
	return nil
}

func (b *blobStore) startPack() error {
	number := uint64(1)
	if b.last != nil {
		number = b.last.number + 1
	}
	p, err := createPack(b.dir, number)
	if err != nil {
		return err
	}
	b.packs[number] = p
	b.last = p
	return nil
}

// setLocation records where a blob is stored.
func (b *blobStore) setLocation(h job.Hash, loc location) {
	b.drop(h)
	b.index[h] = loc
	loc.pack.live += loc.liveBytes()
}

// drop removes a blob from the index, if present.
func (b *blobStore) drop(h job.Hash) {
	if loc, ok := b.index[h]; ok {
		loc.pack.live -= loc.liveBytes()
		delete(b.index, h)
	}
}

// get returns a verified blob. The error for a missing or corrupt blob wraps fs.ErrNotExist. If
// the blob is unreadable, the error also wraps an *fs.PathError that names its pack.
func (b *blobStore) get(h job.Hash) ([]byte, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if data, ok := b.unwritten[h]; ok {
		return data, nil
	}
	if data := b.cache.get(h); data != nil {
		return data, nil
	}
	loc, ok := b.index[h]
	if !ok {
		return nil, fmt.Errorf("script or environment %x: %w", h, fs.ErrNotExist)
	}
	data, err := b.read(loc, h)
	if err != nil {
		b.drop(h) // so that a copy from another controller is written again
		return nil, fmt.Errorf("script or environment %x: %w", h, &fs.PathError{Op: "read", Path: loc.pack.path, Err: err})
	}
	b.cache.add(h, data)
	return data, nil
}

// has reports whether a blob is in the index or waits for room.
func (b *blobStore) has(h job.Hash) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, ok := b.index[h]
	return ok || b.unwritten[h] != nil
}

// flush makes all earlier writes durable, and fails while blobs wait for room.
func (b *blobStore) flush() error { return errors.Join(b.writeHeld(), b.syncPacks()) }

// syncPacks syncs the modified packs, without blocking writers.
func (b *blobStore) syncPacks() error {
	b.mu.Lock()
	var dirty []*pack
	for _, p := range b.packs {
		if p.dirty {
			p.dirty = false
			dirty = append(dirty, p)
		}
	}
	b.mu.Unlock()
	for i, p := range dirty {
		if err := p.file.Sync(); err != nil {
			b.mu.Lock()
			defer b.mu.Unlock()
			for _, q := range dirty[i:] {
				q.dirty = true
			}
			return fmt.Errorf("sync %s: %w", p.path, err)
		}
	}
	if len(dirty) == 0 {
		return nil
	}
	return atomicfile.SyncDir(b.dir)
}

// scanBatch is the number of blobs that a scan visits before it releases the lock.
const scanBatch = 256

// gcGraceEntries is the number of Raft entries for which a blob must be unreferenced before it is
// deleted.
//
// The leader omits a blob from an entry if its state references the blob when it builds the entry.
// At that point at most maxInFlight earlier entries, plus a few of Raft's own, are unapplied. So
// an entry that relies on a blob comes shortly after the last reference in log order. In wall time
// that may be hours, on a partitioned replica or while nothing can be committed.
const gcGraceEntries = 64

// The most recently unreferenced blobs are kept, so that finished jobs can be shown and submitted again.
const (
	keptBlobBytes = 1 << 30
	// minKeptBlobBytes is the least that a blob counts. It bounds the memory of the index.
	minKeptBlobBytes = 8 << 10
	// MaxKeptBlobs is the most unreferenced blobs that a controller keeps.
	MaxKeptBlobs = keptBlobBytes / minKeptBlobBytes
)

// expiredLocked returns the unreferenced blobs that exceed keepBytes, which are the oldest. After a
// restart, their order in the packs stands in for their age. The caller must hold b.mu, which is released
// while they are sorted.
func (b *blobStore) expiredLocked() map[job.Hash]bool {
	type candidate struct {
		hash  job.Hash
		since uint64
		loc   location
	}
	var list []candidate
	for h, o := range b.unreferenced {
		if loc, ok := b.index[h]; ok {
			list = append(list, candidate{h, o.since, loc})
		}
	}
	b.mu.Unlock()
	defer b.mu.Lock()
	slices.SortFunc(list, func(x, y candidate) int {
		return cmp.Or(cmp.Compare(y.since, x.since), cmp.Compare(y.loc.pack.number, x.loc.pack.number), cmp.Compare(y.loc.offset, x.loc.offset))
	})
	expired := map[job.Hash]bool{}
	var total int64
	for _, c := range list {
		if total += max(c.loc.liveBytes(), minKeptBlobBytes); total > b.keepBytes {
			expired[c.hash] = true
		}
	}
	return expired
}

// orphan describes a blob that no job or service refers to. Only sweep and expireEnvironments use it.
type orphan struct {
	since     uint64    // Raft index
	seenAt    time.Time // when expireEnvironments first saw it
	isScript  bool
	isExpired bool
}

// expireEnvironments lets the next sweep erase the environments that have been unreferenced for the given time, counted
// from the first call that saw them. It must not run during a sweep.
func (b *blobStore) expireEnvironments(now time.Time, retention time.Duration) {
	for h, o := range b.unreferenced {
		o.seenAt = cmp.Or(o.seenAt, now)
		if !o.isScript && !o.isExpired && now.Sub(o.seenAt) >= retention {
			data, err := b.get(h)
			o.isScript = err == nil && bytes.HasPrefix(data, []byte("#!")) // admission requires that of a script
			o.isExpired = !o.isScript
		}
	}
}

// sweep deletes expired blobs and compacts packs that are mostly garbage or held an expired environment. refs
// returns a blob's reference count as of the Raft index that applied returns. A blob is deleted only if two
// sweeps at least gcGraceEntries apart find it unreferenced. Sweeps must not run concurrently.
func (b *blobStore) sweep(applied func() uint64, refs func(job.Hash) int) (removed int, err error) {
	b.mu.Lock()
	expired := b.expiredLocked()
	recent := b.recent
	wasFree := b.unreferenced
	free := map[job.Hash]*orphan{}
	b.recent = map[job.Hash]bool{}
	b.forEachLocked(func(h job.Hash, loc location) {
		o, known := wasFree[h]
		now := applied()
		switch {
		case recent[h] || b.recent[h] || refs(h) > 0: // b.recent: written during this sweep
		case !known:
			free[h] = &orphan{since: applied()} // refs may have seen a later index than now
		case now < o.since+gcGraceEntries || !expired[h] && !o.isExpired:
			free[h] = o
		default:
			b.drop(h)
			b.cache.drop(h)
			loc.pack.hasSecrets = loc.pack.hasSecrets || o.isExpired
			removed++
		}
	})
	b.unreferenced = free
	if b.last != nil && b.last.hasSecrets {
		err = b.startPack()
	}
	var sparse []*pack
	for _, p := range b.packs {
		if p != b.last && (p.live*2 < p.size || p.hasSecrets) {
			sparse = append(sparse, p)
		}
	}
	b.mu.Unlock()
	for _, p := range sparse {
		err = errors.Join(err, b.compactPack(p))
	}
	return removed, err
}

// forEachLocked calls f for each blob. The caller must hold b.mu. The lock is released briefly
// after every scanBatch blobs, and blobs added then may be skipped.
func (b *blobStore) forEachLocked(f func(h job.Hash, loc location)) {
	n := 0
	for h, loc := range b.index { // safe: the map is modified only under the lock
		n++
		if n%scanBatch == 0 {
			b.mu.Unlock()
			runtime.Gosched()
			b.mu.Lock()
			var still bool
			loc, still = b.index[h]
			if !still {
				continue
			}
		}
		f(h, loc)
	}
}

// compactPack moves the live blobs of p to the last pack and removes p.
func (b *blobStore) compactPack(p *pack) error {
	for _, h := range b.hashesIn(p) {
		if err := b.move(h, p); err != nil {
			return err
		}
	}
	if err := b.syncPacks(); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if p.live > 0 {
		return nil
	}
	delete(b.packs, p.number)
	return p.remove()
}

// hashesIn returns the blobs in a pack by offset, so that those of one entry are adjacent.
func (b *blobStore) hashesIn(p *pack) []job.Hash {
	type found struct {
		hash   job.Hash
		offset int64
	}
	var list []found
	b.mu.Lock()
	b.forEachLocked(func(h job.Hash, loc location) {
		if loc.pack == p {
			list = append(list, found{h, loc.offset})
		}
	})
	b.mu.Unlock()
	slices.SortFunc(list, func(x, y found) int { return cmp.Compare(x.offset, y.offset) })
	hashes := make([]job.Hash, len(list))
	for i, f := range list {
		hashes[i] = f.hash
	}
	return hashes
}

func (b *blobStore) move(h job.Hash, from *pack) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	loc, ok := b.index[h]
	if !ok || loc.pack != from {
		return nil
	}
	data, err := b.read(loc, h)
	if err != nil {
		b.drop(h) // it will be fetched from a peer on demand
	}
	if errors.Is(err, errDamaged) {
		return nil
	}
	if err != nil {
		return err
	}
	return b.append(nil, []state.Blob{{Hash: h, Data: data}})
}

// blobCache holds recently read blobs, up to cacheBytes, and evicts the oldest first.
type blobCache struct {
	data  map[job.Hash][]byte
	order []job.Hash
	bytes int // of the blobs, plus cacheEntryBytes for each element of order
}

const (
	cacheBytes = 2 << 20
	// maxCachedBlob is the largest blob that is cached. One above cacheBytes is the only entry.
	maxCachedBlob = 4 << 20
	// cacheEntryBytes is the approximate overhead of an entry. Counting it bounds the number of
	// tiny blobs, and of stale entries in blobCache.order.
	cacheEntryBytes = 100
)

func (c *blobCache) get(h job.Hash) []byte { return c.data[h] }

func (c *blobCache) add(h job.Hash, data []byte) {
	if c.data == nil {
		c.data = map[job.Hash][]byte{}
	}
	if c.data[h] != nil || len(data) > maxCachedBlob || len(data) == 0 {
		return
	}
	c.data[h] = data
	c.order = append(c.order, h)
	c.bytes += len(data) + cacheEntryBytes
	for c.bytes > cacheBytes && len(c.order) > 1 {
		c.drop(c.order[0])
		c.order = c.order[1:]
		c.bytes -= cacheEntryBytes
	}
}

// drop removes a blob. Its stale entry in order remains until it is evicted.
func (c *blobCache) drop(h job.Hash) {
	c.bytes -= len(c.data[h])
	delete(c.data, h)
}
