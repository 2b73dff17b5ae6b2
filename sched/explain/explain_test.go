package explain_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"muster/accounting"
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched"
	"muster/sched/explain"
	"muster/sched/internal/schedtest"
	"muster/sched/limits"
	"muster/sched/probe"
	"muster/sched/view"
	"muster/test/framework/accounts"
)

const now = schedtest.Now

// in returns the time that is some minutes from now.
func in(minutes int) job.Time { return now + job.Time(minutes)*view.Minute }

// cluster has nodes with 8 cores, 4000 MB and 4 GPUs. A job's default time limit is 10 minutes.
type cluster struct {
	*view.View
	budget sched.Budget
}

func newCluster(nodes int) *cluster { return &cluster{View: schedtest.NewView(nodes, 8)} }

type use struct{ cores, memoryMB, gpus int }

var allCores = use{cores: 8}

// run adds a running job to the nodes with the given numbers. An end of 0 means no time limit.
func (c *cluster) run(id job.ID, u use, end job.Time, nodes ...int) {
	for _, number := range nodes {
		schedtest.Occupy(c.View, number-1, placement.Resources{Cores: u.cores, MemoryMB: int64(u.memoryMB), Devices: []int64{int64(u.gpus)}}, end)
		allocs := c.Nodes[number-1].Allocs
		a := &allocs[slices.IndexFunc(allocs, func(a view.NodeAlloc) bool { return a.Job == 0 })]
		a.Job = id
		a.Record.ID = id
		a.Record.Owner = &job.Owner{User: "root"}
		a.Record.Account = "root"
		a.Record.QOS = "q"
		a.Record.Alloc.CPUs = uint32(u.cores)
	}
}

// queue adds a job at the end of the queue. IDs begin at 101.
func (c *cluster) queue(r job.Request, deps ...job.Dependency) job.ID {
	if r.Partitions == nil {
		r.Partitions = []string{"debug"}
	}
	j := &job.Job{
		ID: job.ID(101 + len(c.Pending)), State: job.Pending, Priority: 1000, Request: &r, Deps: deps,
		Owner: &job.Owner{UID: 1000, User: "root"}, Account: "root", QOS: "q", Times: job.Times{Eligible: 1}, Array: job.Array{Task: job.NoTask},
	}
	c.Pending = append(c.Pending, view.NewPendingJob(j, view.NewClass(&r), new(view.NewJobInfo(j, new(limits.SubjectOf(j))))))
	return j.ID
}

// explain queues a job and explains it.
func (c *cluster) explain(t *testing.T, r job.Request, deps ...job.Dependency) *explain.Explanation {
	t.Helper()
	id := c.queue(r, deps...)
	x, ok := probe.Explain(c.View, now, c.budget, id)
	if !ok {
		t.Fatalf("job %d is not in the queue", id)
	}
	return x
}

// cpus requests one task with n CPUs on each of some nodes.
func cpus(nodes uint32, n uint16) job.Request {
	return job.Request{Size: job.Size{MinNodes: nodes, MaxNodes: nodes, CPUsPerTask: n}}
}

func gpus(perNode uint64) job.Request {
	return job.Request{GRES: job.GRESRequest{PerNode: gres.Spec{{Name: "gpu", Count: perNode}}}}
}

func memory(mb uint64) job.Request {
	return job.Request{Memory: job.Memory{Per: job.MemoryPerNode, MB: mb}}
}

func placed(r job.Request, p job.Placement) job.Request {
	r.Placement = p
	return r
}

func limited(r job.Request, limit job.Minutes) job.Request {
	r.Timing.Limit = limit
	return r
}

func wantReason(t *testing.T, x *explain.Explanation, reason job.Reason, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !slices.ContainsFunc(x.Reasons, func(r job.PendingReason) bool { return r.Reason == reason && strings.Contains(r.Detail, text) }) {
			t.Errorf("got reasons %v, want %v with %q", x.Reasons, reason, text)
		}
	}
}

func wantBlockers(t *testing.T, x *explain.Explanation, want ...explain.Blocker) {
	t.Helper()
	if diff := cmp.Diff(want, x.Blockers); diff != "" {
		t.Errorf("blockers (-want +got):\n%s", diff)
	}
}

func TestExplain_JobThatStarts(t *testing.T) {
	if x := newCluster(1).explain(t, cpus(1, 8)); x.Planned != now || x.Never || len(x.Blockers)+len(x.Suggestions) > 0 {
		t.Errorf("got %+v, want only a start now", x)
	}
}

