package sharedpath

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"testing"
)

func TestRootOutput_CannotBeDiverted(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	t.Chdir(t.TempDir())
	const setup = `mkdir -m 1777 tmp; mkdir -m 755 etc home; echo secret >etc/key; echo longer text | tee etc/old tmp/file home/file
ln -s ../etc/key tmp/link; ln -s ../etc/key home/link; ln -s ../etc/new tmp/dangling; ln -s ../etc tmp/dir; mkfifo tmp/fifo
chown -h 1234 tmp/* home home/*
ln etc/key tmp/hard; ln -s link tmp/chain; ln -s ../etc/old tmp/own; ln -s ../etc/made tmp/own-dangling; ln -s etc own-dir`
	if out, err := exec.Command("sh", "-ec", setup).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, path := range []string{"tmp/link", "home/link", "tmp/dangling", "tmp/dir/key", "tmp/file", "tmp/fifo", "tmp/hard", "tmp/chain"} {
		if err := WriteFile(path, nil, 0o600); !errors.Is(err, ErrPlanted) {
			t.Errorf("WriteFile(%s) = %v, want a refusal", path, err)
		}
	}
	for i, err := range []error{MkdirAll("tmp/dir", 0o700), MkdirAll("tmp/dir/a/b", 0o700), InParent("tmp/dir/key", os.Remove)} {
		if !errors.Is(err, ErrPlanted) {
			t.Errorf("operation %d on a linked directory returned %v, want a refusal", i, err)
		}
	}
	if text, err := os.ReadFile("etc/key"); string(text) != "secret\n" {
		t.Errorf("root's file has %q, %v", text, err)
	}
	if err := MkdirAll("own-dir/a/b/", 0o700); err != nil {
		t.Error(err)
	}
	for _, path := range []string{"plain", "tmp/new", "tmp/own", "tmp/own-dangling", "own-dir/a/b/c", "home/new", "home/file"} {
		err := WriteFile(path, []byte("data"), 0o600)
		if text, _ := os.ReadFile(path); err != nil || string(text) != "data" {
			t.Errorf("WriteFile(%s) = %v, and wrote %q", path, err, text)
		}
	}
}

func TestWriteFile_ReachesDevicesAndDescriptors(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	err = errors.Join(WriteFile(os.DevNull, nil, 0), WriteFile(DescriptorPath(w), []byte("data"), 0), w.Close())
	if text, _ := io.ReadAll(r); err != nil || string(text) != "data" {
		t.Errorf("the pipe got %q, %v", text, err)
	}
}
