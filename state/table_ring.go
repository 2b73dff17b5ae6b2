package state

import (
	"muster/internal/paged"
	"muster/internal/wire"
)

// ringItem is a pointer to an item of a ring.
type ringItem[T any] interface {
	*T
	wire.Message
	Size() int
}

// ring is a copy-on-write queue of items that are numbered from 1. It stays within a size limit by
// dropping its oldest items.
//
// A ring is stored in snapshot files but is not part of the state hash: its items are computed from
// hashed records, and no command depends on them.
//
// Its larger operations are functions, for the same reason as those of package paged.
type ring[T any, P ringItem[T]] struct {
	items paged.Table[T]
	last  uint64 // number of the newest item; 0 if there is none
	bytes int    // total size of the items
}

// first returns the number of the oldest item. It exceeds 1 once items have been dropped.
func (r *ring[T, P]) first() uint64 { return r.last + 1 - uint64(r.items.Len()) }

// ringAppend adds an item, and drops older ones until the ring takes at most maxBytes.
func ringAppend[T any, P ringItem[T]](r *ring[T, P], epoch paged.Epoch, item P, maxBytes int) {
	ringPut(r, epoch, r.last+1, item)
	for r.bytes > maxBytes && r.items.Len() > 1 {
		first := r.first()
		r.bytes -= P(r.items.Get(first)).Size()
		paged.Set(&r.items, epoch, first, nil)
	}
}

func ringPut[T any, P ringItem[T]](r *ring[T, P], epoch paged.Epoch, n uint64, item P) {
	paged.Set(&r.items, epoch, n, item)
	r.last = n
	r.bytes += item.Size()
}

// ringWrite writes the items to a snapshot file as records of table.
func ringWrite[T any, P ringItem[T]](r *ring[T, P], w *snapshotWriter, table byte) {
	for n, item := range paged.All(&r.items) {
		w.putNumbered(table, n, P(item))
	}
}
