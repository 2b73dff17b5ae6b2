//go:build cgo

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"muster/gres/gpumon"
)

// mpsClient stands in for libcuda. It fails where the real one would connect to the control daemon of MPS.
const mpsClient = `#include <stdlib.h>
#include <unistd.h>
int cuInit(unsigned flags) {
	const char *dir = getenv("CUDA_MPS_PIPE_DIRECTORY");
	return !dir || access(dir, F_OK) == 0 ? 805 : 0;
}
`

func TestProbe_IsNoClientOfMPS(t *testing.T) {
	program := installStandIn(t)
	dir := filepath.Dir(program)
	if err := os.WriteFile(dir+"/cuda.c", []byte(mpsClient), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("cc", "-shared", "-fPIC", "-o", dir+"/libcuda.so.1", dir+"/cuda.c").CombinedOutput(); err != nil {
		t.Fatalf("cc: %v\n%s", err, out)
	}
	t.Setenv("CUDA_MPS_PIPE_DIRECTORY", dir)
	t.Setenv("PATH", dir) // keeps a real nvidia-modprobe from running
	if p, err := gpumon.RunProbe(t.Context(), program); err != nil || p.Err() != nil {
		t.Errorf("got %+v and error %v", p, err)
	}
}
