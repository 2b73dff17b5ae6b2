package views

import (
	"fmt"
	"testing"

	"muster/api"
	v1 "muster/api/v1"
	"muster/ctld/service"
	"muster/internal/bitset"
	"muster/job"
	"muster/state"
)

// idleCore is a searchCore whose nodes all report the same load.
type idleCore struct {
	*searchCore
	load api.NodeLoad
}

func (c *idleCore) Live(string) (api.NodeLive, bool) {
	return api.NodeLive{UsageAt: c.Now(), Usage: &c.load}, true
}

func TestJobList_RanksByIdleGPUsUnlessPrivate(t *testing.T) {
	c := &idleCore{searchCore: newSearchCore(t, historyWindow)}
	node := c.Snapshot().NodeByName("n1")
	// Each job has its user, GPUs and number of idle GPUs.
	for i, j := range []struct {
		uid  uint32
		gpus []int
		idle uint32
	}{{1000, []int{0}, 1}, {1001, []int{1, 2}, 2}, {1000, []int{3}, 0}} {
		id, err := c.Submit(t, j.uid, func(*api.SubmitJob) {})
		if err != nil {
			t.Fatal(err)
		}
		share := job.Share{Node: node.ID, Name: node.Name, CPUs: 1, Tasks: 1, MemoryMB: 1, Cores: bitset.Of(i)}
		share.GRES = []job.GRESShare{{Name: "gpu", Count: uint64(len(j.gpus)), Index: bitset.Of(j.gpus...)}}
		alloc := job.Allocation{Partition: c.Snapshot().Job(id).Request.Partitions[0], CPUs: 1, MemoryMB: 1, BatchNode: node.ID, Nodes: []job.Share{share}}
		c.MustApply(t, &state.Start{Job: id, Task: job.NoTask, Limit: 10, Alloc: alloc})
		c.load.Jobs = append(c.load.Jobs, api.JobLoad{Job: id, Attempt: c.Snapshot().Job(id).Attempt.Number, GPUs: api.GPULoad{Measured: uint32(len(j.gpus)), Idle: j.idle}})
	}
	check := func(search v1.JobSearch, want string) {
		t.Helper()
		list, err := c.searcher.table(t.Context(), c, &service.Request{Caller: api.Caller{Authority: api.AuthorityLogin, UID: 1000, User: "alice"}}, &search)
		if err != nil {
			t.Fatal(err)
		}
		var got string
		for _, j := range list.Jobs {
			got += fmt.Sprintf("%s:%d ", j.ID, j.IdleGPUs)
		}
		if got != want {
			t.Errorf("%+v: got %q, want %q", search, got, want)
		}
	}
	check(v1.JobSearch{Sort: "-idle"}, "2:2 1:1 3:0 ")
	check(v1.JobSearch{Sort: "idle", Idle: true}, "1:1 2:2 ")

	cluster := *c.Snapshot().Cluster()
	cluster.Policy.Permissions.PrivateData = []string{"usage"}
	c.Configure(t, cluster)
	check(v1.JobSearch{Sort: "-idle"}, "1:1 3:0 2:0 ")
	check(v1.JobSearch{Idle: true}, "1:1 ")
}

func TestArrayRow_SumsIdleGPUs(t *testing.T) {
	arrays := arrayRows{}
	for _, row := range []jobRow{{group: pendingGroup}, {group: runningGroup, idleGPUs: 2}, {group: runningGroup}, {group: runningGroup, idleGPUs: 3}} {
		row.array = 7
		arrays.add(&row, runningGroup|pendingGroup)
	}
	if row := arrays[jobRef{id: 7}].row; rankJob(&row, "idle").group != 5 || row.ref.arrayIdleGPUs != 5 {
		t.Errorf("got %+v, want 5 idle GPUs", row)
	}
}
