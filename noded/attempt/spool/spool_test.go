package spool

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"muster/noded/shepherd"
)

func open(t *testing.T, dataDir, boot string) *Dir {
	d, err := Open(dataDir, boot, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestOpen_EmptiesAfterBootOnly(t *testing.T) {
	dataDir := t.TempDir()
	if err := open(t, dataDir, "boot-1").ReplaceFile("left", nil, uint32(os.Getuid()), uint32(os.Getgid()), false); err != nil {
		t.Fatal(err)
	}
	for _, boot := range []string{"boot-1", "boot-2"} {
		if _, err := os.Stat(filepath.Join(open(t, dataDir, boot).Path, "left")); (err == nil) != (boot == "boot-1") {
			t.Errorf("after a start in %s: %v", boot, err)
		}
	}
}

func TestWriteScript_ReplacesLeftoverDirectory(t *testing.T) {
	d := open(t, t.TempDir(), "boot")
	k := shepherd.Key{Job: 7, Attempt: 2}
	for _, script := range []string{"first", "second"} {
		name, err := d.WriteScript(k, []byte(script), uint32(os.Getuid()), uint32(os.Getgid()))
		if got, _ := os.ReadFile(name); err != nil || string(got) != script || name != d.Path+"/job00007.2/slurm_script" {
			t.Errorf("%s contains %q, want %q (%v)", name, got, script, err)
		}
	}
}
