package placement

import (
	"math/bits"
	"slices"

	"muster/internal/bitset"
)

// Two options tie a job to sockets (sbatch(1)): with --gres-flags=enforce-binding its cores are on
// the sockets of its GPUs, and with --gpus-per-socket each of its sockets has so many GPUs. Both hold
// on nodes that report the socket of each GPU, for whole GPUs of one type. For --ntasks-per-socket see sockettasks.go.

// maxSockets bounds the sockets of such a node, since all sets of them are tried.
const maxSockets = 8

// Socket is the cores and GPUs of one socket of a node.
type Socket struct {
	Cores *bitset.Set
	GPUs  []*bitset.Set // by place in Host.Kinds
}

// BySocket is a count for each socket.
type BySocket [maxSockets]int

// SocketRoom is what is free on each socket of a node.
type SocketRoom struct {
	cores BySocket
	gpus  []BySocket // by place in Host.Kinds
}

// findSockets is nil unless the node has several sockets and each GPU is near one only.
func (h *Host) findSockets() []Socket {
	count := int(h.Size.Sockets)
	each := int(h.Size.CoresPerSocket)
	if len(h.GPUs) == 0 || count < 2 || count > maxSockets {
		return nil
	}
	sockets := make([]Socket, count)
	for i := range sockets {
		sockets[i] = Socket{Cores: bitset.Range(min(h.Cores, i*each), min(h.Cores, (i+1)*each)), GPUs: h.NoDevices()}
	}
	for _, k := range h.GPUs {
		if h.Kinds[k].Index == nil {
			return nil
		}
		for gpu := range h.Kinds[k].Index.All {
			var near bitset.Set
			h.Kinds[k].Layout.CoresNear(bitset.Of(gpu), &near)
			at := near.Next(0) / each
			if near.Empty() || at >= count || near.Next((at+1)*each) >= 0 {
				return nil
			}
			sockets[at].GPUs[k].Add(gpu)
		}
	}
	return sockets
}

// NoDevices is an empty set for each kind of the node's devices.
func (h *Host) NoDevices() []*bitset.Set {
	sets := make([]*bitset.Set, len(h.Kinds))
	for k := range sets {
		sets[k] = &bitset.Set{}
	}
	return sets
}

// SocketRoom counts what is free beside some cores and devices that are in use.
func (h *Host) SocketRoom(busy *bitset.Set, held []*bitset.Set) *SocketRoom {
	left := func(all, used *bitset.Set) int {
		free := all.Clone()
		free.Subtract(used)
		return free.Len()
	}
	r := &SocketRoom{gpus: make([]BySocket, len(h.Kinds))}
	for i, each := 0, int(h.Size.CoresPerSocket); i < min(int(h.Size.Sockets), maxSockets); i++ {
		r.cores[i] = left(bitset.Range(min(h.Cores, i*each), min(h.Cores, (i+1)*each)), busy)
	}
	for i, s := range h.Sockets {
		for _, k := range h.GPUs {
			r.gpus[k][i] = left(s.GPUs[k], held[k])
		}
	}
	return r
}

// SocketBound tells whether it matters to the job on which sockets cores and GPUs are free.
func (n *Requirements) SocketBound() bool { return n.TasksBound || n.gpusBound() }

func (n *Requirements) gpusBound() bool { return (n.CoresNear || n.GPUsPerSocket > 0) && !n.Whole }

// SocketBoundOn is SocketBound for one node.
func (n *Requirements) SocketBoundOn(h *Host) bool {
	return n.gpusBound() && h.Sockets != nil || n.TasksBound && n.leavesCores(h)
}

// BoundKind is the place in Host.Kinds of the GPUs by which a take is tied to sockets, -1 if it is not.
func (n *Requirements) BoundKind(h *Host, k *NodeShare) int {
	if !n.gpusBound() || h.Sockets == nil {
		return -1
	}
	all := h.GPUsIn(&k.Resources)
	if at := slices.IndexFunc(h.GPUs, func(kind int) bool { return k.Devices[kind] == all }); at >= 0 && all > 0 {
		return h.GPUs[at]
	}
	return -1
}

// FitsSockets tells whether the sockets of a node have room for a take; nil is an idle node.
func (n *Requirements) FitsSockets(h *Host, free *SocketRoom, k *NodeShare) bool {
	if free != nil && n.tasksBoundOn(h, k.Tasks) && !n.tasksFit(h, free, k.Tasks) {
		return false
	}
	if n.BoundKind(h, k) < 0 {
		return true
	}
	if free == nil {
		free = h.idle
	}
	_, ok := n.DealToSockets(h, free, k)
	return ok
}

// DealToSockets says how many GPUs a take that has a BoundKind gets of each socket.
func (n *Requirements) DealToSockets(h *Host, free *SocketRoom, k *NodeShare) (gpus BySocket, ok bool) {
	kind := n.BoundKind(h, k)
	a := socketAsk{sockets: len(h.Sockets), kind: kind, gpus: int(k.Devices[kind]), each: n.GPUsPerSocket}
	if n.CoresNear {
		a.cores = n.coresUsed(h, k)
	}
	set := a.best(free)
	// A socket with GPUs of the job and none of its cores will do only if waiting would not help.
	if used := bits.OnesCount(set); set == 0 || n.CoresNear && used > a.cores && used > bits.OnesCount(a.best(h.idle)) {
		return gpus, false
	}
	least := max(1, a.each)
	left := a.gpus - least*bits.OnesCount(set)
	for ; set != 0; set &= set - 1 {
		i := bits.TrailingZeros(set)
		more := min(left, free.gpus[kind][i]-least)
		gpus[i] = least + more
		left = left - more
	}
	return gpus, true
}

// coresUsed is how many cores the tasks of a take run on; it may keep more from others.
func (n *Requirements) coresUsed(h *Host, k *NodeShare) int {
	cores := (k.CPUs + h.Threads - 1) / h.Threads
	if n.TasksPerCore > 0 && !n.Overcommit {
		cores = max(cores, (k.Tasks+n.TasksPerCore-1)/n.TasksPerCore)
	}
	return cores
}

// socketAsk is what a job needs of a set of sockets, which is a bit for each.
type socketAsk struct {
	sockets, kind int
	gpus, each    int // each: of every socket, 0 for any number
	cores         int // 0: they may be anywhere
}

// best is the smallest set that suffices, and of these the one with the fewest GPUs to spare; 0 if
// there is none.
func (a *socketAsk) best(free *SocketRoom) (best uint) {
	leastSpare := 0
	for set := uint(1); set < 1<<a.sockets; set++ {
		spare := a.spare(free, set)
		more := bits.OnesCount(set) - bits.OnesCount(best)
		if spare >= 0 && (best == 0 || more < 0 || more == 0 && spare < leastSpare) {
			best = set
			leastSpare = spare
		}
	}
	return best
}

// spare is how many GPUs stay free on a set of sockets; negative if the set does not suffice.
func (a *socketAsk) spare(free *SocketRoom, set uint) int {
	if count := bits.OnesCount(set); count > a.gpus || a.each > 0 && count*a.each != a.gpus {
		return -1
	}
	cores, gpus := 0, 0
	for ; set != 0; set &= set - 1 {
		i := bits.TrailingZeros(set)
		if free.gpus[a.kind][i] < max(1, a.each) || a.cores > 0 && free.cores[i] == 0 {
			return -1
		}
		cores = cores + free.cores[i]
		gpus = gpus + free.gpus[a.kind][i]
	}
	if cores < a.cores {
		return -1
	}
	return gpus - a.gpus
}
