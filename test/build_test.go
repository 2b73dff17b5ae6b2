package test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestBuild_SkipsOptionalPrograms(t *testing.T) {
	t.Parallel()
	for _, tool := range []string{"make", "cc", "pkg-config"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip("needs " + tool)
		}
	}
	// The programs true and false stand in for the Go compiler.
	for _, tc := range []struct{ name, cc, compiler, pmix, program, want string }{
		{"no C compiler", "missing-cc", "true", "", "muster-nvml", "missing-cc was not found"},
		{"no C headers", "cc -nostdinc", "true", "", "muster-nvml", "libc6-dev.*pthread.h"},
		{"compile error", "cc", "false", "", "muster-nvml", "failed to compile"},
		{"no PMIx", "cc", "true", "", "muster-pmix", "libpmix-dev"},
		{"old PMIx", "cc", "true", "Version: 3.2.3", "muster-pmix", "4.1 or later, but found 3.2.3"},
		{"no PMIx headers", "cc", "true", "Version: 4.1.2\nCflags: -nostdinc", "muster-pmix", "PMIx 4.1.2.*pmix_server.h"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := t.TempDir()
			files := map[string]string{tc.program: "from an earlier build"}
			if tc.pmix != "" {
				files["pmix.pc"] = "Name: pmix\nDescription: PMIx\n" + tc.pmix + "\n"
			}
			for name, text := range files {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			cmd := exec.Command("make", "-s", "-C", "..", "build-cgo", "BIN="+dir, "GO="+tc.compiler)
			cmd.Env = append(os.Environ(), "MAKEFLAGS=", "CC="+tc.cc, "PKG_CONFIG_PATH=", "PKG_CONFIG_LIBDIR="+dir)
			out, err := cmd.CombinedOutput()
			if want := regexp.MustCompile("skipping " + tc.program + ": .*" + tc.want); err != nil || !want.Match(out) {
				t.Errorf("got error %v, want success and %q in:\n%s", err, want, out)
			}
			if _, err := os.Stat(filepath.Join(dir, tc.program)); err == nil {
				t.Errorf("the stale %s was kept", tc.program)
			}
		})
	}
}

func TestRelease_RequiresOptionalPrograms(t *testing.T) {
	t.Parallel()
	for missing, present := range map[string]string{"muster-nvml": "muster-pmix", "muster-pmix": "muster-nvml"} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, present), nil, 0o755); err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command("../packaging/package.sh", "deb")
		cmd.Env = append(os.Environ(), "STRICT=1", "ARCH=amd64", "PROGRAMS="+dir)
		if out, err := cmd.CombinedOutput(); err == nil || !strings.HasPrefix(string(out), "error: "+missing) {
			t.Errorf("without %s, got error %v and:\n%s", missing, err, out)
		}
	}
}
