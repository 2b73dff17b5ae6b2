package httpauth

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"muster/internal/nss"
)

func TestIsForged_Get(t *testing.T) {
	for _, test := range []struct {
		path, site string
		want       bool
	}{
		{"/api/v1/jobs", "same-origin", false},
		{"/api/v1/jobs", "same-site", true},
		{"/slurm/v0.0.45/jobs", "none", false},
		{"/slurm/v0.0.45/job/1/requeue", "none", true},
		{"/slurm/v0.0.45/job/1/%72equeue/", "same-origin", true},
	} {
		r := httptest.NewRequest(http.MethodGet, test.path, nil)
		r.Header.Set("Sec-Fetch-Site", test.site)
		if got := isForged(r); got != test.want {
			t.Errorf("isForged(GET %s from %s) = %t, want %t", test.path, test.site, got, test.want)
		}
	}
}

func TestResolve_RefusesPrivilegedAccounts(t *testing.T) {
	uids := map[string]uint32{"root": 0, "toor": 0, "muster": 990, "alice": 1000}
	users := newUserCache()
	users.ownUID = uids["muster"]
	users.lookup = func(_ context.Context, name string) (nss.Account, error) {
		var account nss.Account
		account.Name = name
		account.UID = uids[name]
		return account, nil
	}
	for name := range uids {
		if _, err := users.resolve(t.Context(), name); (err == nil) != (name == "alice") {
			t.Errorf("resolve(%s): got the error %v", name, err)
		}
	}
}
