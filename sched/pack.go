package sched

import (
	"iter"
	"slices"

	"muster/gres"
	"muster/job"
	"muster/partition/placement"
)

// Packing keeps GPUs usable. The search gives a job the first node that has room; that may take
// the last CPUs beside free GPUs, the last GPU of a type that others depend on, or a part of a GPU
// whose rest nobody asks for. So a job that starts on a single node with GPUs is moved to the node,
// and the GPU, where what stays free serves the jobs to come best (gres.Scoreboard, after Weng et al.,
// "Beware of Fragmentation", USENIX ATC 2023). Packing decides where a job starts, never whether.
// NPUs and their like count as GPUs of further types.

const (
	// sampled is how many running jobs, and as many waiting ones, stand for those to come.
	sampled = 1024
	// stepsPerJudgement is what judging one room is reckoned at. Packing has Budget.Steps for
	// itself, so that it takes none from planned starts; beyond them the first node stands.
	stepsPerJudgement = 16
)

// packing is what a plan has worked out for it.
type packing struct {
	board *gres.Scoreboard // nil: no job was packed yet
	rooms []gres.FreeID    // by place in view.Nodes; 0: not known
	idle  []gres.FreeID    // the same of empty nodes, by their likeness
	room  gres.NodeFree    // working memory
	looks int              // at nodes
}

// changed forgets what is free on a node.
func (p *packing) changed(node int) {
	if p.board != nil {
		p.rooms[node] = 0
	}
}

// packs tells whether any node of the same weight is as good to a job as the one of a spot.
func (f *finder) packs(t *trial, s *spot) bool {
	if f.fleet == nil || len(s.placed) != 1 || len(f.view.Nodes[s.placed[0].Candidate].Host.Accelerators) == 0 {
		return false
	}
	return !t.named && !t.need.WholeNodes && !t.need.Isolated && !t.part.LLN && t.class.Request.Placement.Prefer == "" && !s.pool.hasParts() && !t.prefersReserved()
}

// pack moves a spot that starts now to the best node, of equals the one with the fewest GPUs free.
func (f *finder) pack(t *trial, s *spot) {
	if !f.packs(t, s) || !f.readyToPack() {
		return
	}
	first := s.placed[0].Candidate
	scorer := f.holdings.packing.board.ScorerFor(askOf(t, f.view.Nodes[first].Host, &s.placed[0].NodeShare))
	best := scorer.BestFit(f.roomOn(first))
	if !best.Fits { // its GPUs are only counted
		return
	}
	f.moveTo(t, s, first, best) // for the best of its GPUs
	for node := range f.peersOf(t, first, s.end) {
		f.holdings.packing.looks++
		o := scorer.BestFit(f.roomOn(node))
		better := o.Fits && (o.Score > best.Score || o.Score == best.Score && f.gpusNow(node) < f.gpusNow(s.placed[0].Candidate))
		if better && f.moveTo(t, s, node, o) {
			best = o
		}
	}
}

// readyToPack makes the board of a plan; false when its steps are used up.
func (f *finder) readyToPack() bool {
	p := &f.holdings.packing
	if p.board == nil {
		p.board, p.rooms = gres.NewScoreboard(f.fleet.Mix(f.view.sample)), make([]gres.FreeID, len(f.view.Nodes))
		p.idle = make([]gres.FreeID, f.groupCount)
	}
	return f.budget.Steps == 0 || p.looks+p.board.Evaluations*stepsPerJudgement < f.budget.Steps
}

// sample goes through the requests of the head of the queue, and through evenly spread ones of
// those that run beside GPUs.
func (v *View) sample(yield func(*job.Request) bool) {
	for i := range v.Pending[:min(len(v.Pending), sampled)] {
		if !yield(v.Pending[i].Class.Request) {
			return
		}
	}
	holds := 0
	for i := range v.Nodes {
		holds += len(v.Nodes[i].besideGPUs())
	}
	stride, next := holds/sampled+1, 0
	for i := range v.Nodes {
		list := v.Nodes[i].besideGPUs()
		for ; next < len(list); next += stride {
			if !yield(list[next].Of.Request) {
				return
			}
		}
		next -= len(list)
	}
}

// besideGPUs are the holds of a node, if it has GPUs.
func (n *Node) besideGPUs() []NodeAlloc {
	if len(n.Held) == 0 || len(n.Host.Accelerators) == 0 {
		return nil
	}
	return n.Allocs
}

