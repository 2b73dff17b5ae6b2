package steps

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSharedInput_RepeatsFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "input")
	if err := os.WriteFile(path, []byte("abcdef"), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.Seek(2, io.SeekStart); err != nil {
		t.Fatal(err)
	}
	in := newSharedInput(f)
	for step := range 2 {
		if got, err := io.ReadAll(in.newReader(nil)); err != nil || string(got) != "cdef" {
			t.Errorf("step %d read %q, %v; want cdef", step, got, err)
		}
	}
}

func TestSharedInput_EndedStepReadsNothing(t *testing.T) {
	in := newSharedInput(strings.NewReader("abc"))
	ended := make(chan struct{})
	close(ended)
	if got, err := io.ReadAll(in.newReader(ended)); err != nil || len(got) != 0 {
		t.Errorf("the ended step read %q, %v; want nothing", got, err)
	}
	if got, err := io.ReadAll(in.newReader(nil)); err != nil || string(got) != "abc" {
		t.Errorf("the next step read %q, %v; want abc", got, err)
	}
}
