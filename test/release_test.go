package test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"

	"muster/test/framework/checkout"
)

// runPackaging runs a script of packaging/ in dir, with additional environment variables.
func runPackaging(t *testing.T, script, dir string, env ...string) (string, error) {
	t.Helper()
	cmd := exec.Command(filepath.Join(checkout.Root(t), "packaging", script))
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), env...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestLicenses_CoverEveryLinkedModule(t *testing.T) {
	t.Parallel()
	text, err := runPackaging(t, "licenses.sh", "..")
	if err != nil {
		t.Fatalf("licenses.sh: %v\n%s", err, text[max(0, len(text)-500):])
	}
	missing := map[string]bool{}
	require := func(heading string) {
		if !strings.Contains(text, "\n== "+heading) && !missing[heading] {
			missing[heading] = true
			t.Errorf("no license for %s", heading)
		}
	}
	require("Go go1.")
	require("preact ==")
	require("github.com/hashicorp/raft@")
	programs := load(t, packages.NeedName|packages.NeedImports|packages.NeedDeps|packages.NeedModule, "./cmd/...")
	packages.Visit(programs, nil, func(p *packages.Package) {
		if p.Module != nil && !p.Module.Main {
			require(p.Module.Path + "@" + p.Module.Version + " ")
		}
	})
}

func TestLicenses_RejectModuleWithoutLicense(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":             "module m\ngo 1.27\nrequire example.org/lib v1.0.0\nreplace example.org/lib => ./lib\n",
		"cmd/muster/main.go": "package main\nimport _ \"example.org/lib\"\n",
		"lib/go.mod":         "module example.org/lib\n",
		"lib/lib.go":         "package lib\n",
		"lib/NOTICE":         "not a license\n",
	} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := runPackaging(t, "licenses.sh", dir); err == nil || !strings.Contains(out, "example.org/lib@v1.0.0 has no license file") {
		t.Errorf("licenses.sh: %v\n%s", err, out)
	}
}

func TestRelease_SaysWhatToInstall(t *testing.T) {
	t.Parallel()
	empty := t.TempDir()
	out, err := runPackaging(t, "release.sh", empty, "PATH="+empty, "HOST_ARCH=amd64", "CC=", "CROSS_CC=")
	if err == nil {
		t.Error("release.sh succeeded without any tool")
	}
	for _, want := range []string{"gcc-aarch64-linux-gnu", "libpmix-dev", "micromamba"} {
		if !strings.Contains(out, want) {
			t.Errorf("the message does not name %s:\n%s", want, out)
		}
	}
}
