package statetest

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"muster/conf/settings"
	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// Cluster is a state machine that stands in for the controller in tests of its background tasks. Its
// time is that of package time, and therefore virtual in a synctest bubble. It is safe for concurrent use.
type Cluster struct {
	t       testing.TB
	machine *state.Machine

	mu      sync.Mutex
	changed chan struct{}
}

// NewCluster returns a cluster of the registered nodes n1, n2, ... in the partition "main". Their IDs
// equal their numbers, and each has 8 cores, 4000 MB and 4 GPUs. edit, if not nil, changes the configuration.
func NewCluster(t testing.TB, nodes int, edit func(*settings.Cluster)) *Cluster {
	t.Helper()
	config := settings.Cluster{
		Name:       "test",
		Policy:     partition.Policy{AllocCores: true},
		Partitions: []partition.Partition{{Name: "main", NodeList: "ALL", Default: true}},
	}
	for i := range nodes {
		n := partition.Node{Name: fmt.Sprint("n", i+1), Declared: partition.Hardware{Sockets: 1, CoresPerSocket: 8, ThreadsPerCore: 1, CPUs: 8, MemoryMB: 4000}}
		for index := range 4 {
			n.GRES.Devices = append(n.GRES.Devices, gres.Device{Name: "gpu", Index: index})
		}
		config.Nodes = append(config.Nodes, n)
	}
	if edit != nil {
		edit(&config)
	}
	c := &Cluster{t: t, machine: state.New(), changed: make(chan struct{})}
	c.MustApply(&state.Configure{Cluster: config})
	for _, n := range config.Nodes {
		c.MustApply(&state.NodeRegister{Name: n.Name, BootID: "b", Journal: "j", RunsPreflight: true})
	}
	return c
}

// Snapshot returns the current state.
func (c *Cluster) Snapshot() *state.Snapshot { return c.machine.Snapshot() }

// Now returns the state time.
func (c *Cluster) Now() job.Time { return job.NewTime(time.Now()) }

// Changed returns a channel that is closed once there is a newer snapshot than snap.
func (c *Cluster) Changed(snap *state.Snapshot) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if snap == c.Snapshot() {
		return c.changed
	}
	closed := make(chan struct{})
	close(closed)
	return closed
}

// Commit applies commands as one log entry and returns their results.
func (c *Cluster) Commit(_ context.Context, commands ...state.Command) ([]state.Result, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	results, err := applyAt(c.machine, max(c.Now(), c.Snapshot().Now()), commands)
	close(c.changed)
	c.changed = make(chan struct{})
	return results, err
}

// MustApply applies a command and fails the test unless it succeeds entirely.
func (c *Cluster) MustApply(command state.Command) state.Result {
	c.t.Helper()
	results, err := c.Commit(c.t.Context(), command)
	if err != nil || results[0].Code != state.OK || len(results[0].Skipped) > 0 {
		c.t.Fatalf("%T: %+v, %v", command, results, err)
	}
	return results[0]
}

// Submit submits a job to the partition "main" and returns its IDs. Several requests make a
// heterogeneous job.
func (c *Cluster) Submit(requests ...job.Request) []job.ID {
	c.t.Helper()
	var submit state.Submit
	for _, r := range requests {
		r.Partitions = []string{"main"}
		submit.Jobs = append(submit.Jobs, state.NewJob{Owner: job.Owner{UID: 1000, User: "alice"}, Request: r})
	}
	return c.MustApply(&submit).Jobs
}

// StartCommand returns a command that starts a job for an hour on the first cores of each node.
func (c *Cluster) StartCommand(id job.ID, cores int, nodes ...job.NodeID) *state.Start {
	snap := c.Snapshot()
	a := job.Allocation{Partition: "main", BatchNode: nodes[0], CPUs: uint32(cores * len(nodes))}
	for _, node := range nodes {
		a.Nodes = append(a.Nodes, job.Share{Node: node, Name: snap.Node(node).Name, CPUs: uint32(cores), Tasks: 1, Cores: bitset.Range(0, cores)})
	}
	return &state.Start{Job: id, Task: job.NoTask, Alloc: a, Limit: 60, Revision: snap.Job(id).Revision}
}

// Run submits a job and starts it as StartCommand does.
func (c *Cluster) Run(r job.Request, cores int, nodes ...job.NodeID) job.ID {
	c.t.Helper()
	id := c.Submit(r)[0]
	c.MustApply(c.StartCommand(id, cores, nodes...))
	return id
}

// RunHet submits and starts a heterogeneous job with a component on each node, and returns their IDs.
func (c *Cluster) RunHet(nodes ...job.NodeID) []job.ID {
	c.t.Helper()
	ids := c.Submit(make([]job.Request, len(nodes))...)
	var start state.StartHet
	for i, id := range ids {
		start.Components = append(start.Components, *c.StartCommand(id, 1, nodes[i]))
	}
	c.MustApply(&start)
	return ids
}

// Cancel cancels a job.
func (c *Cluster) Cancel(id job.ID) {
	c.t.Helper()
	c.MustApply(&state.Terminate{Targets: []state.Target{{Job: id}}, FinalState: job.Cancelled})
}
