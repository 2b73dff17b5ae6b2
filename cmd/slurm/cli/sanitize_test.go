package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

// Text from another user must not be able to control the reader's terminal.
func TestSanitizingWriter_ReplacesControlCharacters(t *testing.T) {
	var b bytes.Buffer
	v := &SanitizingWriter{To: &b}
	for _, part := range []string{"a\x1b[31mb\tc\n", "d\x07\r\x7f é \xc2", "\x9b1m", " \u00a0ß"} {
		if n, err := v.Write([]byte(part)); n != len(part) || err != nil {
			t.Fatalf("wrote %d bytes of %q: %v", n, part, err)
		}
	}
	if got, want := b.String(), "a?[31mb\tc\nd??? é \u00bf1m \u00a0ß"; got != want {
		t.Errorf("wrote %q, want %q", got, want)
	}
}

func TestSanitizeIfTerminal_LeavesFilesAlone(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if SanitizeIfTerminal(f) != f {
		t.Error("output to a regular file is sanitized, want it unchanged")
	}
}
