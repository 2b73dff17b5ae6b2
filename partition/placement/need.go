package placement

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"muster/gres"
	"muster/job"
	"muster/partition"
)

// Requirements is what a request asks of nodes in one partition, with all defaults
// filled in: the arithmetic of sbatch(1) in one place.
type Requirements struct {
	MinNodes, MaxNodes int // MaxNodes 0: no limit
	Counts             []uint32
	Tasks              int // of the whole job; 0: PerNode tasks on each node
	PerNode            int // most tasks on a node, 0: no limit
	CPUsPerTask        int
	CPUsPerGPU         int
	MinCPUs            int  // least CPUs that each node must have free (--mincpus); a job that does not say how many tasks it has takes them
	AllMinCPUs         bool // a job with a number of tasks takes MinCPUs, too: it was given more CPUs than these need (NumCPUs=)
	TasksPerCore       int
	TasksPerSocket     int
	TasksPerGPU        int
	GPUsPerSocket      int // 0: any number
	ThreadsUsed        int // CPUs of a core that tasks may use, 0: all
	Overcommit         bool
	Memory             job.Memory // MB 0 per node: all of it
	MaxMemory          int64      // most MB on a node, 0: no limit (MaxMemPerNode)
	Gres               Gres
	Whole              bool // exclusive
	// Alone: no other job may be on its nodes, though it gets no more of them than it asks
	// for (--exclusive=user and topo; see Partition.NodesForUser).
	Alone bool
	// Others is how many other jobs of the partition may be on each of its cores
	// (OverSubscribe).
	Others         int
	CoreSpec       int
	Cores          bool // CPUs are charged by whole cores
	Track          bool // memory is consumed
	Spread, Fewest bool
	Contiguous     bool
	// CoresNear: only cores on the sockets of the GPUs will do (--gres-flags=enforce-binding);
	// CoresAny: it does not matter which (disable-binding).
	CoresNear, CoresAny bool
	TasksBound          bool // see BindTasks
	MixTypes            bool // GPUs may be of several types, though none is named
}

// Shards tells whether parts of GPUs are asked for.
func (n *Requirements) Shards() bool {
	return n.Gres.Node.Count(gres.Shard)+n.Gres.Task.Count(gres.Shard)+n.Gres.Job.Count(gres.Shard) > 0
}

// Gres is what a Need asks of devices.
type Gres struct{ Node, Task, Job gres.Spec }

// NewRequirements works out what a request needs in a partition.
func NewRequirements(r *job.Request, p *partition.Partition, pol *partition.Policy) *Requirements {
	s := &r.Size
	n := &Requirements{
		MinNodes: int(max(1, s.MinNodes)), MaxNodes: int(s.MaxNodes), Counts: s.NodeCounts,
		Tasks: int(s.Tasks), PerNode: int(s.TasksPerNode), CPUsPerTask: int(max(1, s.CPUsPerTask)),
		CPUsPerGPU: int(r.Gres.CPUsPerGPU), MinCPUs: int(s.MinCPUsPerNode),
		TasksPerCore: int(s.TasksPerCore), TasksPerSocket: int(s.TasksPerSocket), TasksPerGPU: int(s.TasksPerGPU),
		ThreadsUsed: r.ThreadsUsed(), Overcommit: s.Overcommit,
		Memory: memoryOf(r.Memory, p, pol), Cores: pol.AllocCores, Track: pol.TrackMemory,
		Spread: r.Place.Spread, Fewest: r.Place.MinimalN, Contiguous: r.Place.Contiguous,
		CoreSpec: int(s.CoreSpec),
	}
	n.Others = p.SharersOf(r) - 1
	n.Whole = p.WholeNodes(r)
	n.Alone = p.NodesForUser(r) || !n.Whole && r.Place.Sharing == job.ExclusiveTopo
	if n.Alone || n.CoreSpec > 0 || s.ThreadSpec > 0 {
		n.Others = 0
	}
	n.MixTypes = pol.Devices.MixTypes
	n.setGres(&r.Gres, s)
	for word := range strings.SplitSeq(strings.ToLower(r.Gres.Flags), ",") {
		n.CoresNear = n.CoresNear || word == "enforce-binding"
		n.CoresAny = n.CoresAny || word == "disable-binding"
	}
	if n.PerNode == 0 && strings.HasPrefix(r.Place.Dist, "arbitrary") {
		n.PerNode = mostNamed(r.Place.Nodes)
	}
	n.setNodes(s, len(r.Place.Nodes))
	n.setLeast(s)
	n.limitMemory(p, pol)
	if !zero(n.Gres.Job) && n.MostNodes() == 1 { // what it has by job it has of its node, which is placed much sooner
		n.Gres.Node = slices.Concat(n.Gres.Node, n.Gres.Job)
		n.Gres.Job = nil
		n.MaxNodes = 1
	}
	return n
}

