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

	"muster/internal/durable"
	"muster/job"
	"muster/state"
)

// blobs keeps scripts and environments, found by their hash, in a few large
// files (packs): to create a file for each costs half a millisecond on some file
// systems, to append to one costs a twentieth of it.
//
// What is written is not synced at once, since until the next snapshot the raft
// log has its content too; flush syncs it before a snapshot makes raft forget.
type blobs struct {
	dir string

	mu     sync.Mutex
	packs  map[uint64]*pack
	last   *pack // the one that is appended to; nil before the first put
	where  map[job.Hash]place
	recent map[job.Hash]bool   // written since the last sweep by this process
	free   map[job.Hash]uint64 // named by no job at the last sweep, and since this raft index
	cache  blobCache
	opened opened
}

// opened is the raft entry in a pack that was read last: its jobs start one after the other.
type opened struct {
	at    place
	entry *state.Entry
}

// hashOf names a blob: see job.Hash.
func hashOf(data []byte) (h job.Hash) {
	sum := sha256.Sum256(data)
	copy(h[:], sum[:])
	return h
}

func openBlobs(dir string) (*blobs, error) {
	b := &blobs{dir: dir, packs: map[uint64]*pack{}, where: map[job.Hash]place{},
		recent: map[job.Hash]bool{}, free: map[job.Hash]uint64{}}
	list, err := openPacks(dir)
	if err != nil {
		return nil, fmt.Errorf("scripts and environments in %s: %w", dir, err)
	}
	for _, p := range list {
		b.packs[p.number] = p
		b.last = p
		if err := p.scan(b.note); err != nil {
			return nil, errors.Join(fmt.Errorf("scripts and environments in %s: %w", dir, err), b.close())
		}
	}
	return b, nil
}

func (b *blobs) close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	var errs []error
	for _, p := range b.packs {
		errs = append(errs, p.file.Close())
	}
	clear(b.packs)
	return errors.Join(errs...)
}

// put writes blobs; it keeps nothing of them in memory. One that an earlier process wrote is
// read first: after a power cut it may hold anything.
func (b *blobs) put(list ...state.Blob) error { return b.putEntry(nil, list) }

// putEntry is put for the blobs of a raft entry, whose bytes are written in their place where that
// is less.
func (b *blobs) putEntry(entry []byte, list []state.Blob) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	var fresh []state.Blob
	for _, x := range list {
		if at, ok := b.where[x.Hash]; !ok || !b.recent[x.Hash] && !b.intact(at, x.Hash) {
			fresh = append(fresh, x)
		}
		b.recent[x.Hash] = true
	}
	if len(fresh) == 0 {
		return nil
	}
	if err := b.append(entry, fresh); err != nil {
		for _, x := range fresh {
			delete(b.recent, x.Hash)
		}
		return fmt.Errorf("write %d scripts and environments, the first %x: %w", len(fresh), fresh[0].Hash, err)
	}
	return nil
}

func (b *blobs) intact(at place, h job.Hash) bool {
	_, err := b.read(at, h)
	return err == nil
}

// errDamaged: what was written is not there.
var errDamaged = fmt.Errorf("it is damaged: %w", fs.ErrNotExist)

// read reads a blob from its place and checks it.
func (b *blobs) read(at place, h job.Hash) ([]byte, error) {
	var data []byte
	var err error
	if at.blobs == 0 {
		data, err = at.read()
	} else {
		data, err = b.readEntry(at, h)
	}
	if err == nil && hashOf(data) != h {
		err = errDamaged
	}
	return data, err
}

// readEntry finds a blob in the raft entry at a place.
func (b *blobs) readEntry(at place, h job.Hash) ([]byte, error) {
	from := b.opened
	if from.at != at {
		data, err := at.read()
		if err != nil {
			return nil, err
		}
		entry, err := new(entryDecoder).decode(data)
		if err != nil {
			return nil, errDamaged
		}
		from = (opened{at, entry})
		if at.size <= keptBuffer {
			b.opened = from
		}
	}
	for _, x := range from.entry.Blobs {
		if x.Hash == h {
			return bytes.Clone(x.Data), nil // without the rest of the entry
		}
	}
	return nil, errDamaged
}

// append writes blobs, which a raft entry has or none (nil), to the last pack, or to a new one if that
// is full.
func (b *blobs) append(entry []byte, list []state.Blob) error {
	if b.last == nil || b.last.size >= packBytes {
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
	}
	places, err := b.last.append(entry, list)
	if err != nil {
		return err
	}
	for i, x := range list {
		b.note(x.Hash, places[i])
	}
	return nil
}

// note remembers where a blob is.
func (b *blobs) note(h job.Hash, at place) {
	b.drop(h)
	b.where[h] = at
	at.pack.live += at.share()
}

// drop forgets where a blob is, if it is anywhere.
func (b *blobs) drop(h job.Hash) {
	if at, ok := b.where[h]; ok {
		at.pack.live -= at.share()
		delete(b.where, h)
	}
}

