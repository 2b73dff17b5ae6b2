package idlegpus

import (
	"testing"

	"muster/api"
	"muster/conf/settings"
	"muster/internal/bitset"
	"muster/internal/version"
	"muster/job"
	"muster/state"
	"muster/test/framework/statetest"
)

// runOnTwoGPUs finalizes the cluster's version, and starts a job with a GPU on each of two nodes.
func runOnTwoGPUs(c *statetest.Cluster) job.ID {
	c.MustApply(&state.RaiseVersion{To: version.Newest})
	id := c.Submit(job.Request{})[0]
	start := c.StartCommand(id, 1, 1, 2)
	for i := range start.Alloc.Nodes {
		start.Alloc.Nodes[i].GRES = []job.GRESShare{{Name: "gpu", Count: 1, Index: bitset.Of(0)}}
	}
	c.MustApply(start)
	return id
}

// findNews returns what a new leader would report about a job with two GPUs.
func findNews(c *statetest.Cluster, measured uint32, idle ...uint32) *state.ReportIdleGPUs {
	r := &Reporter{Use: func(*state.Snapshot, *job.Job) api.TopJob {
		return api.TopJob{GPUs: 2, Load: api.JobLoad{GPUs: api.GPULoad{Measured: measured}, IdleSeconds: idle}}
	}}
	return r.findNews(c.Snapshot(), c.Now())
}

func TestReporter_CommitsOnlyWhatIsKnownAndNew(t *testing.T) {
	c := statetest.NewCluster(t, 2, nil)
	id := runOnTwoGPUs(c)
	for _, step := range []struct {
		name     string
		measured uint32
		idle     []uint32
		isNews   bool
		want     job.IdleStage
	}{
		{"not measured", 0, nil, false, job.NeverIdle},
		{"a pause", 2, []uint32{1799, 1799}, false, job.NeverIdle},
		{"the other GPU is about to follow", 2, []uint32{1802, 1798}, false, job.NeverIdle},
		{"one idle, and one unknown", 1, []uint32{1800}, true, job.PartlyIdle},
		{"the same", 2, []uint32{9000, 100}, false, job.PartlyIdle},
		{"both idle", 2, []uint32{9000, 1800}, true, job.WhollyIdle},
		{"a silent node", 1, []uint32{9000}, false, job.WhollyIdle},
		{"no heartbeats yet", 0, nil, false, job.WhollyIdle},
		{"busy again", 2, nil, true, job.NoLongerIdle},
		{"still busy", 2, nil, false, job.NoLongerIdle},
	} {
		report := findNews(c, step.measured, step.idle...)
		if report != nil {
			c.MustApply(report)
		}
		if got := c.Snapshot().Job(id).Attempt.Idle; got != step.want || (report != nil) != step.isNews {
			t.Fatalf("%s: got stage %d after the report %+v, want stage %d", step.name, got, report, step.want)
		}
	}
}

func TestReporter_FollowsTheSitesPeriod(t *testing.T) {
	for minutes, want := range map[uint32]bool{1: true, 60: true, 61: false, uint32(job.Unlimited): false} {
		c := statetest.NewCluster(t, 2, func(config *settings.Cluster) { config.IdleGPUs.NoticeMinutes = minutes })
		runOnTwoGPUs(c)
		if report := findNews(c, 2, 3600, 3600); (report != nil) != want {
			t.Errorf("with a period of %d minutes, got the report %+v", minutes, report)
		}
	}
}
