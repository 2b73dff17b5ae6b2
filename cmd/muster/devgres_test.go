package main

import (
	"os"
	"path/filepath"
	"testing"
)

func TestGresForTopology_KeepsOtherAccelerators(t *testing.T) {
	file := filepath.Join(t.TempDir(), "links")
	if err := os.WriteFile(file, []byte("\tGPU0\tGPU1\nGPU0\tX\tSYS\nGPU1\tSYS\tX\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := gresForTopology(file, []string{"npu:2"}, false); err != nil || len(got) != 1 {
		t.Errorf("%q, %v", got, err)
	}
}