// get reads a blob and checks it. A missing or damaged one is fs.ErrNotExist.
func (b *blobs) get(h job.Hash) ([]byte, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if data := b.cache.get(h); data != nil {
		return data, nil
	}
	at, ok := b.where[h]
	if !ok {
		return nil, fmt.Errorf("script or environment %x: %w", h, fs.ErrNotExist)
	}
	data, err := b.read(at, h)
	if err != nil {
		return nil, fmt.Errorf("script or environment %x: %w", h, err)
	}
	b.cache.add(h, data)
	return data, nil
}

// has tells whether a blob is here.
func (b *blobs) has(h job.Hash) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, ok := b.where[h]
	return ok
}

// flush makes all that was written durable. Writers do not wait for it.
func (b *blobs) flush() error {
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
	return durable.SyncDir(b.dir)
}

// sweepStretch is how many blobs are looked at before others get their turn.
const sweepStretch = 256

// freeEntries is for how many raft entries no job may have named a blob before it is taken
// away. The leader leaves a blob out of an entry that its state knew when it made the
// entry; by then at most inFlight entries before that one, and a few of raft's own, were not
// applied. So an entry that counts on a blob comes soon after the last job that named it,
// in the log: on a replica that is cut off, or while nothing can be committed, that may be
// hours.
const freeEntries = 64

// sweep forgets blobs that no job names, by the count in refs as of the last raft index applied, and
// gives back the space of packs that hold little else. A blob must be found free by two sweeps with
// freeEntries between them. One sweep runs at a time.
func (b *blobs) sweep(applied func() uint64, refs func(job.Hash) int) (removed int, err error) {
	b.mu.Lock()
	recent := b.recent
	wasFree := b.free
	free := map[job.Hash]uint64{}
	b.recent = map[job.Hash]bool{}
	b.each(func(h job.Hash, _ place) {
		since, known := wasFree[h]
		now := applied()
		switch {
		case recent[h] || b.recent[h] || refs(h) > 0: // b.recent: written while this sweep runs
		case !known:
			free[h] = applied() // refs may be later than now
		case now < since+freeEntries:
			free[h] = since
		default:
			b.drop(h)
			b.cache.drop(h)
			removed++
		}
	})
	b.free = free
	var sparse []*pack
	for _, p := range b.packs {
		if p != b.last && p.live*2 < p.size {
			sparse = append(sparse, p)
		}
	}
	b.mu.Unlock()
	for _, p := range sparse {
		err = errors.Join(err, b.clear(p))
	}
	return removed, err
}

// each calls f for each blob, with the lock held, as it must be when each is
// called. After each stretch the lock is free for a moment, so blobs may come
// meanwhile: such a one may be passed over.
func (b *blobs) each(f func(h job.Hash, at place)) {
	n := 0
	for h, at := range b.where { // goes on well after a change: it is made with the lock held
		n++
		if n%sweepStretch == 0 {
			b.mu.Unlock()
			runtime.Gosched()
			b.mu.Lock()
			var still bool
			at, still = b.where[h]
			if !still {
				continue
			}
		}
		f(h, at)
	}
}

// clear moves what is left in a pack to the last one and removes it.
func (b *blobs) clear(p *pack) error {
	for _, h := range b.in(p) {
		if err := b.move(h, p); err != nil {
			return err
		}
	}
	if err := b.flush(); err != nil {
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

// in lists the blobs in a pack, those of an entry together.
func (b *blobs) in(p *pack) []job.Hash {
	type found struct {
		job.Hash
		offset int64
	}
	var list []found
	b.mu.Lock()
	b.each(func(h job.Hash, at place) {
		if at.pack == p {
			list = append(list, found{h, at.offset})
		}
	})
	b.mu.Unlock()
	slices.SortFunc(list, func(x, y found) int { return cmp.Compare(x.offset, y.offset) })
	hashes := make([]job.Hash, len(list))
	for i, f := range list {
		hashes[i] = f.Hash
	}
	return hashes
}

func (b *blobs) move(h job.Hash, from *pack) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	at, ok := b.where[h]
	if !ok || at.pack != from {
		return nil
	}
	data, err := b.read(at, h)
	if err != nil {
		b.drop(h) // it is fetched from another controller when it is asked for
	}
	if errors.Is(err, errDamaged) {
		return nil
	}
	if err != nil {
		return err
	}
	return b.append(nil, []state.Blob{{Hash: h, Data: data}})
}

// blobCache holds the last blobs used, up to cacheBytes. The oldest go first.
type blobCache struct {
	data  map[job.Hash][]byte
	order []job.Hash
	bytes int
}

const cacheBytes = 16 << 20

func (c *blobCache) get(h job.Hash) []byte { return c.data[h] }

func (c *blobCache) add(h job.Hash, data []byte) {
	if c.data == nil {
		c.data = map[job.Hash][]byte{}
	}
	if c.data[h] != nil || len(data) > cacheBytes/4 || len(data) == 0 {
		return
	}
	c.data[h] = data
	c.order = append(c.order, h)
	c.bytes += len(data)
	for c.bytes > cacheBytes {
		oldest := c.order[0]
		c.order = c.order[1:]
		c.bytes -= len(c.data[oldest])
		delete(c.data, oldest)
	}
}

// drop empties a blob's place; its turn in the order stays and is passed over.
func (c *blobCache) drop(h job.Hash) {
	c.bytes -= len(c.data[h])
	delete(c.data, h)
}
