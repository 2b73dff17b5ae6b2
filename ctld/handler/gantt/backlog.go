package gantt

import (
	"slices"

	"muster/ctld/service"
	"muster/state"
)

// Backlog counts the pending jobs and array tasks without a planned start. It is separate from a Chart
// because it takes a pass over the whole queue, and is the same for every range and selection of nodes.
type Backlog struct {
	byOwner map[owner]int
}

// NewBacklog returns the backlog of a partition, or of the cluster if partition is empty.
func NewBacklog(snap *state.Snapshot, partition string) *Backlog {
	b := &Backlog{byOwner: map[owner]int{}}
	for j := range snap.PendingJobs() {
		if partition != "" && !slices.Contains(j.Request.Partitions, partition) {
			continue
		}
		tasks := 1
		if j.IsArrayMeta() {
			tasks = j.Array.Pending.Len()
		}
		if p := snap.PromiseFor(j.ID); p != nil {
			tasks -= 1 + len(p.NextTasks)
		}
		b.byOwner[ownerOf(j)] += max(0, tasks)
	}
	return b
}

// Count returns the number of visible jobs and array tasks.
func (b *Backlog) Count(jobs service.Visibility) int {
	total := 0
	for o, count := range b.byOwner {
		if jobs.CanSeeJobOf(o.uid, "", o.account) {
			total += count
		}
	}
	return total
}
