package faultfs

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// mountTestDisk mounts a disk until the test ends, or skips the test if FUSE is unavailable.
func mountTestDisk(t *testing.T) *Disk {
	t.Helper()
	if _, err := os.Stat("/dev/fuse"); err != nil || os.Getuid() != 0 {
		t.Skip("requires /dev/fuse and root")
	}
	d, err := Mount(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	return d
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// writeFile writes text to a file opened with the extra flags, and syncs it if sync is set.
func writeFile(t *testing.T, path, text string, flags int, sync bool) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|flags, 0o600)
	must(t, err)
	_, err = f.WriteString(text)
	must(t, err)
	if sync {
		must(t, f.Sync())
	}
	must(t, f.Close())
}

func syncDir(t *testing.T, path string) {
	t.Helper()
	f, err := os.Open(path)
	must(t, err)
	must(t, f.Sync())
	must(t, f.Close())
}

func TestPowerLoss_DiscardsUnsynced(t *testing.T) {
	d := mountTestDisk(t)
	in := func(name string) string { return filepath.Join(d.dir, name) }
	writeFile(t, in("name and data"), "whole", 0, true)
	writeFile(t, in("name only"), "lost", 0, false)
	writeFile(t, in("by flag"), "whole", syscall.O_DSYNC, false)
	must(t, os.Mkdir(in("dir"), 0o755))
	writeFile(t, in("moved.new"), "moved", 0, true)
	syncDir(t, d.dir)
	writeFile(t, in("data only"), "no name", 0, true)
	writeFile(t, in("dir/inside"), "no name", 0, true)
	must(t, os.Rename(in("moved.new"), in("moved")))
	must(t, os.Remove(in("by flag")))
	writeFile(t, in("name and data"), " and more", os.O_APPEND, false)
	must(t, d.PowerLoss(nil))
	want := map[string]string{"name and data": "whole", "name only": "", "by flag": "whole", "dir": "", "moved.new": "moved"}
	list, err := os.ReadDir(d.dir)
	must(t, err)
	for _, e := range list {
		text, ok := want[e.Name()]
		if !ok {
			t.Errorf("%s unexpectedly survived the power loss", e.Name())
		}
		delete(want, e.Name())
		if e.IsDir() {
			inside, err := os.ReadDir(in(e.Name()))
			if err != nil || len(inside) > 0 {
				t.Errorf("ReadDir(%s) = %v, %v, want an empty directory", e.Name(), inside, err)
			}
			continue
		}
		if got, err := os.ReadFile(in(e.Name())); err != nil || string(got) != text {
			t.Errorf("ReadFile(%s) = %q, %v, want %q", e.Name(), got, err, text)
		}
	}
	if len(want) > 0 {
		t.Errorf("missing: %v", want)
	}
}

// TestPowerLoss_KeepsRandomWholeSectors checks that, given a random source, some unsynced sectors
// survive and none is torn.
func TestPowerLoss_KeepsRandomWholeSectors(t *testing.T) {
	d := mountTestDisk(t)
	path := filepath.Join(d.dir, "f")
	writeFile(t, path, strings.Repeat("a", 64*sectorSize), 0, true)
	syncDir(t, d.dir)
	writeFile(t, path, strings.Repeat("b", 64*sectorSize), 0, false)
	must(t, d.PowerLoss(rand.New(rand.NewPCG(1, 2))))
	got, err := os.ReadFile(path)
	must(t, err)
	count := map[byte]int{}
	for s := range 64 {
		part := got[s*sectorSize:][:sectorSize]
		if !bytes.Equal(part, bytes.Repeat(part[:1], sectorSize)) {
			t.Fatalf("sector %d is torn", s)
		}
		count[part[0]]++
	}
	if count['a'] == 0 || count['b'] == 0 || count['a']+count['b'] != 64 {
		t.Errorf("sectors: %v, want some old and some new ones", count)
	}
}

func TestFaults(t *testing.T) {
	d := mountTestDisk(t)
	path := filepath.Join(d.dir, "f")
	writeFile(t, path, "text", 0, true)
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	must(t, err)
	defer f.Close()
	d.SetFaults(Faults{SyncError: syscall.EIO})
	if err := f.Sync(); !errors.Is(err, syscall.EIO) {
		t.Errorf("sync: %v, want EIO", err)
	}
	d.SetFaults(Faults{Full: true})
	if _, err := f.WriteAt([]byte("more"), 100); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("write: %v, want ENOSPC", err)
	}
	if _, err := os.Create(path + "2"); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("create: %v, want ENOSPC", err)
	}
	d.SetFaults(Faults{})
	if _, err := f.WriteAt([]byte("more"), 100); err != nil {
		t.Error(err)
	}
}

// TestTrap_StopsDisk checks that the disk stops at the operation that the trap matches.
func TestTrap_StopsDisk(t *testing.T) {
	d := mountTestDisk(t)
	writeFile(t, filepath.Join(d.dir, "f"), "text", 0, true)
	syncDir(t, d.dir)
	trapped := d.Trap(func(e Event) bool { return e == Event{"sync", "f"} })
	done := make(chan error)
	go func() {
		f, err := os.OpenFile(filepath.Join(d.dir, "f"), os.O_RDWR, 0)
		if err == nil {
			_, err = f.WriteString("TEXT")
			err = errors.Join(err, f.Sync(), f.Close())
		}
		done <- err
	}()
	<-trapped
	close(d.powerOff) // as PowerLoss would, but it requires all files to be closed first
	if err := <-done; err == nil {
		t.Error("sync on a stopped disk succeeded, want an error")
	}
	d.mu.Lock()
	d.powerOff = make(chan struct{})
	d.mu.Unlock()
	must(t, d.PowerLoss(nil))
	got, err := os.ReadFile(filepath.Join(d.dir, "f"))
	if err != nil || string(got) != "text" {
		t.Errorf("ReadFile = %q, %v, want only the synced contents", got, err)
	}
}
