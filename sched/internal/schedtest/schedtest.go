// Package schedtest builds cluster views and random jobs for the tests of the scheduler's packages.
package schedtest

import (
	"cmp"
	"fmt"
	"slices"

	"pgregory.net/rapid"

	"muster/gres"
	"muster/health"
	"muster/internal/bitset"
	"muster/internal/taskset"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/view"
)

// Now is the time at which tests begin.
const Now = 1000 * view.Second

// Resources of every node in a view from NewView.
const (
	MemoryMB = 4000
	GPUs     = 4
)

// NewView returns an idle cluster of the nodes n1, n2, ... in the default partition "debug". Jobs
// get 100 MB per CPU and 10 minutes by default. The cluster has 4 licenses "foo" and 2 "bar".
func NewView(nodes, cores int) *view.View {
	v := &view.View{
		Policy:   &partition.Policy{AllocCores: true, TrackMemory: true, DefMemory: job.Memory{Per: job.MemoryPerCPU, MB: 100}},
		Licenses: []partition.License{{Name: "foo", Total: 4}, {Name: "bar", Total: 2}},
	}
	var all []int
	for i := range nodes {
		n := &partition.Node{
			ID:       job.NodeID(i + 1),
			Name:     fmt.Sprintf("n%d", i+1),
			State:    partition.NodeUp,
			Declared: partition.Hardware{Sockets: 1, CoresPerSocket: uint16(cores), ThreadsPerCore: 1, CPUs: uint32(cores), MemoryMB: MemoryMB},
		}
		for index := range GPUs {
			n.GRES.Devices = append(n.GRES.Devices, gres.Device{Name: gres.GPU, Type: "a100", Index: index, File: "/dev/null"})
		}
		v.Nodes = append(v.Nodes, view.Node{Host: placement.NewHost(n), BusyCores: &bitset.Set{}, Position: i})
		all = append(all, i)
	}
	AddPartition(v, partition.Partition{Name: "debug", Default: true, DefaultTime: 10, PriorityTier: 1}, all...)
	return v
}

// AddPartition adds a partition of the nodes with the given indexes.
func AddPartition(v *view.View, p partition.Partition, nodes ...int) {
	p.Nodes = nil
	for _, i := range nodes {
		p.Nodes = append(p.Nodes, v.Nodes[i].Host.Node.ID)
	}
	v.Partitions = append(v.Partitions, view.Partition{Partition: &p, Nodes: nodes})
}

// UpdateNode replaces the record of the node with index i by a modified copy.
func UpdateNode(v *view.View, i int, update func(*partition.Node)) {
	n := *v.Nodes[i].Host.Node
	update(&n)
	v.Nodes[i].Host = placement.NewUsableHost(&n)
}

// BlockGPU gives the node with index i a health condition that takes one GPU out of service.
func BlockGPU(v *view.View, i int, gpu uint32) {
	finding := health.Finding{Check: health.CheckECC, GRES: "gpu", Indexes: []uint32{gpu}}
	UpdateNode(v, i, func(n *partition.Node) {
		n.Health = &health.Status{Conditions: []health.Condition{{Finding: finding, Action: health.ActionDrain}}}
	})
}

// SetTree gives the first partition a tree topology with leafSize consecutive nodes in each leaf
// and two leaves below each switch of the next level.
func SetTree(v *view.View, leafSize int) {
	tree := setLeaves(v, leafSize)
	for i := range tree.Leaves {
		tree.Leaves[i].Ancestors = []string{fmt.Sprintf("up%d", i/2), "top"}
	}
}

// SetBlocks gives the first partition a block topology with blockSize consecutive nodes in each
// block. It enforces the given block sizes, if any.
func SetBlocks(v *view.View, blockSize int, enforced ...uint32) {
	blocks := setLeaves(v, blockSize)
	blocks.Block = true
	blocks.Sizes = enforced
}

func setLeaves(v *view.View, size int) *partition.Topology {
	topology := &partition.Topology{Name: "net"}
	for i := range v.Nodes {
		if i%size == 0 {
			topology.Leaves = append(topology.Leaves, partition.Leaf{Name: fmt.Sprintf("s%d", i/size)})
		}
		leaf := &topology.Leaves[i/size]
		leaf.Nodes = append(leaf.Nodes, v.Nodes[i].Host.Node.Name)
	}
	v.Topologies = []*partition.Topology{topology}
	v.Partitions[0].Topology = topology.Name
	return topology
}

// DrawView returns an idle cluster of up to five nodes with 8 cores. Node n1 is also in the
// partition "short", which has a higher tier, and may have an advance reservation for root. The last
// node may have a GPU out of service.
func DrawView(t *rapid.T) *view.View {
	v := NewView(rapid.IntRange(1, 5).Draw(t, "hosts"), 8)
	AddPartition(v, partition.Partition{Name: "short", MaxTime: 20, PriorityTier: 10}, 0)
	if rapid.Bool().Draw(t, "reserved") {
		start := Now + job.Time(rapid.IntRange(0, 30).Draw(t, "begin"))*view.Minute
		v.Reservations = []*partition.Reservation{{Name: "r", Start: start, End: start + 20*view.Minute, Nodes: []job.NodeID{1}, Users: []string{"root"}}}
	}
	if rapid.Bool().Draw(t, "blocked GPU") {
		BlockGPU(v, len(v.Nodes)-1, GPUs-1)
	}
	return v
}

