// Package smalldisk mounts real file systems that are small enough for a test to fill.
package smalldisk

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// Kinds returns the types of file system that Mount supports.
func Kinds() []string { return []string{"tmpfs", "ext4"} }

// Mount mounts an empty file system on dir, which it creates, until the test ends. No blocks are reserved for root. It
// skips the test if this process cannot mount that kind.
func Mount(t testing.TB, kind, dir string, sizeMB int) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	script := `mount -t tmpfs -o size=$1,mode=755 tmpfs "$2"`
	if kind == "ext4" {
		script = `mkfs.ext4 -q -b 4096 -m 0 "$3" $1 && mount -o loop "$3" "$2"`
	}
	image := filepath.Join(t.TempDir(), "image")
	if out, err := exec.Command("sh", "-c", script, "sh", fmt.Sprint(sizeMB, "M"), dir, image).CombinedOutput(); err != nil {
		t.Skipf("needs root and a loop device to mount %s: %v: %s", kind, err, out)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
}
