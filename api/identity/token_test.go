package identity

import (
	"strings"
	"testing"
	"time"
)

// A token survives a round trip through its text form. Truncated, extended or altered text is
// rejected.
func TestToken_TextRoundTrip(t *testing.T) {
	a := newTestAuthority(t, "ours")
	created, err := issue(t, a, Controller, "c1", time.Now()).NewToken(Login)
	if err != nil {
		t.Fatal(err)
	}
	if created.Role() != Login {
		t.Errorf("Role() = %s, want %s", created.Role(), Login)
	}
	text := created.String()
	parsed, err := ParseToken(" " + text + "\n")
	if err != nil || *parsed != *created {
		t.Fatalf("ParseToken = %v, %v; want %v", parsed, err, created)
	}
	for _, bad := range []string{"", text[1:], text[:len(text)-1], text + "a", strings.Replace(text, "muster1", "muster2", 1), text[:20] + "!" + text[21:]} {
		if _, err := ParseToken(bad); err == nil {
			t.Errorf("ParseToken(%q) succeeded, want an error", bad)
		}
	}
}

func FuzzParseToken(f *testing.F) {
	f.Add(new(Token).String())
	f.Add("muster1-")
	f.Fuzz(func(t *testing.T, text string) {
		if token, err := ParseToken(text); err == nil {
			if again, err := ParseToken(token.String()); err != nil || *again != *token {
				t.Errorf("%q parses as %v, but its text form %v parses as %v (%v)", text, token, token.String(), again, err)
			}
		}
	})
}

// Certify requires proof that the requester holds the key, and a valid role and name.
func TestCertify_ValidatesRequest(t *testing.T) {
	a := newTestAuthority(t, "ours")
	_, request, err := NewCertificateRequest()
	if err != nil {
		t.Fatal(err)
	}
	forged := append([]byte(nil), request...)
	forged[len(forged)-1] ^= 1 // corrupt the signature
	for name, c := range map[string]struct {
		request []byte
		role    Role
		name    string
		ok      bool
	}{
		"valid request":       {request, Compute, "n1", true},
		"forged signature":    {forged, Compute, "n1", false},
		"malformed request":   {[]byte("x"), Compute, "n1", false},
		"a name with a slash": {request, Compute, "n1/x", false},
		"unknown role":        {request, "root", "n1", false},
	} {
		if _, err := a.Certify(c.request, c.role, c.name, time.Now()); (err == nil) != c.ok {
			t.Errorf("%s: %v", name, err)
		}
	}
}
