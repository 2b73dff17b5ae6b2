package journal

import (
	"os"
	"path/filepath"
	"testing"

	"muster/internal/diskspace"
	"muster/test/framework/smalldisk"
)

func TestLogFile_AppendsAndReopensOnFullDisk(t *testing.T) {
	for _, kind := range smalldisk.Kinds() {
		t.Run(kind, func(t *testing.T) {
			dir := t.TempDir()
			smalldisk.Mount(t, kind, dir, 16)
			for round := range 4 { // the last rounds pass minCompactSize
				j, err := openLog(filepath.Join(dir, "journal"), "0123456789abcdef")
				if err != nil {
					t.Fatal(err)
				}
				if len(j.live) != round {
					t.Errorf("got %d reports, want %d", len(j.live), round)
				}
				if err := os.WriteFile(filepath.Join(dir, "checkpoint"), make([]byte, 16<<20), 0o600); !diskspace.IsExhausted(err) {
					t.Fatalf("the disk is not full: %v", err)
				}
				if err := j.append([]entry{{j.next, make([]byte, 400<<10)}}); err != nil {
					t.Error(err)
				}
				j.close()
			}
		})
	}
}
