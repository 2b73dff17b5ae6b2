package ledger

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"slices"

	bolt "go.etcd.io/bbolt"

	"muster/internal/boltfile"
)

// Every stored value ends with two CRC-32C sums: one of the bucket name, key and payload, and one
// of the next key in the bucket. The first detects a changed entry. The second links the entries,
// so that a reader also notices one that is missing or misplaced: a scan of an index is complete,
// and a key that is not found was never written.
const (
	sumSize     = 4
	trailerSize = 2 * sumSize
	// headKey sorts before all other keys. Its entry links to the first entry of the bucket.
	headKey = "\x00"
)

var crcTable = crc32.MakeTable(crc32.Castagnoli)

func checksum(b []byte) uint32 { return crc32.Checksum(b, crcTable) }

// entrySum returns the checksum of an entry. seed is the checksum of its bucket's name.
func entrySum(seed uint32, key, payload []byte) uint32 {
	return crc32.Update(crc32.Update(seed+uint32(len(key)), crcTable, key), crcTable, payload)
}

// verifyEntry returns the payload of a stored value, and whether its checksum matches.
func verifyEntry(seed uint32, key, value []byte) ([]byte, bool) {
	n := len(value) - trailerSize
	if n < 0 {
		return nil, false
	}
	return value[:n:n], entrySum(seed, key, value[:n]) == binary.BigEndian.Uint32(value[n:])
}

// transaction is a bbolt transaction whose reads are verified. After the first sign of damage,
// reads find nothing, writes do nothing, and the transaction fails with that error whatever its
// function returns.
type transaction struct {
	bolt    *bolt.Tx
	deletes int // number of entries deleted so far
	err     error
}

func (tx *transaction) fail(format string, args ...any) {
	if tx.err == nil {
		tx.err = boltfile.Damagef(format, args...)
	}
}

// table returns a bucket. All buckets are created with their file, so a missing one is damage.
func (tx *transaction) table(name string) *table {
	t := &table{tx: tx, name: name, seed: checksum([]byte(name)), bucket: tx.bolt.Bucket([]byte(name))}
	if t.bucket == nil {
		tx.fail("bucket %q is missing", name)
	}
	return t
}

// resetTables creates empty buckets, replacing any of the same names.
func (tx *transaction) resetTables(names ...string) {
	for _, name := range names {
		var err error
		if tx.bolt.Bucket([]byte(name)) != nil {
			err = tx.bolt.DeleteBucket([]byte(name))
		}
		if tx.err != nil {
			return
		}
		if err == nil {
			_, err = tx.bolt.CreateBucket([]byte(name))
		}
		if err != nil {
			tx.fail("create bucket %q: %v", name, err)
		}
		tx.table(name).store([]byte(headKey), nil, checksum(nil))
	}
}

// table is a bucket of checksummed entries. Keys and payloads are valid during the transaction.
type table struct {
	tx     *transaction
	name   string
	seed   uint32
	bucket *bolt.Bucket
}

// item is a verified entry. The zero item marks the end of a table.
type item struct {
	key, payload []byte
	link         uint32 // checksum of the next key
}

// verify checks an entry as bbolt returned it.
func (t *table) verify(key, value []byte) item {
	if key == nil {
		return item{}
	}
	payload, ok := verifyEntry(t.seed, key, value)
	if !ok {
		t.tx.fail("checksum mismatch in bucket %q at key %.32x", t.name, key)
		return item{}
	}
	return item{key: key, payload: payload, link: binary.BigEndian.Uint32(value[len(value)-sumSize:])}
}

// verifyLink checks that next is the entry that was written after previous.
func (t *table) verifyLink(previous, next item) {
	if previous.key == nil || previous.link != checksum(next.key) {
		t.tx.fail("an entry is missing from bucket %q after key %.32x", t.name, previous.key)
	}
}

// locate returns the last entry before key and the first one at or after it. It leaves c at the
// former. key must sort after headKey.
func (t *table) locate(key []byte) (c *bolt.Cursor, before, at item) {
	if t.tx.err != nil {
		return nil, item{}, item{}
	}
	c = t.bucket.Cursor()
	at = t.verify(c.Seek(key))
	if at.key == nil && t.tx.err == nil {
		before = t.verify(c.Last())
	}
	// Prev returns nil for each page that this transaction has emptied.
	for i := 0; before.key == nil && t.tx.err == nil && i <= t.tx.deletes; i++ {
		before = t.verify(c.Prev())
	}
	t.verifyLink(before, at)
	if bytes.Compare(before.key, key) >= 0 || at.key != nil && bytes.Compare(at.key, key) < 0 {
		t.tx.fail("the keys of bucket %q are out of order at %.32x", t.name, key)
	}
	if t.tx.err != nil {
		return nil, item{}, item{}
	}
	return c, before, at
}

