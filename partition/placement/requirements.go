package placement

import (
	"math"
	"slices"
	"strings"

	"muster/gres"
	"muster/job"
	"muster/partition"
)

// Requirements is a job's request resolved for one partition, with all defaults applied. Its
// methods implement the resource arithmetic of sbatch(1).
type Requirements struct {
	MinNodes, MaxNodes int      // a MaxNodes of 0 means no limit
	NodeCounts         []uint32 // allowed node counts, ascending; empty means any
	Tasks              int      // total tasks; 0 means TasksPerNode tasks on each node
	TasksPerNode       int      // maximum tasks per node; 0 means no limit
	Task               job.TaskSize
	// MinCPUs is the number of CPUs that each node must have free (--mincpus). A job without a
	// task count is allocated that many.
	MinCPUs int
	// AllocateMinCPUs allocates MinCPUs even to a job with a task count, because it was given more
	// CPUs than its tasks need (scontrol update NumCPUs=).
	AllocateMinCPUs bool
	TasksPerSocket  int
	TasksPerGPU     int
	GPUsPerSocket   int // 0 means any number
	Overcommit      bool
	MaxMemory       int64 // MaxMemPerNode in MB; 0 means no limit
	MaxMemoryPerCPU int64 // MaxMemPerCPU in MB; 0 means no limit
	// MaxCPUsPerNode and MaxCPUsPerSocket are those of the partition; nil means no limit.
	MaxCPUsPerNode, MaxCPUsPerSocket *uint32

	Share GPUShare

	GRES       GRESRequirements
	WholeNodes bool // allocate whole nodes (--exclusive)
	// Isolated keeps other jobs off the job's nodes, although it is allocated only what it
	// requests (--exclusive=user or topo; see Partition.IsUserExclusive).
	Isolated bool
	// MaxCoreSharers is the number of other jobs of the partition that may share each of the job's
	// cores (OverSubscribe).
	MaxCoreSharers      int
	WholeCores          bool // CPUs are allocated in whole cores
	TrackMemory         bool // memory is a consumable resource
	Spread, UseMinNodes bool
	Contiguous          bool
	// EnforceBinding restricts the job to cores on the sockets of its GPUs
	// (--gres-flags=enforce-binding). DisableBinding ignores that affinity (disable-binding).
	EnforceBinding, DisableBinding bool
	TasksBound                     bool // set by BindTasks
	IsHealthTest                   bool // the job runs a site-defined test
	MixTypes                       bool // a request without a GPU type may get several types
	HasReserves                    bool // see Reserve

	SmallJobMemoryPerCPU int64 // see partition.Policy.SmallJobMemoryPerCPU
}

// WantsShards reports whether the job requests GPU shards.
func (req *Requirements) WantsShards() bool {
	return req.GRES.Node.HasShards() || req.GRES.Task.HasShards() || req.GRES.Job.HasShards()
}

// WantsGRES reports whether the job requests the given kind of GRES per node or per task.
func (req *Requirements) WantsGRES(kind *gres.Kind) bool {
	accepts := func(it gres.Item) bool { return it.Count > 0 && it.Accepts(kind) }
	return slices.ContainsFunc(req.GRES.Node, accepts) || slices.ContainsFunc(req.GRES.Task, accepts)
}

// GRESRequirements lists the GRES that a job needs per node, per task and per job.
type GRESRequirements struct{ Node, Task, Job gres.Spec }

