package limits

import (
	"slices"

	"muster/accounting"
	"muster/job"
)

// Exhausted is a limit on concurrent usage of which running jobs leave too little for a job.
type Exhausted struct {
	TRES    string // "" for a limit on the number of jobs
	Missing uint64 // how much must be freed
	bucket  int
}

// FirstExhausted returns the limit that keeps a subject's job with the given usage from starting
// in a partition. Like accounting.Rules, it considers limits on the number of jobs first. It
// returns false if there is none; limits on resource-minutes are not considered.
func (l *Tracker) FirstExhausted(p *Subject, usage *accounting.InUse, partition string) (Exhausted, bool) {
	counters := l.limitsForSubject(p, partition).list
	for _, c := range counters {
		jobs := l.usageAt(c.bucket).Jobs + 1
		if limit, _ := c.jobs.Get(); c.jobs.ExceededBy(jobs) {
			return Exhausted{Missing: jobs - limit, bucket: c.bucket}, true
		}
	}
	for _, c := range counters {
		list := c.others
		if limit, ok := c.cpus.Get(); ok {
			list = list.With("cpu", limit)
		}
		if limit, ok := c.nodes.Get(); ok {
			list = list.With("node", limit)
		}
		for _, limit := range list {
			want := usage.Get(limit.Name)
			if total := l.usageAt(c.bucket).Get(limit.Name) + want; want > 0 && total > limit.Count {
				return Exhausted{TRES: limit.Name, Missing: total - limit.Count, bucket: c.bucket}, true
			}
		}
	}
	return Exhausted{}, false
}

// Share returns how much of an exhausted limit a running job holds.
func (l *Tracker) Share(e Exhausted, j *job.Job) uint64 {
	if !slices.Contains(l.bucketsCharged(j, j.Alloc.Partition), e.bucket) {
		return 0
	}
	if e.TRES == "" {
		return 1
	}
	use := accounting.AllocationInUse(j.Alloc)
	return use.Get(e.TRES)
}
