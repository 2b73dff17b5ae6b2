package selftest

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestCheckPMIx_SkipsOnlyWithoutLibrary(t *testing.T) {
	for ldd, wantSkip := range map[string]bool{
		"echo 'libpmix.so.2 => not found'":                                             true,
		"echo 'libpmix.so.2 => /lib/libpmix.so.2'; echo 'libhwloc.so.15 => not found'": false,
		"echo 'libpmix.so.2: file too short'; exit 1":                                  false,
	} {
		dir := t.TempDir()
		t.Setenv("PATH", dir)
		for name, script := range map[string]string{"ldd": ldd, "muster-pmix": "", "srun": "exit 1"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		_, err := checkPMIx()
		if _, isSkip := errors.AsType[skipError](err); err == nil || isSkip != wantSkip {
			t.Errorf("%s: got %v (skip: %v), want skip: %v", ldd, err, isSkip, wantSkip)
		}
	}
}
