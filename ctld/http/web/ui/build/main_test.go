//go:build full

package main

import (
	"os"
	"os/exec"
	"testing"
)

func TestBundleIsReproducible(t *testing.T) {
	if _, err := os.Stat("../node_modules"); err != nil {
		t.Skip("needs the web UI's npm packages, which make ui and make test-full install")
	}
	dir := t.TempDir()
	if err := build("..", dir); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("diff", "--recursive", "--brief", dir, "../dist").CombinedOutput(); err != nil {
		t.Errorf("the committed bundle differs from a fresh build; run make ui\n%s", out)
	}
}
