package dev

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The state names directories to delete, programs' arguments and the socket to which commands send their environment.
func TestRead_RefusesClusterOfAnotherUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("giving files away needs root")
	}
	for _, name := range []string{".", stateFile} {
		c := &Cluster{Dir: t.TempDir()}
		if err := c.save(); err != nil {
			t.Fatal(err)
		}
		if err := os.Chown(filepath.Join(c.Dir, name), 4242, 4242); err != nil {
			t.Fatal(err)
		}
		if _, err := Read(c.Dir); err == nil || !strings.Contains(err.Error(), "belongs to UID 4242") {
			t.Errorf("%s: got %v, want an error that names the owner", name, err)
		}
	}
}
