package feed

import (
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"muster/conf/settings"
	"muster/gres"
	"muster/internal/taskset"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/sched/view"
	"muster/state"
)

// cluster is a real state machine driven by the scheduler's plans.
type cluster struct {
	t     *rapid.T
	m     *state.Machine
	feed  *Feed
	now   job.Time
	index uint64
	kept  []retainedPlan // earlier plans, each with an independent copy

	simulated *state.SimMachine // receives the same commands
	follower  *Feed             // follows simulated through Feed.Apply
}

type retainedPlan struct{ plan, copy *sched.Plan }

func newCluster(t *rapid.T) *cluster {
	c := &cluster{t: t, m: state.New(), feed: New(), now: 1_700_000_000_000, simulated: state.NewSimMachine(state.New()), follower: New()}
	conf := settings.Cluster{
		Name:     "test",
		Licenses: []partition.License{{Name: "lic", Total: 3}},
		Policy:   partition.Policy{TrackMemory: true, AllocCores: true, DefMemory: job.Memory{Per: job.MemoryPerCPU, MB: 100}},
		Partitions: []partition.Partition{
			{Name: "main", NodeList: "ALL", Default: true, DefaultTime: 10},
			{Name: "high", NodeList: "ALL", PriorityTier: 5, DefaultTime: 5},
			{Name: "forced", NodeList: "ALL", DefaultTime: 3, OverSubscribe: "FORCE:3"},
		},
	}
	if rapid.Bool().Draw(t, "preemption") {
		conf.Policy.Preempt = partition.Preemption{Type: partition.PreemptByTier, Mode: partition.PreemptSuspend}
	}
	for _, name := range []string{"n1", "n2", "n3"} {
		conf.Nodes = append(conf.Nodes, partition.Node{Name: name, Weight: rapid.Uint32Range(0, 2).Draw(t, "weight"),
			Declared: partition.Hardware{Sockets: 1, CoresPerSocket: 4, ThreadsPerCore: 1, CPUs: 4, MemoryMB: 8000},
			GRES: gres.Inventory{Counts: []gres.Item{{Name: "scratch", Count: 10}, {Name: "shard", Count: 6}},
				Devices: []gres.Device{{Name: "gpu", Type: "a100", Index: 0}, {Name: "gpu", Type: "a100", Index: 1}}}})
	}
	c.must(&state.Configure{Cluster: conf})
	for _, n := range conf.Nodes {
		c.must(&state.NodeRegister{Name: n.Name, BootID: "boot", Journal: n.Name, Found: n.Declared})
	}
	return c
}

func (c *cluster) do(cmd state.Command) state.Result {
	c.now += 1000
	c.index++
	e := state.NewEnvelope(cmd, state.Actor{}, state.RequestID{})
	res, err := c.m.Apply(c.index, &state.Entry{Now: c.now, Commands: []state.Envelope{e}})
	if err != nil {
		c.t.Fatalf("%T: %v", cmd, err)
	}
	own, err := e.Decode()
	if err != nil {
		c.t.Fatalf("%T: %v", cmd, err)
	}
	c.simulated.Apply(c.now, []state.Command{own})
	return res[0]
}

func (c *cluster) must(cmd state.Command) {
	if res := c.do(cmd); res.Code != state.OK {
		c.t.Fatalf("%T: %d %s", cmd, res.Code, res.Text)
	}
}

