package rest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"testing"

	"muster/api/pages"
	v1 "muster/api/v1"
	"muster/test/framework/poll"
)

func TestOverviewTeamsAndEvents(t *testing.T) {
	t.Parallel()
	admin := newSite(t, "").admin
	admin.run("sacctmgr", "-i", "add", "account", "borrower", "GuaranteedTRES=gres/gpu=1")
	admin.run("sacctmgr", "-i", "add", "account", "lender", "GuaranteedTRES=gres/gpu=7")
	admin.run("sacctmgr", "-i", "add", "user", admin.user, "Account=borrower")
	running := admin.sbatch("--account=borrower", "--nodes=1", "--gpus=2", "--wrap", "sleep 600")
	admin.awaitState(running, "RUNNING")
	held := admin.sbatch("--account=borrower", "--gpus=1", "--hold", "--wrap", "true")

	// On a slow host, the controller may reuse a summary for a few seconds.
	var overview pages.Overview
	poll.UntilWithin(t, eventTimeout, "the held job in the overview", func() bool {
		overview = get[pages.Overview](admin, "/api/v1/ui/overview")
		return overview.Queue.Pending == 1 && overview.Load.GPUs.Allocated == 2
	})
	if overview.Queue.Reasons[0].Reason != "JobHeldUser" || overview.Nodes.States[v1.NodeAllocated] != 1 || len(overview.OwnJobs.Jobs) != 2 {
		t.Errorf("got queue %+v, nodes %+v and own jobs %+v", overview.Queue, overview.Nodes, overview.OwnJobs)
	}
	if got := get[v1.ControllerList](admin, "/api/v1/controllers"); !got.HasQuorum || got.Items[0].Role != "leader" || got.Items[0].URL != admin.site.url {
		t.Errorf("got controllers %+v", got)
	}

	teams := get[pages.Teams](admin, "/api/v1/ui/teams?account=borrower")
	var balances []string
	for _, team := range teams.Accounts[1:] {
		balances = append(balances, fmt.Sprintf("%s uses %d of %d, borrows %d, lends %d, waits for %d",
			team.Account, team.Used, team.Guaranteed, team.Borrowed, team.Lent, team.Jobs.Requested))
	}
	want := []string{"borrower uses 2 of 1, borrows 1, lends 0, waits for 1", "lender uses 0 of 7, borrows 0, lends 1, waits for 0"}
	if !slices.Equal(balances, want) || len(teams.Users) != 1 || teams.UsageError != "" {
		t.Errorf("got %q, users %+v and usage error %q; want %q", balances, teams.Users, teams.UsageError, want)
	}
	page := admin.getJob(running)
	if s := page.Standing; s == nil || s.Cover != "Borrowing" || s.ReclaimableTime.IsZero() || len(page.StandingNotes) == 0 {
		t.Errorf("got standing %+v and notes %q, want a borrower's", s, page.StandingNotes)
	}
	if c := get[v1.JobWhy](admin, "/api/v1/jobs/"+held+"/why").Claim; c == nil || c.Cover != "Borrowing" || c.Needs[0].Excess == 0 {
		t.Errorf("got claim %+v, want one beyond the guarantee", c)
	}
	var printed v1.List[v1.Quota]
	if err := json.Unmarshal([]byte(admin.run("muster", "quota", "--json")), &printed); err != nil {
		t.Fatal(err)
	}
	if got := get[v1.List[v1.Quota]](admin, "/api/v1/quotas"); len(got.Items) != 3 || !reflect.DeepEqual(got, printed) {
		t.Errorf("got quotas %+v, but muster quota prints %+v", got, printed)
	}
	for _, path := range []string{"ui/teams?tres=none", "events?type=none", "events?job=x", "events/stream?after=99999"} {
		admin.expect(http.StatusBadRequest, http.MethodGet, "/api/v1/"+path, nil)
	}

	first := get[v1.EventList](admin, "/api/v1/events?type=job.submitted&limit=1")
	second := get[v1.EventList](admin, fmt.Sprintf("/api/v1/events?type=job.submitted&after=%d", first.LastCursor))
	if first.NextCursor == "" || second.NextCursor != "" || fmt.Sprint(first.Items[0].JobID) != running || fmt.Sprint(second.Items[0].JobID) != held {
		t.Errorf("got pages %+v and %+v", first, second)
	}
	next := admin.follow("/api/v1/events/stream?type=job.submitted&type=job.ended", strconv.FormatUint(first.LastCursor, 10))
	admin.run("scancel", held)
	for _, want := range []string{"job.submitted", "job.ended"} {
		message := next("message")
		var record v1.Event
		if err := json.Unmarshal([]byte(message.data), &record); err != nil {
			t.Fatal(err)
		}
		if record.Type != want || record.Job.ID != held || message.id != fmt.Sprint(record.Cursor) {
			t.Errorf("got %+v, want %s of job %s", message, want, held)
		}
	}
}
