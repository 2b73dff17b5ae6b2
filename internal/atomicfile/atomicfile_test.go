package atomicfile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// checkOnlyFile checks that path has the given contents and that nothing else is in its directory.
func checkOnlyFile(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("the file contains %q, %v; want %q", got, err, want)
	}
	if entries, _ := os.ReadDir(filepath.Dir(path)); len(entries) != 1 {
		t.Errorf("the directory contains %v, want one file", entries)
	}
}

func TestWrite_ReplacesLinkAndIgnoresUmask(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o077))
	target := filepath.Join(t.TempDir(), "target")
	path := filepath.Join(t.TempDir(), "file")
	if err := errors.Join(os.WriteFile(target, []byte("old"), 0o600), os.Symlink(target, path)); err != nil {
		t.Fatal(err)
	}
	if err := Write(path, []byte("new"), 0o644); err != nil {
		t.Fatal(err)
	}
	checkOnlyFile(t, path, "new")
	checkOnlyFile(t, target, "old")
	if info, err := os.Lstat(path); err != nil || info.Mode() != 0o644 {
		t.Errorf("got %v, %v; want a regular file with mode 0644", info, err)
	}
}

func TestStream_FailureKeepsOldFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := Write(path, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	err := Stream(path, 0o600, func(w io.Writer) error {
		io.WriteString(w, "half")
		return syscall.ENOSPC
	})
	if !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("got %v, want ENOSPC", err)
	}
	checkOnlyFile(t, path, "old")
}

func TestSave_AfterCrash(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path+".new", []byte("left by a crash"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Save(path, []byte("new")); err != nil {
		t.Fatal(err)
	}
	checkOnlyFile(t, path, "new")
}

func TestStreamVerified_KeepsOldFileIfNewIsRejected(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	for _, text := range []string{"good", "bad"} {
		write := func(w io.Writer) error {
			_, err := io.WriteString(w, text)
			return err
		}
		verify := func(r *os.File) error {
			if got, _ := io.ReadAll(r); string(got) != "good" {
				return errors.New("rejected")
			}
			return nil
		}
		if err := StreamVerified(path, 0o600, write, verify); (err == nil) != (text == "good") {
			t.Errorf("writing %q: got %v", text, err)
		}
	}
	if got, err := os.ReadFile(path); string(got) != "good" {
		t.Errorf("the file has %q, %v", got, err)
	}
}