// setLeast shares out the CPUs of a job that asks for more than its counts come to.
func (n *Requirements) setLeast(s *job.Size) {
	tasks := max(n.Tasks, n.MinNodes*max(1, n.PerNode))
	if cpus := int(s.MinCPUs); cpus > max(tasks*n.CPUsPerTask, n.MinNodes*n.MinCPUs) {
		n.AllMinCPUs = true
		n.MinCPUs = (cpus + n.MinNodes - 1) / n.MinNodes
		if n.MaxNodes == 0 {
			n.MaxNodes = n.MinNodes // on more it would get too many
		}
	}
}

// mostNamed is how often the node is in a list that is there most often: with an
// arbitrary distribution each entry is for a task.
func mostNamed(nodes []string) int {
	most := 0
	count := make(map[string]int, len(nodes))
	for _, name := range nodes {
		count[name]++
		most = max(most, count[name])
	}
	return most
}

// PicksNodes tells whether --nodelist names more nodes than the least that the job
// asks for. Then it takes its nodes from among them, as in Slurm; else it needs all.
func PicksNodes(r *job.Request) bool {
	return r.Size.MinNodes > 0 && len(r.Place.Nodes) > int(r.Size.MinNodes)
}

// setNodes settles how node and task counts bound each other; named is the length
// of --nodelist, whose nodes are all wanted when -N does not say otherwise.
func (n *Requirements) setNodes(s *job.Size, named int) {
	if gpus := n.Gres.Job.Count("gpu"); n.Tasks == 0 && n.TasksPerGPU > 0 && gpus > 0 && gpus < 1<<20 {
		n.Tasks = int(gpus) * n.TasksPerGPU
	}
	if s.MinNodes == 0 && s.MaxNodes == 0 && len(s.NodeCounts) == 0 {
		if n.Tasks > 0 && n.PerNode > 0 {
			n.MinNodes = (n.Tasks + n.PerNode - 1) / n.PerNode
		}
		n.MinNodes = max(n.MinNodes, named)
		if n.Tasks == 0 && zero(n.Gres.Job) {
			n.MaxNodes = n.MinNodes
		}
	}
	if n.Tasks > 0 && n.MaxNodes > n.Tasks {
		n.MaxNodes = max(n.Tasks, n.MinNodes)
	}
	if n.MaxNodes > 0 && n.MaxNodes < n.MinNodes {
		n.MaxNodes = n.MinNodes
	}
}

// setGres gathers the lists; what is asked by socket counts by node, since
// --gpus-per-socket needs --sockets-per-node. Counts of one kind by job, node,
// task and socket are about the same devices. Those by node and by task agree
// with that of the job (the commands see to it) and say all; those by socket give
// way to it.
func (n *Requirements) setGres(g *job.GresRequest, s *job.Size) {
	n.Gres.Node = g.PerNode
	bySocket := without(without(g.PerSocket, g.PerNode), g.PerJob)
	n.GPUsPerSocket = int(min(bySocket.Count("gpu"), math.MaxUint16))
	for range max(1, s.SocketsPerNode) {
		if sum, ok := n.Gres.Node.Add(bySocket); ok {
			n.Gres.Node = sum
		}
	}
	n.Gres.Task = without(g.PerTask, n.Gres.Node)
	n.Gres.Job = without(without(g.PerJob, n.Gres.Node), n.Gres.Task)
}

