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
	free     []byte            // IDs of the free pages, 8 bytes each, ascending
	live     uint64            // the page that CheckEntry accepted last
	checked  map[uint64][]byte // the pages that treePage accepted
}

// Inspect returns the pages of a transaction that has just begun.
func Inspect(tx *bolt.Tx) (*Pages, error) {
	info := tx.DB().Info()
	p := &Pages{
		data:     unsafe.Slice((*byte)(unsafe.Add(nil, info.Data)), tx.Size()),
		pageSize: uint64(info.PageSize),
		checked:  map[uint64][]byte{},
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
		if m.freelist == noFreelist {
			return p, nil
		}
		return p, p.loadFreelist(m.freelist)
	}
	return nil, ErrOvertaken
}

// page returns a page with its overflow pages. id must be within the file.
func (p *Pages) page(id uint64) ([]byte, error) {
	rest := p.data[id*p.pageSize:]
	size := (1 + uint32At(rest, 12)) * p.pageSize
	if uint64At(rest, 0) != id || size > uint64(len(rest)) {
		return nil, Damagef("page %d has an invalid header", id)
	}
	return rest[:size], nil
}

// checkOverflow returns an error if a page has more overflow pages than bbolt allocates for used
// bytes. A commit that rewrites the page would free them, although they belong to others.
func (p *Pages) checkOverflow(id uint64, page []byte, used uint64) error {
	if uint64(len(page)) > used+p.pageSize {
		return Damagef("page %d has too many overflow pages", id)
	}
	return nil
}

func (p *Pages) loadFreelist(id uint64) error {
	page, err := p.page(id)
	if err != nil {
		return err
	}
	if p.free, err = parseFreelist(id, page); err != nil {
		return err
	}
	// bbolt sizes the freelist before it takes the list's own pages from it, so there may be room for
	// their IDs, and for the 8-byte count of a long list.
	reserved := 8 + 8*uint64(len(page))/p.pageSize
	return p.checkOverflow(id, page, pageHeaderSize+uint64(len(p.free))+reserved)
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

// treePage returns a branch or leaf page, provided that it is in use and contains all its elements.
func (p *Pages) treePage(id uint64) ([]byte, error) {
	if page, ok := p.checked[id]; ok {
		return page, nil
	}
	if err := p.checkLive(id); err != nil {
		return nil, err
	}
	page, err := p.page(id)
	if err != nil {
		return nil, err
	}
	used, ok := usedBytes(page, 0)
	if !ok {
		return nil, Damagef("page %d has invalid elements", id)
	}
	if err := p.checkOverflow(id, page, used); err != nil {
		return nil, err
	}
	p.checked[id] = page
	return page, nil
}

// usedBytes returns the offset at which the contents of a page end. It reports whether all
// elements lie within the page, and those of inline buckets within their values.
func usedBytes(page []byte, depth int) (used uint64, ok bool) {
	count, ok := elementCount(page)
	if !ok || depth > maxDepth {
		return 0, false
	}
	used = pageHeaderSize
	for i := range count {
		var e element
		if !e.parse(page, i) || e.isBucket && !isValidBucket(e.value, depth+1) {
			return 0, false
		}
		used = max(used, e.offset+uint64(len(e.value)))
	}
	return used, true
}

func isValidBucket(value []byte, depth int) bool {
	root, inline, ok := parseBucket(value)
	if ok && root == 0 {
		_, ok = usedBytes(inline, depth)
	}
	return ok
}

// CheckPath verifies that the search for key in b ends, and stays within pages that are in use. A
// nil key stands for the end of the bucket. It must precede the search. An inline bucket has no
// pages of its own; CheckPath on its parent verifies it.
func (p *Pages) CheckPath(b *bolt.Bucket, key []byte) error {
	id := uint64(b.Root())
	if id == 0 { // the bucket is stored within its parent
		return nil
	}
	for range maxDepth {
		page, err := p.treePage(id)
		if err != nil || uint16At(page, 8) != branchPage {
			return err
		}
		i := childIndex(page, key)
		if b.Writable() {
			if err := p.checkBounds(page, i); err != nil {
				return err
			}
		}
		id = uint64At(page, pageHeaderSize+i*elementSize+8)
	}
	return Damagef("the pointers of page %d form a cycle", id)
}

// checkBounds verifies the two keys of a branch page that delimit child i. Each must be the first
// key of its child. Otherwise a write could go to the wrong leaf and leave the old entry in place.
func (p *Pages) checkBounds(branch []byte, i int) error {
	count, _ := elementCount(branch)
	for end := min(i+2, count); i < end; i++ {
		var bound, first element
		bound.parse(branch, i) // treePage has checked it
		child, err := p.treePage(bound.child)
		if err != nil {
			return err
		}
		if !first.parse(child, 0) || !bytes.Equal(first.key, bound.key) {
			return Damagef("page %d does not begin with the key that its parent gives", bound.child)
		}
	}
	return nil
}

// childIndex returns the element of a branch page that bbolt's search for key follows. It compares
// the same keys as bbolt does, so that both agree even if the keys are out of order.
func childIndex(page, key []byte) int {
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
	return i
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
