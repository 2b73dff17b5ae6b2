package state

import (
	"testing"

	"muster/job"
)

func TestWebSessionChange(t *testing.T) {
	secret := func(n byte) SecretHash { return SecretHash{n} }
	link := func(ticket byte) WebSessionChange {
		return WebSessionChange{Start: &WebSession{Ticket: secret(ticket), Owner: job.Owner{User: "alice"}, Expires: 10}}
	}
	redeem := func(ticket, cookie byte, expires job.Time) WebSessionChange {
		return WebSessionChange{Redeem: secret(ticket), Start: &WebSession{Cookie: secret(cookie), Ticket: secret(cookie + 100), Expires: expires}}
	}
	trust := new(Trust)
	for _, c := range []struct {
		name   string
		change WebSessionChange
		now    job.Time
		want   Code
	}{
		{"link", link(1), 0, OK},
		{"same link", link(1), 0, Exists},
		{"second link", link(2), 0, OK},
		{"sign in", redeem(1, 10, 100), 5, OK},
		{"used link", redeem(1, 11, 100), 5, Invalid},
		{"expired link", redeem(2, 11, 100), 10, Invalid},
		{"handover", redeem(110, 11, 500), 20, OK},
		{"used handover", redeem(110, 12, 500), 20, Invalid},
	} {
		if got := c.change.applyTo(trust, c.now).Code; got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
	if s := trust.SessionByCookie(secret(11), 99); s == nil || s.Owner.User != "alice" || s.Expires != 100 {
		t.Errorf("got the session %+v, want alice's with the original expiry", s)
	}
	(&WebSessionChange{End: secret(10)}).applyTo(trust, 30)
	if len(trust.Sessions) != 0 {
		t.Errorf("sessions remain after signing out: %+v", trust.Sessions)
	}
}

func TestWebSessionChange_EvictsOwnOldest(t *testing.T) {
	trust := new(Trust)
	for i := range maxWebSessionsPerUser + 2 {
		change := WebSessionChange{Start: &WebSession{Cookie: SecretHash{1, byte(i)}, Owner: job.Owner{UID: uint32(min(i, 1))}, Expires: 1}}
		change.applyTo(trust, 0)
	}
	for i, want := range []bool{true, false, true} {
		if got := trust.SessionByCookie(SecretHash{1, byte(i)}, 0) != nil; got != want {
			t.Errorf("session %d exists: got %t, want %t", i, got, want)
		}
	}
}
