package stdio

import (
	"os"
	"strings"
	"testing"
)

func TestKindsOfStreams(t *testing.T) {
	for path, want := range map[string]struct{ terminal, null bool }{
		"/dev/ptmx": {terminal: true},
		os.DevNull:  {null: true},
		"/dev/zero": {},
		"stdio.go":  {},
	} {
		f, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if IsTerminal(f) != want.terminal || IsNull(f) != want.null {
			t.Errorf("%s: terminal %v and null %v, want %+v", path, IsTerminal(f), IsNull(f), want)
		}
	}
	if r := strings.NewReader(""); IsTerminal(r) || IsNull(r) {
		t.Error("a reader that is not a file counts as a device")
	}
}
