package reservations

import (
	"strconv"
	"testing"
	"time"

	"muster/api"
	"muster/api/convert"
	"muster/api/pages"
	"muster/ctld/service"
)

func TestPreviewMaintenance_HasAProblemExactlyIfTheRequestIsRefused(t *testing.T) {
	tests := []struct {
		name, nodes           string
		start                 time.Duration
		ignoreJobs, isRefused bool
	}{
		{"m", "n2", time.Minute, false, false},
		{"m", "n2", -5 * time.Minute, false, false},
		{"m", "n2", -time.Hour, false, true},
		{"a b", "n2", time.Minute, false, true},
		{"taken", "n2", time.Minute, false, true},
		{"m", "n9", time.Minute, false, true},
		{"m", "n[1-", time.Minute, false, true},
		{"m", "ALL", time.Second, false, true},
		{"m", "ALL", time.Second, true, false},
	}
	for _, tt := range tests {
		c := newCore(t)
		running := c.RunJob(t, "n1")
		startAt := func(d time.Duration) string { return "StartTime=" + strconv.FormatInt(c.Now().Add(d).Std().Unix(), 10) }
		mustReserve(t, c, "create", "taken", "Users=alice", "Nodes=n2", startAt(0), "Duration=600")
		root := &service.Request{Caller: api.Caller{Authority: api.AuthorityLogin, User: "root"}}
		query := &pages.MaintenanceQuery{Name: tt.name, Nodes: tt.nodes, StartTime: convert.Time(c.Now().Add(tt.start)), IgnoreJobs: tt.ignoreJobs}
		p, err := previewMaintenance(t.Context(), c, root, query)
		if err != nil {
			t.Fatal(err)
		}
		flags := "Flags=MAINT"
		if tt.ignoreJobs {
			flags += ",IGNORE_JOBS"
		}
		_, err = c.Reserve(t, "create", tt.name, "Users=root", "Nodes="+tt.nodes, startAt(tt.start), "Duration=60", flags)
		hasProblem := p.NameProblem+p.NodesProblem+p.StartProblem+p.JobsProblem != ""
		if hasProblem != tt.isRefused || (err != nil) != tt.isRefused {
			t.Errorf("%+v: got the preview %+v and the error %v", tt, p, err)
		}
		if tt.nodes == "ALL" && (len(p.Jobs) != 1 || p.Jobs[0].JobID != uint32(running) || p.Jobs[0].Nodes != "n1") {
			t.Errorf("%+v: got the jobs %+v, want job %d on n1", tt, p.Jobs, running)
		}
	}
}
