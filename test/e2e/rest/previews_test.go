package rest

import (
	"net/http"
	"net/url"
	"testing"
	"time"

	"muster/api/pages"
)

func TestMaintenancePreview_IsForOperators(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	path := "/api/v1/ui/maintenance?name=a,b&nodes=ALL&start_time=" + url.QueryEscape(time.Now().Add(-time.Hour).Format(time.RFC3339))
	if got := get[pages.MaintenancePreview](s.admin, path); got.NodeCount != 4 || got.NameProblem == "" || got.StartProblem == "" {
		t.Errorf("got %+v, want 4 nodes and problems with the name and the start", got)
	}
	s.stranger(t).expect(http.StatusForbidden, http.MethodGet, path, nil)
}

func TestServiceTable_RefusesAnUnknownName(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	if got := get[pages.ServiceTable](s.admin, "/api/v1/ui/services"); len(got.Services) != 0 {
		t.Errorf("got %+v on a new cluster", got)
	}
	s.admin.expect(http.StatusNotFound, http.MethodGet, "/api/v1/ui/services?name=chat", nil)
}
