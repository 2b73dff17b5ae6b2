package journal

import (
	"path/filepath"
	"syscall"
	"testing"
)

func TestClose_ReleasesLockThatAChildHasInherited(t *testing.T) {
	name := filepath.Join(t.TempDir(), "journal")
	for range 2 {
		j, err := openLog(name, "0123456789abcdef")
		if err != nil {
			t.Fatal(err)
		}
		inherited, err := syscall.Dup(int(j.lock.Fd()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { syscall.Close(inherited) })
		j.close()
	}
}
