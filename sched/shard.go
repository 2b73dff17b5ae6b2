package sched

import (
	"slices"

	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
)

// Lines count shards, and whole GPUs. A job with whole GPUs has their shards, too. A GPU of which
// jobs have shards is taken from those who want it whole until the last of these jobs ends; so a
// job that outlasts the others on its GPU needs a whole one on the line for the rest of its time.
// GPUs are named here by their place in gres.Shards.GPUs.

// sharedUntil is, for each GPU of a node, when the last job with shards of it ends; now if there
// is none. This plan's starts count.
func (hd *holdings) sharedUntil(node int) []job.Time {
	if until := hd.shared[node]; until != nil {
		return until
	}
	n := &hd.view.Nodes[node]
	until := slices.Repeat([]job.Time{hd.now}, len(n.Host.Shards.GPUs))
	for i := range n.Allocs {
		if gpu := sharedGPU(n.Host, n.Allocs[i].Share); gpu >= 0 {
			until[gpu] = max(until[gpu], holdEnd(n.Allocs[i].Until, hd.now))
		}
	}
	if hd.shared == nil {
		hd.shared = map[int][]job.Time{}
	}
	hd.shared[node] = until
	return until
}

// sharedGPU is the GPU of which a job has shards, -1 if there is none.
func sharedGPU(h *placement.Host, s *job.Share) int {
	if h.ShardKind() < 0 {
		return -1
	}
	for i := range s.GRES {
		if d := &s.GRES[i]; d.Name == gres.Shard && !d.Index.Empty() {
			if gpu := d.Index.Next(0) / h.Shards.PerGPU; gpu < len(h.Shards.GPUs) {
				return gpu
			}
		}
	}
	return -1
}

// freeShards counts the shards of a GPU that no job holds now.
func (hd *holdings) freeShards(node, gpu int) int {
	h := hd.view.Nodes[node].Host
	return h.Shards.PerGPU - h.Shards.CountAt(gpu, hd.heldOf(node, h.ShardKind()))
}

// mayShare tells whether a job of a trial may have shards of a GPU from now up to a time: nobody
// is to get it whole before.
func (f *finder) mayShare(t *trial, node, gpu int, to job.Time) bool {
	from := f.holdings.sharedUntil(node)[gpu]
	if from >= to || f.poolOf(t).hasParts() { // the GPUs of a pool are on no line
		return true
	}
	f.line(node).least(from, to, &f.room)
	return f.room.Devices[f.view.Nodes[node].Host.KindOfShardedGPU(gpu)] > 0
}

// onOneGPU bounds the shards that are free over a stretch of time by those of one GPU.
func (f *finder) onOneGPU(t *trial, node int, from, to job.Time, free *placement.Resources) {
	h := f.view.Nodes[node].Host
	most := 0
	for gpu := range h.Shards.GPUs {
		if n := f.shardsFree(node, gpu, from, to); n > most && (from > f.now || f.mayShare(t, node, gpu, to)) {
			most = n
		}
	}
	free.Devices[h.ShardKind()] = min(free.Devices[h.ShardKind()], int64(most))
}

// takesShards tells whether a spot has shards, or GPUs that are cut into some.
func (f *finder) takesShards(s *spot) bool {
	return slices.ContainsFunc(s.placed, func(p placement.Assignment) bool { return f.view.shardsEach(&p) > 0 })
}

// offerShards notes on each node of a spot that starts now which shards it may get, or the GPUs of which,
// unless that is noted.
func (f *finder) offerShards(t *trial, s *spot) {
	for i := range s.placed {
		if p := &s.placed[i]; p.Shards == nil && f.view.shardsEach(p) > 0 {
			f.sparingPromises(func() bool { return f.offerShardsOn(t, s, p) })
		}
	}
}

// offerShardsOn does so for one node, and tells whether these are enough.
func (f *finder) offerShardsOn(t *trial, s *spot, p *placement.Assignment) bool {
	h := f.view.Nodes[p.Candidate].Host
	p.Shards = &bitset.Set{}
	for gpu := range h.Shards.GPUs {
		enough := t.need.WholeNodes || f.shardsFree(p.Candidate, gpu, s.start, s.end) >= f.view.shardsEach(p)
		if enough && f.mayShare(t, p.Candidate, gpu, s.end) {
			p.Shards.AddRange(gpu*h.Shards.PerGPU, (gpu+1)*h.Shards.PerGPU)
		}
	}
	return int64(p.Shards.Len()) >= p.Devices[h.ShardKind()]
}

// offeredGPUs are those of the free devices of a kind that no planned start needs, if they suffice; else all.
func offeredGPUs(h *placement.Host, p *placement.Assignment, kind int, free *bitset.Set) *bitset.Set {
	if p.Shards == nil || !slices.Contains(h.GPUs, kind) {
		return free
	}
	offered := free.Clone()
	for gpu, index := range h.Shards.GPUs {
		if h.Shards.CountAt(gpu, p.Shards) == 0 {
			offered.Remove(index)
		}
	}
	if int64(offered.Len()) < p.Devices[kind] {
		return free
	}
	return offered
}

// shards chooses some of those that are free. It changes free.
func (hd *holdings) shards(p *placement.Assignment, free *bitset.Set, count int) *bitset.Set {
	h := hd.view.Nodes[p.Candidate].Host
	if p.Shards != nil {
		free.Intersect(p.Shards)
	}
	return h.Shards.Choose(free, count)
}

// openGPU has a start take the GPU of which it gets shards, for as long as it outlasts the others there.
func (hd *holdings) openGPU(s *spot, p *placement.Assignment, share *job.Share) {
	h := hd.view.Nodes[p.Candidate].Host
	gpu := sharedGPU(h, share)
	if gpu < 0 || hd.sharedUntil(p.Candidate)[gpu] >= s.end {
		return
	}
	one := placement.Assignment{Candidate: p.Candidate, NodeShare: placement.NodeShare{Resources: placement.Resources{Devices: make([]int64, len(h.Kinds))}}}
	one.Devices[h.KindOfShardedGPU(gpu)] = 1
	s.later = append(s.later, spot{start: hd.sharedUntil(p.Candidate)[gpu], end: s.end, placed: []placement.Assignment{one}})
}
