package setup

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestCommandsNote(t *testing.T) {
	own := t.TempDir()
	links := t.TempDir()
	slurm := t.TempDir()
	err := errors.Join(
		os.WriteFile(filepath.Join(own, "sbatch"), nil, 0o755),
		os.Symlink(filepath.Join(own, "sbatch"), filepath.Join(links, "sbatch")),
		os.WriteFile(filepath.Join(slurm, "sbatch"), nil, 0o755))
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{links: "", slurm: "export PATH=" + own + ":$PATH", t.TempDir(): "muster-client"} {
		t.Setenv("PATH", path)
		if got := commandsNote(own); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("PATH=%s: got %q, want %q", path, got, want)
		}
	}
}

func TestCommandsNote_AfterGoInstall(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "muster-cmds"), nil, 0o755); err != nil {
		t.Fatal(err)
	}
	if got := commandsNote(dir); !strings.Contains(got, "make install") {
		t.Errorf("got %q, want the remedy", got)
	}
}

func TestLinksAreThoseOfTheMakefile(t *testing.T) {
	text, err := os.ReadFile("../../../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{"enroot": "muster-user-helper"}
	for _, name := range regexp.MustCompile(`[a-z]+`).FindAll(regexp.MustCompile(`COMMANDS := (.*\\\n)*.*`).Find(text), -1) {
		want[string(name)] = "muster-cmds"
	}
	if got := Links(); !maps.Equal(got, want) {
		t.Errorf("got %v, but the Makefile has %v", got, want)
	}
}
