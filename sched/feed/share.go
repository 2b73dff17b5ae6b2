package feed

import (
	"cmp"
	"slices"

	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/sched"
)

// countShared counts each core that several jobs have for the one of them that holds it
// longest, so that what all of them hold adds up at any time. They share it
// (OverSubscribe), or one is suspended for another and goes on when that is gone.
func countShared(d *sched.Node) {
	several := false
	for i := range d.Allocs {
		several = several || d.Allocs[i].PreemptSuspended || d.Allocs[i].Share.Shared || len(d.Allocs) > 1 && d.Allocs[i].Share.Whole
	}
	if !several {
		for i := range d.Allocs { // some of its cores may have been counted for a job that has gone
			d.Allocs[i].Resources.Cores = d.Host.CountCores(d.Allocs[i].Share)
		}
		return
	}
	for i := range d.Allocs {
		if d.Allocs[i].PreemptSuspended {
			d.Allocs[i].Until = goesOn(d, i)
		}
	}
	counted := &bitset.Set{}
	for _, i := range longestFirst(d) {
		own := d.Host.CoresOf(d.Allocs[i].Share)
		own.Subtract(counted)
		counted.Union(own)
		d.Allocs[i].Resources.Cores = own.Len()
	}
	sortHolds(d)
}

// countOpened counts each GPU of which jobs have shards for the one of them that has some
// longest.
func countOpened(d *sched.Node) {
	if d.Host.ShardKind() < 0 {
		return
	}
	counted := &bitset.Set{}
	for _, i := range longestFirst(d) {
		s := d.Allocs[i].Share
		for k := range s.Devices {
			if s.Devices[k].Name != gres.Shard {
				continue
			}
			_, gpus := d.Host.Shards.Bars(gres.Shard, s.Devices[k].Index)
			gpus.Subtract(counted)
			counted.Union(gpus)
			room := d.Host.Of(s)
			d.Host.AddGPUs(gpus, room.Devices)
			d.Allocs[i].Resources.Devices = room.Devices
		}
	}
}

// longestFirst are the places of a node's holds, those that last longest first.
func longestFirst(d *sched.Node) []int {
	places := make([]int, len(d.Allocs))
	for i := range places {
		places[i] = i
	}
	until := func(i int) uint64 { return uint64(d.Allocs[i].Until - 1) } // 0, which is never, is the latest
	slices.SortFunc(places, func(a, b int) int {
		return cmp.Or(cmp.Compare(until(b), until(a)), cmp.Compare(d.Allocs[a].Job, d.Allocs[b].Job))
	})
	return places
}

// goesOn reckons when a job that is suspended for others will have ended: it has as long
// to run as it had, from when the last of them has to be gone. 0 is never.
func goesOn(d *sched.Node, i int) job.Time {
	t := &d.Allocs[i].Of.Times
	if t.LimitEnd == 0 {
		return 0
	}
	from := t.Suspend
	for k := range d.Allocs {
		if h := &d.Allocs[k]; (!h.PreemptSuspended || h.Of.Times.Suspend > t.Suspend) && h.Share.Cores.Overlaps(d.Allocs[i].Share.Cores) {
			until := h.Until
			if h.PreemptSuspended { // it has displaced this one, and goes on first
				until = goesOn(d, k)
			}
			if until == 0 {
				return 0
			}
			from = max(from, until)
		}
	}
	return from + t.LimitEnd - t.Suspend
}
