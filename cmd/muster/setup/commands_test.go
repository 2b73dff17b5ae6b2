package setup

import (
	"errors"
	"os"
	"path/filepath"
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