// without leaves the kinds out that another list has.
func without(list, other gres.Spec) (rest gres.Spec) {
	for _, it := range list {
		if other.Count(it.Name) == 0 {
			rest = append(rest, it)
		}
	}
	return rest
}

// memoryOf fills in the default: the partition's, the cluster's, else all of the
// node's memory.
func memoryOf(m job.Memory, p *partition.Partition, pol *partition.Policy) job.Memory {
	if m.Per != job.MemoryUnset {
		return m
	}
	m = cmp.Or(p.DefMemory, pol.DefMemory)
	switch {
	case m.Per != job.MemoryUnset:
	case pol.TrackMemory:
		m.Per = job.MemoryPerNode
	default:
		m.Per = job.MemoryPerCPU // nothing asked, nothing counted
	}
	return m
}

// limitMemory applies MaxMemPerNode and MaxMemPerCPU (slurm.conf(5)): a job that
// asks for more memory per CPU than it may gets more CPUs for each task instead.
func (n *Requirements) limitMemory(p *partition.Partition, pol *partition.Policy) {
	most := cmp.Or(p.MaxMemory, pol.MaxMemory)
	if most.Per == job.MemoryPerNode {
		n.MaxMemory = int64(min(most.MB, 1<<40))
	}
	if most.Per != job.MemoryPerCPU || most.MB == 0 || n.Memory.Per != job.MemoryPerCPU || n.Memory.MB <= most.MB {
		return
	}
	k := (n.Memory.MB + most.MB - 1) / most.MB
	if k > 1<<16 {
		k = 1 << 16 // no node has that many CPUs: the job cannot run
	}
	n.CPUsPerTask *= int(k)
	n.Memory.MB = (n.Memory.MB + k - 1) / k
}

// Grows tells whether the job takes as many nodes as it can get, not as few as it needs.
func (n *Requirements) Grows() bool { return n.MaxNodes > n.MinNodes && !n.Fewest || n.Spread }

// MostNodes is the most nodes that the job can have a use for.
func (n *Requirements) MostNodes() int {
	most := max(1, n.MinNodes, n.usableNodes(n.MinNodes, n.MaxNodes))
	for _, count := range n.Counts {
		most = max(most, int(count))
	}
	return most
}

// usableNodes lowers the most nodes of a job (0: no limit) to those that it has a use for: each
// gets a task, and one of each device that is asked for by job (sbatch(1), --gpus).
func (n *Requirements) usableNodes(low, high int) int {
	atMost := func(count int) {
		if count > 0 && (high == 0 || count < high) {
			high = max(low, count)
		}
	}
	atMost(n.Tasks)
	for _, it := range n.Gres.Job {
		atMost(int(min(it.Count, math.MaxInt32)))
	}
	return high
}

// TotalTasks is the number of tasks on a given number of nodes.
func (n *Requirements) TotalTasks(nodes int) int {
	if n.Tasks > 0 {
		return n.Tasks
	}
	return nodes * max(1, n.PerNode)
}

// NodeShare is what a job gets of one node.
type NodeShare struct {
	Tasks, CPUs int
	Resources
	// Booked are the GPUs that a planned start is to have, or have shards of, on a node with shards: a bit for
	// each place in Shards.GPUs. 0: it names none.
	Booked uint64
}

