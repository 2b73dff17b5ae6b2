// Package paged implements a copy-on-write table indexed by dense integers, such as job IDs.
//
// Copying a Table value takes a snapshot, and later writes copy only the pages that they touch.
// Besides its pages, a table uses 8 bytes per 16,384 keys between its lowest and highest key.
//
// Most operations are functions instead of methods, because Go compiles all methods of an instantiated type
// again in every package that can reach the type, even through a private field.
package paged

import "iter"

// The table has three levels: a slice of directories, directories of pages, and pages of pointers.
// The first write after a snapshot copies the slice, one directory (2 KiB) and one page (512 B).
const (
	pageBits = 6
	dirBits  = 8
	pageLen  = 1 << pageBits
	dirLen   = 1 << dirBits
)

// Epoch identifies the pages that the writer may modify in place: those created in its current
// epoch. The writer must increase the epoch after each snapshot.
type Epoch uint64

// Table is one version of a table. The zero value is empty. A copy is an immutable snapshot that
// can be read without locking, provided that the single writer uses a higher Epoch from then on.
type Table[T any] struct {
	dirs  []*directory[T]
	base  uint64 // number of the first directory in dirs
	owner Epoch  // epoch in which dirs was allocated
	len   int
}

type directory[T any] struct {
	owner Epoch
	used  int // number of non-nil pages
	pages [dirLen]*page[T]
}

type page[T any] struct {
	owner Epoch
	used  int
	items [pageLen]*T
}

// Len returns the number of items.
func (t *Table[T]) Len() int { return t.len }

// Get returns the item with key n, or nil.
func (t *Table[T]) Get(n uint64) *T {
	d := n>>(pageBits+dirBits) - t.base
	if d >= uint64(len(t.dirs)) || t.dirs[d] == nil {
		return nil
	}
	p := t.dirs[d].pages[n>>pageBits&(dirLen-1)]
	if p == nil {
		return nil
	}
	return p.items[n&(pageLen-1)]
}

// Set stores item under key n, or deletes the key if item is nil.
func Set[T any](t *Table[T], e Epoch, n uint64, item *T) {
	if item == nil && t.Get(n) == nil {
		return
	}
	d := writableDir(t, e, n>>(pageBits+dirBits))
	at := n >> pageBits & (dirLen - 1)
	p := writablePage(d, e, at)
	old := p.items[n&(pageLen-1)]
	p.items[n&(pageLen-1)] = item
	switch {
	case old == nil:
		p.used++
		t.len++
	case item == nil:
		p.used--
		t.len--
	}
	if p.used == 0 {
		d.pages[at] = nil
		d.used--
		dropEmpty(t, d, n>>(pageBits+dirBits))
	}
}

// writableDir returns directory k, creating or copying it if necessary.
func writableDir[T any](t *Table[T], e Epoch, k uint64) *directory[T] {
	if len(t.dirs) == 0 {
		t.dirs = make([]*directory[T], 1)
		t.base = k
		t.owner = e
	}
	if t.owner != e {
		t.dirs = append([]*directory[T](nil), t.dirs...)
		t.owner = e
	}
	if k < t.base {
		t.dirs = append(make([]*directory[T], t.base-k), t.dirs...)
		t.base = k
	}
	for uint64(len(t.dirs)) <= k-t.base {
		t.dirs = append(t.dirs, nil)
	}
	d := t.dirs[k-t.base]
	switch {
	case d == nil:
		d = &directory[T]{owner: e}
	case d.owner != e:
		c := *d
		c.owner = e
		d = &c
	}
	t.dirs[k-t.base] = d
	return d
}

func writablePage[T any](d *directory[T], e Epoch, at uint64) *page[T] {
	p := d.pages[at]
	switch {
	case p == nil:
		p = &page[T]{owner: e}
		d.used++
	case p.owner != e:
		c := *p
		c.owner = e
		p = &c
	}
	d.pages[at] = p
	return p
}

// dropEmpty removes d if it is empty and trims nil directories from both ends, so that a table
// with ever-increasing keys does not grow.
func dropEmpty[T any](t *Table[T], d *directory[T], k uint64) {
	if d.used > 0 {
		return
	}
	t.dirs[k-t.base] = nil
	for len(t.dirs) > 0 && t.dirs[0] == nil {
		t.dirs = t.dirs[1:]
		t.base++
	}
	for len(t.dirs) > 0 && t.dirs[len(t.dirs)-1] == nil {
		t.dirs = t.dirs[:len(t.dirs)-1]
	}
}

// From yields the keys and items in ascending order, starting at key n.
func From[T any](t *Table[T], n uint64) iter.Seq2[uint64, *T] {
	v := *t
	return func(yield func(uint64, *T) bool) {
		for k, d := range v.dirs {
			first := (uint64(k) + v.base) << (pageBits + dirBits)
			if d == nil || first+pageLen*dirLen <= n {
				continue
			}
			if !yieldFrom(d, first, n, yield) {
				return
			}
		}
	}
}

func yieldFrom[T any](d *directory[T], first, n uint64, yield func(uint64, *T) bool) bool {
	for at, p := range d.pages {
		start := first + uint64(at)<<pageBits
		if p == nil || start+pageLen <= n {
			continue
		}
		for i, item := range p.items {
			if item != nil && start+uint64(i) >= n && !yield(start+uint64(i), item) {
				return false
			}
		}
	}
	return true
}

// All yields all keys and items in ascending order.
func All[T any](t *Table[T]) iter.Seq2[uint64, *T] { return From(t, 0) }

// First returns the lowest key, or false if the table is empty.
func First[T any](t *Table[T]) (uint64, bool) {
	for n := range All(t) {
		return n, true
	}
	return 0, false
}
