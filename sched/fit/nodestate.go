package fit

import (
	"iter"

	"muster/gres"
	"muster/job"
	"muster/partition/placement"
	"muster/sched/profile"
	"muster/sched/view"
)

// DemandSample is the number of running jobs, and of pending jobs, that stand for future demand.
const DemandSample = 1024

// nodeStates caches, for one cycle, the inputs of scores that depend on the nodes alone.
type nodeStates struct {
	cluster   *cluster
	profile   *profile.Profile
	allocator *allocator

	cycle      uint32
	now        job.Time
	risky      profile.Mask // see riskyNodes
	riskyCycle uint32       // in which risky is valid
	nodes      []nodeState
	board      *gres.Scoreboard   // nil until it is needed
	idleInUnit map[*network][]int // idle nodes in each of network.unitSizes
	distances  map[linkKey]int

	// Buffers.
	free      placement.Resources
	boardFree gres.NodeFree
}

// nodeState describes a node now, including this cycle's starts.
type nodeState struct {
	host     *placement.Host
	cycle    uint32 // in which the state is valid
	rank     placement.Rank
	freeGPUs int32
	freeID   gres.FreeID // 0 until it is needed
	idle     bool
}

// linkKey holds everything that decides how well a job's GPUs on a node can be linked.
type linkKey struct {
	group       int32
	kind, count int32
	busy        uint64 // device numbers
}

func (ns *nodeStates) begin(cycle uint32, now job.Time) {
	ns.cycle = cycle
	ns.now = now
	ns.board = nil
	clear(ns.idleInUnit)
	clear(ns.distances)
}

// noteStart must be called before a starting job occupies a node.
func (ns *nodeStates) noteStart(node int) {
	ns.nodes[node].cycle = 0
	if len(ns.idleInUnit) == 0 || !ns.isIdle(node) {
		return
	}
	for n, idle := range ns.idleInUnit { // order does not matter: each network has its own counts
		for _, unit := range n.unitsOf(node) {
			idle[unit]--
		}
	}
}

func (ns *nodeStates) isIdle(node int) bool {
	return len(ns.cluster.view.Nodes[node].Allocs) == 0 && len(ns.allocator.nodes[node].started) == 0
}

func (ns *nodeStates) of(node int) *nodeState {
	state := &ns.nodes[node]
	if state.cycle == ns.cycle {
		return state
	}
	h := ns.cluster.hosts[node]
	*state = nodeState{host: h, cycle: ns.cycle, rank: h.Rank, idle: ns.isIdle(node)}
	if len(h.Accelerators) > 0 {
		ns.profile.Node(node).FreeNow(&ns.free)
		state.freeGPUs = int32(max(0, h.CountAccelerators(&ns.free)))
	}
	return state
}

// hasGPUCapacity reports whether a node has free GPUs, or may have free shards.
func (ns *nodeStates) hasGPUCapacity(node int) bool {
	state := ns.of(node)
	return state.freeGPUs > 0 || state.host.ShardKind() >= 0
}

// idleAround returns, for an idle node, the size of the largest idle unit of the network that
// contains it, and the number of idle nodes in its leaf.
func (ns *nodeStates) idleAround(n *network, node int) (idleUnit, idleInLeaf int32) {
	units := n.unitsOf(node)
	if len(units) == 0 {
		return 0, 0
	}
	idle := ns.idleInUnit[n]
	if idle == nil {
		idle = ns.countIdle(n)
		ns.idleInUnit[n] = idle
	}
	for _, unit := range units {
		if idle[unit] == n.unitSizes[unit] {
			idleUnit = max(idleUnit, int32(idle[unit]))
		}
	}
	return idleUnit, int32(idle[units[0]])
}

// countIdle counts the nodes of each unit that are idle and in service.
func (ns *nodeStates) countIdle(n *network) []int {
	idle := make([]int, len(n.unitSizes))
	for leaf, nodes := range n.leafNodes {
		count := 0
		for _, node := range nodes {
			if ns.isIdle(node) && ns.cluster.hosts[node].Node.Available() {
				count++
			}
		}
		for _, unit := range n.leafUnits[leaf] {
			idle[unit] += count
		}
	}
	return idle
}

// linkDistance returns the gres.Link.Distance within the best set of count free GPUs of a node.
func (ns *nodeStates) linkDistance(node, count int) int {
	distance, _ := ns.bestLinks(node, count, ns.allocator.busyDevicesOf(node))
	return distance
}

