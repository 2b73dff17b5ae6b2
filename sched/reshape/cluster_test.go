package reshape_test

import (
	"fmt"
	"strings"
	"testing"

	"muster/conf/settings"
	"muster/gres"
	"muster/health"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/sched/feed"
	"muster/sched/reshape"
	"muster/state"
)

// cluster drives a real state machine as the leader's scheduling loop does.
type cluster struct {
	t          testing.TB
	m          *state.Machine
	now        job.Time
	feed       *feed.Feed
	cache      sched.Cache
	recoveries sched.Cache
	plan       *sched.Plan // of the last cycle
}

// newConfig returns nodes n1 to nN with 4 cores and 4 GPUs each, in the partition "train" and in the
// preemptible partition "low".
func newConfig(nodes int) settings.Cluster {
	conf := settings.Cluster{
		Name:     "test",
		Timers:   settings.Timers{Lease: 20},
		Recovery: settings.Recovery{SpareWait: 60, MaxRestarts: 5},
		Policy: partition.Policy{
			TrackMemory: true, AllocCores: true, DefMemory: job.Memory{Per: job.MemoryPerCPU, MB: 100},
			Preempt: partition.Preemption{Type: partition.PreemptByTier, Mode: partition.PreemptRequeue},
		},
		Partitions: []partition.Partition{
			{Name: "train", NodeList: "ALL", Default: true, DefaultTime: 60, PriorityTier: 2},
			{Name: "low", NodeList: "ALL", DefaultTime: 60, PriorityTier: 1, GraceTime: 120},
		},
	}
	for i := range nodes {
		n := partition.Node{Name: fmt.Sprint("n", i+1), Declared: partition.Hardware{Sockets: 1, CoresPerSocket: 4, ThreadsPerCore: 1, CPUs: 4, MemoryMB: 8000}}
		for index := range 4 {
			n.GRES.Devices = append(n.GRES.Devices, gres.Device{Name: "gpu", Type: "h100", Index: index})
		}
		conf.Nodes = append(conf.Nodes, n)
	}
	return conf
}

// addBlocks divides the nodes into blocks of the given size.
func addBlocks(conf *settings.Cluster, size int) *partition.Topology {
	t := &partition.Topology{Name: partition.DefaultTopology, Block: true}
	for i, n := range conf.Nodes {
		if i%size == 0 {
			t.Leaves = append(t.Leaves, partition.Leaf{Name: fmt.Sprint("b", i/size)})
		}
		t.Leaves[i/size].Nodes = append(t.Leaves[i/size].Nodes, n.Name)
	}
	conf.Topologies = []*partition.Topology{t}
	conf.Partitions[0].Topology = t.Name
	return t
}

func newCluster(t testing.TB, conf settings.Cluster) *cluster {
	c := &cluster{t: t, m: state.New(), feed: feed.New(), now: 1_700_000_000_000}
	commands := []state.Command{&state.Configure{Cluster: conf}}
	for _, n := range conf.Nodes {
		commands = append(commands, &state.NodeRegister{Name: n.Name, BootID: "boot", Journal: n.Name, Found: n.Declared})
	}
	c.apply(commands...)
	return c
}

// apply commits commands, all of which must succeed.
func (c *cluster) apply(commands ...state.Command) []state.Result {
	c.t.Helper()
	entry := &state.Entry{Now: c.now}
	for _, cmd := range commands {
		entry.Commands = append(entry.Commands, state.NewEnvelope(cmd, state.Actor{}, state.RequestID{}))
	}
	results, err := c.m.Apply(c.m.Snapshot().Index()+1, entry)
	if err != nil {
		c.t.Fatal(err)
	}
	for i, r := range results {
		if r.Code != state.OK {
			c.t.Fatalf("%T: %s", commands[i], r.Text)
		}
	}
	return results
}

// schedule runs the recoveries, refills the pools and runs a scheduling cycle.
func (c *cluster) schedule() {
	c.t.Helper()
	plan := c.recoveries.Recover(c.feed.Update(c.m.Snapshot()), c.now)
	commands := feed.Commands(plan, c.m.Snapshot())
	c.apply(commands...)
	c.apply(feed.SetSparePools(reshape.Refill(c.feed.Update(c.m.Snapshot()), c.now, plan.Held)))

	snap := c.m.Snapshot()
	c.plan = c.cache.Schedule(c.feed.Update(snap), c.now, sched.Budget{})
	if fresh := sched.Schedule(feed.New().Update(snap), c.now, sched.Budget{}); fmt.Sprint(fresh.Diagnoses) != fmt.Sprint(c.plan.Diagnoses) {
		c.t.Fatalf("with caches the diagnoses are %v, and without them %v", c.plan.Diagnoses, fresh.Diagnoses)
	}
	commands = feed.Commands(c.plan, snap)
	if promises := feed.Promises(c.plan, snap); promises != nil {
		commands = append(commands, promises)
	}
	c.apply(commands...)
}

