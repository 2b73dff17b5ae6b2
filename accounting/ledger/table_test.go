package ledger

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	bolt "go.etcd.io/bbolt"

	"muster/internal/boltfile"
)

// rewrittenDatabase returns a database with one table, whose keys "a" and "b" had several payloads
// of the given size, and the last of those. Its freed pages hold the earlier ones at the same
// offsets, with valid checksums.
func rewrittenDatabase(t *testing.T, name string, size, rewrites int) (db *database, payload string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "sample.db")
	if err := createDatabase(path, []string{name}, func(*transaction) {}); err != nil {
		t.Fatal(err)
	}
	db, err := openDatabase(path, bolt.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.close() })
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
