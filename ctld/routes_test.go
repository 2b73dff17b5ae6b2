package ctld

import (
	"bytes"
	"errors"
	"os"
	"testing"
)

func TestControllersAreReachedAtTheirSecondAddress(t *testing.T) {
	cs := newControllers(t, 3)
	text, err := os.ReadFile(cs.file)
	text = bytes.ReplaceAll(text, []byte("addresses = ["), []byte(`addresses = ["127.0.0.2", `))
	if err := errors.Join(err, os.WriteFile(cs.file, text, 0o600)); err != nil {
		t.Fatal(err)
	}
	cs.start(cs.names...)
	_, followers := cs.leader()
	cs.submit(1, followers[0].cfg.Name)
}
