package httpauth

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"

	"muster/conf/settings"
)

func TestClaimSet_NamesOnlyUsersThatTheProviderVouchesFor(t *testing.T) {
	const (
		address  = `"email": "alice@kit.example"`
		verified = address + `, "email_verified": true`
	)
	mail := settings.OIDC{UserClaim: "email", UserSuffix: "@kit.example"}
	google := settings.OIDC{Issuer: googleIssuer, UserClaim: "email", UserSuffix: "@kit.example"}
	for _, c := range []struct {
		name          string
		cfg           settings.OIDC
		token, info   string
		want, wantErr string
	}{
		{"Keycloak", settings.OIDC{UserClaim: "preferred_username"}, `"preferred_username": "alice"`, "", "alice", ""},
		{"Entra ID", settings.OIDC{UserClaim: "upn", UserSuffix: "@Kit.example"}, `"upn": "alice@KIT.example"`, "", "alice", ""},
		{"address of Entra ID", mail, address, address, "", "upn for Entra ID"},
		{"Okta", mail, address, verified, "alice", ""},
		{"name only in UserInfo", settings.OIDC{UserClaim: "preferred_username"}, `"name": "A"`, `"preferred_username": "alice"`, "alice", ""},
		{"Google Workspace", google, verified + `, "hd": "kit.example"`, "", "alice", ""},
		{"personal Google account", google, verified, "", "", "personal Google account"},
		{"true as a string", mail, address + `, "email_verified": "true"`, "", "alice", ""},
		{"false as a string", mail, address + `, "email_verified": "false"`, verified, "", "has not verified"},
		{"other value", mail, address + `, "email_verified": [true]`, "", "", "has not verified"},
		{"null", mail, address + `, "email_verified": null`, verified, "alice", ""},
		{"no UserInfo", mail, address, "", "", "does not say"},
		{"denial in UserInfo", mail, address, address + `, "email_verified": false`, "", "has not verified"},
		{"denial in the token", mail, `"email_verified": false`, verified, "", "has not verified"},
		{"token verifies no address", mail, `"email_verified": true`, address, "", "does not say"},
		{"UserInfo verifies no address", mail, address, `"email_verified": true`, "", "does not say"},
		{"UserInfo verifies another address", mail, address, `"email": "bob@kit.example", "email_verified": true`, "", "in UserInfo"},
		{"another subject", mail, address, verified + `, "sub": "2"`, "", "sub claims differ"},
		{"no subject", mail, address + `, "sub": ""`, verified + `, "sub": ""`, "", "sub claims differ"},
		{"name keeps its case", mail, `"email": "Alice@KIT.example", "email_verified": true`, "", "Alice", ""},
		{"Kelvin sign", mail, `"email": "alice@\u212ait.example", "email_verified": true`, "", "", "does not end with"},
		{"longer domain", mail, `"email": "alice@kit.example.net", "email_verified": true`, "", "", "does not end with"},
		{"only the suffix", mail, `"email": "@kit.example", "email_verified": true`, "", "", "no user name"},
		{"suffix that is no domain", settings.OIDC{UserClaim: "uid", UserSuffix: "-hpc"}, `"uid": "alice-HPC"`, "", "", "does not end with"},
	} {
		t.Run(c.name, func(t *testing.T) {
			parse := func(members string) (claims claimSet) {
				if members == "" {
					return nil
				}
				if err := json.Unmarshal([]byte(`{"sub": "1", `+members+`}`), &claims); err != nil {
					t.Fatal(err)
				}
				return claims
			}
			claims := parse(c.token)
			var got string
			var err error
			if !claims.isComplete(&c.cfg) {
				err = claims.complete(&c.cfg, parse(c.info))
			}
			if err == nil {
				got, err = claims.userName(&c.cfg)
			}
			if got != c.want || err != nil && !strings.Contains(err.Error(), c.wantErr) {
				t.Errorf("got %q and the error %v, want %q and %q", got, err, c.want, c.wantErr)
			}
		})
	}
}

func TestIsIssuedBy_KnowsGooglesShortName(t *testing.T) {
	for host, want := range map[string]bool{"accounts.google.com": true, "id.example.org": false} {
		token := "." + base64.RawURLEncoding.EncodeToString([]byte(`{"iss": "`+host+`"}`)) + "."
		if got := isIssuedBy(token, "https://"+host); got != want {
			t.Errorf("%s: got %t, want %t", host, got, want)
		}
	}
}
