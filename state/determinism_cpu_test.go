//go:build full

package state

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	processor "golang.org/x/sys/cpu"
)

// A build for newer processors must reach the same state, even though it may fuse floating-point
// multiplication and addition, which changes rounding. The test is slow because it recompiles the
// standard library.
func TestDeterminism_CPUFeatures(t *testing.T) {
	if runtime.GOARCH != "amd64" || !processor.X86.HasAVX2 || !processor.X86.HasFMA {
		t.Skip("needs an x86-64 processor with AVX2 and FMA")
	}
	program := filepath.Join(t.TempDir(), "newer.test")
	build := exec.Command("go", "test", "-c", "-o", program, ".")
	build.Env = append(os.Environ(), "GOAMD64=v3")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build for GOAMD64=v3: %v\n%s", err, out)
	}
	if got, want := replayInSubprocess(t, program), replayInSubprocess(t, os.Args[0]); got != want {
		t.Errorf("hashes with GOAMD64=v3:\n%s\nwant those of the default build:\n%s", got, want)
	}
}
