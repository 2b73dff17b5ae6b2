package boltfile

import (
	"bytes"
	"errors"
	"sort"
	"unsafe"

	bolt "go.etcd.io/bbolt"
)

// ErrOvertaken means that two commits replaced the meta page of a read transaction before it could
// be inspected. The caller should begin another transaction.
var ErrOvertaken = errors.New("the transaction was overtaken by later commits")

// Pages checks the child pointers, element counts and offsets that one transaction follows.
// Checksums of entries cannot do that: each of these may lead to a freed, older copy of a page,
// whose entries are all intact. They can also end the process: bbolt recurses forever on a page
// that points to itself, and the garbage collector aborts on an offset that leads out of an inline
// bucket, which bbolt may have copied to the heap.
//
// Pages reads bbolt's memory map, so it must be used within Guard, and not after the transaction
// has begun to commit.
type Pages struct {
	data     []byte // the memory map, up to the transaction's last page
	pageSize uint64
	free     []byte          // IDs of the free pages, 8 bytes each, ascending
	live     uint64          // the page that CheckEntry accepted last
	checked  map[uint64]bool // the pages that checkPage accepted
}

// Inspect returns the pages of a transaction that has just begun.
func Inspect(tx *bolt.Tx) (*Pages, error) {
	info := tx.DB().Info()
	p := &Pages{
		data:     unsafe.Slice((*byte)(unsafe.Add(nil, info.Data)), tx.Size()),
		pageSize: uint64(info.PageSize),
		checked:  map[uint64]bool{},
	}
	txid := uint64(tx.ID())
	if tx.Writable() {
		txid--
	}
	for id := range uint64(2) {
		// A copy, because a commit may rewrite the meta page meanwhile.
		m, ok := parseMeta(bytes.Clone(p.data[id*p.pageSize+pageHeaderSize:][:metaSize]))
		if !ok || m.txid != txid {
			continue
		}
		var err error
		if m.freelist != noFreelist {
			p.free, err = parseFreelist(m.freelist, p.data[m.freelist*p.pageSize:])
		}
		return p, err
	}
	return nil, ErrOvertaken
}

// checkLive returns an error unless a page is in use.
func (p *Pages) checkLive(id uint64) error {
	count := len(p.free) / 8
	i := sort.Search(count, func(i int) bool { return uint64At(p.free, 8*i) >= id })
	if id >= uint64(len(p.data))/p.pageSize || i < count && uint64At(p.free, 8*i) == id {
		return Damagef("a pointer leads to page %d, which is not in use", id)
	}
	return nil
}

// checkPage returns an error unless a page is in use and contains all its elements.
func (p *Pages) checkPage(id uint64) error {
	if p.checked[id] {
		return nil
	}
	if err := p.checkLive(id); err != nil {
		return err
	}
	page := p.data[id*p.pageSize:]
	size := (1 + uint32At(page, 12)) * p.pageSize
	if size > uint64(len(page)) || !containsElements(page[:size], 0) {
		return Damagef("page %d has invalid elements", id)
	}
	p.checked[id] = true
	return nil
}

// containsElements reports whether all elements of a page lie within it, and those of its inline
// buckets within their values.
func containsElements(page []byte, depth int) bool {
	count, ok := elementCount(page)
	if !ok || depth > maxDepth {
		return false
	}
	for i := range count {
		var e element
		if !e.parse(page, i) {
			return false
		}
		if !e.isBucket {
			continue
		}
		if root, inline, ok := parseBucket(e.value); !ok || root == 0 && !containsElements(inline, depth+1) {
			return false
		}
	}
	return true
}

// CheckPath verifies that the search for key in b ends, and stays within pages that are in use. A
// nil key stands for the end of the bucket. It must precede the search. An inline bucket is checked
// with the path to it in its parent.
func (p *Pages) CheckPath(b *bolt.Bucket, key []byte) error {
	id := uint64(b.Root())
	if id == 0 { // the bucket is stored within its parent
		return nil
	}
	for range maxDepth {
		if err := p.checkPage(id); err != nil {
			return err
		}
		page := p.data[id*p.pageSize:]
		if uint16At(page, 8) != branchPage {
			return nil
		}
		id = childFor(page, key)
	}
	return Damagef("the pointers of page %d form a cycle", id)
}

// childFor returns the child of a branch page that bbolt's search for key enters. It compares the
// same keys as bbolt does, so that both agree even if the keys are out of order.
func childFor(page, key []byte) uint64 {
	i := int(uint16At(page, 10))
	isExact := false
	if key != nil {
		i = sort.Search(i, func(i int) bool {
			at := pageHeaderSize + i*elementSize
			order := bytes.Compare(page[uint64(at)+uint32At(page, at):][:uint32At(page, at+4)], key)
			isExact = isExact || order == 0
			return order >= 0
		})
	}
	if !isExact && i > 0 {
		i--
	}
	return uint64At(page, pageHeaderSize+i*elementSize+8)
}

// CheckEntry verifies that a key, as a cursor returned it, is not from a freed page.
func (p *Pages) CheckEntry(key []byte) error {
	offset := uint64(uintptr(unsafe.Pointer(unsafe.SliceData(key))) - uintptr(unsafe.Pointer(unsafe.SliceData(p.data))))
	id := offset / p.pageSize
	if offset >= uint64(len(p.data)) || id == p.live { // the former was written by this transaction
		return nil
	}
	if err := p.checkLive(id); err != nil {
		return err
	}
	p.live = id
	return nil
}
