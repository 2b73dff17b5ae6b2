package sched

import (
	"cmp"
	"math/bits"
	"slices"

	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
)

// Lines count the shards and GPUs of a node, but a job needs its shards on one GPU, and a whole GPU that nobody has
// shards of. So a planned start on a node with shards is booked on certain GPUs, and its promise names them.

const (
	// mostBooked is how many planned starts are booked on one node: each look at it goes through them all.
	mostBooked = 32
	// mostBookedGPUs is how many GPUs of a node have a bit in partition.Take.Booked.
	mostBookedGPUs = 64
)

// booking is what a planned start has of the GPUs of a node.
type booking struct {
	start, end job.Time
	gpus       uint64 // as partition.Take.Booked
	shards     int    // of each of them
	pinned     bool   // it is in the kept picture alone
}

// shardsEach is how many shards a placement takes of each of its GPUs; 0 if none.
func (v *View) shardsEach(p *placement.Assignment) int {
	h := v.Nodes[p.Candidate].Host
	if kind := h.ShardKind(); kind >= 0 && kind < len(p.Devices) {
		return min(h.Shards.PerGPU, int(p.Devices[kind]))
	}
	return 0
}

// isBooked tells whether a booking is on a GPU, in the picture that the search goes by.
func (f *finder) isBooked(b *booking, gpu int) bool {
	return b.gpus&(1<<gpu) != 0 && (!b.pinned || f.careful())
}

// shardsFree is how many shards of a GPU stay free over a stretch of time.
func (f *finder) shardsFree(node, gpu int, from, to job.Time) int {
	free := f.shardsAt(node, gpu, from)
	for _, b := range f.holdings.booked[node] {
		if free > 0 && f.isBooked(&b, gpu) && from < b.start && b.start < to {
			free = min(free, f.shardsAt(node, gpu, b.start))
		}
	}
	return free
}

// shardsAt is how many shards of a GPU are free at a time.
func (f *finder) shardsAt(node, gpu int, at job.Time) int {
	free := f.shardsNotHeld(node, gpu, at)
	for _, b := range f.holdings.booked[node] {
		if f.isBooked(&b, gpu) && b.start <= at && at < b.end {
			free -= b.shards
		}
	}
	return max(0, free)
}

// shardsNotHeld is how many shards of a GPU running jobs leave at a time.
func (f *finder) shardsNotHeld(node, gpu int, at job.Time) int {
	if at <= f.now {
		return f.holdings.freeShards(node, gpu)
	}
	n := &f.view.Nodes[node]
	free := n.Host.Shards.PerGPU
	for _, list := range [...][]NodeAlloc{n.Allocs, f.holdings.begun[node]} {
		for i := range list {
			if _, devices := f.stillHas(&list[i], at); devices {
				free -= n.Host.ShardsHeld(gpu, list[i].Share)
			}
		}
	}
	return free
}

// onWholeGPUs bounds the GPUs that are free over a stretch of time by those of which no shard is taken in it.
func (f *finder) onWholeGPUs(node int, from, to job.Time, free *placement.Resources) {
	h := f.view.Nodes[node].Host
	if len(f.holdings.booked[node]) == 0 && (len(f.released) == 0 || h.ShardKind() < 0) {
		return // lines know of running jobs, but not that others keep a GPU which a victim has shared with them
	}
	for _, kind := range h.GPUs {
		whole := int64(h.Kinds[kind].Index.Len())
		for gpu, index := range h.Shards.GPUs {
			if free.Devices[kind] > 0 && h.Kinds[kind].Index.Has(index) && f.shardsFree(node, gpu, from, to) < h.Shards.PerGPU {
				whole--
			}
		}
		free.Devices[kind] = min(free.Devices[kind], whole)
	}
}

// bookedFree tells whether the GPUs that a placement names have room for it.
func (f *finder) bookedFree(s *spot, p *placement.Assignment) bool {
	gpus := len(f.view.Nodes[p.Candidate].Host.Shards.GPUs)
	for set := p.BookedGPUs; set != 0; {
		if gpu := lowest(&set); gpu >= gpus || f.shardsFree(p.Candidate, gpu, s.start, s.end) < f.view.shardsEach(p) {
			return false
		}
	}
	return true
}

