package placement

import (
	"math/bits"
	"slices"

	"muster/internal/bitset"
)

// Two options bind a job to sockets (sbatch(1)). With --gres-flags=enforce-binding its cores must
// be on the sockets of its GPUs, and with --gpus-per-socket each socket that it uses must provide
// that many GPUs. Both apply to whole GPUs of one type, on nodes that report the socket of every
// GPU. For --ntasks-per-socket see sockettasks.go.

// maxSockets limits socket binding to nodes where trying every subset of sockets is cheap.
const maxSockets = 8

// Socket holds the cores and GPUs of one processor socket.
type Socket struct {
	Cores *bitset.Set
	GPUs  []*bitset.Set // indexed like Host.Kinds
}

// SocketCounts holds one count per socket.
type SocketCounts [maxSockets]int

// SocketResources holds the free cores and GPUs of each socket of a node.
type SocketResources struct {
	cores SocketCounts
	gpus  []SocketCounts // indexed like Host.Kinds
}

// findSockets returns the node's sockets, or nil unless it has GPUs and several sockets and every
// GPU is attached to exactly one of them.
func (h *Host) findSockets() []Socket {
	count := int(h.Size.Sockets)
	perSocket := int(h.Size.CoresPerSocket)
	if len(h.GPUs) == 0 || count < 2 || count > maxSockets {
		return nil
	}
	sockets := make([]Socket, count)
	for i := range sockets {
		sockets[i] = Socket{Cores: h.SocketCores(i), GPUs: h.NewDeviceSets()}
	}
	for _, k := range h.GPUs {
		if h.Kinds[k].Index == nil {
			return nil
		}
		for gpu := range h.Kinds[k].Index.All {
			var near bitset.Set
			h.Kinds[k].Layout.AddNearbyCores(bitset.Of(gpu), &near)
			at := near.Next(0) / perSocket
			if near.Empty() || at >= count || near.Next((at+1)*perSocket) >= 0 {
				return nil
			}
			sockets[at].GPUs[k].Add(gpu)
		}
	}
	return sockets
}

// NewDeviceSets returns one empty set for each entry of Kinds.
func (h *Host) NewDeviceSets() []*bitset.Set {
	sets := make([]*bitset.Set, len(h.Kinds))
	for k := range sets {
		sets[k] = &bitset.Set{}
	}
	return sets
}

// FreeBySocket returns the free resources of each socket, given the busy cores and the held
// devices.
func (h *Host) FreeBySocket(busy *bitset.Set, held []*bitset.Set) *SocketResources {
	left := func(all, used *bitset.Set) int {
		free := all.Clone()
		free.Subtract(used)
		return free.Len()
	}
	r := &SocketResources{gpus: make([]SocketCounts, len(h.Kinds))}
	for i := range min(int(h.Size.Sockets), maxSockets) {
		r.cores[i] = left(h.SocketCores(i), busy)
	}
	for i, s := range h.Sockets {
		for _, k := range h.GPUs {
			r.gpus[k][i] = left(s.GPUs[k], held[k])
		}
	}
	return r
}

// SocketBound reports whether the job depends on which sockets have free cores and GPUs.
func (req *Requirements) SocketBound() bool { return req.TasksBound || req.gpusBound() }

func (req *Requirements) gpusBound() bool {
	return (req.EnforceBinding || req.GPUsPerSocket > 0) && !req.WholeNodes
}

// SocketBoundOn is like SocketBound for a specific host.
func (req *Requirements) SocketBoundOn(h *Host) bool {
	return req.gpusBound() && h.Sockets != nil || req.TasksBound && req.underfillsSocket(h)
}

// BoundKind returns the index in Host.Kinds of the GPUs that bind share to sockets, or -1 if it is
// not bound.
func (req *Requirements) BoundKind(h *Host, share *NodeShare) int {
	if !req.gpusBound() || h.Sockets == nil {
		return -1
	}
	all := h.CountGPUs(&share.Resources)
	if at := slices.IndexFunc(h.GPUs, func(kind int) bool { return share.Devices[kind] == all }); at >= 0 && all > 0 {
		return h.GPUs[at]
	}
	return -1
}

