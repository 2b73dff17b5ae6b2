package queue

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"muster/job"
	"muster/sched/view"
)

// repeatOrder gives the entries of a shortlist the order that they had in the whole queue, on which scores and turns depend.
// A job that has joined since follows all that the site ranks as high.
func (b *Builder) repeatOrder(v *view.View, entries []Entry) []Entry {
	placed := make([]keyedEntry[Entry], 0, len(entries))
	var joined []Entry
	isReady := make(map[job.ID]bool, len(v.Shortlist.Fences)) // of the fences
	for _, e := range entries {
		p := &v.Pending[e.Index]
		listing := v.Shortlist.Jobs[p.Summary.ID]
		if listing.Role == view.Sampled {
			continue
		}
		e.Role = cmp.Or(listing.Role, view.Listed)
		before := len(placed)
		placed = appendPlaces(placed, e, v, &listing)
		if len(placed) == before {
			joined = append(joined, e)
		} else if e.Role == view.Fence {
			isReady[p.Summary.ID] = e.isReady
		}
	}
	slices.SortFunc(placed, func(x, y keyedEntry[Entry]) int { return cmp.Compare(x.key, y.key) })

	rank := func(e *Entry) uint64 { return uint64(v.Tier(int(e.Partition)))<<32 | b.standings.points(e.standing) }
	highestFrom := make([]uint64, len(placed)+1)
	for i := len(placed) - 1; i >= 0; i-- {
		highestFrom[i] = max(highestFrom[i+1], rank(&placed[i].entry))
	}
	b.sorter.sort(joined, func(e *Entry) uint64 { return ^rank(e) })
	listed := placed
	for _, e := range joined {
		key := uint64(0)
		if ahead := sort.Search(len(listed), func(i int) bool { return highestFrom[i] < rank(&e) }); ahead > 0 {
			key = listed[ahead-1].key + 1
		}
		placed = append(placed, keyedEntry[Entry]{key, e})
	}
	slices.SortStableFunc(placed, func(x, y keyedEntry[Entry]) int { return cmp.Compare(x.key, y.key) })

	// Nothing says what the jobs behind a lost fence compete for, so every job behind it, and every new one, must stand for them.
	gap := uint64(math.MaxUint64)
	if at := slices.IndexFunc(v.Shortlist.Fences, func(id job.ID) bool { return !isReady[id] }); at >= 0 {
		gap = keyOf(&v.Shortlist.Jobs[v.Shortlist.Fences[at]].Places[0])
	}
	hasGap := gap != math.MaxUint64
	entries = entries[:0]
	for _, p := range placed {
		if p.entry.Role == view.Listed && (p.key > gap || hasGap && !p.entry.isPlaced) {
			p.entry.Role = view.Fence
		}
		entries = append(entries, p.entry)
	}
	return entries
}

// keyOf leaves room before and behind each place for the jobs that have joined.
func keyOf(place *view.Place) uint64 { return 2*uint64(place.Position) + 1 }

// appendPlaces appends an entry for each of a job's places in e's partition. The tasks that have started since have used the first.
func appendPlaces(placed []keyedEntry[Entry], e Entry, v *view.View, listing *view.Listing) []keyedEntry[Entry] {
	if e.Partition < 0 {
		return placed
	}
	e.Repeated = e.Repeated || len(listing.Places) > 1
	var started int32
	if p := &v.Pending[e.Index]; p.Summary.InArray { // reading a record is a cache miss
		started = int32(max(listing.Tasks-p.Job.TaskCount(), 0))
	}
	for i := range listing.Places {
		place := &listing.Places[i]
		if place.Partition != v.Partitions[e.Partition].Name {
			continue
		}
		e.isPlaced = true
		if place.Magnetic {
			magnetic := e
			magnetic.Magnetic, magnetic.inReservation, magnetic.Tasks = true, true, 0
			placed = append(placed, keyedEntry[Entry]{keyOf(place), magnetic})
			continue
		}
		used := min(started, place.Tasks)
		started -= used
		if e.Tasks = place.Tasks - used; e.Tasks > 0 || place.Tasks == 0 {
			e.Overdue, e.PrecedesHigher = place.Overdue, place.PrecedesHigher
			placed = append(placed, keyedEntry[Entry]{keyOf(place), e})
		}
	}
	return placed
}