// submit submits one job of a random kind.
func (c *cluster) submit() {
	r := job.Request{Name: "j", Partitions: []string{"main"}, Requeue: true}
	n := state.NewJob{Owner: job.Owner{UID: 1000, User: "alice"}, Account: "phys", Priority: rapid.Uint32Range(1, 9).Draw(c.t, "priority")}
	r.Size.Tasks = rapid.Uint32Range(1, 5).Draw(c.t, "tasks")
	switch rapid.IntRange(0, 10).Draw(c.t, "kind") {
	case 0:
		r.Placement.Sharing = job.Exclusive
	case 1:
		r.GRES.PerNode = gres.Spec{{Name: "gpu", Count: 1}, {Name: "scratch", Count: 4}}
	case 2:
		r.Licenses = "lic:2"
	case 3:
		n.Tasks = taskset.Range(0, 6)
		n.Throttle = 2
	case 4:
		r.Partitions = []string{"main", "high"}
	case 5:
		n.Hold = job.HeldByUser
	case 8, 9:
		r.GRES.PerNode = gres.Spec{{Name: "shard", Count: rapid.Uint64Range(1, 3).Draw(c.t, "shards")}}
	case 6, 7:
		r.Partitions = []string{"forced"}
		r.Timing.Limit = job.Minutes(r.Size.Tasks)
	}
	n.Request = r
	c.must(&state.Submit{Jobs: []state.NewJob{n}})
}

// finish advances one running job: it ends its script or releases its nodes.
func (c *cluster) finish() {
	var running []*job.Job
	for j := range c.m.Snapshot().AllocatedJobs() {
		if j.State != job.Suspended || j.Attempt.Cancel != nil {
			running = append(running, j)
		}
	}
	if len(running) == 0 {
		return
	}
	j := rapid.SampledFrom(running).Draw(c.t, "ending")
	ended := j.State.HasEnded()
	for i := range j.Alloc.Nodes {
		s := &j.Alloc.Nodes[i]
		if s.Released {
			continue
		}
		c.do(&state.AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: s.Name, BootID: "boot", Ended: !ended && s.Node == j.Alloc.BatchNode,
			Released: ended, At: c.now})
	}
}

// cancel cancels one job that holds nodes, possibly a suspended one.
func (c *cluster) cancel() {
	var holding []*job.Job
	for j := range c.m.Snapshot().AllocatedJobs() {
		holding = append(holding, j)
	}
	if len(holding) > 0 {
		id := rapid.SampledFrom(holding).Draw(c.t, "cancelled").ID
		c.do(&state.Terminate{Targets: []state.Target{recordTarget(c.m.Snapshot(), id)}, FinalState: job.Cancelled})
	}
}

// cycle compares the incremental view and its plan with ones built from scratch, and applies the
// plan, all of which the state must accept.
func (c *cluster) cycle() {
	snap := c.m.Snapshot()
	v := c.feed.Update(snap)
	fresh := New().Update(snap)
	c.compare(v, fresh)
	plan := sched.Schedule(v, c.now, sched.Budget{})
	other := sched.Schedule(fresh, c.now, sched.Budget{})
	c.kept = append(c.kept, retainedPlan{plan, other})
	if !reflect.DeepEqual(plan, other) {
		c.t.Fatalf("plan from the incremental view: %+v\nfrom a fresh view: %+v", plan, other)
	}
	changes := c.simulated.Changes()
	if other := sched.Schedule(c.follower.Apply(c.simulated.Current(), &changes), c.now, sched.Budget{}); !reflect.DeepEqual(plan, other) {
		c.t.Fatalf("plan: %+v\nplan of the simulated cluster: %+v", plan, other)
	}
	for _, cmd := range Commands(plan, snap) {
		if res := c.do(cmd); res.Code != state.OK {
			c.t.Fatalf("state rejected %+v: %s", cmd, res.Text)
		}
	}
}

// drain cancels the pending jobs and finishes the others. Jobs suspended by preemption must resume
// by themselves.
func (c *cluster) drain() {
	for j := range c.m.Snapshot().PendingJobs() {
		c.do(&state.Terminate{Targets: []state.Target{recordTarget(c.m.Snapshot(), j.ID)}, FinalState: job.Cancelled})
	}
	for range 1000 {
		holding := false
		for range c.m.Snapshot().AllocatedJobs() {
			holding = true
		}
		if !holding {
			return
		}
		c.cycle()
		c.finish()
	}
	for j := range c.m.Snapshot().AllocatedJobs() {
		c.t.Errorf("job %d is still %s on %+v", j.ID, j.State, j.Alloc.Nodes)
	}
}