// book books a spot on the GPUs that it names, or with sign 1 cancels that.
func (hd *holdings) book(s *spot, sign int, pinned bool) {
	for i := range s.placed {
		p := &s.placed[i]
		if p.BookedGPUs == 0 {
			continue
		}
		list, b := hd.booked[p.Candidate], booking{s.start, s.end, p.BookedGPUs, hd.view.shardsEach(p), pinned}
		if sign < 0 {
			put(&hd.booked, p.Candidate, append(list, b))
		} else if k := slices.Index(list, b); k >= 0 {
			hd.booked[p.Candidate] = slices.Delete(list, k, k+1)
		}
	}
}

// nameGPUs has a planned start name GPUs on its nodes with shards, where it does not yet.
func (f *finder) nameGPUs(s *spot) {
	for i := range s.placed {
		p, ahead := &s.placed[i], 0
		for _, b := range f.holdings.booked[p.Candidate] {
			if !b.pinned {
				ahead++
			}
		}
		if ahead >= mostBooked {
			p.BookedGPUs = 0
		} else if p.BookedGPUs == 0 && f.view.shardsEach(p) > 0 {
			f.sparingPromises(func() (enough bool) {
				p.BookedGPUs, enough = f.chooseGPUs(s, p)
				return enough
			})
		}
	}
}

// sparingPromises tries something in the kept picture, and if that fails in the one that the search goes by.
func (f *finder) sparingPromises(try func() bool) {
	if f.keeping() && !f.careful() {
		if _, ok := f.carefully(func() (spot, bool) { return spot{}, try() }); ok {
			return
		}
	}
	try()
}

// chooseGPUs chooses the GPUs of a planned start on one node, as many as there are. Several of a kind are chosen by
// their links; else the fullest that suffice, then and now, which leaves the most to backfill.
func (f *finder) chooseGPUs(s *spot, p *placement.Assignment) (gpus uint64, enough bool) {
	h := f.view.Nodes[p.Candidate].Host
	free := make([]int, min(mostBookedGPUs, len(h.Shards.GPUs)))
	var able []int
	for gpu := range free {
		if free[gpu] = f.shardsFree(p.Candidate, gpu, s.start, s.end); free[gpu] >= f.view.shardsEach(p) {
			able = append(able, gpu)
		}
	}
	if len(able) == 0 {
		return 0, false
	}
	slices.SortStableFunc(able, func(a, b int) int {
		return cmp.Or(free[a]-free[b], f.holdings.freeShards(p.Candidate, a)-f.holdings.freeShards(p.Candidate, b))
	})
	if h.CountGPUs(&p.Resources) == 0 {
		return 1 << able[0], true
	}
	for _, kind := range h.GPUs {
		for _, gpu := range bestLinked(h, kind, able, int(p.Devices[kind])) {
			gpus |= 1 << gpu
		}
	}
	return gpus, int64(bits.OnesCount64(gpus)) == h.CountGPUs(&p.Resources)
}

// bestLinked chooses up to so many GPUs of a kind from some, of which the first are preferred.
func bestLinked(h *placement.Host, kind int, gpus []int, count int) []int {
	gpus = slices.DeleteFunc(slices.Clone(gpus), func(gpu int) bool { return h.KindOfShardedGPU(gpu) != kind })
	if count < 2 || count >= len(gpus) {
		return gpus[:min(count, len(gpus))]
	}
	free := &bitset.Set{}
	for _, gpu := range gpus {
		free.Add(h.Shards.GPUs[gpu])
	}
	best := h.Kinds[kind].Layout.Choose(&gres.Selection{Free: free, Count: count})
	return slices.DeleteFunc(gpus, func(gpu int) bool { return !best.Has(h.Shards.GPUs[gpu]) })
}
