package paged

import "iter"

// Diff yields, in ascending order, the keys whose items differ between two versions of a table. It
// skips the pages that they share.
func Diff[T any](t, old *Table[T]) iter.Seq[uint64] {
	a := *t
	b := *old
	return func(yield func(uint64) bool) {
		lo, hi := span(&a)
		if l, h := span(&b); l < h {
			if lo == hi {
				lo = l
				hi = h
			}
			lo = min(lo, l)
			hi = max(hi, h)
		}
		for k := lo; k < hi; k++ {
			x := dir(&a, k)
			y := dir(&b, k)
			if x != y && !diffDirs(x, y, k<<(pageBits+dirBits), yield) {
				return
			}
		}
	}
}

// span returns the half-open range of directory numbers in use.
func span[T any](t *Table[T]) (lo, hi uint64) { return t.base, t.base + uint64(len(t.dirs)) }

func dir[T any](t *Table[T], k uint64) *directory[T] {
	if k-t.base >= uint64(len(t.dirs)) {
		return nil
	}
	return t.dirs[k-t.base]
}

func diffDirs[T any](x, y *directory[T], first uint64, yield func(uint64) bool) bool {
	for at := range uint64(dirLen) {
		var p, q *page[T]
		if x != nil {
			p = x.pages[at]
		}
		if y != nil {
			q = y.pages[at]
		}
		if p != q && !diffPages(p, q, first+at<<pageBits, yield) {
			return false
		}
	}
	return true
}

func diffPages[T any](p, q *page[T], first uint64, yield func(uint64) bool) bool {
	for i := range uint64(pageLen) {
		var a, b *T
		if p != nil {
			a = p.items[i]
		}
		if q != nil {
			b = q.items[i]
		}
		if a != b && !yield(first+i) {
			return false
		}
	}
	return true
}
