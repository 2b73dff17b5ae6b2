package sim

import (
	"iter"
	"slices"

	"muster/job"
	"muster/sched/priority"
	"muster/state"
)

// ranks keeps the multifactor priorities as a controller does: of new and changed jobs at
// once, of all in each period of calculation.
type ranks struct {
	ranker *priority.Ranker
	due    job.Time
	drifts bool // priorities change with time alone
}

// rank applies the priorities that are no longer right.
func (p *play) rank() {
	snap := p.machine.Present()
	weights := &snap.Cluster().Policy.Priority
	if !weights.Multifactor {
		return
	}
	r := &p.ranks
	if r.ranker == nil {
		cpus := uint64(0)
		for n := range snap.Nodes() {
			cpus += uint64(n.Size().CPUs)
		}
		parts := slices.Collect(snap.Partitions())
		r.ranker = priority.New(weights, parts, cpus, snap.Registry(), snap.FairShares())
		r.ranker.Nodes = len(snap.Cluster().Nodes)
		r.ranker.Sizes = priority.SizesOf(parts, snap.Node, snap.Cluster().Licenses)
		r.ranker.DefMemory = snap.Cluster().Policy.DefMemory
	}
	jobs := p.machine.ChangedJobs()
	if p.now >= r.due {
		jobs = snap.Waiting()
		r.due = p.now + job.Time(max(1, weights.CalcPeriod))*1000
		r.drifts = weights.Age > 0 || weights.FairShare > 0
		if weights.FairShare > 0 {
			p.machine.Do(p.now, []state.Command{&state.Decay{}})
		}
		r.ranker.Fair = snap.FairShares()
	}
	if snap.WaitingCount() > 0 {
		p.rankEach(jobs)
	}
}

func (p *play) rankEach(jobs iter.Seq[*job.Job]) {
	c := &state.Reprioritize{}
	for j := range jobs {
		if j.State != job.Pending || j.Held.Is() || j.FixedPriority {
			continue
		}
		if rank := p.ranks.ranker.Rank(j, p.now); rank.Differs(j) {
			c.List = append(c.List, state.Priority{Job: j.ID, Priority: rank.Priority, Offsets: rank.Offsets})
		}
	}
	if len(c.List) == 0 {
		return
	}
	p.machine.Do(p.now, []state.Command{c})
}