func TestExplain_NamesTheScarceResource(t *testing.T) {
	for _, tt := range []struct {
		name       string
		used       [3]use
		request    job.Request
		need, lack string
	}{
		{"none free", [3]use{{1, 0, 4}, {1, 0, 4}, {1, 0, 4}}, gpus(1), "1 node with 1 GPU", "no GPUs are free"},
		{"too few in total", [3]use{{1, 0, 4}, {1, 0, 4}, {1, 0, 3}}, gpus(2), "2 GPUs", "only 1 GPU is free"},
		{"fragmented", [3]use{{1, 0, 3}, {1, 0, 2}, {1, 0, 3}}, gpus(3), "3 GPUs", "4 GPUs are free, but at most 2 on a node"},
		{"too few nodes", [3]use{{2, 0, 0}, {5, 0, 0}, {5, 0, 0}}, cpus(2, 4), "2 nodes, each with 4 CPUs", "12 CPUs are free, but only 1 node has 4 free"},
		{"memory", [3]use{{1, 3900, 0}, {1, 3900, 0}, {1, 3900, 0}}, memory(1024), "1G of memory", "only 300M of memory is free"},
		{"no memory", [3]use{{1, 4000, 0}, {1, 4000, 0}, {1, 4000, 0}}, memory(1), "1M of memory", "no memory is free"},
		{"on different nodes", [3]use{{8, 0, 0}, {1, 0, 4}, {1, 0, 4}}, gpus(1), "1 GPU", "no node has all of that free at once"},
		{"exclusive", [3]use{{1, 0, 0}, {1, 0, 0}}, placed(cpus(2, 1), job.Placement{Sharing: job.Exclusive}), "2 idle nodes", "only 1 node is idle"},
		{"contiguous", [3]use{{}, allCores}, placed(cpus(2, 1), job.Placement{Contiguous: true}), "2 nodes", "2 nodes have room, but too few of them are consecutive"},
		{"required node", [3]use{{}, {6, 0, 0}}, placed(cpus(1, 4), job.Placement{Nodes: []string{"n2"}}), "4 CPUs", "n2 (--nodelist) has 2 CPUs free"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newCluster(3)
			for i, u := range tt.used {
				if u != (use{}) {
					c.run(job.ID(i+1), u, in(30), i+1)
				}
			}
			x := c.explain(t, tt.request)
			wantReason(t, x, job.ReasonResources, tt.need, tt.lack)
			if x.Planned != in(30) || x.Never {
				t.Errorf("got %+v, want a start when the running jobs end", x)
			}
		})
	}
}

// Job 1 ends before the start but could stay, and job 3 does stay.
func TestBlockers_OnlyJobsThatMustEnd(t *testing.T) {
	c := newCluster(1)
	c.run(1, use{cores: 1}, in(10), 1)
	c.run(2, use{cores: 5}, in(20), 1)
	c.run(3, use{cores: 2}, in(60), 1)
	x := c.explain(t, cpus(1, 5))
	wantBlockers(t, x, explain.Blocker{Job: 2, Running: true, Nodes: "n1", End: in(20)})
	if x.Planned != in(20) || !slices.Equal(x.Nodes, []job.NodeID{1}) {
		t.Errorf("planned at %v on %v, want %v on n1", x.Planned, x.Nodes, in(20))
	}
}

// n2 is idle, but a wide job ahead takes it as soon as job 1 has left n1.
func TestBlockers_FollowPendingJobsToARunningOne(t *testing.T) {
	c := newCluster(2)
	c.run(1, allCores, in(30), 1)
	wide := c.queue(cpus(2, 8))
	x := c.explain(t, limited(placed(cpus(1, 8), job.Placement{Nodes: []string{"n2"}}), 100))
	wantReason(t, x, job.ReasonPriority, "job 101")
	wantBlockers(t, x,
		explain.Blocker{Job: 1, Running: true, Nodes: "n1", End: in(30)},
		explain.Blocker{Job: wide, Nodes: "n[1-2]", Start: in(30), End: in(40)})
	want := []explain.Suggestion{{Change: "a time limit of 30 minutes or less (--time=00:30:00)", Start: now, IsShorter: true}}
	if diff := cmp.Diff(want, x.Suggestions); diff != "" || x.Ahead != 1 || x.Planned != in(40) {
		t.Errorf("%d ahead, planned at %v, want 1 and %v; suggestions (-want +got):\n%s", x.Ahead, x.Planned, in(40), diff)
	}
}