// FitsSockets reports whether share satisfies its socket bindings. A nil free stands for the idle
// node.
func (req *Requirements) FitsSockets(h *Host, free *SocketResources, share *NodeShare) bool {
	if free != nil && req.tasksBoundOn(h, share.Tasks) && !req.tasksFitSockets(h, free, share.Tasks) {
		return false
	}
	if req.BoundKind(h, share) < 0 {
		return true
	}
	if free == nil {
		free = h.idleSockets
	}
	_, ok := req.DistributeToSockets(h, free, share)
	return ok
}

// DistributeToSockets returns how many GPUs share gets from each socket. The share must have a
// BoundKind.
func (req *Requirements) DistributeToSockets(h *Host, free *SocketResources, share *NodeShare) (gpus SocketCounts, ok bool) {
	kind := req.BoundKind(h, share)
	a := socketRequest{sockets: len(h.Sockets), kind: kind, gpus: int(share.Devices[kind]), perSocket: req.GPUsPerSocket}
	if req.EnforceBinding {
		a.cores = coresUsed(h, share)
	}
	set := a.bestSet(free)
	if set == 0 {
		return gpus, false
	}
	// Using GPUs on a socket where the job has no core is acceptable only if the idle node would
	// be no better.
	used := bits.OnesCount(set)
	if req.EnforceBinding && used > a.cores && used > bits.OnesCount(a.bestSet(h.idleSockets)) {
		return gpus, false
	}
	minGPUs := max(1, a.perSocket)
	left := a.gpus - minGPUs*bits.OnesCount(set)
	for ; set != 0; set &= set - 1 {
		i := bits.TrailingZeros(set)
		more := min(left, free.gpus[kind][i]-minGPUs)
		gpus[i] = minGPUs + more
		left -= more
	}
	return gpus, true
}

// coresUsed returns how many cores the tasks of share run on. The share may block more.
func coresUsed(h *Host, share *NodeShare) int { return (share.CPUs + h.Threads - 1) / h.Threads }

// socketRequest is a job's demand on a set of sockets. Sets are bit masks.
type socketRequest struct {
	sockets, kind   int
	gpus, perSocket int // a perSocket of 0 means any number
	cores           int // cores needed on these sockets; 0 if they may be anywhere
}

// bestSet returns the smallest sufficient set of sockets, preferring the one with the fewest spare
// GPUs, or 0 if there is none.
func (a *socketRequest) bestSet(free *SocketResources) (best uint) {
	bestSpare := 0
	for set := uint(1); set < 1<<a.sockets; set++ {
		spare := a.spareGPUs(free, set)
		more := bits.OnesCount(set) - bits.OnesCount(best)
		tighter := best == 0 || more < 0 || more == 0 && spare < bestSpare
		if spare >= 0 && tighter {
			best = set
			bestSpare = spare
		}
	}
	return best
}

// spareGPUs returns how many GPUs would remain free on a set of sockets, or a negative number if
// the set does not suffice.
func (a *socketRequest) spareGPUs(free *SocketResources, set uint) int {
	if count := bits.OnesCount(set); count > a.gpus || a.perSocket > 0 && count*a.perSocket != a.gpus {
		return -1
	}
	cores, gpus := 0, 0
	for ; set != 0; set &= set - 1 {
		i := bits.TrailingZeros(set)
		if free.gpus[a.kind][i] < max(1, a.perSocket) || a.cores > 0 && free.cores[i] == 0 {
			return -1
		}
		cores += free.cores[i]
		gpus += free.gpus[a.kind][i]
	}
	if cores < a.cores {
		return -1
	}
	return gpus - a.gpus
}
