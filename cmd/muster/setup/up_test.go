package setup

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"muster/api/identity"
)

// newMember returns a host that has a certificate.
func newMember(t *testing.T, role identity.Role, name string) *Host {
	t.Helper()
	h := &Host{Layout: DirLayout(t.TempDir()), Out: io.Discard}
	ca, err := identity.NewAuthority("test", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	config := "name = 'test'\n[[controller]]\nname = '" + name + "'\n"
	if err := errors.Join(ca.Issue(h.Layout.Certs, role, name, time.Now()), os.WriteFile(h.Layout.Config, []byte(config), 0o600)); err != nil {
		t.Fatal(err)
	}
	return h
}

func TestJoin_NamesTheOptionForAHostThatJoinedUnderAnotherName(t *testing.T) {
	for _, role := range []identity.Role{identity.Compute, identity.Controller} {
		h := newMember(t, role, "member")
		err := h.Join(t.Context(), Options{Name: "hostname", Controllers: []string{"127.0.0.1:1"}}, strings.NewReader(""), io.Discard)
		if err == nil || !strings.Contains(err.Error(), "--name member") {
			t.Errorf("%s: got %v, want the advice to give --name member", role, err)
		}
	}
}

func TestJoin_SaysThatJobsOutliveAReplacedAuthority(t *testing.T) {
	h := newMember(t, identity.Compute, "n1")
	err := h.checkSameAuthority(&Options{Name: "n1"}, new(identity.Token))
	if err == nil || !strings.Contains(err.Error(), "jobs keep running") {
		t.Errorf("got %v, want the advice for a replaced CA", err)
	}
}
