package priority

import (
	"math/bits"

	"muster/accounting"
	"muster/gres"
	"muster/job"
	"muster/partition"
)

// The shortness factor of the balanced order favors short time limits, and rises to 1 as a job waits.
// It is not part of a job's stored priority: the queue adds it in every cycle. Its changes therefore
// cost no Raft entry, and neither preemption nor MinPrioThreshold acts on it.
//
// The table orders of test/baselines measures the effect of these constants.
const (
	// levels is the number of steps between the factors 0 and 1. Each doubling of the time limit costs one.
	// Jobs with similar limits thus keep their order, and shaving minutes off a limit gains little.
	levels = 16
	// agingStep is the interval at which waiting jobs age, all at once. In between, their order is stable.
	agingStep job.Time = 60 * 60 * 1000
	// fullAge is the wait after which the smallest jobs have a factor of 1.
	fullAge = 36 * agingStep
	// wideAging is how many times faster a job ages if it takes a whole partition. Such a job is never
	// backfilled, and still has to wait for its nodes to drain once it leads the queue.
	wideAging = 4
	// unit is the fixed-point value of 1 for sizes and ages.
	unit = 1_000_000
)

// Shape holds what the shortness factor needs to know about a request in one partition.
type Shape struct {
	initial uint32 // the level before any wait, from 0 to levels
	size    uint32 // the dominant share of the partition, from 0 to unit
}

// With returns the shape of a heterogeneous job, which is as long and as wide as any of its components.
func (s Shape) With(component Shape) Shape {
	return Shape{initial: min(s.initial, component.initial), size: max(s.size, component.size)}
}

// Shortness returns the factor, from 0 to One, of a job that has been queued since the given time. That
// time is 0 if the job is not eligible. The factor grows with the square of the wait, so that the time
// limit decides among the jobs of the last hours.
func (s Shape) Shortness(queued, now job.Time) uint64 {
	level := uint64(s.initial)
	age := s.age(queued, now)
	level += (levels - level) * age * age / (unit * unit)
	return level * (One / levels)
}

// IsOverdue reports whether a job has waited so long that its time limit no longer counts.
func (s Shape) IsOverdue(queued, now job.Time) bool { return s.age(queued, now) == unit }

// age ranges from 0 to unit.
func (s Shape) age(queued, now job.Time) uint64 {
	waited := NextAging(now) - agingStep - queued
	if queued == 0 || waited <= 0 {
		return 0
	}
	speed := unit + (wideAging-1)*uint64(s.size)
	return min(unit, uint64(min(waited, fullAge))*speed/uint64(fullAge))
}

// SeniorWait is the wait after which a job may go ahead of the users' turns. It is longer than most jobs wait on a busy
// cluster, so that turns decide the usual case.
const SeniorWait = 48 * agingStep

// IsSenior reports whether a job that has been queued since the given time, or is not eligible if that is 0, has waited
// for SeniorWait. The result changes only when shortness factors do.
func IsSenior(queued, now job.Time) bool {
	return queued != 0 && NextAging(now)-agingStep-queued >= SeniorWait
}

// NextAging returns the first time after now at which shortness factors change.
func NextAging(now job.Time) job.Time { return now - now%agingStep + agingStep }

// initialLevel returns levels - floor(log2(limit)), and at least 0.
func initialLevel(limit job.Minutes) uint32 {
	return uint32(max(0, levels-bits.Len64(uint64(limit)/2)))
}

// Sizer measures requests against one partition.
type Sizer struct {
	policy    *partition.Policy
	partition *partition.Partition
	size      partitionSize
}

// NewSizer returns the Sizer of a partition with the given nodes.
func NewSizer(policy *partition.Policy, p *partition.Partition, nodes []*partition.Node) *Sizer {
	s := &Sizer{policy: policy, partition: p}
	for _, n := range nodes {
		s.size.add(n)
	}
	return s
}

// Shape returns the shape of a request. It ignores --time-min, because the job may get its full limit.
func (s *Sizer) Shape(r *job.Request) Shape {
	return Shape{initial: initialLevel(s.partition.TimeLimitFor(r)), size: uint32(s.dominantShare(r) / (One / unit))}
}

// Billing estimates the billing of a request once it runs on average nodes of the partition.
func (s *Sizer) Billing(r *job.Request) uint64 {
	want := accounting.MinRequested(r, s.partition, s.policy)
	total := &s.size.total
	if getsCores, _ := s.policy.GPUShareFor(r, s.partition); getsCores {
		want.CPUs = max(want.CPUs, mulDiv(total.CPUs, want.Get(gres.GPUTRES), total.Get(gres.GPUTRES)))
	}
	if s.partition.AllocatesWholeNodes(r) {
		want.CPUs = max(want.CPUs, mulDiv(total.CPUs, want.Nodes, total.Nodes))
	}
	return want.BilledIn(s.partition, s.policy).Billing
}

// Capacity returns the billing of all of the partition's nodes.
func (s *Sizer) Capacity() uint64 { return s.size.total.BilledIn(s.partition, s.policy).Billing }

// dominantShare returns the largest share that a request takes of the partition's CPUs, memory, GRES
// or, if it leaves no room beside it, nodes. The result ranges from 0 to One.
func (s *Sizer) dominantShare(r *job.Request) uint64 {
	want := accounting.MinRequested(r, s.partition, s.policy)
	total := &s.size.total
	share := ratio(want.CPUs, total.CPUs)
	if s.policy.TrackMemory {
		share = max(share, ratio(want.MemoryMB, total.MemoryMB))
	}
	for _, t := range want.Others {
		share = max(share, ratio(t.Count, total.Get(t.Name)))
	}
	if s.partition.AllocatesWholeNodes(r) || s.policy.TrackMemory && s.policy.GrantsAllMemory(r, s.partition) {
		share = max(share, ratio(want.Nodes, total.Nodes))
	}
	return share
}
