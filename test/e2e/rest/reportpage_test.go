package rest

import (
	"net/http"
	"testing"

	"muster/api/pages"
)

func TestReportPage_HasTheColumnsOfTheCSV(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	if got := get[pages.ReportPage](s.admin, "/api/v1/ui/reports/waits").Table.Columns[4].Name; got != "priority_minutes" {
		t.Errorf("got the column %s, want priority_minutes", got)
	}
	if got := get[pages.ReportPage](s.admin, "/api/v1/ui/reports/usage?by=account").Table.Columns[1].Name; got != "cpu_hours" {
		t.Errorf("got the column %s after the account, want cpu_hours", got)
	}
	for _, query := range []string{"usage?by=team", "waits?by=account", "reliability?sort=name"} {
		s.admin.expect(http.StatusBadRequest, http.MethodGet, "/api/v1/reports/"+query, nil)
	}
}
