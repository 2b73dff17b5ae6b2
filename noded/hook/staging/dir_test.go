package staging

import (
	"os"
	"reflect"
	"testing"
	"time"

	"muster/noded/data/transfer"
)

func TestReadUser_ReturnsAllSettingsOrFails(t *testing.T) {
	dir := attemptDir(t.TempDir())
	want := transfer.User{Env: []string{"A=\xff", "B="}, Log: "out", Umask: 0o077}
	if err := dir.create(want, time.Hour); err != nil {
		t.Fatal(err)
	}
	if got, err := dir.readUser(); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %v; want %+v", got, err, want)
	}
	info, err := os.Stat(dir.path(userFile))
	if err != nil {
		t.Fatal(err)
	}
	for size := info.Size() - 1; size >= 0; size-- {
		if err := os.Truncate(dir.path(userFile), size); err != nil {
			t.Fatal(err)
		}
		if got, err := dir.readUser(); err == nil {
			t.Errorf("the first %d bytes were read as %+v", size, got)
		}
	}
}
