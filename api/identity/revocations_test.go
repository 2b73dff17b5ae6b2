package identity

import (
	"path/filepath"
	"testing"
	"time"
)

func TestRevocations_SurviveRestart(t *testing.T) {
	a := newTestAuthority(t, "ours")
	now := time.Now()
	dir := filepath.Join(t.TempDir(), "certs")
	if err := a.Issue(dir, Compute, "n1", now); err != nil {
		t.Fatal(err)
	}
	load := func() *Identity {
		t.Helper()
		id, err := Load(dir)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	for _, r := range []Revocation{{Login, "front", 5}, {Compute, "n2", 7}, {Compute, "n2", 6}} {
		if err := load().AddRevocations([]Revocation{r}); err != nil {
			t.Fatal(err)
		}
	}
	id := load()
	for _, c := range []struct {
		role    Role
		name    string
		issued  int64
		trusted bool
	}{{Login, "front", 5, false}, {Login, "front", 6, true}, {Compute, "front", 5, true}, {Compute, "n2", 7, false}, {Compute, "n2", 8, true}} {
		if err := id.CheckRevocation(Peer{Cluster: "ours", Role: c.role, Name: c.name}, c.issued); (err == nil) != c.trusted {
			t.Errorf("%s %s issued at %d: got %v, want trusted = %t", c.role, c.name, c.issued, err, c.trusted)
		}
	}
}