// nearestLinks returns, for each GPU type, the least linkDistance that the given kinds of nodes
// have when idle. It returns nil if no links are known.
func (ns *nodeStates) nearestLinks(kinds []nodeKind, count int) map[int]int {
	var nearest map[int]int
	for _, kind := range kinds {
		distance, known := ns.bestLinks(kind.first, count, nil)
		if !known {
			continue
		}
		if nearest == nil {
			nearest = map[int]int{}
		}
		gpuType := ns.cluster.gpuTypes[kind.first]
		if other, seen := nearest[gpuType]; !seen || distance < other {
			nearest[gpuType] = distance
		}
	}
	return nearest
}

// bestLinks is like linkDistance, with the given devices busy. It returns false if the node has no
// such set with known links.
func (ns *nodeStates) bestLinks(node, count int, busy deviceSets) (distance int, known bool) {
	h := ns.cluster.hosts[node]
	for _, k := range h.Accelerators {
		kind := &h.Kinds[k]
		if kind.Slice || kind.Layout == nil || !kind.Layout.HasLinks() || len(kind.Index.Words()) != 1 {
			continue
		}
		key := linkKey{group: ns.cluster.groups[node], kind: int32(k), count: int32(count)}
		if words := busy.ofKind(k).Words(); len(words) > 0 {
			key.busy = words[0]
		}
		d, cached := ns.distances[key]
		if !cached {
			d = -1
			if link := kind.Layout.SlowestLink(busy.freeOf(h, k), count); link != 0 {
				d = link.Distance()
			}
			ns.distances[key] = d
		}
		if d >= 0 && (!known || d < distance) {
			distance = d
			known = true
		}
	}
	return distance, known
}

// scoreboard returns the cycle's estimate of GPU fragmentation (after Weng et al., "Beware of
// Fragmentation", USENIX ATC 2023).
func (ns *nodeStates) scoreboard() *gres.Scoreboard {
	if ns.board == nil {
		ns.board = gres.NewScoreboard(ns.cluster.fleet.Mix(sampleDemand(ns.cluster.view), ns.cluster.policy))
	}
	return ns.board
}

// freeID returns the scoreboard's ID for a node's free resources.
func (ns *nodeStates) freeID(node int) gres.FreeID {
	state := ns.of(node)
	if state.freeID == 0 {
		state.freeID = ns.scoreboard().Intern(ns.describeFree(node, state))
	}
	return state.freeID
}

// describeFree returns a node's free resources in the scoreboard's units. The result is valid until
// the next call.
func (ns *nodeStates) describeFree(node int, state *nodeState) *gres.NodeFree {
	h := state.host
	ns.profile.Node(node).FreeNow(&ns.free)
	out := &ns.boardFree
	*out = gres.NodeFree{
		CPUs:   int64(ns.free.Cores * h.Threads),
		Memory: ns.free.MemoryMB,
		Type:   ns.cluster.gpuTypes[node],
		Free:   out.Free[:0],
		Idle:   state.idle,
	}
	if policy, gpus := ns.cluster.policy, h.InstalledGPUs(); policy.SharePerGPU && gpus > 0 {
		memory := h.MemoryForGPUs(policy.GPUNodeReserves, policy.SmallJobMemoryPerCPU())
		out.PerDevice = gres.DeviceShare{MilliCPUs: int64(1000*h.Cores*h.Threads) / gpus, Memory: memory / gpus}
	}
	if !ns.cluster.policy.TrackMemory {
		out.Memory = h.Total().MemoryMB
	}
	if h.ShardKind() >= 0 {
		for gpu := range h.Shards.GPUs {
			out.Free = append(out.Free, int32(ns.allocator.shardsFreeNow(node, gpu)*gres.WholeDevice/h.Shards.PerGPU))
		}
		return out
	}
	for range min(int(state.freeGPUs), len(h.Node.GRES.Devices)) {
		out.Free = append(out.Free, gres.WholeDevice)
	}
	return out
}

// sampleDemand yields the requests at the head of the queue, and an even sample of the jobs that
// run on nodes with GPUs.
func sampleDemand(v *view.View) iter.Seq[*job.Request] {
	allocsOn := func(n *view.Node) []view.NodeAlloc {
		if len(n.BusyDevices) == 0 || len(n.Host.Accelerators) == 0 {
			return nil
		}
		return n.Allocs
	}
	return func(yield func(*job.Request) bool) {
		for i := range min(len(v.Pending), DemandSample) {
			if !yield(v.Pending[i].Class.Request) {
				return
			}
		}
		total := 0
		for i := range v.Nodes {
			total += len(allocsOn(&v.Nodes[i]))
		}
		stride := total/DemandSample + 1
		next := 0
		for i := range v.Nodes {
			allocs := allocsOn(&v.Nodes[i])
			for ; next < len(allocs); next += stride {
				if !yield(allocs[next].Record.Request) {
					return
				}
			}
			next -= len(allocs)
		}
	}
}