// peersOf goes through the nodes of a trial that are as heavy as one of them and may have room
// from now up to a time.
func (f *finder) peersOf(t *trial, node int, to job.Time) iter.Seq[int] {
	k, _ := slices.BinarySearch(f.weights, node+1)
	first, end := f.weights[k-1], f.weightEnd(k-1)
	return func(yield func(int) bool) {
		left := t.bits[t.low:]
		if t.rows != nil {
			left = f.freeNow(t, t.rows, f.grid.until(to))
		}
		for word := max(t.low, first/64); word <= min(t.high, (end-1)/64); word++ {
			for set := left[word-t.low] & members(first-word*64, end-word*64); set != 0; {
				if !yield(word*64 + lowest(&set)) {
					return
				}
			}
		}
	}
}

// moveTo moves a spot to a node, if the job has room there for all of its time.
func (f *finder) moveTo(t *trial, s *spot, node int, o gres.Fit) bool {
	f.holdings.packing.looks += stepsPerJudgement
	h := f.view.Nodes[node].Host
	shares := h.ShardKind() >= 0 && t.need.WantsShards()
	if f.blocked(node, s.start, s.end, t) != nil || shares && !f.mayShare(t, node, int(o.Device), s.end) {
		return false
	}
	f.cands = f.cands[:0]
	f.addCandidate(t, node, false, s.start, s.end)
	placed, ok := f.choose(t)
	if !ok {
		return false
	}
	if p := &placed[0]; shares {
		if int64(f.shardsFree(node, int(o.Device), s.start, s.end)) < p.Devices[h.ShardKind()] {
			return false // the node cuts its GPUs into fewer shards than the first one
		}
		p.Shards = h.Shards.SubsetAt(int(o.Device), h.Kinds[h.ShardKind()].Index)
	}
	s.placed = placed
	return true
}

// askOf is what a job takes of a node, as the board counts it.
func askOf(t *trial, h *placement.Host, take *placement.NodeShare) gres.Demand {
	a := gres.Demand{CPUs: int64(take.Cores * h.Threads), Count: int(h.CountAccelerators(&take.Resources)), Share: gres.WholeDevice}
	if t.need.TrackMemory {
		a.Memory = take.MemoryMB
	}
	if k := h.ShardKind(); k >= 0 && a.Count == 0 && take.Devices[k] > 0 {
		a.Count, a.Share = 1, int(take.Devices[k])*gres.WholeDevice/h.Shards.PerGPU
	}
	return a
}

// gpusNow counts the whole GPUs that are free on a node now.
func (f *finder) gpusNow(node int) int64 {
	f.lines[node].room(0, &f.room)
	return f.view.Nodes[node].Host.CountAccelerators(&f.room)
}

// roomOn is what is free on a node now.
func (f *finder) roomOn(node int) gres.FreeID {
	p := &f.holdings.packing
	if id := p.rooms[node]; id != 0 {
		return id
	}
	if len(f.view.Nodes[node].Allocs) > 0 || f.lines[node].changed {
		p.rooms[node] = f.measureRoom(node)
		return p.rooms[node]
	}
	id := &p.idle[f.group[node]]
	if *id == 0 {
		*id = f.measureRoom(node)
	}
	return *id
}

func (f *finder) measureRoom(node int) gres.FreeID {
	p := &f.holdings.packing
	h := f.view.Nodes[node].Host
	f.lines[node].room(0, &f.room)
	p.room = gres.NodeFree{CPUs: int64(f.room.Cores * h.Threads), Memory: f.room.MemoryMB, Type: f.gpuTypes[node], Free: p.room.Free[:0]}
	if !f.view.Policy.TrackMemory {
		p.room.Memory = h.Total().MemoryMB
	}
	if h.ShardKind() >= 0 {
		for gpu := range h.Shards.GPUs {
			p.room.Free = append(p.room.Free, int32(f.holdings.freeShards(node, gpu)*gres.WholeDevice/h.Shards.PerGPU))
		}
	} else {
		for range min(h.CountAccelerators(&f.room), int64(len(h.Node.GRES.Devices))) {
			p.room.Free = append(p.room.Free, gres.WholeDevice)
		}
	}
	return p.board.Intern(&p.room)
}
