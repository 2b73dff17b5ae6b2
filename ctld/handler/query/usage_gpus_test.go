package query

import (
	"fmt"
	"strings"
	"testing"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/state"
)

// runOnGPU starts a job of bob with the first GPU of a node.
func (c *fakeCore) runOnGPU(t *testing.T, node string, memoryMB uint64) {
	id := c.submit(t, func(n *state.NewJob) { n.Owner.User = "bob" })
	share := job.Share{Node: c.Snapshot().NodeByName(node).ID, Name: node, CPUs: 1, Tasks: 1, MemoryMB: memoryMB, Cores: bitset.Of(0),
		GRES: []job.GRESShare{{Name: "gpu", Count: 1, Index: bitset.Of(0)}}}
	c.mustApply(t, &state.Start{Job: id, Task: job.NoTask, Limit: 10, Alloc: job.Allocation{Partition: "debug", CPUs: 1, MemoryMB: memoryMB, BatchNode: share.Node, Nodes: []job.Share{share}}})
}

// waitForGPUs queues a job of alice. edit may be nil.
func (c *fakeCore) waitForGPUs(t *testing.T, gpus uint64, reason job.Reason, edit func(*job.Request)) {
	id := c.submit(t, func(n *state.NewJob) {
		n.Owner.User = "alice"
		n.Request.GRES.PerNode = gres.Spec{{Name: "gpu", Count: gpus}}
		if edit != nil {
			edit(&n.Request)
		}
	})
	c.diagnoses[id] = sched.Diagnosis{Job: id, Reasons: []job.PendingReason{{Reason: reason}}}
}

func describeGPUs(times []accounting.GPUTime, unit uint64) string {
	var parts []string
	for _, t := range times {
		by := t.By.Reservation + t.By.User
		if t.By.Job != 0 {
			by = fmt.Sprint("job ", t.By.Job)
		}
		parts = append(parts, strings.TrimSpace(fmt.Sprint(t.MS/unit, " ", t.Use, " ", by)))
	}
	return strings.Join(parts, ", ")
}