// NewRequirements resolves a request, including its spare nodes, against the settings of a partition
// and the cluster.
func NewRequirements(r *job.Request, p *partition.Partition, pol *partition.Policy) *Requirements {
	r = r.WithSpares()
	s := &r.Size
	task, cpusForMemory := pol.TaskSizeFor(r, p)
	req := &Requirements{
		MinNodes: int(max(1, s.MinNodes)), MaxNodes: int(s.MaxNodes), NodeCounts: s.NodeCounts,
		Tasks: int(s.Tasks), TasksPerNode: int(s.TasksPerNode), MinCPUs: int(s.MinCPUsPerNode),
		TasksPerSocket: int(s.TasksPerSocket), TasksPerGPU: int(s.TasksPerGPU),
		Overcommit: s.Overcommit, WholeCores: pol.AllocCores, TrackMemory: pol.TrackMemory,
		Spread: r.Placement.Spread, UseMinNodes: r.Placement.UseMinNodes, Contiguous: r.Placement.Contiguous,
		MaxCPUsPerNode: p.MaxCPUsPerNode, MaxCPUsPerSocket: p.MaxCPUsPerSocket,
	}
	req.MaxCoreSharers = p.JobsPerCoreFor(r) - 1
	req.WholeNodes = p.AllocatesWholeNodes(r)
	if limit := p.MaxCPUsPerSocket; req.WholeNodes && limit != nil && *limit > 0 { // as in Slurm
		req.MaxCPUsPerSocket = nil
	}
	req.Isolated = p.IsUserExclusive(r) || !req.WholeNodes && r.Placement.Sharing == job.ExclusiveTopo
	if req.Isolated {
		req.MaxCoreSharers = 0
	}
	req.SetTask(task)
	req.Share.Max = r.GRES.MaxShare
	req.HasReserves = pol.GPUNodeReserves
	req.SmallJobMemoryPerCPU = pol.SmallJobMemoryPerCPU()
	req.MixTypes = pol.GRES.MixTypes
	req.IsHealthTest = r.HealthTest != nil
	req.setGRES(&r.GRES, s)
	if pol.GRES.UntypedSlices {
		req.GRES = req.GRES.WithGPUType(gres.AnyType)
	}
	for word := range strings.SplitSeq(strings.ToLower(r.GRES.Flags), ",") {
		req.EnforceBinding = req.EnforceBinding || word == "enforce-binding"
		req.DisableBinding = req.DisableBinding || word == "disable-binding"
	}
	if req.TasksPerNode == 0 && strings.HasPrefix(r.Placement.Dist, "arbitrary") {
		req.TasksPerNode = maxOccurrences(r.Placement.Nodes)
	}
	req.setNodeCounts(s, len(r.Placement.Nodes))
	if r.GRES.FitsOneNode {
		req.MaxNodes = req.MinNodes
	}
	req.setMinCPUs(s)
	req.limitMemory(pol.MaxMemoryFor(p), cpusForMemory)
	// On a single node, per-job GRES equal per-node GRES, which are much faster to place.
	if !isEmpty(req.GRES.Job) && req.MaxUsableNodes() == 1 {
		req.GRES.Node = slices.Concat(req.GRES.Node, req.GRES.Job)
		req.GRES.Job = nil
		req.MaxNodes = 1
	}
	return req
}

// SetTask sets the size of the job's tasks.
func (req *Requirements) SetTask(task job.TaskSize) {
	req.Task = task
	req.Share.Cores, req.Share.Memory = task.HasGPUCores, task.HasGPUMemory
}

// setMinCPUs spreads a job's minimum CPU count over its nodes if it exceeds what the task and node
// counts imply.
func (req *Requirements) setMinCPUs(s *job.Size) {
	tasks := max(req.Tasks, req.MinNodes*max(1, req.TasksPerNode))
	if cpus := int(s.MinCPUs); cpus > max(tasks*req.Task.CPUCount(), req.MinNodes*req.MinCPUs) {
		req.AllocateMinCPUs = true
		req.MinCPUs = (cpus + req.MinNodes - 1) / req.MinNodes
		if req.MaxNodes == 0 {
			req.MaxNodes = req.MinNodes // more nodes would allocate too many CPUs
		}
	}
}

// maxOccurrences returns how often the most frequent node appears in the list. With the arbitrary
// distribution each entry stands for one task.
func maxOccurrences(nodes []string) int {
	highest := 0
	count := make(map[string]int, len(nodes))
	for _, name := range nodes {
		count[name]++
		highest = max(highest, count[name])
	}
	return highest
}

// ChoosesFromNodelist reports whether --nodelist names more nodes than the job's minimum. If so,
// the job runs on a subset of them, as in Slurm; otherwise it needs them all.
func ChoosesFromNodelist(r *job.Request) bool {
	return r.Size.MinNodes > 0 && len(r.Placement.Nodes) > int(r.Size.MinNodes+r.TotalSpares())
}

// setNodeCounts reconciles the node and task counts. named is the length of --nodelist, which is
// the minimum node count unless --nodes is given.
func (req *Requirements) setNodeCounts(s *job.Size, named int) {
	gpus := req.GRES.Job.Count(gres.GPU)
	tasksFollowGPUs := req.Tasks == 0 && req.TasksPerGPU > 0
	if tasksFollowGPUs && gpus > 0 && gpus < 1<<20 {
		req.Tasks = int(gpus) * req.TasksPerGPU
	}
	if s.MinNodes == 0 && s.MaxNodes == 0 && len(s.NodeCounts) == 0 {
		if req.Tasks > 0 && req.TasksPerNode > 0 {
			req.MinNodes = (req.Tasks + req.TasksPerNode - 1) / req.TasksPerNode
		}
		req.MinNodes = max(req.MinNodes, named)
		if req.Tasks == 0 && isEmpty(req.GRES.Job) {
			req.MaxNodes = req.MinNodes
		}
	}
	if req.Tasks > 0 && req.MaxNodes > req.Tasks {
		req.MaxNodes = max(req.Tasks, req.MinNodes)
	}
	if req.MaxNodes > 0 && req.MaxNodes < req.MinNodes {
		req.MaxNodes = req.MinNodes
	}
}

