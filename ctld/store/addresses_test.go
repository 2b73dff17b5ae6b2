package store

import (
	"path/filepath"
	"testing"
)

func TestAddressBook_PrefersTheFileOnlyAfterAnEdit(t *testing.T) {
	stable, err := openLogFile(filepath.Join(t.TempDir(), logFileName), func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	defer stable.Close()
	for _, start := range []struct{ event, inFile, inRaft, want string }{
		{"both agree", "first:1", "first:1", "first:1"},
		{"the controller has joined again elsewhere", "first:1", "second:1", "second:1"},
		{"the file has been edited", "third:1", "second:1", "third:1"},
		{"nothing has changed since", "third:1", "second:1", "third:1"},
	} {
		book, err := openAddressBook([]Member{{Name: "c1", Address: start.inFile}}, stable)
		if err != nil {
			t.Fatal(err)
		}
		if got := book.choose("c1", start.inRaft); got != start.want {
			t.Errorf("%s: got %s, want %s", start.event, got, start.want)
		}
		if err := book.save(); err != nil {
			t.Fatal(err)
		}
	}
}
