package journal

import (
	"os"
	"testing"

	"google.golang.org/protobuf/proto"

	"muster/api/pb"
)

func TestHistory_IsOverwrittenInPlace(t *testing.T) {
	dir := t.TempDir()
	for _, want := range []*pb.History{{Term: 1 << 63, Index: 12345, EntryMs: 1_800_000_000_000}, {Term: 1}} {
		if err := SaveHistory(dir, want); err != nil {
			t.Fatal(err)
		}
		if got, err := LoadHistory(dir); err != nil || !proto.Equal(got, want) {
			t.Errorf("got %v, %v, want %v", got, err, want)
		}
	}
}

func TestJournal_CopyHasAnotherID(t *testing.T) {
	idOf := func(dir string) string {
		j, err := Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		j.Close()
		return j.ID
	}
	original, clone := t.TempDir(), t.TempDir()
	id := idOf(original)
	if err := os.CopyFS(clone, os.DirFS(original)); err != nil {
		t.Fatal(err)
	}
	if idOf(original) != id || idOf(clone) == id {
		t.Errorf("the ID was %s, and is %s in the original and %s in the copy", id, idOf(original), idOf(clone))
	}
}
