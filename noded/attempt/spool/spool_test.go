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

func TestWriteScript_SharesNothingWithEarlierJobs(t *testing.T) {
	d := open(t, t.TempDir(), "boot")
	for id, leavesFile := range []bool{false, true, false, false} {
		k := shepherd.Key{Job: uint32(id)}
		if _, err := d.WriteScript(k, []byte("true"), uint32(os.Getuid()), uint32(os.Getgid())); err != nil {
			t.Fatal(err)
		}
		if files, err := os.ReadDir(d.JobDir(k)); err != nil || len(files) != 1 {
			t.Errorf("job %d has the files %v (%v)", id, files, err)
		}
		if leavesFile {
			if err := os.WriteFile(filepath.Join(d.JobDir(k), "output"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if err := d.RemoveJobDir(k); err != nil {
			t.Fatal(err)
		}
		if left, err := os.ReadDir(d.Path); err != nil || len(left) != 0 || (d.emptied == 0) != leavesFile {
			t.Errorf("job %d has left %v, and %d directories are kept (%v)", id, left, d.emptied, err)
		}
	}
}