// get returns the payload of a key, or nil if the key is absent.
func (t *table) get(key []byte) []byte {
	if t.tx.err != nil {
		return nil
	}
	if value := t.bucket.Get(key); value != nil {
		return t.verify(key, value).payload
	}
	if _, _, at := t.locate(key); bytes.Equal(at.key, key) { // verifies the absence
		return at.payload
	}
	return nil
}

// descender reads a table whose keys are consecutive numbers, in an order that is mostly descending.
type descender struct {
	*table
	cursor *bolt.Cursor
	at     uint64 // the cursor's key, or 0
}

func (t *table) descender() *descender { return &descender{table: t} }

// getNumber is like get. It steps to a key that is just below the last, which is several times faster than a search.
func (d *descender) getNumber(n uint64) []byte {
	const maxSteps = 8
	if d.tx.err != nil {
		return nil
	}
	var key, value []byte
	if n < d.at && d.at-n <= maxSteps {
		for range d.at - n {
			key, value = d.cursor.Prev()
		}
	} else {
		d.cursor = d.bucket.Cursor()
		key, value = d.cursor.Seek(uint64Key(n))
	}
	if len(key) != 8 || binary.BigEndian.Uint64(key) != n {
		d.at = 0
		return d.get(uint64Key(n))
	}
	d.at = n
	return d.verify(key, value).payload
}

// from returns an iterator over the keys and payloads at or after start, which may be nil. The
// table must not be modified during the iteration.
func (t *table) from(start []byte) func(yield func(key, payload []byte) bool) {
	if string(start) <= headKey {
		start = []byte(headKey + "\x00")
	}
	return func(yield func(key, payload []byte) bool) {
		c, current, _ := t.locate(start)
		for t.tx.err == nil {
			next := t.verify(c.Next())
			t.verifyLink(current, next)
			if next.key == nil || t.tx.err != nil || !yield(next.key, next.payload) {
				return
			}
			current = next
		}
	}
}

// before returns an iterator over the keys before end, in descending order. end must sort after
// headKey, and the transaction must not have deleted from the table.
func (t *table) before(end []byte) func(yield func(key []byte) bool) {
	return func(yield func(key []byte) bool) {
		c, current, _ := t.locate(end)
		for t.tx.err == nil && string(current.key) != headKey && yield(current.key) {
			previous := t.verify(c.Prev())
			t.verifyLink(previous, current)
			current = previous
		}
	}
}

// withPrefix returns an iterator over the entries whose key starts with prefix. It yields the rest
// of each key.
func (t *table) withPrefix(prefix []byte) func(yield func(rest, payload []byte) bool) {
	return func(yield func(rest, payload []byte) bool) {
		for key, payload := range t.from(prefix) {
			rest, ok := bytes.CutPrefix(key, prefix)
			if !ok || !yield(rest, payload) {
				return
			}
		}
	}
}

// first returns the lowest key, or nil if the table is empty.
func (t *table) first() []byte { return t.after([]byte(headKey)) }

// after returns the lowest key above the given one, or nil if there is none.
func (t *table) after(key []byte) []byte {
	_, _, at := t.locate(append(slices.Clip(key), 0))
	return at.key
}

// setFillPercent sets how full pages are left when they split.
func (t *table) setFillPercent(fill float64) {
	if t.bucket != nil {
		t.bucket.FillPercent = fill
	}
}

// put inserts or replaces an entry.
func (t *table) put(key, payload []byte) {
	_, before, at := t.locate(key)
	if bytes.Equal(at.key, key) {
		t.store(key, payload, at.link)
		return
	}
	t.store(before.key, before.payload, checksum(key))
	t.store(key, payload, before.link)
}

// delete removes an entry if it exists.
func (t *table) delete(key []byte) {
	_, before, at := t.locate(key)
	if !bytes.Equal(at.key, key) {
		return
	}
	t.store(before.key, before.payload, at.link)
	t.tx.deletes++
	if err := t.bucket.Delete(key); err != nil {
		t.tx.fail("delete from bucket %q: %v", t.name, err)
	}
}

// store writes an entry with its trailer. bbolt does no I/O here, so an error means damage.
func (t *table) store(key, payload []byte, link uint32) {
	if t.tx.err != nil {
		return
	}
	value := append(make([]byte, 0, len(payload)+trailerSize), payload...)
	value = binary.BigEndian.AppendUint32(value, entrySum(t.seed, key, payload))
	value = binary.BigEndian.AppendUint32(value, link)
	if err := t.bucket.Put(key, value); err != nil {
		t.tx.fail("write to bucket %q: %v", t.name, err)
	}
}
