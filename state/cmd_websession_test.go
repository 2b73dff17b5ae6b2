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
		return WebSessionChange{Redeem: secret(ticket), Start: &WebSession{Secret: secret(cookie), Ticket: secret(cookie + 100), Expires: expires}}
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
	if s := trust.SessionBySecret(secret(11), 99); s == nil || s.Owner.User != "alice" || s.Expires != 100 {
		t.Errorf("got the session %+v, want alice's with the original expiry", s)
	}
	(&WebSessionChange{End: secret(10)}).applyTo(trust, 30)
	if len(trust.Sessions) != 0 {
		t.Errorf("sessions remain after signing out: %+v", trust.Sessions)
	}
}

func TestWebSessionChange_EvictsOwnOldest(t *testing.T) {
	h := newHarness(t)
	for i := range maxWebSessionsPerUser + 2 {
		change := WebSessionChange{Start: &WebSession{Secret: SecretHash{1, byte(i)}, Owner: job.Owner{UID: uint32(min(i, 1))}, Expires: h.now + eightHours}}
		h.must(&ChangeTrust{Session: &change})
	}
	for i, want := range []bool{true, false, true} {
		if got := h.m.Snapshot().Trust().SessionBySecret(SecretHash{1, byte(i)}, 0) != nil; got != want {
			t.Errorf("session %d exists: got %t, want %t", i, got, want)
		}
	}
}

func TestWebSessionChange_FullTableAdmitsNewUser(t *testing.T) {
	trust := new(Trust)
	for i := range maxWebSessions {
		trust.Sessions = append(trust.Sessions, WebSession{Owner: job.Owner{UID: uint32(1 + i/maxWebSessionsPerUser)}, Expires: 1})
	}
	(&WebSessionChange{Start: &WebSession{Secret: SecretHash{1}, Expires: 1}}).applyTo(trust, 0)
	if trust.SessionBySecret(SecretHash{1}, 0) == nil || len(trust.Sessions) != maxWebSessions {
		t.Errorf("got %d sessions, want the new one to replace another", len(trust.Sessions))
	}
}

func TestConfigure_EndsSessionsOfChangedProvider(t *testing.T) {
	h := newHarness(t)
	configure := func(claim string) {
		cluster := *h.m.Snapshot().Cluster()
		cluster.HTTP.OIDC.Issuer = "https://id.example.org"
		cluster.HTTP.OIDC.UserClaim = claim
		h.must(&Configure{Cluster: cluster})
	}
	configure("email")
	for i, origin := range []job.Credential{{Role: job.RoleProvider, Name: "https://id.example.org"}, {Role: "login", Name: "l1"}} {
		session := &WebSession{Secret: SecretHash{1, byte(i)}, Owner: job.Owner{Origin: job.Origin{origin}}, Expires: h.now + 1e6}
		h.must(&ChangeTrust{Session: &WebSessionChange{Start: session}})
	}
	for i, claim := range []string{"email", "sub"} {
		configure(claim)
		if got := len(h.m.Snapshot().Trust().Sessions); got != 2-i {
			t.Errorf("claim %s: got %d sessions, want %d", claim, got, 2-i)
		}
	}
}

func TestWebSession_FromLinkToSignOut(t *testing.T) {
	h := newHarness(t)
	owner := job.Owner{UID: 7, User: "user", Origin: job.Origin{{Role: "login", Name: "l1", Issued: 1}}}
	start := func(redeem, cookie, ticket byte) *ChangeTrust {
		s := &WebSession{Secret: SecretHash{cookie}, Ticket: SecretHash{ticket}, Expires: h.now + 60_000}
		if redeem == 0 {
			s.Owner = owner
		}
		return &ChangeTrust{Session: &WebSessionChange{Redeem: SecretHash{redeem}, Start: s}}
	}
	h.auditText = "sign in"
	h.must(start(0, 0, 1))
	expires := h.now + 60_000
	h.must(start(1, 10, 2))
	h.mustFail(Invalid, start(1, 11, 3))
	h.must(start(2, 11, 3))
	h.mustFail(Invalid, start(2, 12, 4))
	wantEqual(t, "sessions", h.m.Snapshot().Trust().Sessions, []WebSession{
		{Secret: SecretHash{10}, SignIn: SecretHash{10}, Owner: owner, Expires: expires},
		{Secret: SecretHash{11}, Ticket: SecretHash{3}, SignIn: SecretHash{10}, Owner: owner, Expires: expires},
	})
	h.must(start(0, 20, 5))
	h.must(&ChangeTrust{Session: &WebSessionChange{End: SecretHash{10}}})
	wantEqual(t, "sessions after signing out", len(h.m.Snapshot().Trust().Sessions), 1)
	h.must(&ChangeTrust{Revoke: &Revocation{Role: "login", Name: "l1", Through: h.now}})
	wantEqual(t, "sessions after the revocation", len(h.m.Snapshot().Trust().Sessions), 0)
	h.mustFail(Invalid, start(0, 21, 6))
}
