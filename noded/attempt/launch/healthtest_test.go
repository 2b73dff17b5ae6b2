package launch

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestReadTail(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	link := filepath.Join(dir, "link")
	fifo := filepath.Join(dir, "fifo")
	if err := errors.Join(os.WriteFile(file, []byte("0123456789"), 0o600), os.Symlink(file, link), unix.Mkfifo(fifo, 0o600)); err != nil {
		t.Fatal(err)
	}
	uid := uint32(os.Geteuid())
	for limit, want := range map[int64]string{4: "6789", 100: "0123456789"} {
		if got, err := readTail(file, uid, limit); err != nil || string(got) != want {
			t.Errorf("limit %d: got %q, %v, want %q", limit, got, err, want)
		}
	}
	for _, name := range []string{link, fifo, dir} {
		if got, err := readTail(name, uid, 100); err == nil {
			t.Errorf("read %q from %s, want an error", got, name)
		}
	}
	if _, err := readTail(file, uid+1, 100); err == nil && uid == 0 {
		t.Error("read the file of another user, want an error")
	}
}

func TestLastLine(t *testing.T) {
	for text, want := range map[string]string{
		"":                         "",
		"one":                      "one",
		"one\n two \n\n \n":        "two",
		"10%\r100%\r\n":            "100%",
		"one\n\x1b[2Jtwo\tthree\n": "[2Jtwo three",
	} {
		if got := lastLine(text); got != want {
			t.Errorf("lastLine(%q) = %q, want %q", text, got, want)
		}
	}
}
