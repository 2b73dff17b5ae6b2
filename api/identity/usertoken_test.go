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
	ours := authority(t, "ours")
	theirs := authority(t, "theirs")
	c1 := issue(t, ours, Controller, "c1", now)
	c2 := issue(t, ours, Controller, "c2", now)
	alice := User{UID: 1001, GID: 1001, Name: "alice", Group: "alice", Groups: []uint32{1001, 7}, GroupNames: []string{"alice", "phys"}}
	token := func(i *Identity, u User, at time.Time) string {
		t.Helper()
		text, err := i.UserToken(u, at, time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	good := token(c1, alice, now)
	who, made, err := c2.ReadUserToken(good, now.Add(59*time.Minute))
	if err != nil || !reflect.DeepEqual(who, alice) || made != now.UnixMilli() {
		t.Fatalf("another controller reads %+v of %d, %v", who, made, err)
	}
	parts := strings.Split(good, ".")
	other := strings.Split(token(c1, User{Name: "bob"}, now), ".")
	none := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none","typ":"JWT"}`))
	for name, x := range map[string]struct {
		text string
		at   time.Time
	}{
		"one that has run out":           {good, now.Add(62 * time.Minute)},
		"one of later":                   {token(c1, alice, now.Add(time.Hour)), now},
		"of another cluster":             {token(issue(t, theirs, Controller, "c1", now), alice, now), now},
		"made by a node":                 {token(issue(t, ours, Compute, "n1", now), alice, now), now},
		"made by a login host":           {token(issue(t, ours, Login, "login", now), alice, now), now},
		"another's name in it":           {parts[0] + "." + other[1] + "." + parts[2], now},
		"without a signature":            {none + "." + parts[1] + ".", now},
		"what is no token":               {"hello", now},
		"one without a controller in it": {base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"ES256"}`)) + "." + parts[1] + "." + parts[2], now},
	} {
		if who, _, err := c2.ReadUserToken(x.text, x.at); !errors.Is(err, ErrRefused) {
			t.Errorf("%s was read: %+v, %v", name, who, err)
		}
	}
}

func FuzzReadUserToken(f *testing.F) {
	now := time.Now()
	c1 := issue(f, authority(f, "ours"), Controller, "c1", now)
	good, err := c1.UserToken(User{UID: 1001, Name: "alice"}, now, time.Hour)
	if err != nil {
		f.Fatal(err)
	}
	parts := strings.Split(good, ".")
	header, _ := base64.RawURLEncoding.DecodeString(parts[0])
	f.Add(header, parts[1]+"."+parts[2])
	f.Fuzz(func(t *testing.T, header []byte, rest string) {
		who, _, err := c1.ReadUserToken(base64.RawURLEncoding.EncodeToString(header)+"."+rest, now)
		if err == nil && who.UID != 1001 {
			t.Errorf("taken for a token of %+v", who)
		}
	})
}
