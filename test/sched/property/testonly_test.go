package property

import (
	"math/rand/v2"
	"strings"
	"testing"

	"muster/api"
	"muster/job"
	"muster/sched/feed"
	"muster/state"
	"muster/test/framework/handlertest"
)

// checkEstimatedStart submits line with --test-only and checks that the estimated start is the
// given number of minutes away, rounded down. It returns the response.
func (tc *testCluster) checkEstimatedStart(minutes job.Time, line string, begin job.Time) *api.SubmitReply {
	tc.t.Helper()
	o, err := parseOptions(splitOptions(line))
	if err != nil {
		tc.t.Fatal(err)
	}
	req := handlertest.MinimalSubmit()
	reply := &api.SubmitReply{}
	o.Job.Name = "test"
	o.Job.Batch = req.Jobs[0].Request.Batch
	o.Job.Timing.Begin = begin
	req.TestOnly = true
	req.Jobs[0].Request = o.Job
	req.Jobs[0].Hold = o.Hold
	req.Jobs[0].Dependency = o.Dependency
	if err := tc.Call(tc.t, 1000, api.MethodSubmit, req, reply); err != nil {
		tc.t.Fatal(line, err)
	}
	if got := (reply.Test.Start - tc.Time + 1000) / 60_000; got != minutes || reply.Test.CPUs == 0 || reply.Test.Nodes == "" {
		tc.t.Errorf("%s: estimated start in %d minutes, want %d: %+v", line, got, minutes, reply)
	}
	return reply
}

func TestTestOnly_ConsidersQueueAndReservations(t *testing.T) {
	for _, order := range []string{"", `order = "balanced"`} {
		tc := newTwoNodeCluster(t, order)
		tc.sbatch("exclusive time=100")
		tc.sbatch("exclusive nodes=2 time=100")
		tc.sbatch("exclusive nodes=2 time=100")
		tc.checkEstimatedStart(0, "time=5", 0)
		tc.checkEstimatedStart(300, "exclusive nodes=2 time=100", 0)
		tc.checkEstimatedStart(300, "exclusive nodes=2 time=100", tc.Time+150*60_000)
		tc.checkEstimatedStart(400, "time=100", tc.Time+400*60_000)

		tc = newTwoNodeCluster(t, order)
		tc.reserve("r", "Nodes=n[1-2]")
		tc.checkEstimatedStart(30, "time=5", 0)
		tc.checkEstimatedStart(0, "time=5 reservation=r", 0)
	}
}

func TestTestOnly_BehindUnlimitedJob(t *testing.T) {
	tc := newTwoNodeCluster(t, "")
	tc.sbatch("exclusive nodes=2")
	if reply := tc.checkEstimatedStart(365*24*60, "time=5", 0); len(reply.Messages) != 1 {
		t.Errorf("got messages %q, want one saying that the estimate is not a planned start", reply.Messages)
	}
}

func TestTestOnly_ForecastMatchesPlannedStart(t *testing.T) {
	forEachCluster(t, 12, "", func(tc *testCluster, r *rand.Rand) {
		for range 15 {
			before := tc.Snapshot()
			j := tc.submit(randomOptions(r))
			n := state.NewJob{Owner: *tc.Snapshot().Job(j).Owner, Request: *tc.Snapshot().Job(j).Request}
			f := feed.Forecast(before, tc.Time, tc.budget, &n)
			want := tc.Time
			for _, v := range tc.preview().Diagnoses {
				if v.Job == j {
					want = v.Planned
				}
			}
			if want != 0 && (f == nil || f.Start != want) {
				t.Errorf("%v: forecast %+v, planned for %d", tc.jobOptions(j), f, want)
			}
			n.Request.Timing.Begin = tc.Time + job.Time(1)<<r.IntN(40)
			if f := feed.Forecast(before, tc.Time, tc.budget, &n); f != nil && f.Start < n.Request.Timing.Begin {
				t.Errorf("%v: forecast %+v is before the job's begin time", tc.jobOptions(j), f)
			}
			tc.runCycle(false)
		}
	})
}

func TestTestOnly_WarnsOfOtherPendingReasons(t *testing.T) {
	tc := newTwoNodeCluster(t, "[[partition]]\nname = \"closed\"\nstate = \"down\"")
	tc.enforceLimit("qos normal set grptres=cpu=4")
	tc.sbatch("time=5")
	for line, want := range map[string]string{
		"":                        "",
		"partition=closed,main":   "",
		"hold":                    "held",
		"dependency=afterok:1":    "dependencies",
		"partition=closed":        "PartitionDown",
		"partition=short time=60": "PartitionTimeLimit",
		"ntasks=4":                "QOSGrpCpuLimit",
		"exclusive":               "QOSGrpCpuLimit",
	} {
		if got := strings.Join(tc.checkEstimatedStart(0, line, 0).Messages, "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: got messages %q, want %q", line, got, want)
		}
	}
	if got := tc.checkEstimatedStart(10, "", tc.Time+10*60_000).Messages; len(got) > 0 {
		t.Errorf("with a begin time: got messages %q, want none", got)
	}
}
