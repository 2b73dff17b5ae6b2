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
	root := p.machine.Present()
	weights := &root.Cluster().Policy.Priority
	if !weights.Multifactor {
		return
	}
	r := &p.ranks
	if r.ranker == nil {
		cpus := uint64(0)
		for n := range root.Nodes() {
			cpus += uint64(n.Size().CPUs)
		}
		parts := slices.Collect(root.Partitions())
		r.ranker = priority.New(weights, parts, cpus, root.Book(), root.FairShares())
		r.ranker.Nodes = len(root.Cluster().Nodes)
		r.ranker.Sizes = priority.SizesOf(parts, root.Node, root.Cluster().Licenses)
		r.ranker.DefMemory = root.Cluster().Policy.DefMemory
	}
	jobs := p.machine.ChangedJobs()
	if p.now >= r.due {
		jobs = root.Waiting()
		r.due = p.now + job.Time(max(1, weights.CalcPeriod))*1000
		r.drifts = weights.Age > 0 || weights.FairShare > 0
		if weights.FairShare > 0 {
			p.machine.Do(p.now, []state.Command{&state.Decay{}})
		}
		r.ranker.Fair = root.FairShares()
	}
	if root.WaitingCount() > 0 {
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
