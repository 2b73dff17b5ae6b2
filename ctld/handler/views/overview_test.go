package views

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/api"
	"muster/api/convert"
	"muster/api/pages"
	"muster/ctld/handler/accounts"
	"muster/ctld/handler/admit"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/gres"
	"muster/internal/version"
	"muster/job"
	"muster/sched"
	"muster/state"
	"muster/test/framework/handlertest"
)

// overviewCore adds the leader's memory to the fake controller. Only n1 reports its load.
type overviewCore struct{ *handlertest.Core }

func (overviewCore) Diagnosis(job.ID) (sched.Diagnosis, bool) { return sched.Diagnosis{}, false }
func (overviewCore) JobsKeepingDevices() []job.ID             { return nil }
func (overviewCore) Usage(job.ID) (job.Usage, bool)           { return job.Usage{}, false }

func (c overviewCore) Live(node string) (api.NodeLive, bool) {
	if node != "n1" {
		return api.NodeLive{}, false
	}
	return api.NodeLive{UsageAt: c.Now(), Usage: &api.NodeLoad{GPUs: api.GPULoad{Measured: 4, Busy: 3}}}, true
}

func (overviewCore) LoadHistory(resource string, _ time.Duration) pages.LoadHistory {
	return pages.LoadHistory{Resource: resource}
}

func (overviewCore) Ledger() service.Ledger { return dailyLedger{} }

// dailyLedger reports that bob has used two CPU-hours in every period.
type dailyLedger struct{ service.Ledger }

func (dailyLedger) UsageRollup(context.Context, job.Time, job.Time, rollup.Live) (*rollup.Report, error) {
	totals := &rollup.Totals{Allocated: accounting.TRESList{{Name: "cpu", Count: 7200}}}
	return &rollup.Report{Totals: map[rollup.Key]*rollup.Totals{{Account: "bio", User: "bob"}: totals}}, nil
}

func requestTwoGPUs(j *api.SubmitJob) { j.Request.GRES.PerNode = gres.Spec{{Name: "gpu", Count: 2}} }

// newOverviewCore returns a cluster in which alice (account phys) runs a job, and bob (account bio) has a
// held array of three tasks with two GPUs each.
func newOverviewCore(t *testing.T, privateData ...string) overviewCore {
	c := handlertest.New(t, admit.Methods(), accounts.Methods())
	c.EnforceAccounts(t)
	c.RunJob(t, "n1")
	_, err := c.Submit(t, 1001, func(j *api.SubmitJob) {
		requestTwoGPUs(j)
		j.Hold = true
		j.Array = "0-2"
	})
	if err != nil {
		t.Fatal(err)
	}
	cluster := *c.Snapshot().Cluster()
	cluster.Policy.Permissions.PrivateData = privateData
	c.MustApply(t, &state.Configure{Cluster: cluster})
	return overviewCore{c}
}

func requestAs(user string) *service.Request {
	uid := map[string]uint32{"root": 0, "alice": 1000, "bob": 1001}[user]
	return &service.Request{Caller: api.Caller{Authority: api.AuthorityLogin, UID: uid, User: user}}
}

func mustGetOverview(t testing.TB, h *overviewHandler, core service.Core, user string) *pages.Overview {
	t.Helper()
	overview, err := h.getOverview(t.Context(), core, requestAs(user), &pages.OverviewQuery{History: 3600})
	if err != nil {
		t.Fatal(err)
	}
	return overview
}

func TestOverview(t *testing.T) {
	core := newOverviewCore(t)
	got := mustGetOverview(t, &overviewHandler{}, core, "alice")
	if gpus := got.Load.GPUs; gpus.Total != 8 || *gpus.Busy != 3 || got.Load.CPUs.Allocated != 1 || got.History.Resource != "gpu" {
		t.Errorf("got load %+v with a history of %s", got.Load, got.History.Resource)
	}
	wantQueue := pages.QueueOverview{Running: 1, Pending: 3, Reasons: []pages.QueueReason{
		{Reason: "JobHeldUser", Text: describeReason(job.ReasonJobHeldUser), Jobs: 3, GPUs: 6, OldestSubmit: convert.Time(core.Snapshot().Job(2).Times.Submit)},
	}}
	if !reflect.DeepEqual(got.Queue, wantQueue) {
		t.Errorf("got queue %+v, want %+v", got.Queue, wantQueue)
	}
	debug := got.Partitions[slices.IndexFunc(got.Partitions, func(p pages.PartitionOverview) bool { return p.Name == "debug" })]
	wantLoad := pages.PartitionLoad{Nodes: 2, GPUs: 8, CPUs: 16, AllocatedCPUs: 1}
	if debug.Running != 1 || debug.Pending != 3 || *debug.Load != wantLoad {
		t.Errorf("got partition %+v with %+v", debug, debug.Load)
	}
	if own := got.OwnJobs; own.Running != 1 || own.Pending != 0 || len(own.Jobs) != 1 || own.Jobs[0].User != "alice" {
		t.Errorf("got own jobs %+v", own)
	}
}

