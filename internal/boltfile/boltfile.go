// Package boltfile protects a process from damaged bbolt files.
//
// bbolt trusts its file: a damaged page makes it panic, fault on its memory map, recurse forever
// or allocate without bound, sometimes in a goroutine of its own. The functions here read the file
// with ordinary system calls and validate every offset, so they can run before bbolt sees it. Pages
// covers damage that happens later. Both check structure only; the contents of keys and values need
// checksums of their own.
package boltfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"runtime/debug"
	"syscall"
	"time"
)

// ErrDamaged is wrapped by errors about the contents of a file, as opposed to errors of the
// environment such as a full disk or a missing permission.
var ErrDamaged = errors.New("damaged")

// ErrLocked means that another process has the file open for writing.
var ErrLocked = errors.New("the file is locked by another process")

// Damagef returns an error that wraps ErrDamaged.
func Damagef(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrDamaged, fmt.Sprintf(format, args...))
}

// Guard calls f, which uses bbolt, and converts a panic or a memory fault into an error that wraps
// ErrDamaged.
func Guard(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if value := recover(); value != nil {
			err = Damagef("%v", value)
		}
	}()
	return f()
}

// Layout of a bbolt file, version 2. Numbers are in the byte order of the host.
const (
	pageHeaderSize   = 16 // ID (8 bytes), flags (2), element count (2), overflow pages (4)
	elementSize      = 16
	bucketHeaderSize = 16 // root page (8), sequence (8)
	metaSize         = 64
	metaMagic        = 0xED0CDAED

	branchPage   = 0x01
	leafPage     = 0x02
	freelistPage = 0x10
	bucketLeaf   = 0x01 // flag of a leaf element that holds a bucket

	noFreelist = 1<<64 - 1
	// maxDepth is far above the height of any real tree, including nested buckets.
	maxDepth = 64
)

func uint16At(b []byte, at int) uint16 { return binary.NativeEndian.Uint16(b[at:]) }
func uint32At(b []byte, at int) uint64 { return uint64(binary.NativeEndian.Uint32(b[at:])) }
func uint64At(b []byte, at int) uint64 { return binary.NativeEndian.Uint64(b[at:]) }

// meta is the root of one committed transaction.
type meta struct {
	pageSize, root, freelist, pages, txid uint64
}

// readMeta returns the meta page at an offset, and whether it is valid.
func readMeta(f *os.File, offset uint64) (meta, bool) {
	b := make([]byte, metaSize)
	if _, err := f.ReadAt(b, int64(offset)+pageHeaderSize); err != nil {
		return meta{}, false
	}
	return parseMeta(b)
}

// parseMeta decodes the body of a meta page, and reports whether it is valid.
func parseMeta(b []byte) (meta, bool) {
	sum := fnv.New64a()
	sum.Write(b[:metaSize-8])
	m := meta{pageSize: uint32At(b, 8), root: uint64At(b, 16), freelist: uint64At(b, 32), pages: uint64At(b, 40), txid: uint64At(b, 48)}
	return m, uint32At(b, 0) == metaMagic && sum.Sum64() == uint64At(b, metaSize-8)
}

// currentMeta returns the meta page that bbolt uses: the newer of the valid ones.
func currentMeta(f *os.File) (meta, error) {
	current, ok := readMeta(f, 0)
	offset := current.pageSize
	if !ok {
		offset = uint64(os.Getpagesize())
	}
	if second, valid := readMeta(f, offset); valid && (!ok || second.txid > current.txid) {
		current = second
		ok = true
	}
	info, err := f.Stat()
	switch {
	case err != nil:
		return current, err
	case info.Size() == 0:
		return current, Damagef("the file is empty")
	case !ok:
		return current, Damagef("both meta pages are invalid")
	case uint64(info.Size()) < current.pages*current.pageSize:
		return current, Damagef("truncated to %d of %d bytes", info.Size(), current.pages*current.pageSize)
	}
	return current, nil
}

// CheckHeader verifies that f has a valid meta page and is not truncated. It takes a few system
// calls and may run while the file is being written. It should precede each transaction, because
// bbolt reads the meta pages while it holds locks that a panic would not release.
func CheckHeader(f *os.File) error {
	_, err := currentMeta(f)
	return err
}

// Size returns the bytes of f that its pages cover, including free ones. bbolt adds new pages at that offset.
func Size(f *os.File) (int64, error) {
	m, err := currentMeta(f)
	return int64(m.pages * m.pageSize), err
}

