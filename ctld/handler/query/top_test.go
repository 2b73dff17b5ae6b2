package query

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"muster/api"
	"muster/api/pb"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/gres"
	"muster/internal/bitset"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// loadedCore is a fakeCore whose nodes have reported their load.
type loadedCore struct {
	*fakeCore
	live map[string]api.NodeLive
}

func (c *loadedCore) Live(node string) (api.NodeLive, bool) {
	live, ok := c.live[node]
	return live, ok
}

// SendCommand returns one GPU for each job in a node's load, and one without a job.
func (c *loadedCore) SendCommand(_ context.Context, node string, _ *pb.NodeCommand) (*pb.NodeCommandResult, error) {
	load := c.live[node].Usage
	if load == nil {
		return nil, api.Errorf(api.ErrState, "node %s is not connected", node)
	}
	var readings []api.GPUReading
	for _, j := range load.Jobs {
		readings = append(readings, api.GPUReading{Jobs: []job.ID{j.Job}})
	}
	encoded := wire.Encode(nil, &api.GPUReadings{GPUs: append(readings, api.GPUReading{})})
	return &pb.NodeCommandResult{Result: &pb.NodeCommandResult_Gpus{Gpus: encoded}}, nil
}

// newLoadedCore runs alice's job 1 on n1 to n3 and bob's job 2 on n1, with one GPU on each node.
// Bob's GPU is idle, the load of n3 is out of date, and n4 has reported nothing.
func newLoadedCore(t *testing.T, private ...string) *loadedCore {
	c := newCore(t)
	cluster := *c.Snapshot().Cluster()
	cluster.Timers.HeartbeatInterval = 5000
	cluster.Policy.Permissions.PrivateData = private
	c.mustApply(t, &state.Configure{Cluster: cluster})
	run := func(user string, uid uint32, slot int, nodes ...string) {
		id := c.submit(t, func(n *state.NewJob) {
			n.Owner.User = user
			n.Owner.UID = uid
		})
		alloc := job.Allocation{Partition: "debug", CPUs: uint32(len(nodes)), MemoryMB: uint64(100 * len(nodes)), BatchNode: 1}
		for _, name := range nodes {
			alloc.Nodes = append(alloc.Nodes, job.Share{
				Node: c.Snapshot().NodeByName(name).ID, Name: name, CPUs: 1, Tasks: 1, MemoryMB: 100, Cores: bitset.Of(slot),
				GRES: []job.GRESShare{{Name: "gpu", Count: 1, Index: bitset.Of(slot)}},
			})
		}
		c.mustApply(t, &state.Start{Job: id, Task: job.NoTask, Limit: 10, Alloc: alloc})
	}
	run("alice", 1001, 0, "n1", "n2", "n3")
	run("bob", 1002, 1, "n1")
	busy := api.JobLoad{Job: 1, Attempt: c.Snapshot().Job(1).Attempt.Number, GPUs: api.GPULoad{Measured: 1, Busy: 1, UtilizationSum: 80}}
	idle := api.JobLoad{Job: 2, Attempt: c.Snapshot().Job(2).Attempt.Number, GPUs: api.GPULoad{Measured: 1, Idle: 1}}
	report := func(age job.Time, jobs ...api.JobLoad) api.NodeLive {
		return api.NodeLive{UsageAt: c.now - age, Usage: &api.NodeLoad{GPUs: api.GPULoad{Measured: 4, Busy: 1, UtilizationSum: 80}, Jobs: jobs}}
	}
	return &loadedCore{c, map[string]api.NodeLive{"n1": report(0, busy, idle), "n2": report(14_000, busy), "n3": report(16_000, busy)}}
}

func TestSumGPUs(t *testing.T) {
	c := newLoadedCore(t)
	want := api.GPUTotals{
		Total:         16,
		Allocated:     4,
		Load:          api.GPULoad{Measured: 8, Busy: 2, Idle: 1, UtilizationSum: 160},
		AllocatedLoad: api.GPULoad{Measured: 3, Busy: 2, Idle: 1, UtilizationSum: 160},
	}
	if got := readmodel.SumGPUs(c, c.Snapshot()); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestTop(t *testing.T) {
	const alice, bob = "job 1: 2/3 nodes, 2 busy", "job 2: 1/1 nodes, 0 busy"
	n1 := api.TopQuery{Nodes: []string{"n1"}, MaxReadingNodes: 1}
	for _, tt := range []struct {
		name, private string
		query         api.TopQuery
		want          string
	}{
		{"everything", "", api.TopQuery{}, "n1; n2; n3; n4; " + alice + "; " + bob},
		{"too many nodes for readings", "", api.TopQuery{MaxReadingNodes: 3}, "n1; n2; n3; n4; " + alice + "; " + bob},
		{"user", "", api.TopQuery{Users: []string{"alice"}}, "n1; n2; n3; " + alice},
		{"job", "", api.TopQuery{Jobs: []api.JobRef{{ID: 2}}, MaxReadingNodes: 1}, "n1; " + bob + "; GPU [2]"},
		{"node", "", n1, "n1; " + alice + "; " + bob + "; GPU [1]; GPU [2]; GPU []"},
		{"unreachable node", "", api.TopQuery{Nodes: []string{"n4"}, MaxReadingNodes: 1}, "n4; no n4"},
		{"unknown node", "", api.TopQuery{Nodes: []string{"x"}}, "node x does not exist in this cluster"},
		{"private jobs", "jobs", n1, "n1; " + bob + "; GPU []; GPU [2]; GPU []"},
		{"private usage", "usage", n1, "n1; " + bob + "; GPU []; GPU [2]; GPU []"},
		{"hidden job by ID", "jobs", api.TopQuery{Jobs: []api.JobRef{{ID: 1}}, MaxReadingNodes: 9}, ""},
		{"private nodes", "nodes", n1, alice + "; " + bob + "; GPU [1]; GPU [2]"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newLoadedCore(t, strings.Fields(tt.private)...)
			var reply api.TopReply
			r := &service.Request{Call: api.Call{Body: wire.Encode(nil, &tt.query)}, Caller: api.Caller{Authority: api.AuthorityLogin, UID: 1002, User: "bob"}}
			r.Send = func(b []byte) error { return wire.Decode(b, &reply) }
			var got []string
			if err := serve(t.Context(), c, api.MethodTop, r); err != nil {
				got = append(got, err.Error())
			}
			for _, n := range reply.Nodes {
				got = append(got, n.Name)
			}
			for _, j := range reply.Jobs {
				got = append(got, fmt.Sprintf("job %s: %d/%d nodes, %d busy", j.ID, j.ReportingNodes, j.Nodes, j.Load.GPUs.Busy))
			}
			for _, g := range reply.GPUs {
				got = append(got, fmt.Sprint("GPU ", g.Jobs))
			}
			for _, node := range reply.Unreachable {
				got = append(got, "no "+node)
			}
			if text := strings.Join(got, "; "); text != tt.want {
				t.Errorf("got  %s\nwant %s", text, tt.want)
			}
		})
	}
}