func TestOverviewPrivateData(t *testing.T) {
	tests := []struct {
		category string
		reveals  func(*pages.Overview) bool
	}{
		{"jobs", func(o *pages.Overview) bool {
			hasPending := func(p pages.PartitionOverview) bool { return p.Pending > 0 }
			return o.Queue.Pending > 0 || len(o.Queue.Reasons) > 0 || slices.ContainsFunc(o.Partitions, hasPending)
		}},
		{"nodes", func(o *pages.Overview) bool {
			return o.Load != nil || o.History != nil || o.Nodes != nil || o.Partitions[0].Load != nil
		}},
		{"partitions", func(o *pages.Overview) bool { return len(o.Partitions) > 0 }},
		{"events", func(o *pages.Overview) bool {
			return slices.ContainsFunc(o.Events, func(e pages.NotableEvent) bool { return strings.HasPrefix(e.Type, "node.") })
		}},
	}
	for _, test := range tests {
		t.Run(test.category, func(t *testing.T) {
			core := newOverviewCore(t, test.category)
			h := &overviewHandler{}
			if !test.reveals(mustGetOverview(t, h, core, "root")) {
				t.Error("hidden from root")
			}
			if got := mustGetOverview(t, h, core, "alice"); test.reveals(got) {
				t.Errorf("alice got %+v", got)
			}
		})
	}
}

func TestTeams(t *testing.T) {
	const (
		root  = "root: 1 used, 3 pending for 3, 2 hours a day"
		bio   = "bio: 0 used, 3 pending for 3, 2 hours a day"
		phys  = "phys: 1 used, 0 pending for 0, 0 hours a day"
		bob   = "bob: 0 used, 3 pending for 3, 2 hours a day"
		alice = "alice: 1 used, 0 pending for 0, 0 hours a day"
	)
	tests := []struct {
		category, user, account string
		want                    []string
	}{
		{"", "alice", "BIO", []string{root, bio, phys, bob}},
		{"accounts", "alice", "bio", []string{phys}},
		{"accounts", "root", "bio", []string{root, bio, phys, bob}},
		{"users", "alice", "bio", []string{root, bio, phys}},
		{"usage", "alice", "phys", []string{"phys: 1 used, 0 pending for 0", alice}},
		{"jobs", "alice", "bio", []string{"root: 1 used, 2 hours a day", "bio: 0 used, 2 hours a day", "phys: 1 used, 0 hours a day", "bob: 0 used, 2 hours a day"}},
	}
	describe := func(name string, u pages.TeamUsage) string {
		text := fmt.Sprintf("%s: %d used", name, u.Used)
		if u.Jobs != nil {
			text += fmt.Sprintf(", %d pending for %d", u.Jobs.Pending, u.Jobs.Requested)
		}
		if u.Hours != nil {
			text += fmt.Sprintf(", %g hours a day", *u.Hours/usageDays)
		}
		return text
	}
	for _, test := range tests {
		t.Run(test.category+"/"+test.user, func(t *testing.T) {
			query := &pages.TeamsQuery{TRES: "cpu", Account: test.account}
			teams, err := new(teamsHandler).listTeams(t.Context(), newOverviewCore(t, test.category), requestAs(test.user), query)
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, team := range teams.Accounts {
				got = append(got, describe(team.Account, team.TeamUsage))
			}
			for _, user := range teams.Users {
				got = append(got, describe(user.User, user.TeamUsage))
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("got  %q\nwant %q", got, test.want)
			}
		})
	}
}

func TestTeams_ListADeletedAccountWhileItHasJobs(t *testing.T) {
	c := newOverviewCore(t)
	c.MustApply(t, &state.RaiseVersion{To: version.Newest})
	for _, line := range []string{"delete user alice", "delete account phys"} {
		if _, err := c.Sacctmgr(t, 0, line); err != nil {
			t.Fatal(err)
		}
	}
	teams, err := new(teamsHandler).listTeams(t.Context(), c, requestAs("root"), &pages.TeamsQuery{TRES: "cpu"})
	if err != nil {
		t.Fatal(err)
	}
	used := map[string]uint64{}
	for _, team := range teams.Accounts {
		used[team.Account] = team.Used
	}
	if want := map[string]uint64{"root": 1, "bio": 0, "phys": 1}; !reflect.DeepEqual(used, want) {
		t.Errorf("got the CPUs in use %v, want %v", used, want)
	}
}

// BenchmarkOverview measures a cluster of 10,000 nodes and 100,000 pending jobs.
func BenchmarkOverview(b *testing.B) {
	const config = "name = \"bench\"\n[[controller]]\nname = \"c1\"\naddresses = [\"c1\"]\n" +
		"[[node]]\nnames = \"n[1-10000]\"\ncpus = 64\nmemory = 512000\ngres = [\"gpu:8\"]\n"
	core := overviewCore{handlertest.NewFromConfig(b, config, admit.Methods())}
	for range 100_000 {
		if _, err := core.Submit(b, 1000, requestTwoGPUs); err != nil {
			b.Fatal(err)
		}
	}
	b.Run("request", func(b *testing.B) {
		h := &overviewHandler{}
		mustGetOverview(b, h, core, "alice")
		for b.Loop() {
			json.Marshal(mustGetOverview(b, h, core, "alice"))
		}
	})
	b.Run("uncached", func(b *testing.B) {
		for b.Loop() {
			mustGetOverview(b, &overviewHandler{}, core, "alice")
		}
	})
	b.Run("teams-uncached", func(b *testing.B) {
		for b.Loop() {
			newTeamTable(core.Snapshot(), readmodel.NewLoads(core, core.Snapshot()), gres.GPUTRES, nil, nil, nil)
		}
	})
}