// reprioritize changes the priority of one pending job.
func (c *cluster) reprioritize() {
	var waiting []*job.Job
	for j := range c.m.Snapshot().PendingJobs() {
		waiting = append(waiting, j)
	}
	if len(waiting) == 0 {
		return
	}
	id := rapid.SampledFrom(waiting).Draw(c.t, "rewritten").ID
	prio := rapid.Uint32Range(0, 9).Draw(c.t, "new priority")
	c.do(&state.Reprioritize{List: []state.JobPriority{{Job: id, Priority: prio}}})
}

// comparableNode converts a node to a value for reflect.DeepEqual.
func comparableNode(n *view.Node) any {
	type node struct {
		Place  int
		Record *partition.Node
		Busy   []int
		Held   [][]int
		Holds  []view.NodeAlloc
	}
	out := node{Place: n.Position, Record: n.Host.Node, Busy: n.BusyCores.Slice(), Holds: append([]view.NodeAlloc{}, n.Allocs...)}
	for k := range n.Host.Kinds {
		out.Held = append(out.Held, n.BusyDevices[k].Slice())
	}
	return out
}

// compare fails unless two views are equivalent. Classes are compared by key.
func (c *cluster) compare(got, want *view.View) {
	for i := range want.Nodes {
		if i > 0 && want.Nodes[i].Host.Node.Weight < want.Nodes[i-1].Host.Node.Weight {
			c.t.Fatalf("node %d has a lower weight than its predecessor", i)
		}
		if a, b := comparableNode(&got.Nodes[i]), comparableNode(&want.Nodes[i]); !reflect.DeepEqual(a, b) {
			c.t.Fatalf("node %+v\nwant %+v", a, b)
		}
	}
	if len(got.Pending) != len(want.Pending) || len(got.LicenseAllocs) != len(want.LicenseAllocs) || !reflect.DeepEqual(got.Partitions, want.Partitions) {
		c.t.Fatalf("view %+v\nwant %+v", got, want)
	}
	for i := range got.Pending {
		a := got.Pending[i]
		b := want.Pending[i]
		if a.Job != b.Job || a.ActiveTasks != b.ActiveTasks || view.ClassKey(a.Class.Request) != view.ClassKey(a.Job.EffectiveRequest()) || !reflect.DeepEqual(a.Info, b.Info) {
			c.t.Fatalf("waiting %+v, want %+v", a, b)
		}
	}
}

func TestUpdate_MatchesFreshView(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := newCluster(t)
		for range rapid.IntRange(1, 25).Draw(t, "steps") {
			switch rapid.IntRange(0, 10).Draw(t, "step") {
			case 0, 1, 2:
				c.submit()
			case 3, 4:
				c.finish()
			case 5:
				c.do(&state.UpdateNodes{Names: []string{"n2"}, State: rapid.SampledFrom([]string{"DRAIN", "RESUME"}).Draw(t, "to"), Reason: new(string)})
			case 6:
				c.now += 60_000 * job.Time(rapid.IntRange(0, 5).Draw(t, "minutes"))
				c.do(&state.Tick{})
			case 7:
				c.reprioritize()
			case 8:
				c.cycle()
			case 9:
				c.cancel()
			case 10:
				weight := rapid.Uint32Range(0, 3).Draw(t, "new weight")
				c.do(&state.UpdateNodes{Names: []string{"n3"}, Weight: &weight})
			}
		}
		c.cycle()
		for _, k := range c.kept {
			if !reflect.DeepEqual(k.plan, k.copy) {
				t.Fatalf("a later view has changed a plan to %+v\nfrom %+v", k.plan, k.copy)
			}
		}
		c.drain()
		if c.simulated.Snapshot().Hash() != c.m.Snapshot().Hash() {
			t.Fatal("the simulated cluster has a different state hash")
		}
	})
}
