package ledger

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	bolt "go.etcd.io/bbolt"

	"muster/internal/boltfile"
)

// newDatabase returns a database with one empty table.
func newDatabase(t *testing.T, name string) *database {
	t.Helper()
	path := filepath.Join(t.TempDir(), "sample.db")
	if err := createDatabase(path, []string{name}, func(*transaction) {}); err != nil {
		t.Fatal(err)
	}
	db, err := openDatabase(path, bolt.Options{NoSync: true, NoGrowSync: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.close() })
	return db
}

// rewrittenDatabase returns a database with one table, whose keys "a" and "b" had several payloads
// of the given size, and the last of those. Its freed pages hold the earlier ones at the same
// offsets, with valid checksums.
func rewrittenDatabase(t *testing.T, name string, size, rewrites int) (db *database, payload string) {
	t.Helper()
	db = newDatabase(t, name)
	for i := range rewrites {
		payload = fmt.Sprintf("%-*d", size, i)
		err := db.update(func(tx *transaction) error {
			tx.table(name).put([]byte("a"), []byte(payload))
			tx.table(name).put([]byte("b"), []byte(payload))
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return db, payload
}

// A changed offset or element count may lead out of its page, to an older copy of an entry or of
// a whole table.
func TestTable_ChangedOffsetIsNeverServed(t *testing.T) {
	for _, tt := range []struct {
		name, table string
		size        int
	}{
		{"inline", "aligned8", 8},
		{"inline and copied", "odd", 8}, // bbolt copies a bucket that is not aligned
		{"own page", "large", os.Getpagesize() / 4},
	} {
		for _, rewrites := range []int{3, 4, 5} { // varies the order of live and freed pages
			t.Run(fmt.Sprint(tt.name, "/", rewrites), func(t *testing.T) {
				t.Parallel()
				db, want := rewrittenDatabase(t, tt.table, tt.size, rewrites)
				original, err := os.ReadFile(db.file.Name())
				if err != nil {
					t.Fatal(err)
				}
				detected := 0
				for _, at := range headerOffsets(original) {
					for bit := range 8 {
						setByte(t, db.file.Name(), at, original[at]^1<<bit)
						var got string
						err := db.view(func(tx *transaction) error {
							got = string(tx.table(tt.table).get([]byte("b")))
							return nil
						})
						if errors.Is(err, boltfile.ErrDamaged) {
							detected++
						} else if err != nil || got != want {
							t.Errorf("bit %d of byte %d: got %.1q (error: %v), want %.1q", bit, at, got, err, want)
						}
					}
					setByte(t, db.file.Name(), at, original[at])
				}
				if detected == 0 {
					t.Error("no change hit a page that the lookup reads")
				}
			})
		}
	}
}

// headerOffsets returns the positions at the start of each data page that was ever written. They
// cover its header, its elements and those of an inline table.
func headerOffsets(file []byte) (offsets []int) {
	for page := 2 * os.Getpagesize(); page < len(file) && file[page] != 0; page += os.Getpagesize() {
		for i := range 128 {
			offsets = append(offsets, page+i)
		}
	}
	return offsets
}

// A commit must not build on a damaged page: the result could be a valid tree with old entries.
func TestTable_WriteRefusesDamagedPages(t *testing.T) {
	const name, keys = "sample", 100
	pageSize := os.Getpagesize()
	key := func(i int) []byte { return fmt.Appendf(nil, "key%03d0", i) }
	intact := newDatabase(t, name)
	err := intact.update(func(tx *transaction) error {
		for i := range keys {
			tx.table(name).put(key(i), make([]byte, pageSize/20))
		}
		return nil
	})
	var root, meta int
	err = errors.Join(err, intact.view(func(tx *transaction) error {
		root, meta = int(tx.table(name).bucket.Root())*pageSize, tx.bolt.ID()%2*pageSize
		return nil
	}))
	file, readErr := os.ReadFile(intact.file.Name())
	if err := errors.Join(err, readErr); err != nil {
		t.Fatal(err)
	}
	number := func(at int) int { return int(binary.NativeEndian.Uint32(file[at:])) }
	element := root + 48 // the root's third element, which leads to leaf
	leaf, freelist := number(element+8)*pageSize, number(meta+48)*pageSize
	bound := element + number(element)
	firstKey := file[bound:][:number(element+4)]

	replace := func(tx *transaction) { tx.table(name).put(firstKey, nil) }
	for _, tt := range []struct {
		name  string
		at    int
		bits  byte
		write func(*transaction)
	}{
		{"raised branch key", bound + len(firstKey) - 1, 0x01, replace},
		{"lowered branch key", bound + len(firstKey) - 1, 0x10, replace},
		{"overflow count of a leaf", leaf + 12, 0x01, replace},
		{"overflow count of the freelist", freelist + 12, 0x01, replace},
		{"ID of the freelist", freelist, 0x40, replace},
		{"offset in another leaf, delete", leaf + 22, 0x01, func(tx *transaction) { tx.table(name).delete(key(keys - 1)) }},
		{"offset in a leaf, reset", leaf + 22, 0x01, func(tx *transaction) { tx.resetTables(name) }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "copy.db")
			if err := os.WriteFile(path, file, 0o600); err != nil {
				t.Fatal(err)
			}
			db, err := openDatabase(path, bolt.Options{NoSync: true})
			if err != nil {
				t.Fatal(err)
			}
			defer db.close()
			setByte(t, path, tt.at, file[tt.at]^tt.bits)
			if err := db.update(func(tx *transaction) error { tt.write(tx); return nil }); !errors.Is(err, boltfile.ErrDamaged) {
				t.Errorf("got %v, want %v", err, boltfile.ErrDamaged)
			}
		})
	}
}

// The checks of pages assume how bbolt lays them out. Long keys make the tree deep, and large
// payloads give leaves and the freelist overflow pages.
func TestTable_IntactFileIsNeverRefused(t *testing.T) {
	const name, keys = "sample", 600
	db := newDatabase(t, name)
	rng := rand.New(rand.NewPCG(1, 2))
	want := map[string][]byte{}
	for round := range 100 {
		err := db.update(func(tx *transaction) error {
			if round%40 == 0 {
				tx.resetTables(name)
				clear(want)
			}
			table, first, isDelete := tx.table(name), rng.IntN(keys), rng.IntN(3) == 0
			for i := range rng.IntN(keys / 4) {
				key := fmt.Sprintf("%0200d", (first+i)%keys)
				if got := table.get([]byte(key)); !bytes.Equal(got, want[key]) {
					return fmt.Errorf("key %d has the wrong payload", (first+i)%keys)
				}
				if isDelete {
					table.delete([]byte(key))
					delete(want, key)
				} else {
					want[key] = bytes.Repeat([]byte{byte(round)}, 1+rng.IntN(1<<rng.IntN(18)))
					table.put([]byte(key), want[key])
				}
			}
			return nil
		})
		if err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
	}
}
