package httpauth

import (
	"net/http"
	"net/http/httptest"
	"testing"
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