// BenchmarkTop measures an unfiltered query of 10,000 nodes with eight GPUs and one job each.
func BenchmarkTop(b *testing.B) {
	const nodes = 10_000
	c := &loadedCore{newCore(b), map[string]api.NodeLive{}}
	cluster := *c.Snapshot().Cluster()
	cluster.Timers.HeartbeatInterval = 1 << 30
	node := cluster.Nodes[0]
	node.GRES = gres.Inventory{}
	for i := range 8 {
		node.GRES.Devices = append(node.GRES.Devices, gres.Device{Name: "gpu", Index: i})
	}
	cluster.Nodes = nil
	for i := range nodes {
		node.Name = fmt.Sprint("n", i+1)
		cluster.Nodes = append(cluster.Nodes, node)
	}
	cluster.Partitions = []partition.Partition{{Name: "debug", NodeList: fmt.Sprintf("n[1-%d]", nodes), Default: true}}
	c.mustApply(b, &state.Configure{Cluster: cluster})
	for _, n := range cluster.Nodes {
		c.mustApply(b, &state.NodeRegister{Name: n.Name, BootID: "b", Journal: "j"})
		pending := state.NewJob{Owner: job.Owner{UID: 1, User: "u"}, Priority: 1, Request: job.Request{Name: "job", Partitions: []string{"debug"}}}
		id := c.mustApply(b, &state.Submit{Jobs: []state.NewJob{pending}}).Jobs[0]
		share := job.Share{Node: c.Snapshot().NodeByName(n.Name).ID, Name: n.Name, CPUs: 1, MemoryMB: 100, Cores: bitset.Of(0)}
		c.mustApply(b, &state.Start{Job: id, Task: job.NoTask, Limit: 10, Alloc: job.Allocation{Partition: "debug", CPUs: 1, MemoryMB: 100, Nodes: []job.Share{share}}})
		gpus := api.GPULoad{Measured: 8, Busy: 8, UtilizationSum: 700, MemoryUsedMB: 500_000, MemoryTotalMB: 655_360, Watts: 5000, MaxCelsius: 70}
		c.live[n.Name] = api.NodeLive{UsageAt: c.now, Usage: &api.NodeLoad{GPUs: gpus, Jobs: []api.JobLoad{{Job: id, GPUs: gpus}}}}
	}
	r := &service.Request{Caller: api.Caller{Authority: api.AuthorityLogin}, Send: func([]byte) error { return nil }}
	for b.Loop() {
		if err := serve(b.Context(), c, api.MethodTop, r); err != nil {
			b.Fatal(err)
		}
	}
}

func TestUsage_IncludesTheGPUsOfRunningJobs(t *testing.T) {
	const halfHour = 1800
	for _, tt := range []struct{ private, want string }{
		{"", "alice 3600 idle; bob 1800 idle; 1 silent"}, // alice's third node is not reporting
		{"usage", "bob 1800 idle; 0 silent"},
	} {
		c := newLoadedCore(t, strings.Fields(tt.private)...)
		start := c.now
		c.now += halfHour * 1000
		for name, live := range c.live {
			live.UsageAt += halfHour * 1000
			for i := range live.Usage.Jobs {
				live.Usage.Jobs[i].GPUUsage = &job.GPUUsage{GPUs: 1, MeasuredMS: halfHour * 1000, IdleMS: halfHour * 1000}
			}
			c.live[name] = live
		}
		var reply api.UsageReply
		q := &api.UsageQuery{From: start, To: c.now, RunningGPUs: true}
		r := &service.Request{Call: api.Call{Body: wire.Encode(nil, q)}, Caller: api.Caller{Authority: api.AuthorityLogin, UID: 1002, User: "bob"}}
		r.Send = func(b []byte) error { return wire.Decode(b, &reply) }
		if err := serve(t.Context(), c, api.MethodUsage, r); err != nil {
			t.Fatal(err)
		}
		var got string
		for _, row := range reply.Rows {
			got += fmt.Sprintf("%s %d idle; ", row.User, row.GPUs.Idle)
		}
		if got += fmt.Sprintf("%d silent", reply.SilentJobs); got != tt.want || reply.IsPartial != (tt.private != "") {
			t.Errorf("private %q: got %q (partial: %t), want %q", tt.private, got, reply.IsPartial, tt.want)
		}
	}
}
