package sched

import (
	"slices"

	"muster/job"
	"muster/partition"
)

// Lines and promises count the shards of a node, but a job needs its own on one GPU. So each plan books the
// starts that it plans on GPUs, in the order of the queue.

// mostBooked is how many planned starts are booked on one node: each look at it goes through them all.
const mostBooked = 32

// booking is the shards that a planned start has of each GPU of a node.
type booking struct {
	start, end job.Time
	count      int64 // in all
	shards     []int
}

// shardsFree is how many shards of a GPU stay free over a stretch of time.
func (f *finder) shardsFree(node, gpu int, from, to job.Time) int {
	free := f.shardsAt(node, gpu, from)
	for _, b := range f.holdings.booked[node] {
		if b.shards[gpu] > 0 && from < b.start && b.start < to {
			free = min(free, f.shardsAt(node, gpu, b.start))
		}
	}
	return free
}

// shardsAt is how many shards of a GPU are free at a time.
func (f *finder) shardsAt(node, gpu int, at job.Time) int {
	if at <= f.now {
		return f.holdings.freeShards(node, gpu)
	}
	n := &f.view.Nodes[node]
	free := n.Host.Shards.Per
	for _, list := range [...][]Hold{n.Holds, f.holdings.begun[node]} {
		for i := range list {
			if _, devices := f.stillHas(&list[i], at); devices {
				free -= n.Host.ShardsHeld(gpu, list[i].Share)
			}
		}
	}
	for _, b := range f.holdings.booked[node] {
		if b.start <= at && at < b.end {
			free -= b.shards[gpu]
		}
	}
	return max(0, free)
}

// book books a planned start on the nodes that have shards, or with sign 1 cancels that.
func (f *finder) book(s *spot, sign int) {
	if f.holdings.booked == nil {
		f.holdings.booked = map[int][]booking{}
	}
	for i := range s.placed {
		p := &s.placed[i]
		kind := f.view.Nodes[p.At].Host.ShardKind()
		if kind < 0 || kind >= len(p.Devices) || p.Devices[kind] == 0 {
			continue
		}
		list, count := f.holdings.booked[p.At], p.Devices[kind]
		if sign < 0 {
			if len(list) < mostBooked {
				f.holdings.booked[p.At] = append(list, booking{s.start, s.end, count, f.dealShards(s, p)})
			}
			continue
		}
		for k, b := range slices.Backward(list) {
			if b.start == s.start && b.end == s.end && b.count == count {
				f.holdings.booked[p.At] = slices.Delete(list, k, k+1)
				break
			}
		}
	}
}

// dealShards chooses the GPUs of a planned start on one node, and says how many shards it has of each. They are
// the fullest that suffice, then and now, which leaves the most to backfill.
func (f *finder) dealShards(s *spot, p *partition.Placed) []int {
	h := f.view.Nodes[p.At].Host
	shards, wanted := make([]int, len(h.Shards.GPUs)), slices.Clone(p.Devices)
	each, whole := min(h.Shards.Per, int(p.Devices[h.ShardKind()])), h.GPUsIn(&p.Room)
	for range max(1, whole) {
		best, least := -1, 0
		for gpu := range shards {
			if shards[gpu] > 0 || whole > 0 && wanted[h.KindOfShared(gpu)] == 0 {
				continue
			}
			free := f.shardsFree(p.At, gpu, s.start, s.end)
			if free >= each && (best < 0 || free < least || free == least && f.shardsAt(p.At, gpu, f.now) < f.shardsAt(p.At, best, f.now)) {
				best, least = gpu, free
			}
		}
		if best >= 0 {
			shards[best] = each
			wanted[h.KindOfShared(best)]--
		}
	}
	return shards
}
