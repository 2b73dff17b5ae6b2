package views

import (
	"fmt"
	"testing"

	"muster/accounting"
	"muster/api/pages"
	v1 "muster/api/v1"
	"muster/job"
)

func TestBorrowing_CountsEachGPUOnce(t *testing.T) {
	team := func(account, parent string, guaranteed, used, borrowed uint64) pages.Team {
		return pages.Team{Account: account, Parent: parent, Guaranteed: guaranteed, Borrowed: borrowed, TeamUsage: pages.TeamUsage{Used: used}}
	}
	for want, teams := range map[string][]pages.Team{
		"{4 [dept]}":         {team("root", "", 12, 16, 0), team("dept", "root", 12, 16, 4), team("a", "dept", 0, 12, 4), team("b", "dept", 0, 4, 4)},
		"{2 [dept]}":         {team("root", "", 12, 14, 0), team("dept", "root", 12, 14, 2), team("a", "dept", 0, 0, 0)},
		"{3 [a]}":            {team("root", "", 12, 9, 0), team("dept", "root", 12, 9, 0), team("a", "dept", 6, 9, 3)},
		"{5 [(no account)]}": {team("root", "", 12, 6, 0), team("dept", "root", 12, 1, 0)},
	} {
		if got := fmt.Sprint(sumBorrowing(teams, false)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestUsageChart_NamesOnlyWhatTheCallerMaySee(t *testing.T) {
	hours := func(n uint64) accounting.TRESList { return accounting.TRESList{{Name: "cpu", Count: 3600 * n}} }
	history := newUsageHistory([]usageDay{{allocated: map[spender]accounting.TRESList{
		{"", "bio", "bob"}: hours(1), {"bio", "deleted", "bob"}: hours(2), {"", "", "carol"}: hours(4), {"", "phys", "alice"}: hours(8), {"", "phys", "bob"}: hours(16),
	}}}, "cpu")
	for _, test := range []struct{ private, account, want string }{
		{"", "", "phys=24 (no account)=4 deleted=2 bio=1 "},
		{"", "bio", "deleted=2 bob=1 "},
		{"users", "phys", "alice=8 (others)=16 "},
		{"usage", "phys", "alice=8 "},
		{"usage", "", ""},
		{"accounts", "", "phys=24 "},
		{"accounts", "bio", ""},
	} {
		var got string
		for _, s := range history.chart(test.account, newTeamAccess(newOverviewCore(t, test.private).Snapshot(), requestAs("alice"))).Series {
			got += fmt.Sprintf("%s=%g ", s.Label, s.Hours)
		}
		if got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

func TestLoad_IsUnknownUntilEveryNodeWithJobsHasReported(t *testing.T) {
	core := newOverviewCore(t)
	core.RunJob(t, "n2")
	if load := mustGetOverview(t, &overviewHandler{}, core, "alice").Load; load.GPUs.Busy != nil || load.CPUs.Busy != nil || load.IdleGPUs != nil {
		t.Errorf("got %+v, although n2 has not reported", load)
	}
}

func TestJobList_NamesOnlyTheOwnersLatestRerun(t *testing.T) {
	c := newSearchCore(t, historyWindow)
	c.ledger.record(101, "alice", "first", job.Failed)
	c.ledger.record(102, "alice", "second", job.Failed).Request.Invocation = &job.Invocation{RerunOf: 101}
	c.ledger.record(103, "alice", "third", job.Completed).Request.Invocation = &job.Invocation{RerunOf: 101}
	c.ledger.record(104, "bob", "unrelated", job.Failed).Request.Invocation = &job.Invocation{RerunOf: 101}
	rerun := v1.LatestRerun{JobID: 103, Tasks: v1.JobStateCounts{Completed: 1}}
	for text, isRerun := range map[string]bool{"first": true, "101": true, "second": true, "third": false, "unrelated": false} {
		got := c.search(t, "alice", v1.JobSearch{Text: text}).Jobs[0].Rerun
		if isRerun != (got != nil) || isRerun && *got != rerun {
			t.Errorf("%s: got the rerun %+v", text, got)
		}
	}
}
