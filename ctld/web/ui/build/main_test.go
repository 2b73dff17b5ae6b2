package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestBundleIsCurrent(t *testing.T) {
	want, err := hashSources(os.DirFS(".."))
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile("../dist/" + hashFile)
	if err != nil {
		t.Fatal(err)
	}
	if strings.TrimSpace(string(got)) != want {
		t.Error("the sources of the web UI have changed since the bundle was built; run make ui")
	}
}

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