// All jobs on its nodes must end, so the last ones matter. Of the holders of a license, the first do.
func TestBlockers_LongListsKeepTheDecisiveJobs(t *testing.T) {
	for _, tt := range []struct {
		request job.Request
		want    []job.ID
	}{
		{cpus(7, 8), []job.ID{3, 4, 5, 6, 7}},
		{job.Request{Licenses: "foo"}, []job.ID{1, 2, 3, 4, 5}},
	} {
		c := newCluster(7)
		c.Licenses[0].Total = 7
		for i := 7; i >= 1; i-- {
			c.run(job.ID(i), use{cores: 1}, in(10*i), i)
			c.LicenseAllocs = append(c.LicenseAllocs, view.LicenseAlloc{Job: job.ID(i), Until: in(10 * i), Licenses: []job.License{{Name: "foo", Count: 1}}})
		}
		x := c.explain(t, tt.request)
		var got []job.ID
		for _, b := range x.Blockers {
			got = append(got, b.Job)
		}
		if !slices.Equal(got, tt.want) || x.MoreBlockers != 2 {
			t.Errorf("got jobs %v and %d more, want %v and 2 more", got, x.MoreBlockers, tt.want)
		}
	}
}

func TestBlockers_OpenDependencies(t *testing.T) {
	c := newCluster(3)
	c.run(1, use{cores: 1}, in(10), 1)
	c.run(2, use{cores: 1}, in(20), 2, 3)
	x := c.explain(t, cpus(1, 1),
		job.Dependency{Kind: job.DependAfter, On: 1, State: job.DependFulfilled},
		job.Dependency{Kind: job.DependAfterOK, On: 2, State: job.DependUnfulfilled})
	wantBlockers(t, x, explain.Blocker{Job: 2, Running: true, Nodes: "n[2-3]", End: in(20)})
	if x.Never || x.Planned != 0 || len(x.Suggestions) > 0 {
		t.Errorf("got %+v, want neither a planned start nor suggestions", x)
	}
}

// No time may be invented, and the search through the pending jobs ahead must end.
func TestExplain_BehindJobWithoutTimeLimit(t *testing.T) {
	for _, grid := range []int{0, 1} {
		for ahead := range 4 {
			c := newCluster(2)
			c.budget.GridNodes = grid
			c.run(1, use{cores: 6}, 0, 1, 2)
			for range ahead {
				c.queue(cpus(2, 3))
			}
			x := c.explain(t, cpus(2, 3))
			hasTime := slices.ContainsFunc(x.Blockers, func(b explain.Blocker) bool { return b.Start != 0 || b.End != 0 })
			if x.Never || x.Planned != 0 || hasTime || x.Unplanned != "job 1 has no time limit" {
				t.Errorf("grid %d, %d ahead: got %+v, want no times because of job 1", grid, ahead, x)
			}
		}
	}
}

func TestExplain_Never(t *testing.T) {
	long := func(partitions ...string) job.Request { return limited(job.Request{Partitions: partitions}, 60) }
	for _, tt := range []struct {
		name    string
		request job.Request
		deps    []job.Dependency
		want    bool
	}{
		{"more GPUs than a node has", gpus(5), nil, true},
		{"too long for its partition", long("short"), nil, true},
		{"too long for one of its partitions", long("short", "debug"), nil, false},
		{"too long for one, and the other is down", long("short", "down"), nil, false},
		{"partition without nodes", long("empty"), nil, false},
		{"failed dependency", cpus(1, 1), []job.Dependency{{Kind: job.DependAfterOK, On: 9, State: job.DependFailed}}, true},
		{"node is down", cpus(2, 1), nil, false},
	} {
		c := newCluster(2)
		schedtest.AddPartition(c.View, partition.Partition{Name: "short", MaxTime: 20}, 0)
		schedtest.AddPartition(c.View, partition.Partition{Name: "down"}, 1)
		schedtest.AddPartition(c.View, partition.Partition{Name: "empty"})
		schedtest.UpdateNode(c.View, 1, func(n *partition.Node) { n.State = partition.NodeDown })
		c.run(1, allCores, in(30), 1)
		if x := c.explain(t, tt.request, tt.deps...); x.Never != tt.want || x.Never && len(x.Blockers) > 0 {
			t.Errorf("%s: got %+v, want Never = %v", tt.name, x, tt.want)
		}
	}
}

// InUse counts all running jobs under every key.
func (c *cluster) InUse(accounting.UsageKey) accounting.InUse {
	var all job.Allocation
	for _, n := range c.Nodes {
		for _, a := range n.Allocs {
			all.CPUs += a.Record.Alloc.CPUs
		}
	}
	return accounting.AllocationInUse(&all)
}

// limitCPUs sets GrpTRES for the QOS of all jobs.
func (c *cluster) limitCPUs(t *testing.T, n uint64) {
	qos := accounting.QOS{Limits: accounting.Limits{GrpTRES: accounting.TRESList{{Name: "cpu", Count: n}}}}
	c.Limits = &limits.Accounts{Uses: c, Rules: accounting.NewRules(accounts.RegistryWithQOS(t, qos), []string{"limits"})}
}