// setGRES normalizes the request's four GRES lists. Per-socket counts become per-node counts,
// since --gpus-per-socket requires --sockets-per-node. Several counts for one GRES name describe
// the same devices, so only one is kept: per node, else per task, else per job, else per socket.
// Admission has already checked that they agree.
func (req *Requirements) setGRES(g *job.GRESRequest, s *job.Size) {
	req.GRES.Node = g.PerNode
	bySocket := withoutNames(withoutNames(g.PerSocket, g.PerNode), g.PerJob)
	req.GPUsPerSocket = int(min(bySocket.Count(gres.GPU), math.MaxUint16))
	for range max(1, s.SocketsPerNode) {
		if sum, ok := req.GRES.Node.Add(bySocket); ok {
			req.GRES.Node = sum
		}
	}
	req.GRES.Task = withoutNames(g.PerTask, req.GRES.Node)
	req.GRES.Job = withoutNames(withoutNames(g.PerJob, req.GRES.Node), req.GRES.Task)
	for _, it := range g.PerTask {
		req.limitTasksPerNode(req.GRES.Node.Count(it.Name), g.PerTask.Count(it.Name))
	}
}

// limitTasksPerNode allows a node only as many tasks as its share of a GRES can supply.
func (req *Requirements) limitTasksPerNode(perNode, perTask uint64) {
	if perNode == 0 || perTask == 0 {
		return
	}
	tasks := int(min(max(1, perNode/perTask), math.MaxUint16))
	if req.TasksPerNode == 0 || tasks < req.TasksPerNode {
		req.TasksPerNode = tasks
	}
}

// withoutNames returns the items of list whose GRES name is not in other.
func withoutNames(list, other gres.Spec) (rest gres.Spec) {
	for _, it := range list {
		if other.Count(it.Name) == 0 {
			rest = append(rest, it)
		}
	}
	return rest
}

// limitMemory applies MaxMemPerNode or MaxMemPerCPU. minCPUs is that of partition.Policy.TaskSizeFor.
func (req *Requirements) limitMemory(limit job.Memory, minCPUs int) {
	switch mb := int64(min(limit.MB, 1<<40)); limit.Per {
	case job.MemoryPerNode:
		req.MaxMemory = mb
	case job.MemoryPerCPU:
		req.MaxMemoryPerCPU = mb
	}
	if minCPUs > 0 {
		req.MinCPUs = max(req.MinCPUs, minCPUs)
		req.AllocateMinCPUs = true
	}
}

// PrefersMoreNodes reports whether the job takes as many nodes as it can get instead of as few as
// it needs.
func (req *Requirements) PrefersMoreNodes() bool {
	return req.MaxNodes > req.MinNodes && !req.UseMinNodes || req.Spread
}

// MaxUsableNodes returns the largest number of nodes that the job can use.
func (req *Requirements) MaxUsableNodes() int {
	limit := max(1, req.MinNodes, req.usableNodes(req.MinNodes, req.MaxNodes))
	for _, count := range req.NodeCounts {
		limit = max(limit, int(count))
	}
	return limit
}

// usableNodes lowers the maximum node count high (0 means no limit) so that each node gets at
// least one task and one of each per-job GRES (sbatch(1), --gpus), but not below low.
func (req *Requirements) usableNodes(low, high int) int {
	atMost := func(count int) {
		if count > 0 && (high == 0 || count < high) {
			high = max(low, count)
		}
	}
	atMost(req.Tasks)
	for _, it := range req.GRES.Job {
		atMost(int(min(it.Count, math.MaxInt32)))
	}
	return high
}

// MinTasksPerNode returns the fewest tasks with which a node can be part of a placement.
func (req *Requirements) MinTasksPerNode() int {
	switch {
	case req.Tasks == 0:
		return max(1, req.TasksPerNode)
	case req.MaxNodes == 1:
		return req.Tasks
	}
	return 1
}

