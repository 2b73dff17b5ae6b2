package rest

import (
	"net/http"
	"strings"
	"testing"

	"muster/api/pages"
	v1 "muster/api/v1"
	"muster/test/framework/poll"
)

func TestPlanAndIncidents(t *testing.T) {
	t.Parallel()
	s := newSite(t, `private_data = ["jobs", "reservations"]`)
	running := s.admin.sbatch("-N4", "--gpus-per-node=2", "-t30", "-Jclassified", "--wrap", "sleep 600")
	s.admin.awaitState(running, "RUNNING")
	waiting := s.admin.sbatch("-wn2", "--gpus=1", "-t10", "--wrap", "sleep 600")
	s.admin.sbatch("--hold", "--wrap", "true")
	s.admin.run("scontrol", "create", "reservation", "ReservationName=classified", "StartTime=now+50minutes", "Duration=5", "Nodes=n4", "Users="+s.admin.user)

	var plan pages.Plan
	poll.UntilWithin(t, eventTimeout, "a planned start", func() bool {
		plan = get[pages.Plan](s.admin, "/api/v1/ui/plan?horizon_seconds=3600")
		return plan.Planned == 1
	})
	next := plan.NextToStart[0]
	if next.ID != waiting || next.Nodes != "n2" || next.GPUs != 1 || next.Start.Before(plan.Jobs[0].End.Time) {
		t.Errorf("got the planned start %+v, want job %s with a GPU of n2 after %+v", next, waiting, plan.Jobs[0])
	}
	if len(plan.Rows) != 4 || plan.Running != 1 || plan.Unplanned != 1 || len(plan.Reservations) != 1 {
		t.Errorf("got %+v, want 4 rows, a running job, a held job and a reservation", plan)
	}
	s.admin.expect(http.StatusNotFound, http.MethodGet, "/api/v1/ui/plan?partition=nothing", nil)
	s.admin.expect(http.StatusBadRequest, http.MethodGet, "/api/v1/ui/plan?nodes=n%5B", nil)
	t.Run("private plan", func(t *testing.T) {
		body := s.stranger(t).expect(http.StatusOK, http.MethodGet, "/api/v1/ui/plan?horizon_seconds=3600", nil)
		if strings.Contains(string(body), "classified") || strings.Contains(string(body), s.admin.user) {
			t.Errorf("another user sees %s", body)
		}
	})

	// The job has no recovery options, so the fault requeues it.
	s.Fault("n1", "xid", "--gpu", "0", "--code", "79")
	var page pages.IncidentTable
	poll.UntilWithin(t, eventTimeout, "the incident", func() bool {
		page = get[pages.IncidentTable](s.admin, "/api/v1/ui/incidents?nodes=n1&job="+running)
		return page.Total == 1 && page.Incidents[0].Outcome == "requeued"
	})
	path := "/api/v1/incidents/" + page.Incidents[0].ID
	detail := get[v1.IncidentDetail](s.admin, path)
	if c := detail.Condition; c == nil || c.Action != "fail" || !strings.Contains(c.Evidence, "NVRM: Xid") || page.Summary.Open != 1 {
		t.Errorf("got the condition %+v and the summary %+v, want the kernel message of an open incident", c, page.Summary)
	}
	for _, filter := range []string{"nodes=n2", "job=" + waiting, "user=nobody-else", "offset=1", "since=2100-01-01T00:00:00Z"} {
		if got := get[pages.IncidentTable](s.admin, "/api/v1/ui/incidents?"+filter); len(got.Incidents) != 0 {
			t.Errorf("%s: got %+v, want no incidents", filter, got.Incidents)
		}
	}
	s.admin.expect(http.StatusBadRequest, http.MethodGet, "/api/v1/incidents?job=x", nil)
	s.admin.expect(http.StatusNotFound, http.MethodGet, path+"0", nil)
	t.Run("private incident", func(t *testing.T) {
		stranger := s.stranger(t)
		stranger.expect(http.StatusNotFound, http.MethodGet, path, nil)
		if got := get[pages.IncidentTable](stranger, "/api/v1/ui/incidents"); got.Total != 0 || got.Summary.Jobs != 0 || len(get[v1.IncidentList](stranger, "/api/v1/incidents").Items) != 0 {
			t.Errorf("another user sees %+v", got)
		}
	})
}