// Open opens a file for reading once no other process has it open for writing, or fails with
// ErrLocked after timeout. It holds no lock when it returns.
func Open(path string, timeout time.Duration) (*os.File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	deadline := time.Now().Add(timeout)
	for syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) == syscall.EWOULDBLOCK {
		if time.Now().After(deadline) {
			return nil, errors.Join(ErrLocked, f.Close())
		}
		time.Sleep(50 * time.Millisecond)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_UN); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// checker walks the pages of a file.
type checker struct {
	file *os.File
	meta meta
	used []bool // by page ID
	pace func() error
}

// Check verifies the structure of f, which must not be written meanwhile: all pages are within the
// file and used at most once, all elements are within their page, and all keys are in order. It
// calls pace, if that is not nil, before each page, and returns its error.
func Check(f *os.File, pace func() error) error {
	m, err := currentMeta(f)
	if err != nil {
		return err
	}
	c := &checker{file: f, meta: m, used: make([]bool, m.pages), pace: pace}
	if err := c.checkTree(m.root, nil, nil, 0); err != nil {
		return err
	}
	if m.freelist == noFreelist {
		return nil
	}
	return c.checkFreelist()
}

// claim marks a page as used.
func (c *checker) claim(id uint64) error {
	if id < 2 || id >= c.meta.pages || c.used[id] {
		return Damagef("page %d is out of range or used twice", id)
	}
	c.used[id] = true
	return nil
}

// readPage claims and reads a page with its overflow pages.
func (c *checker) readPage(id uint64) ([]byte, error) {
	if c.pace != nil {
		if err := c.pace(); err != nil {
			return nil, err
		}
	}
	if err := c.claim(id); err != nil {
		return nil, err
	}
	page, err := readPage(c.file, id, c.meta.pageSize, c.meta.pages)
	for next := id + 1; err == nil && next < id+uint64(len(page))/c.meta.pageSize; next++ {
		err = c.claim(next)
	}
	return page, err
}

// readPage reads a page with its overflow pages from a file of the given number of pages.
func readPage(f *os.File, id, pageSize, pages uint64) ([]byte, error) {
	page := make([]byte, pageSize)
	if _, err := f.ReadAt(page, int64(id*pageSize)); err != nil {
		return nil, Damagef("page %d: %v", id, err)
	}
	overflow := uint32At(page, 12)
	if uint64At(page, 0) != id || id+overflow >= pages {
		return nil, Damagef("page %d has an invalid header", id)
	}
	page = append(page, make([]byte, overflow*pageSize)...)
	if _, err := f.ReadAt(page[pageSize:], int64((id+1)*pageSize)); err != nil {
		return nil, Damagef("page %d: %v", id, err)
	}
	return page, nil
}

// element is an entry of a branch or leaf page.
type element struct {
	key, value []byte
	offset     uint64 // of the value, within the page
	child      uint64 // page ID; branch pages only
	isBucket   bool
}

// elementCount returns the element count in a page's header. ok is false unless the page is a leaf
// or a non-empty branch, and has room for that many elements.
func elementCount(page []byte) (count int, ok bool) {
	flags := uint16At(page, 8)
	count = int(uint16At(page, 10))
	return count, (flags == leafPage || flags == branchPage && count > 0) && pageHeaderSize+count*elementSize <= len(page)
}

// parse sets e to element i of a page, and reports whether it lies within the page.
func (e *element) parse(page []byte, i int) bool {
	at := pageHeaderSize + i*elementSize
	var start, keySize, valueSize uint64
	if uint16At(page, 8) == branchPage {
		start, keySize = uint64(at)+uint32At(page, at), uint32At(page, at+4)
		e.child = uint64At(page, at+8)
	} else {
		start, keySize, valueSize = uint64(at)+uint32At(page, at+4), uint32At(page, at+8), uint32At(page, at+12)
		e.isBucket = uint32At(page, at)&bucketLeaf != 0
	}
	e.offset = start + keySize
	if keySize == 0 || e.offset+valueSize > uint64(len(page)) {
		return false
	}
	e.key = page[start:e.offset]
	e.value = page[e.offset : e.offset+valueSize]
	return true
}

// parseElements returns the elements of a branch or leaf page that lie within it, and whether
// those are all.
func parseElements(page []byte) (list []element, ok bool) {
	count, ok := elementCount(page)
	if !ok {
		return nil, false
	}
	for i := range count {
		var e element
		if e.parse(page, i) {
			list = append(list, e)
		}
	}
	return list, len(list) == count
}