// Cost is what t tasks take of a host. extra is what the node gives towards the
// job's own list of devices (Gres.Job), by kind; nil is nothing. free is what the
// choice of kinds is made from. It is false when the devices are not there or
// t tasks can never be on that node.
func (n *Requirements) Cost(h *Host, free *Resources, t int, extra []int64, k *NodeShare) bool {
	k.Tasks = t
	k.Devices = k.Devices[:0]
	if !n.devices(h, free, t, extra, k) {
		return false
	}
	gpus := int(h.GPUsIn(&k.Resources))
	if n.TasksPerGPU > 0 && gpus > 0 && t > gpus*n.TasksPerGPU || n.TasksPerSocket > 0 && t > int(h.Size.Sockets)*n.TasksPerSocket {
		return false
	}
	cpus := t * n.CPUsPerTask
	if n.Overcommit {
		cpus = 1
	}
	if n.Tasks > 0 && !n.Overcommit {
		cpus = max(cpus, n.PerNode*n.CPUsPerTask) // for as many tasks as may be there, as in Slurm
	}
	if n.Tasks == 0 || n.AllMinCPUs {
		cpus = max(cpus, n.MinCPUs)
	}
	cpus = max(cpus, gpus*n.CPUsPerGPU)
	usable := h.Threads
	if n.ThreadsUsed > 0 {
		usable = min(usable, n.ThreadsUsed)
	}
	k.Cores = (cpus + usable - 1) / usable
	if n.TasksPerCore > 0 && !n.Overcommit {
		k.Cores = max(k.Cores, (t+n.TasksPerCore-1)/n.TasksPerCore)
	}
	k.CPUs = cpus
	if n.Cores || usable < h.Threads || n.Alone && n.TasksPerCore > 0 { // one that is alone gets cores by its CPUs
		k.CPUs = k.Cores * h.Threads
	}
	if n.Alone {
		if k.Cores > h.Cores {
			return false
		}
		k.Cores = h.Cores
	}
	if n.Whole {
		if k.Cores > h.Cores-n.coreSpec(h) {
			return false
		}
		k.Cores = h.Cores
		k.CPUs = (h.Cores - n.coreSpec(h)) * h.Threads
		copy(k.Devices, h.all.Devices)
		gpus = int(h.GPUsIn(&k.Resources))
	}
	if n.SocketBound() && !n.FitsSockets(h, free.Sockets, k) {
		return false
	}
	cpus = k.CPUs
	if usable < h.Threads { // threads that it may not use bring no memory (sbatch(1), --mem-per-cpu)
		cpus = cpus / h.Threads * usable
	}
	k.MemoryMB = n.memory(h, cpus, gpus)
	return k.MemoryMB <= h.all.MemoryMB && (n.MaxMemory == 0 || k.MemoryMB <= n.MaxMemory)
}

// coreSpec is how many cores a job leaves to the system beyond the node's own.
func (n *Requirements) coreSpec(h *Host) int { return max(0, n.CoreSpec-int(h.Size.CoreSpec)) }

func (n *Requirements) devices(h *Host, free *Resources, t int, extra []int64, k *NodeShare) bool {
	if len(h.Kinds) == 0 {
		return zero(n.Gres.Node) && zero(n.Gres.Task)
	}
	if cap(k.Devices) < len(h.Kinds) {
		k.Devices = make([]int64, len(h.Kinds))
	}
	k.Devices = k.Devices[:len(h.Kinds)]
	clear(k.Devices)
	copy(k.Devices, extra)
	if !n.Gres.Node.Match(h.Kinds, free.Devices, k.Devices) {
		return false
	}
	if len(n.Gres.Task) > 0 {
		all := make(gres.Spec, len(n.Gres.Task))
		for i, it := range n.Gres.Task {
			all[i] = gres.Item{Name: it.Name, Type: it.Type, Count: it.Count * uint64(t)}
		}
		if !all.Match(h.Kinds, free.Devices, k.Devices) {
			return false
		}
	}
	if h.shards >= 0 && k.Devices[h.shards] > int64(h.Shards.Per) {
		return false // they are of one GPU
	}
	h.coverShards(k.Devices)
	return true
}

