package state

import "github.com/tidwall/btree"

// tree is a copy-on-write B-tree of T, or nil. Use it through btreeOf.
//
// It hides the concrete type because Go compiles all methods of an instantiated type again in every package that can
// reach the type, even through private fields and method signatures. That would cost seconds in each package that
// mentions a Snapshot.
type tree[T any] interface {
	Min() (T, bool) // makes trees of different items incompatible
}

// newTree returns an empty tree that does no locking. A degree of 0 selects the library's default.
func newTree[T any](less func(a, b T) bool, degree int) tree[T] {
	return btree.NewBTreeGOptions(less, btree.Options{NoLocks: true, Degree: degree})
}

// btreeOf returns the concrete tree. Calls through an interface would move their callbacks to the heap.
func btreeOf[T any](t tree[T]) *btree.BTreeG[T] { return t.(*btree.BTreeG[T]) }

// copyTree returns a copy that later changes to t do not affect. It takes constant time.
func copyTree[T any](t tree[T]) tree[T] { return btreeOf(t).Copy() }
