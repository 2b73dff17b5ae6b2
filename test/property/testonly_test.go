package property

import (
	"math/rand/v2"
	"strings"
	"testing"

	"muster/api"
	"muster/job"
	"muster/sched/feed"
	"muster/state"
	"muster/test/handlertest"
)

// checkEstimatedStart submits line with --test-only and checks that the estimated start is the
// given number of minutes away, rounded down. It returns the response.
func (s *testCluster) checkEstimatedStart(minutes job.Time, line string, begin job.Time) *api.SubmitReply {
	s.t.Helper()
	o, err := parseOptions(splitOptions(line))
	if err != nil {
		s.t.Fatal(err)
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
	if err := s.Call(s.t, 1000, api.MethodSubmit, req, reply); err != nil {
		s.t.Fatal(line, err)
	}
	if got := (reply.Test.Start - s.Time + 1000) / 60_000; got != minutes || reply.Test.CPUs == 0 || reply.Test.Nodes == "" {
		s.t.Errorf("%s: estimated start in %d minutes, want %d: %+v", line, got, minutes, reply)
	}
	return reply
}

func TestTestOnly_ConsidersQueueAndReservations(t *testing.T) {
	for _, order := range []string{"", `order = "balanced"`} {
		s := newTwoNodeCluster(t, order)
		s.sbatch("exclusive time=100")
		s.sbatch("exclusive nodes=2 time=100")
		s.sbatch("exclusive nodes=2 time=100")
		s.checkEstimatedStart(0, "time=5", 0)
		s.checkEstimatedStart(300, "exclusive nodes=2 time=100", 0)
		s.checkEstimatedStart(300, "exclusive nodes=2 time=100", s.Time+150*60_000)
		s.checkEstimatedStart(400, "time=100", s.Time+400*60_000)

		s = newTwoNodeCluster(t, order)
		s.reserve("r", "Nodes=n[1-2]")
		s.checkEstimatedStart(30, "time=5", 0)
		s.checkEstimatedStart(0, "time=5 reservation=r", 0)
	}
}

func TestTestOnly_BehindUnlimitedJob(t *testing.T) {
	s := newTwoNodeCluster(t, "")
	s.sbatch("exclusive nodes=2")
	if reply := s.checkEstimatedStart(365*24*60, "time=5", 0); len(reply.Messages) != 1 {
		t.Errorf("got messages %q, want one saying that the estimate is not a planned start", reply.Messages)
	}
}

func TestTestOnly_ForecastMatchesPlannedStart(t *testing.T) {
	forEachCluster(t, 12, "", func(s *testCluster, r *rand.Rand) {
		for range 15 {
			before := s.Snapshot()
			j := s.submit(randomOptions(r))
			n := state.NewJob{Owner: *s.Snapshot().Job(j).Owner, Request: *s.Snapshot().Job(j).Request}
			f := feed.Forecast(before, s.Time, s.budget, &n)
			want := s.Time
			for _, v := range s.preview().Diagnoses {
				if v.Job == j {
					want = v.Planned
				}
			}
			if want != 0 && (f == nil || f.Start != want) {
				t.Errorf("%v: forecast %+v, planned for %d", s.jobOptions(j), f, want)
			}
			n.Request.Timing.Begin = s.Time + job.Time(1)<<r.IntN(40)
			if f := feed.Forecast(before, s.Time, s.budget, &n); f != nil && f.Start < n.Request.Timing.Begin {
				t.Errorf("%v: forecast %+v is before the job's begin time", s.jobOptions(j), f)
			}
			s.runCycle(false)
		}
	})
}

func TestTestOnly_WarnsOfOtherPendingReasons(t *testing.T) {
	s := newTwoNodeCluster(t, "[[partition]]\nname = \"closed\"\nstate = \"down\"")
	s.enforceLimit("qos normal set grptres=cpu=4")
	s.sbatch("time=5")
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
		if got := strings.Join(s.checkEstimatedStart(0, line, 0).Messages, "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: got messages %q, want %q", line, got, want)
		}
	}
	if got := s.checkEstimatedStart(10, "", s.Time+10*60_000).Messages; len(got) > 0 {
		t.Errorf("with a begin time: got messages %q, want none", got)
	}
}
