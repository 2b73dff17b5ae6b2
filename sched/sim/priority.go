package sim

import (
	"iter"
	"slices"

	"muster/job"
	"muster/sched/priority"
	"muster/state"
)

// priorityState updates multifactor priorities as a controller does: immediately for new and
// changed jobs, and for all pending jobs once per calc_period.
type priorityState struct {
	ranker        *priority.Ranker
	due           job.Time // time of the next full update
	timeDependent bool     // priorities change with time alone (age or fair share)
}

// updatePriorities recomputes the priorities that may be out of date and applies the changes.
func (s *simulation) updatePriorities() {
	snap := s.machine.Current()
	weights := &snap.Cluster().Policy.Priority
	if !weights.Multifactor {
		return
	}
	r := &s.priorities
	if r.ranker == nil {
		cpus := uint64(0)
		for n := range snap.Nodes() {
			cpus += uint64(n.Size().CPUs)
		}
		parts := slices.Collect(snap.Partitions())
		r.ranker = priority.New(weights, parts, cpus, snap.Registry().ForJobs(), snap.FairShares())
		r.ranker.Nodes = snap.NodeCount()
		r.ranker.MeasurePartitions(snap.Cluster(), snap.Licenses(), snap.Node)
	}
	jobs := s.machine.ChangedJobs()
	if s.now >= r.due {
		jobs = snap.PendingJobs()
		r.due = s.now + job.Time(max(1, weights.CalcPeriod))*1000
		// Turns change mainly when jobs start and end, so their usage waits for the next event.
		r.timeDependent = weights.Age > 0 || weights.FairShare > 0
		if weights.FairShare > 0 || weights.TakeTurns {
			s.machine.Apply(s.now, []state.Command{&state.DecayUsage{}})
		}
		r.ranker.Fair = snap.FairShares()
	}
	if snap.PendingCount() > 0 {
		s.reprioritize(jobs)
	}
}

func (s *simulation) reprioritize(jobs iter.Seq[*job.Job]) {
	c := &state.Reprioritize{}
	for j := range jobs {
		if j.State != job.Pending || j.Hold.IsHeld() || j.FixedPriority {
			continue
		}
		if rank := s.priorities.ranker.Rank(j, s.now); rank.Differs(j) {
			c.List = append(c.List, state.JobPriority{Job: j.ID, Priority: rank.Priority, Offsets: rank.Offsets})
		}
	}
	if len(c.List) == 0 {
		return
	}
	s.machine.Apply(s.now, []state.Command{c})
}
