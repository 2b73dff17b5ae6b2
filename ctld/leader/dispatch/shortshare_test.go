package dispatch

import (
	"strings"
	"testing"

	"muster/api/pb"
	"muster/internal/bitset"
	"muster/job"
	"muster/state"
)

func TestShortShare_IsAnnouncedOnceToTheScript(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(3)
	n1, _ := c.connect(d, "n1", "boot1")
	n2, _ := c.connect(d, "n2", "boot2")
	id := c.mustApply(&state.Submit{Jobs: []state.NewJob{{Request: job.Request{Partitions: []string{"debug"}, Batch: job.Batch{Script: job.Hash{1}}}, Priority: 1}}}).Jobs[0]
	a := job.Allocation{Partition: "debug", CPUs: 2, MemoryMB: 20}
	for _, name := range []string{"n1", "n2"} {
		a.Nodes = append(a.Nodes, job.Share{Node: c.Snapshot().NodeByName(name).ID, Name: name, CPUs: 1, WholeCPUs: 4, Cores: bitset.Of(0), MemoryMB: 10, Tasks: 1})
	}
	a.Nodes[1].WholeMemoryMB = 20
	a.BatchNode = a.Nodes[0].Node
	c.mustApply(&state.Start{Job: id, Task: job.NoTask, Alloc: a, Limit: 5})

	noticesAtLaunch := func(n *fakeNode) []*pb.Notice {
		return n.waitFor(func(m *pb.ToNode) bool { return len(m.GetDesired().GetLaunch()) > 0 }).Desired.Notices
	}
	const want = "got only 1 of the 4 CPUs and 10 of the 20 MiB of memory that go with its GPUs on n2 (and too little on 1 other node)"
	if got := noticesAtLaunch(n1); len(got) != 1 || !got[0].Plain || !strings.Contains(got[0].Text, want) {
		t.Errorf("the batch node got %v, want one plain notice with %q", got, want)
	}
	if got := noticesAtLaunch(n2); len(got) > 0 {
		t.Errorf("the other node got %v", got)
	}
	if _, m := c.connect(d, "n1", "boot1", attempt(id, 0)); len(m.Desired.Notices) > 0 {
		t.Errorf("after a reconnect, the batch node got %v", m.Desired.Notices)
	}
}
