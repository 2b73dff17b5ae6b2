package rest

import (
	"net/http"
	"testing"

	v1 "muster/api/v1"
)

func TestSessionAndChanges(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	if got := get[v1.Session](s.admin, "/api/v1/session"); got.User != s.admin.user || !got.Operator {
		t.Errorf("got session %+v, want the operator %s", got, s.admin.user)
	}
	s.admin.expect(http.StatusNotFound, http.MethodGet, "/api/v1/nothing", nil)

	next := s.admin.follow("/api/v1/ui/changes", "")
	before := next("change")
	s.admin.sbatch("--hold", "--wrap", "true")
	for next("change").id == before.id { // the index of a later event includes the submission
	}
}