func zero(s gres.Spec) bool {
	for _, it := range s {
		if it.Count > 0 {
			return false
		}
	}
	return true
}

// memory is what the job takes of a node's memory, in MB.
func (n *Requirements) memory(h *Host, cpus, gpus int) int64 {
	mb := int64(min(n.Memory.MB, 1<<40))
	switch {
	case n.Memory.Per == job.MemoryPerCPU:
		return mb * int64(cpus)
	case n.Memory.Per == job.MemoryPerGPU:
		return mb * int64(gpus)
	case mb == 0 && n.MaxMemory > 0:
		return min(n.MaxMemory, h.all.MemoryMB)
	case mb == 0:
		return h.all.MemoryMB
	}
	return mb
}

// Inside tells whether a take fits into what is free.
func (n *Requirements) Inside(k *NodeShare, free *Resources) bool {
	if k.Cores > free.Cores || n.Track && k.MemoryMB > free.MemoryMB {
		return false
	}
	for i, c := range k.Devices {
		if c > free.Devices[i] {
			return false
		}
	}
	return true
}

// Capacity is the most tasks, up to want, that a host with so much free can take;
// 0 when it cannot take the job at all. k is the cost of that many.
func (n *Requirements) Capacity(h *Host, free *Resources, want int, k *NodeShare) int {
	if free.Cores == 0 || free.Cores*h.Threads < n.MinCPUs {
		return 0
	}
	fits := func(t int) bool { return n.Cost(h, free, t, nil, k) && n.Inside(k, free) }
	if n.PerNode > 0 {
		want = min(want, n.PerNode)
	}
	if !n.Overcommit {
		want = min(want, free.Cores*h.Threads)
	}
	if want <= 0 {
		return 0
	}
	if fits(want) {
		return want
	}
	lo, hi := 0, want // lo fits (0: nothing known), hi does not
	for hi-lo > 1 {
		if mid := (lo + hi) / 2; fits(mid) {
			lo = mid
		} else {
			hi = mid
		}
	}
	if lo > 0 {
		fits(lo)
	}
	return lo
}

// Least is what a host without devices must have free for Capacity to give so many tasks. It is
// false for other hosts, and where so many are never given.
func (n *Requirements) Least(h *Host, tasks int, k *NodeShare) (cores int, memoryMB int64, ok bool) {
	if len(h.Kinds) > 0 || n.PerNode > 0 && tasks > n.PerNode || !n.Cost(h, &h.all, tasks, nil, k) {
		return 0, 0, false
	}
	cpus := n.MinCPUs
	if !n.Overcommit {
		cpus = max(cpus, tasks)
	}
	// what is free may be less than nothing
	cores = max(1, k.Cores, (cpus+h.Threads-1)/h.Threads)
	memoryMB = math.MinInt64
	if n.Track {
		memoryMB = k.MemoryMB
	}
	return cores, memoryMB, true
}

// Suits tells whether the shape of a node is as the request wants it
// (--sockets-per-node and alike, --tmp, --core-spec), and whether it has a place for data
// that is to be copied there.
func Suits(r *job.Request, h *Host) bool {
	if r.Stage.Any() && h.Node.Scratch == "" {
		return false
	}
	if r.Place.Sharing == job.ExclusiveMCS {
		return false // not supported: such a job must not share what it wants for itself
	}
	s := &r.Size
	z := &h.Size
	if cpus := int(z.Sockets) * int(z.CoresPerSocket) * int(z.ThreadsPerCore); cpus > 0 && int(max(s.TasksPerCore, s.TasksPerSocket)) > cpus {
		return false
	}
	return s.SocketsPerNode <= z.Sockets && s.CoresPerSocket <= z.CoresPerSocket &&
		s.ThreadsPerCore <= z.ThreadsPerCore && r.Place.TmpDiskMB <= z.TmpDiskMB
}