// submit submits and schedules an exclusive job. nodes is a count such as "2", or a host list.
func (c *cluster) submit(part, nodes string, edits ...func(*job.Request)) job.ID {
	c.t.Helper()
	r := job.Request{Name: "j", Partitions: []string{part}, Requeue: true}
	r.Placement.Sharing = job.Exclusive
	if _, err := fmt.Sscan(nodes, &r.Size.MinNodes); err != nil {
		r.Placement.Nodes = c.expand(nodes)
		r.Size.MinNodes = uint32(len(r.Placement.Nodes))
	}
	r.Size.MaxNodes = r.Size.MinNodes
	for _, edit := range edits {
		if edit != nil {
			edit(&r)
		}
	}
	id := c.apply(&state.Submit{Jobs: []state.NewJob{{Owner: job.Owner{UID: 1000, User: "alice"}, Request: r, Priority: 1}}})[0].Jobs[0]
	c.schedule()
	return id
}

func inPlace(r *job.Request) { r.Recovery.OnNodeFail = job.NodeFailRestartJob }

func withGPUs(count uint64) func(*job.Request) {
	return func(r *job.Request) {
		r.Placement.Sharing = 0
		r.GRES.PerNode = gres.Spec{{Name: "gpu", Count: count}}
	}
}

func (c *cluster) expand(list string) []string {
	names, err := hostlist.Expand(list)
	if err != nil {
		c.t.Fatal(err)
	}
	return names
}

func (c *cluster) nodeIDs(list string) []job.NodeID {
	var ids []job.NodeID
	for _, name := range c.expand(list) {
		ids = append(ids, c.m.Snapshot().NodeByName(name).ID)
	}
	return ids
}

func (c *cluster) job(id job.ID) *job.Job { return c.m.Snapshot().Job(id) }

// breakNodes reports a fault that ends the jobs on the listed nodes.
func (c *cluster) breakNodes(list string) {
	for _, name := range c.expand(list) {
		c.report(name, health.Finding{Check: health.CheckSXid, Severity: health.SeverityBroken})
	}
}

func (c *cluster) breakGPU(node string, index uint32) {
	c.report(node, health.Finding{Check: health.CheckGPULost, Severity: health.SeverityBroken, Device: fmt.Sprint("gpu", index), GRES: "gpu", Indexes: []uint32{index}})
}

func (c *cluster) report(node string, f health.Finding) {
	c.apply(&state.HealthReport{Node: node, Report: health.Report{Seq: c.m.Snapshot().Index(), Active: []health.Finding{f}}})
}

// cleanUp reports that a job has stopped on all its nodes.
func (c *cluster) cleanUp(id job.ID) {
	j := c.job(id)
	var commands []state.Command
	for _, s := range j.Alloc.Nodes {
		if !s.Released {
			commands = append(commands, &state.AttemptReport{Job: id, Attempt: j.Attempt.Number, Node: s.Name, Released: true, At: c.now})
		}
	}
	c.apply(commands...)
}

func (c *cluster) cancel(id job.ID) {
	c.apply(&state.Terminate{Targets: []state.Target{{Job: id}}, FinalState: job.Cancelled})
	c.cleanUp(id)
}

// expectJob checks a running job's nodes in rank order, with "!" before a failed node and "+" before a
// spare. Any other job is described by its state.
func (c *cluster) expectJob(id job.ID, want string) {
	c.t.Helper()
	j := c.job(id)
	got := j.State.String()
	if j.State == job.Running {
		var names []string
		for _, s := range j.Alloc.Nodes {
			if s.Failed {
				s.Name = "!" + s.Name
			}
			if s.Spare {
				s.Name = "+" + s.Name
			}
			names = append(names, s.Name)
		}
		got = strings.Join(names, " ")
	}
	if got != want {
		c.t.Fatalf("job %d: got %q, want %q", id, got, want)
	}
}

// expectPool checks the pool nodes, such as "n3:IDLE n6:LENT".
func (c *cluster) expectPool(want string) {
	c.t.Helper()
	var members []string
	for n := range c.m.Snapshot().Nodes() {
		if n.SparePool != "" {
			members = append(members, n.Name+":"+n.SpareState.String())
		}
	}
	if got := strings.Join(members, " "); got != want {
		c.t.Fatalf("got the pool %q, want %q", got, want)
	}
}
