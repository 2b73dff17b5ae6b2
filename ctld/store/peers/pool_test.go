package peers

import (
	"path/filepath"
	"testing"
	"time"

	"muster/api/identity"
	"muster/api/rpc"
	"muster/ctld/store"
)

func newIdentity(t *testing.T, name string) *identity.Identity {
	t.Helper()
	ca, err := identity.NewAuthority("test", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), name)
	if err := ca.Issue(dir, identity.Controller, name, time.Now()); err != nil {
		t.Fatal(err)
	}
	id, err := identity.Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func TestPool_ReusesUnchangedConnections(t *testing.T) {
	p := NewPool(rpc.NewTransport(newIdentity(t, "c1")), "c1", nil)
	defer p.Close()
	setMembers := func(members ...store.Member) {
		t.Helper()
		if err := p.SetMembers(members); err != nil {
			t.Fatal(err)
		}
	}
	setMembers(store.Member{Name: "c1", Address: "127.0.0.1:1"}, store.Member{Name: "c2", Address: "127.0.0.1:2"})
	c2 := p.lookupLocked("c2")
	setMembers(store.Member{Name: "c2", Address: "127.0.0.1:2"}, store.Member{Name: "c3", Address: "127.0.0.1:3"})
	if p.lookupLocked("c2") != c2 {
		t.Error("the connection to c2 was not reused")
	}
	setMembers(store.Member{Name: "c2", Address: "127.0.0.1:4"})
	if p.lookupLocked("c2") == c2 || p.lookupLocked("c3") != nil {
		t.Errorf("got connections %v, want a new connection to c2 and none to c3", p.Names())
	}
}
