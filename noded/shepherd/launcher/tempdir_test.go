package launcher

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A missing TMPDIR is created; if that fails, /tmp is used.
func TestEnsureTempDir(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	made := filepath.Join(dir, "made")
	for _, c := range []struct{ env, want, output string }{
		{"A=1\x00B=2\x00", "A=1\x00B=2\x00", ""},
		{"TMPDIR=" + made + "\x00B=2\x00", "TMPDIR=" + made + "\x00B=2\x00", ""},
		{"A=1\x00TMPDIR=" + made, "A=1\x00TMPDIR=" + made, ""},
		{"A=1\x00TMPDIR=" + file + "\x00B=2\x00", "A=1\x00TMPDIR=/tmp\x00B=2\x00", "is not a directory"},
		{"TMPDIR=" + dir + "/no/dir", "TMPDIR=/tmp", "Unable to create TMPDIR [" + dir + "/no/dir]: No such file"},
	} {
		got, output := ensureTempDir([]byte(c.env))
		if string(got) != c.want || c.output == "" != (output == "") || !strings.Contains(output, c.output) {
			t.Errorf("ensureTempDir(%q) = %q, message %q", c.env, got, output)
		}
	}
	if _, err := os.Stat(made); err != nil {
		t.Error(err)
	}
}
