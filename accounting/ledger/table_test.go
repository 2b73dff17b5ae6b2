package ledger

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"

	bolt "go.etcd.io/bbolt"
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