// parseBucket decodes the value that describes a bucket. It returns the ID of the root page or, for
// a small bucket stored inline, 0 and the embedded leaf page. ok is false if the value is malformed.
func parseBucket(value []byte) (root uint64, inline []byte, ok bool) {
	if len(value) < bucketHeaderSize {
		return 0, nil, false
	}
	if root = uint64At(value, 0); root != 0 {
		return root, nil, true
	}
	inline = value[bucketHeaderSize:]
	return 0, inline, len(inline) >= pageHeaderSize && uint64At(inline, 0) == 0 && uint16At(inline, 8) == leafPage
}

// checkTree checks the subtree at a page. Its keys must be in [low, high); nil is unbounded.
func (c *checker) checkTree(id uint64, low, high []byte, depth int) error {
	page, err := c.readPage(id)
	if err != nil {
		return err
	}
	return c.checkNode(id, page, low, high, depth)
}

// checkNode checks a page, or an inline bucket that is stored in page id.
func (c *checker) checkNode(id uint64, page, low, high []byte, depth int) error {
	list, ok := parseElements(page)
	if !ok || depth > maxDepth {
		return Damagef("page %d has invalid elements", id)
	}
	for i, e := range list {
		next := high
		if i+1 < len(list) {
			next = list[i+1].key
		}
		if bytes.Compare(e.key, low) < 0 || next != nil && bytes.Compare(e.key, next) >= 0 {
			return Damagef("the keys of page %d are out of order", id)
		}
		var err error
		switch {
		case uint16At(page, 8) == branchPage:
			err = c.checkTree(e.child, e.key, next, depth+1)
		case e.isBucket:
			err = c.checkBucket(id, e.value, depth+1)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkBucket checks a bucket whose header is stored in page id.
func (c *checker) checkBucket(id uint64, value []byte, depth int) error {
	root, inline, ok := parseBucket(value)
	if !ok {
		return Damagef("page %d holds an invalid bucket", id)
	}
	if root != 0 {
		return c.checkTree(root, nil, nil, depth)
	}
	return c.checkNode(id, inline, nil, nil, depth)
}

// checkFreelist verifies that no free page is in use.
func (c *checker) checkFreelist() error {
	page, err := c.readPage(c.meta.freelist)
	if err != nil {
		return err
	}
	ids, err := parseFreelist(c.meta.freelist, page)
	if err != nil {
		return err
	}
	for i := range len(ids) / 8 {
		if err := c.claim(uint64At(ids, 8*i)); err != nil {
			return err
		}
	}
	return nil
}

// parseFreelist returns the page IDs that a freelist page lists, 8 bytes each.
func parseFreelist(id uint64, page []byte) ([]byte, error) {
	ids := page[pageHeaderSize:]
	count := uint64(uint16At(page, 10))
	if count == 0xFFFF { // the real count precedes the IDs
		count = uint64At(ids, 0)
		ids = ids[8:]
	}
	if uint16At(page, 8) != freelistPage || count > uint64(len(ids)/8) {
		return nil, Damagef("page %d is not a valid freelist", id)
	}
	return ids[:8*count], nil
}

// Salvage calls found for each key and value that it can locate in f without using the tree, and
// so also in a badly damaged file. offset is the position of the value in the file. The pairs come
// in no order and include deleted and damaged ones, so found must verify them.
func Salvage(f *os.File, found func(key, value []byte, offset int64)) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	pageSize := uint64(os.Getpagesize())
	pages := uint64(info.Size()) / pageSize
	for id := uint64(2); id < pages; id++ {
		if page, err := readPage(f, id, pageSize, pages); err == nil {
			salvageLeaf(page, id*pageSize, true, found)
		}
	}
	return nil
}

// salvageLeaf reports the pairs of a leaf at a file offset and, if isPage, of its inline buckets.
func salvageLeaf(page []byte, offset uint64, isPage bool, found func(key, value []byte, offset int64)) {
	list, _ := parseElements(page)
	for _, e := range list {
		if isPage && e.isBucket && len(e.value) >= bucketHeaderSize+pageHeaderSize {
			salvageLeaf(e.value[bucketHeaderSize:], offset+e.offset+bucketHeaderSize, false, found)
		}
		found(e.key, e.value, int64(offset+e.offset))
	}
}