// The limit has 1 CPU left, 3 after job 3 has ended, and 6 after job 1 has.
func TestExplain_HoldersOfLimit(t *testing.T) {
	c := newCluster(2)
	c.limitCPUs(t, 7)
	c.run(1, use{cores: 3}, in(20), 1)
	c.run(2, use{cores: 1}, 0, 1)
	c.run(3, use{cores: 2}, in(10), 1)
	x := c.explain(t, cpus(1, 6))
	wantReason(t, x, job.ReasonQOSGrpCpuLimit, "the job requests 6")
	wantBlockers(t, x,
		explain.Blocker{Job: 3, Running: true, End: in(10), Holds: "2 CPUs of the limit"},
		explain.Blocker{Job: 1, Running: true, End: in(20), Holds: "3 CPUs of the limit"},
		explain.Blocker{Job: 2, Running: true, Holds: "1 CPU of the limit"})
	if x.Never || !strings.Contains(x.Unplanned, "when job 1 ends") {
		t.Errorf("got %+v, want room when job 1 ends", x)
	}
}

func TestExplain_JobAboveLimitOnItsOwn(t *testing.T) {
	c := newCluster(1)
	c.limitCPUs(t, 3)
	x := c.explain(t, cpus(1, 6))
	wantReason(t, x, job.ReasonQOSGrpCpuLimit, "3")
	want := []explain.Suggestion{{Change: "3 CPUs per task instead of 6 (--cpus-per-task)", Start: now}}
	if diff := cmp.Diff(want, x.Suggestions); diff != "" || !x.Never {
		t.Errorf("Never = %v, want true; suggestions (-want +got):\n%s", x.Never, diff)
	}
}

func TestExplain_NamesReservationsUnlessPrivate(t *testing.T) {
	for _, private := range [][]string{nil, {"reservations"}} {
		c := newCluster(1)
		c.Policy.Permissions.PrivateData = private
		c.Reservations = []*partition.Reservation{
			{Name: "soon", Start: in(5), End: in(20), Nodes: []job.NodeID{1}, Users: []string{"bob"}},
			{Name: "later", Start: in(500), End: in(600), Nodes: []job.NodeID{1}, Users: []string{"bob"}},
		}
		text := fmt.Sprintf("%+v", c.explain(t, cpus(1, 1)))
		if strings.Contains(text, "reservation soon") != (private == nil) || strings.Contains(text, "reservation later") {
			t.Errorf("private data %v: got %s", private, text)
		}
	}
}

// Until minute 30, n1 and n2 have 3 cores, 1000 MB and 2 GPUs free, and n3 has no core.
func TestSuggestions_SmallestChangeThatHelps(t *testing.T) {
	for _, tt := range []struct {
		request job.Request
		want    []string
	}{
		{cpus(3, 1), []string{"2 nodes instead of 3 (--nodes)"}},
		{cpus(1, 8), []string{"3 CPUs per task instead of 8 (--cpus-per-task)"}},
		{gpus(4), []string{"2 GPUs per node instead of 4 (--gres, --gpus-per-node)"}},
		{memory(2048), []string{"1000M of memory per node instead of 2G (--mem)"}},
		{placed(cpus(1, 1), job.Placement{Nodes: []string{"n3"}}), []string{"any nodes (no --nodelist)"}},
		{placed(cpus(1, 1), job.Placement{Sharing: job.Exclusive}), []string{"sharing its nodes (no --exclusive)"}},
		{job.Request{Partitions: []string{"third"}}, []string{"partition debug (--partition)"}},
		{cpus(3, 8), nil}, // no single change suffices
	} {
		c := newCluster(3)
		schedtest.AddPartition(c.View, partition.Partition{Name: "third", DefaultTime: 10}, 2)
		schedtest.AddPartition(c.View, partition.Partition{Name: "hidden", DefaultTime: 10, Hidden: true}, 0)
		c.run(1, use{5, 3000, 2}, in(30), 1, 2)
		c.run(2, allCores, in(30), 3)
		var want []explain.Suggestion
		for _, change := range tt.want {
			want = append(want, explain.Suggestion{Change: change, Start: now})
		}
		if diff := cmp.Diff(want, c.explain(t, tt.request).Suggestions); diff != "" {
			t.Errorf("suggestions (-want +got):\n%s", diff)
		}
	}
}

// Blocks have two nodes, and one node of each is free.
func TestExplain_EnforcedBlocks(t *testing.T) {
	c := newCluster(4)
	schedtest.SetBlocks(c.View, 2, 2)
	c.run(1, allCores, in(30), 1, 3)
	x := c.explain(t, cpus(2, 8))
	wantReason(t, x, job.ReasonResources, "2 nodes have room, but at most 1 in one block")
	if !slices.ContainsFunc(x.Suggestions, func(s explain.Suggestion) bool { return strings.Contains(s.Change, "--segment=1") && s.Start == now }) {
		t.Errorf("got suggestions %v, want --segment=1", x.Suggestions)
	}
}