// TotalTasks returns the job's task count when it runs on the given number of nodes.
func (req *Requirements) TotalTasks(nodes int) int {
	if req.Tasks > 0 {
		return req.Tasks
	}
	return nodes * max(1, req.TasksPerNode)
}

// NodeShare is the tasks and resources that a job gets on one node.
type NodeShare struct {
	Tasks, CPUs int
	Resources
	// BookedGPUs identifies the GPUs that a promise holds, whole or as shards, on a node with
	// shards. Bit i stands for Host.Shards.GPUs[i]; 0 means no specific GPUs.
	BookedGPUs uint64
}

// ComputeShare stores in share the resources that the given number of tasks need on a host. GRES
// types are chosen from free. extra is the node's part of the per-job GRES, indexed like
// Host.Kinds, or nil. It returns false if the GRES are not free or the tasks can never fit on the
// host; use FitsIn to check cores and memory.
func (req *Requirements) ComputeShare(h *Host, free *Resources, tasks int, extra []int64, share *NodeShare) bool {
	share.Tasks = tasks
	share.Devices = share.Devices[:0]
	if h.IsDegraded() && req.expectsAllDevices() || !req.computeGRES(h, free, tasks, extra, share) {
		return false
	}
	gpus := int(h.CountGPUs(&share.Resources))
	exceedsGPUs := req.TasksPerGPU > 0 && gpus > 0 && tasks > gpus*req.TasksPerGPU
	exceedsSockets := req.TasksPerSocket > 0 && tasks > int(h.Size.Sockets)*req.TasksPerSocket
	if exceedsGPUs || exceedsSockets {
		return false
	}
	task := &req.Task
	counted := tasks // those that get CPUs of their own
	switch {
	case req.Overcommit:
		counted = 0
	case req.Tasks > 0:
		counted = max(tasks, req.TasksPerNode) // Slurm allocates for the maximum tasks per node
	}
	cpus := max(1, counted*task.CPUCount())
	if req.Tasks == 0 || req.AllocateMinCPUs {
		cpus = max(cpus, req.MinCPUs)
	}
	cpus = max(cpus, gpus*int(task.CPUsPerGPU))
	usable := task.UsableThreads(h.Threads)
	needed := cpus
	if req.Share.Cores && !req.Share.AcceptsFewer {
		cpus = max(cpus, req.leastCoresOfGPUs(h, share)*usable)
	}
	share.Cores = task.Cores(counted, cpus, h.Threads)
	share.CPUs = cpus
	if req.WholeCores || usable < h.Threads || task.TasksPerCore > 0 {
		share.CPUs = share.Cores * h.Threads
	}
	if req.Isolated {
		if share.Cores > h.Cores || !req.withinCoreLimits(h, &h.total, share) {
			return false
		}
		share.Cores = h.Cores
	}
	if req.WholeNodes {
		if share.Cores > h.Cores {
			return false
		}
		share.Cores = h.Cores
		share.CPUs = h.Cores * h.Threads
		copy(share.Devices, h.total.Devices)
		gpus = int(h.CountGPUs(&share.Resources))
	}
	if !req.Isolated && !req.withinCoreLimits(h, free, share) {
		return false
	}
	if req.SocketBound() && !req.FitsSockets(h, free.Sockets, share) {
		return false
	}
	share.MemoryMB = req.memoryMB(h, task.UsableCPUs(share.CPUs, h.Threads), gpus)
	if req.Share.Memory {
		share.MemoryMB = max(req.memoryMB(h, needed, gpus), req.memoryOfGPUs(h, share)/2)
	}
	isAllowed := share.MemoryMB <= h.total.MemoryMB && (req.MaxMemory == 0 || share.MemoryMB <= req.MaxMemory)
	return isAllowed && req.LeavesReserve(h, free, share)
}

func (req *Requirements) computeGRES(h *Host, free *Resources, tasks int, extra []int64, share *NodeShare) bool {
	if len(h.Kinds) == 0 {
		return isEmpty(req.GRES.Node) && isEmpty(req.GRES.Task)
	}
	if cap(share.Devices) < len(h.Kinds) {
		share.Devices = make([]int64, len(h.Kinds))
	}
	share.Devices = share.Devices[:len(h.Kinds)]
	clear(share.Devices)
	copy(share.Devices, extra)
	if !req.GRES.Node.Match(h.Kinds, free.Devices, share.Devices) {
		return false
	}
	if len(req.GRES.Task) > 0 {
		all := make(gres.Spec, len(req.GRES.Task))
		for i, it := range req.GRES.Task {
			all[i] = gres.Item{Name: it.Name, Type: it.Type, Count: it.Count * uint64(tasks)}
		}
		if !all.Match(h.Kinds, free.Devices, share.Devices) {
			return false
		}
	}
	if h.shardKind >= 0 && share.Devices[h.shardKind] > int64(h.Shards.PerGPU) {
		return false // all shards must come from one GPU
	}
	h.addShardsOfGPUs(share.Devices)
	return true
}

