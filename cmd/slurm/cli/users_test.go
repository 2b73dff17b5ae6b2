package cli

import (
	"testing"

	"muster/internal/nss"
)

func TestSwitchUser_RequiresRoot(t *testing.T) {
	in := &Invocation{UID: 1000}
	if err := in.SwitchUser(&nss.User{Name: "bert", UID: 1001}); err == nil || in.UID != 1000 {
		t.Errorf("user 1000 became %d: %v", in.UID, err)
	}
}