// DrawJob returns a function that gives a job a random request for a view from DrawView. The
// requests cover the kinds of job that the scheduler treats differently.
func DrawJob(t *rapid.T) func(*job.Job) {
	tasks := rapid.Uint32Range(0, 12).Draw(t, "tasks")
	nodes := rapid.Uint32Range(0, 5).Draw(t, "nodes")
	limit := job.Minutes(rapid.Uint32Range(1, 60).Draw(t, "limit"))
	gpus := rapid.Uint64Range(0, 5).Draw(t, "gpus")
	memoryMB := rapid.Uint64Range(0, 3000).Draw(t, "mem")
	kind := rapid.IntRange(0, 9).Draw(t, "kind")
	return func(j *job.Job) {
		r := j.Request
		r.Size = job.Size{Tasks: tasks, MinNodes: nodes, MaxNodes: nodes}
		r.Timing.Limit = limit
		if memoryMB > 0 {
			r.Memory = job.Memory{Per: job.MemoryPerNode, MB: memoryMB}
		}
		if gpus > 0 {
			r.GRES.PerNode = gres.Spec{{Name: gres.GPU, Count: gpus}}
		}
		switch kind {
		case 0:
			r.Placement.Sharing = job.Exclusive
		case 1:
			r.Licenses = "foo:2"
		case 2:
			j.Array = job.Array{JobID: j.ID, Task: job.NoTask, Pending: taskset.Range(0, 5), Throttle: 3}
		case 3:
			// Submission rejects fewer GPUs than nodes.
			r.GRES = job.GRESRequest{PerJob: gres.Spec{{Name: gres.GPU, Count: max(gpus+1, uint64(nodes))}}}
		case 4:
			r.Placement.Nodes = []string{"n2"}
		case 5:
			r.Placement.Contiguous = true
		case 6:
			r.Timing.MinLimit = 1
		case 7:
			r.Partitions = []string{"debug", "short"}
		case 8:
			r.Partitions = []string{"short", "debug"}
			j.Array = job.Array{JobID: j.ID, Task: job.NoTask, Pending: taskset.Range(0, 5), Throttle: 4}
		}
	}
}

// Occupy adds a running job to the node with index i, until the given time. The
// node must have the cores and GPUs free.
func Occupy(v *view.View, i int, r placement.Resources, until job.Time) {
	n := &v.Nodes[i]
	first := n.BusyCores.Len()
	share := job.Share{Node: n.Host.Node.ID, CPUs: uint32(r.Cores), MemoryMB: uint64(r.MemoryMB), Cores: bitset.Range(first, first+r.Cores)}
	n.BusyCores.Union(share.Cores)
	if gpus := int(r.Devices[0]); gpus > 0 {
		if n.BusyDevices == nil {
			n.BusyDevices = n.Host.NewDeviceSets()
		}
		first := n.BusyDevices[0].Len()
		share.GRES = []job.GRESShare{{Name: gres.GPU, Type: "a100", Count: uint64(gpus), Index: bitset.Range(first, first+gpus)}}
		n.BusyDevices[0].Union(share.GRES[0].Index)
	}
	record := &job.Job{State: job.Running, Request: &job.Request{}, Alloc: &job.Allocation{Partition: "debug", Nodes: []job.Share{share}}}
	n.Allocs = append(n.Allocs, view.NodeAlloc{Record: record, Share: &record.Alloc.Nodes[0], Partition: "debug", Until: until, Resources: r})
	slices.SortStableFunc(n.Allocs, func(a, b view.NodeAlloc) int { return cmp.Compare(a.Until, b.Until) })
	n.Version++
}

// DrawRunningJobs occupies up to three quarters of each resource of some nodes for up to an hour.
// Neighbors often get the same jobs, as they do from a wide job.
func DrawRunningJobs(t *rapid.T, v *view.View) {
	for range rapid.IntRange(0, 3).Draw(t, "running") {
		first := rapid.IntRange(0, len(v.Nodes)-1).Draw(t, "first node")
		last := rapid.IntRange(first, len(v.Nodes)-1).Draw(t, "last node")
		until := Now + job.Time(rapid.IntRange(1, 240).Draw(t, "until"))*15*view.Second
		r := placement.Resources{
			Cores:    rapid.IntRange(1, v.Nodes[first].Host.Cores/4).Draw(t, "cores"),
			MemoryMB: rapid.Int64Range(0, MemoryMB/4).Draw(t, "memory"),
			Devices:  []int64{rapid.Int64Range(0, GPUs/4).Draw(t, "gpus")},
		}
		for i := first; i <= last; i++ {
			Occupy(v, i, r, until)
		}
	}
}
