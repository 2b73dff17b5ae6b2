package store

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
)

// A truncated log is rejected, with recovery instructions, before it is read.
func TestCheckLogFile_Truncated(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	db, err := bbolt.Open(path, 0o600, nil)
	if err == nil {
		err = db.Update(func(tx *bbolt.Tx) error {
			b, err := tx.CreateBucket([]byte("logs"))
			if err == nil {
				_, err = tx.CreateBucket([]byte(stableBucket))
			}
			for i := 0; i < 1000 && err == nil; i++ {
				err = b.Put([]byte(strconv.Itoa(i)), make([]byte, 1000))
			}
			return err
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if err := checkLogFile(path); err != nil {
		t.Errorf("intact log: %v", err)
	}
	for _, size := range []int64{500_000, 0} {
		if err := os.Truncate(path, size); err != nil {
			t.Fatal(err)
		}
		if err := checkLogFile(path); err == nil || !strings.Contains(err.Error(), "muster join") {
			t.Errorf("log truncated to %d bytes: %v", size, err)
		}
	}
	if err := os.WriteFile(filepath.Join(filepath.Dir(path), catchUpFile), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := checkLogFile(path); err != nil {
		t.Errorf("empty log from an interrupted first start: %v", err)
	}
}