func isEmpty(s gres.Spec) bool {
	for _, it := range s {
		if it.Count > 0 {
			return false
		}
	}
	return true
}

// memoryMB returns the memory that the job needs on a node where it has the given CPUs and GPUs.
func (req *Requirements) memoryMB(h *Host, cpus, gpus int) int64 {
	mb := int64(min(req.Task.Memory.MB, 1<<40))
	switch {
	case req.Task.Memory.Per == job.MemoryPerCPU:
		return mb * int64(cpus)
	case req.Task.Memory.Per == job.MemoryPerGPU:
		return mb * int64(max(1, gpus)) // 0 MB would mean no memory limit
	case mb == 0 && req.MaxMemory > 0:
		return min(req.MaxMemory, h.total.MemoryMB)
	case mb == 0 && req.MaxMemoryPerCPU > 0:
		return min(req.MaxMemoryPerCPU*int64(cpus), h.total.MemoryMB)
	case mb == 0:
		return h.total.MemoryMB
	}
	return mb
}

// FitsIn reports whether share fits into the free resources.
func (req *Requirements) FitsIn(share *NodeShare, free *Resources) bool {
	if share.Cores > free.Cores || req.TrackMemory && share.MemoryMB > free.MemoryMB {
		return false
	}
	for i, c := range share.Devices {
		if c > free.Devices[i] {
			return false
		}
	}
	return true
}

// Capacity returns the most tasks, up to want, that fit into a host's free resources, and stores
// their resources in share. It returns 0 if the job cannot use the host.
func (req *Requirements) Capacity(h *Host, free *Resources, want int, share *NodeShare) int {
	if free.Cores == 0 || free.Cores*h.Threads < req.MinCPUs {
		return 0
	}
	fits := func(t int) bool { return req.ComputeShare(h, free, t, nil, share) && req.FitsIn(share, free) }
	if req.TasksPerNode > 0 {
		want = min(want, req.TasksPerNode)
	}
	if !req.Overcommit {
		want = min(want, free.Cores*h.Threads)
	}
	if want <= 0 {
		return 0
	}
	if fits(want) {
		return want
	}
	lo, hi := 0, want // invariant: lo is 0 or fits, and hi does not fit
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

// MinFree returns the free cores and memory that a host needs for Capacity to return the given
// number of tasks. ok is false if the host has GRES or can never run that many tasks.
func (req *Requirements) MinFree(h *Host, tasks int, share *NodeShare) (cores int, memoryMB int64, ok bool) {
	if len(h.Kinds) > 0 || req.TasksPerNode > 0 && tasks > req.TasksPerNode || !req.ComputeShare(h, &h.total, tasks, nil, share) {
		return 0, 0, false
	}
	cpus := req.MinCPUs
	if !req.Overcommit {
		cpus = max(cpus, tasks)
	}
	cores = max(1, share.Cores, (cpus+h.Threads-1)/h.Threads)
	memoryMB = math.MinInt64 // free memory can be negative
	if req.TrackMemory {
		memoryMB = share.MemoryMB
	}
	return cores, memoryMB, true
}

// Suits reports whether a host satisfies the request's hardware constraints (--sockets-per-node,
// --cores-per-socket, --threads-per-core, --tmp) and has a scratch directory if the job stages
// data.
func Suits(r *job.Request, h *Host) bool {
	if r.Staging.HasFiles() && h.Node.NoStaging {
		return false
	}
	if r.Placement.Sharing == job.ExclusiveMCS {
		return false // unsupported: never run it on shared nodes instead
	}
	s := &r.Size
	z := &h.Size
	if cpus := int(z.Sockets) * int(z.CoresPerSocket) * int(z.ThreadsPerCore); cpus > 0 && int(max(s.TasksPerCore, s.TasksPerSocket)) > cpus {
		return false
	}
	return s.SocketsPerNode <= z.Sockets && s.CoresPerSocket <= z.CoresPerSocket &&
		s.ThreadsPerCore <= z.ThreadsPerCore && r.Placement.TmpDiskMB <= z.TmpDiskMB
}
