package identity

import (
	"encoding/base64"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestUserTokens(t *testing.T) {
	now := time.Now()
	ours := newTestAuthority(t, "ours")
	theirs := newTestAuthority(t, "theirs")
	c1 := issue(t, ours, Controller, "c1", now)
	c2 := issue(t, ours, Controller, "c2", now)
	alice := User{UID: 1001, Name: "alice", Origin: []Credential{{"login", "login1", 5}}}
	token := func(i *Identity, u User, at time.Time) string {
		t.Helper()
		text, err := i.IssueUserToken(u, at, time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	good := token(c1, alice, now)
	user, err := c2.VerifyUserToken(good, now.Add(59*time.Minute))
	if err != nil || !reflect.DeepEqual(user, alice) {
		t.Fatalf("another controller got user %+v, error %v", user, err)
	}
	ofAuthority := func(a *Authority) string {
		t.Helper()
		text, err := a.IssueUserToken(alice, now, time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	if user, err := c2.VerifyUserToken(ofAuthority(ours), now); err != nil || !reflect.DeepEqual(user, alice) {
		t.Fatalf("a token of the CA gives user %+v, error %v", user, err)
	}
	recreated, err := ours.WithNewID(now)
	if err != nil {
		t.Fatal(err)
	}
	parts := strings.Split(good, ".")
	other := strings.Split(token(c1, User{Name: "bob"}, now), ".")
	none := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none","typ":"JWT"}`))
	for name, x := range map[string]struct {
		text string
		at   time.Time
	}{
		"expired":                   {good, now.Add(62 * time.Minute)},
		"issued in the future":      {token(c1, alice, now.Add(time.Hour)), now},
		"issued by another cluster": {token(issue(t, theirs, Controller, "c1", now), alice, now), now},
		"issued by a namesake's CA": {ofAuthority(newTestAuthority(t, "ours")), now},
		"issued under another ID":   {ofAuthority(recreated), now},
		"issued by a node":          {token(issue(t, ours, Compute, "n1", now), alice, now), now},
		"issued by a login host":    {token(issue(t, ours, Login, "login", now), alice, now), now},
		"swapped claims":            {parts[0] + "." + other[1] + "." + parts[2], now},
		"without a signature":       {none + "." + parts[1] + ".", now},
		"without an origin":         {token(c1, User{UID: 1001, Name: "alice"}, now), now},
		"not a token":               {"hello", now},
		"no signer certificate":     {base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"ES256"}`)) + "." + parts[1] + "." + parts[2], now},
	} {
		if user, err := c2.VerifyUserToken(x.text, x.at); !errors.Is(err, ErrRefused) {
			t.Errorf("%s: got %+v, %v; want ErrRefused", name, user, err)
		}
	}
}

func FuzzVerifyUserToken(f *testing.F) {
	now := time.Now()
	c1 := issue(f, newTestAuthority(f, "ours"), Controller, "c1", now)
	good, err := c1.IssueUserToken(User{UID: 1001, Name: "alice", Origin: []Credential{{}}}, now, time.Hour)
	if err != nil {
		f.Fatal(err)
	}
	parts := strings.Split(good, ".")
	header, _ := base64.RawURLEncoding.DecodeString(parts[0])
	f.Add(header, parts[1]+"."+parts[2])
	f.Fuzz(func(t *testing.T, header []byte, rest string) {
		user, err := c1.VerifyUserToken(base64.RawURLEncoding.EncodeToString(header)+"."+rest, now)
		if err == nil && user.UID != 1001 {
			t.Errorf("accepted as a token for %+v", user)
		}
	})
}
