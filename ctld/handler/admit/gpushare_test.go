package admit

import (
	"testing"

	"muster/api"
	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/state"
	"muster/test/framework/handlertest"
)

func TestSubmit_GPUShareYieldsToLimits(t *testing.T) {
	for _, tt := range []struct {
		limit    string
		cpus     uint32
		memoryMB uint64
	}{
		{"qos normal set maxtres=node=1", 4, 2000},
		{"qos normal set maxtres=mem=600", 4, 600},
		{"qos normal set maxtrespernode=cpu=2", 2, 2000},
		{"qos normal set maxtresperuser=billing=2,mem=400", 2, 400},
		{"user alice set maxtresmins=cpu=20", 2, 2000},
		{"account phys set grptres=cpu=1", 1, 2000},
	} {
		c := newShareCore(t)
		if _, err := c.Sacctmgr(t, 0, "modify "+tt.limit); err != nil {
			t.Fatal(err)
		}
		j := mustSubmit(t, c, func(j *api.SubmitJob) {
			j.Request.Timing.Limit = 10
			j.Request.GRES = job.GRESRequest{PerJob: gpus(2), MaxShare: job.GPUDefaults{CPUs: 99, MemoryMB: 1}}
		})
		snap := c.Snapshot()
		if got := snap.Terms(j).Requested.MemoryMB; got != tt.memoryMB {
			t.Errorf("%s: ReqTRES has %d MB, want %d", tt.limit, got, tt.memoryMB)
		}
		starts := sched.Schedule(feed.New().Update(snap), c.Now(), sched.Budget{}).Starts
		if len(starts) != 1 || starts[0].Alloc.CPUs != tt.cpus || starts[0].Alloc.MemoryMB != tt.memoryMB {
			t.Errorf("%s: started %+v, want %d CPUs and %d MB", tt.limit, starts, tt.cpus, tt.memoryMB)
		}
	}
}

func TestSubmit_GPUShareYieldsToAReservationOfCores(t *testing.T) {
	c := newShareCore(t)
	if _, err := c.Reserve(t, "create", "r", "Users=alice", "Nodes=n1", "CoreCnt=1", handlertest.Tomorrow, "Duration=60"); err != nil {
		t.Fatal(err)
	}
	mustSubmit(t, c, func(j *api.SubmitJob) {
		j.Request.Reservation = "r"
		j.Request.GRES.PerNode = gpus(4)
	})
	starts := sched.Schedule(feed.New().Update(c.Snapshot()), c.Snapshot().Reservation("r").Start, sched.Budget{}).Starts
	if len(starts) != 1 || starts[0].Alloc.CPUs != 1 {
		t.Errorf("started %+v, want one CPU", starts)
	}
}

func newShareCore(t *testing.T) *handlertest.Core {
	c := newAccountingCore(t)
	cluster := *c.Snapshot().Cluster()
	cluster.Policy.SharePerGPU = true
	c.MustApply(t, &state.Configure{Cluster: cluster})
	return c
}

// Jobs with default shares reach a limit on GPUs before those on the CPUs and memory that they did not ask for.
func TestSubmit_GPUSharesDivideLimits(t *testing.T) {
	for _, limits := range [][]string{
		{"qos normal set maxtresperuser=cpu=4,gres/gpu=4"},
		{"account phys set grptres=mem=2000,gres/gpu=4"},
		{"qos normal set maxtresperuser=gres/gpu=4", "user alice set grptres=cpu=4"},
	} {
		c := newShareCore(t)
		for _, limit := range limits {
			if _, err := c.Sacctmgr(t, 0, "modify "+limit); err != nil {
				t.Fatal(err)
			}
		}
		for range 5 {
			mustSubmit(t, c, func(j *api.SubmitJob) { j.Request.GRES.PerJob = gpus(1) })
		}
		if starts := sched.Schedule(feed.New().Update(c.Snapshot()), c.Now(), sched.Budget{}).Starts; len(starts) != 4 {
			t.Errorf("%q: %d jobs started, want 4", limits, len(starts))
		}
	}
}
