package faultfs

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// TestMount_ChildDoesNotInheritFUSE checks that child processes do not inherit the /dev/fuse
// descriptor.
func TestMount_ChildDoesNotInheritFUSE(t *testing.T) {
	if _, err := os.Stat("/dev/fuse"); err != nil || os.Getuid() != 0 {
		t.Skip("requires /dev/fuse and root")
	}
	d, err := Mount(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	out, err := exec.Command("ls", "-l", "/proc/self/fd").Output()
	if err != nil || strings.Contains(string(out), "/dev/fuse") {
		t.Errorf("want no /dev/fuse among the child's descriptors (error: %v):\n%s", err, out)
	}
}
