package boltfile

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	bolt "go.etcd.io/bbolt"
)

// sampleKeys is the number of keys in the large bucket of a sample file, enough for a branch page.
const sampleKeys = 200

// writeSample creates a file with a large bucket, an inline bucket and an overflow page. It
// returns the path and the contents up to the last page in use.
func writeSample(t *testing.T) (string, []byte) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "sample.db")
	db, err := bolt.Open(path, 0o600, &bolt.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	err = db.Update(func(tx *bolt.Tx) error {
		large, largeErr := tx.CreateBucket([]byte("large"))
		inline, inlineErr := tx.CreateBucket([]byte("inline"))
		if err := errors.Join(largeErr, inlineErr); err != nil {
			return err
		}
		for i := range sampleKeys {
			if err := large.Put(fmt.Appendf(nil, "key%03d", i), fmt.Appendf(nil, "value%03d", i)); err != nil {
				return err
			}
		}
		return errors.Join(
			large.Put([]byte("overflow"), make([]byte, 2*os.Getpagesize())),
			inline.Put([]byte("small"), []byte("inline value")),
		)
	})
	var contents []byte
	if err == nil {
		err = db.View(func(tx *bolt.Tx) error {
			all, err := os.ReadFile(path)
			if err == nil {
				contents = all[:tx.Size()]
			}
			return err
		})
	}
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	return path, contents
}

// replaceAndOpen replaces the contents of the file at path and opens it until the test ends.
func replaceAndOpen(t *testing.T, path string, contents []byte) *os.File {
	t.Helper()
	// Truncating the file instead would make ext4 flush it to disk.
	if err := errors.Join(os.Remove(path), os.WriteFile(path, contents, 0o600)); err != nil {
		t.Fatal(err)
	}
	f, err := Open(path, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

func TestCheck(t *testing.T) {
	path, intact := writeSample(t)
	pageSize := os.Getpagesize()
	zeroed := func(from, to int) []byte {
		contents := bytes.Clone(intact)
		clear(contents[from:to])
		return contents
	}
	for _, tt := range []struct {
		name     string
		contents []byte
		want     error
	}{
		{"intact", intact, nil},
		{"empty", nil, ErrDamaged},
		{"truncated", intact[:len(intact)-pageSize], ErrDamaged},
		{"no meta page", zeroed(0, 2*pageSize), ErrDamaged},
		{"no data pages", zeroed(2*pageSize, len(intact)), ErrDamaged},
		{"keys out of order", bytes.ReplaceAll(intact, []byte("key007"), []byte("key900")), ErrDamaged},
	} {
		if err := Check(replaceAndOpen(t, path, tt.contents), nil); !errors.Is(err, tt.want) {
			t.Errorf("%s: Check = %v, want %v", tt.name, err, tt.want)
		}
	}
}

// Whatever Check accepts, bbolt can read without panicking.
func TestCheck_AcceptedFilesAreReadable(t *testing.T) {
	path, intact := writeSample(t)
	pageSize := os.Getpagesize()
	random := rand.New(rand.NewPCG(1, 1))
	accepted, rejected := 0, 0
	for range 300 {
		// The start of a page holds its header and the offsets of its elements.
		offset := random.IntN(len(intact)/pageSize)*pageSize + random.IntN(96)
		contents := bytes.Clone(intact)
		contents[offset] ^= 1 << random.IntN(8)
		if err := Check(replaceAndOpen(t, path, contents), nil); errors.Is(err, ErrDamaged) {
			rejected++
			continue
		}
		accepted++
		if err := Guard(func() error { return readAll(path) }); err != nil {
			t.Errorf("Check accepts a flipped bit at offset %d, but bbolt fails: %v", offset, err)
		}
	}
	if accepted == 0 || rejected == 0 {
		t.Errorf("%d files accepted and %d rejected, want some of each", accepted, rejected)
	}
}

// readAll reads every value in the top-level buckets of the file at path.
func readAll(path string) error {
	db, err := bolt.Open(path, 0o600, &bolt.Options{ReadOnly: true, PreLoadFreelist: true})
	if err != nil {
		return err
	}
	defer db.Close()
	return db.View(func(tx *bolt.Tx) error {
		return tx.ForEach(func(_ []byte, b *bolt.Bucket) error {
			if b == nil { // the flag that marks a bucket is lost, which callers detect
				return nil
			}
			var values []byte
			return b.ForEach(func(_, value []byte) error {
				values = append(values, value...)
				return nil
			})
		})
	})
}

func TestSalvage_FindsValuesWithoutMetaPages(t *testing.T) {
	path, contents := writeSample(t)
	clear(contents[:2*os.Getpagesize()])
	found := map[[2]string]bool{}
	err := Salvage(replaceAndOpen(t, path, contents), func(key, value []byte, offset int64) {
		found[[2]string{string(key), string(value)}] = true
		if !bytes.HasPrefix(contents[offset:], value) {
			t.Errorf("the value of %q is not at offset %d", key, offset)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{"small": "inline value"}
	for i := range sampleKeys {
		want[fmt.Sprintf("key%03d", i)] = fmt.Sprintf("value%03d", i)
	}
	for key, value := range want {
		if !found[[2]string{key, value}] {
			t.Errorf("%q = %q was not salvaged", key, value)
		}
	}
}

func TestOpen_FailsWhileLocked(t *testing.T) {
	path, _ := writeSample(t)
	db, err := bolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := Open(path, 0); !errors.Is(err, ErrLocked) {
		t.Errorf("Open = %v, want %v", err, ErrLocked)
	}
}

func TestGuard_ReportsPanicAsDamage(t *testing.T) {
	if err := Guard(func() error { panic("invalid page") }); !errors.Is(err, ErrDamaged) {
		t.Errorf("Guard = %v, want %v", err, ErrDamaged)
	}
}