func TestSampleGPUs_FindsPlantedCauses(t *testing.T) {
	reserve := func(flags ...string) func(*fakeCore) {
		return func(c *fakeCore) {
			c.mustApply(t, &state.SetReservation{Create: true, Value: partition.Reservation{Name: "r", Nodes: []job.NodeID{1}, Start: c.now, Flags: flags}})
		}
	}
	onN1 := func(q *job.Request) {
		q.Placement.Nodes = []string{"n1"}
		q.Memory = job.Memory{Per: job.MemoryPerNode, MB: 1000}
	}
	for _, tt := range []struct {
		name  string
		plant func(*fakeCore)
		want  string
	}{
		{"nothing", func(*fakeCore) {}, "16 no_demand"},
		{"job with all memory", func(c *fakeCore) { c.runOnGPU(t, "n1", 4000) }, "1 used, 3 stranded job 1, 12 no_demand"},
		{"job with most memory", func(c *fakeCore) { c.runOnGPU(t, "n1", 3500) }, "1 used, 15 no_demand"},
		{"waiting job that lacks memory", func(c *fakeCore) {
			c.runOnGPU(t, "n1", 3500)
			c.waitForGPUs(t, 2, job.ReasonResources, onN1)
		}, "1 used, 2 stranded job 1, 13 no_demand"},
		{"waiting job that lacks GPUs", func(c *fakeCore) {
			c.runOnGPU(t, "n1", 100)
			c.waitForGPUs(t, 4, job.ReasonResources, onN1)
		}, "1 used, 15 no_demand"},
		{"wide job", func(c *fakeCore) {
			c.runOnGPU(t, "n1", 100)
			c.waitForGPUs(t, 4, job.ReasonResources, func(q *job.Request) { q.Size.MinNodes = 4 })
		}, "1 used, 12 kept job 2, 3 no_demand"},
		{"limit", func(c *fakeCore) {
			c.waitForGPUs(t, 2, job.ReasonAssocGrpGRES, nil)
			c.waitForGPUs(t, 4, job.ReasonAssocGrpGRES, nil)
		}, "6 withheld alice, 10 no_demand"},
		{"limit in a small partition", func(c *fakeCore) {
			for range 5 {
				c.waitForGPUs(t, 4, job.ReasonAssocGrpGRES, func(q *job.Request) { q.Partitions = []string{"short"} })
			}
		}, "8 withheld alice, 8 no_demand"},
		{"dependency", func(c *fakeCore) { c.waitForGPUs(t, 4, job.ReasonDependency, nil) }, "16 no_demand"},
		{"draining node", func(c *fakeCore) {
			c.runOnGPU(t, "n1", 100)
			c.mustApply(t, &state.UpdateNodes{Names: []string{"n1"}, State: "DRAIN", Reason: new("update")})
		}, "1 used, 12 no_demand, 3 down"},
		{"silent node", func(c *fakeCore) { c.mustApply(t, &state.NodeUnresponsive{Nodes: []job.NodeID{1}}) }, "12 no_demand, 4 unknown"},
		{"reservation", reserve(), "4 kept r, 12 no_demand"},
		{"coming maintenance", func(c *fakeCore) {
			c.mustApply(t, &state.SetReservation{Create: true, Value: partition.Reservation{Name: "r", Nodes: []job.NodeID{1}, Start: c.now + 600_000, Flags: []string{"MAINT"}}})
			c.waitForGPUs(t, 4, job.ReasonReqNodeNotAvail, onN1)
		}, "4 kept r, 12 no_demand"},
		{"maintenance", reserve("MAINT"), "12 no_demand, 4 down"},
	} {
		c := newCore(t)
		tt.plant(c)
		if got := describeGPUs(readmodel.SampleGPUs(c, c.Snapshot()), gres.WholeDevice); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
	c := newLoadedCore(t)
	if got, want := describeGPUs(readmodel.SampleGPUs(c, c.Snapshot()), gres.WholeDevice), "3 used, 1 allocated_idle, 12 no_demand"; got != want {
		t.Errorf("idle job: got %s, want %s", got, want)
	}
}

// meteredCore has sampled the same uses since a time.
type meteredCore struct {
	*fakeCore
	since job.Time
}

func (c meteredCore) GPUMeter() (service.GPUMeter, error) { return c, nil }
func (c meteredCore) Latest() []accounting.GPUTime        { return readmodel.SampleGPUs(c, c.Snapshot()) }
func (c meteredCore) Unrecorded(now job.Time) *accounting.Event {
	e := &accounting.Event{Kind: accounting.GPUsSampled, From: c.since, To: now, GPUs: c.Latest()}
	for i := range e.GPUs {
		e.GPUs[i].MS *= uint64(now.Unix() - c.since.Unix())
	}
	return e
}

func TestGPUTimes_NameOnlyWhatTheCallerMaySee(t *testing.T) {
	for private, wantsName := range map[string]bool{"nodes": true, "jobs": false, "usage": false} {
		c := meteredCore{fakeCore: newCore(t)}
		cluster := *c.Snapshot().Cluster()
		cluster.Policy.Permissions.PrivateData = []string{private}
		c.mustApply(t, &state.Configure{Cluster: cluster})
		c.runOnGPU(t, "n1", 4000)
		c.since = c.now
		c.now += 60_000
		u, _ := c.UsageRollup(t.Context(), c.since, c.now, rollup.AllLive)
		for n := range c.Snapshot().Nodes() {
			u.Add(&accounting.Record{Event: state.NodeEvent(n, c.now)})
		}
		times, err := gpuTimes(c, &service.Request{Caller: api.Caller{UID: 4242, User: "carol"}}, c.Snapshot(), u)
		got := describeGPUs(times, 60_000)
		if err != nil || !strings.Contains(got, " stranded") || strings.Contains(got, "job 1") != wantsName {
			t.Errorf("private %s: got %s, %v", private, got, err)
		}
	}
}
