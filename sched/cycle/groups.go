package cycle

import (
	"muster/sched/fit"
	"muster/sched/view"
)

// maxGroups is the number of contention groups that a cycle tells apart in one partition.
const maxGroups = 64

// ContentionGroups prevents starvation when not every job gets a backfill reservation.
//
// A job without a reservation does not starve as long as a job ahead of it has one and competes for
// the same resources: that part of the queue moves, and the job's turn comes. That does not hold
// behind a job that waits for a license, for GRES or for a few of the nodes. Jobs are therefore
// grouped by what they compete for, and the first job of each group always gets a reservation.
type ContentionGroups struct {
	cycle      uint32
	partitions []partitionGroups
}

type partitionGroups struct {
	leaders  []*fit.Query
	complete bool // every further job counts as covered
}

func newContentionGroups(v *view.View, cycle uint32) ContentionGroups {
	return ContentionGroups{cycle: cycle, partitions: make([]partitionGroups, len(v.Partitions))}
}

// Covers reports whether the jobs of a class belong to a group that already has a leader.
func (g *ContentionGroups) Covers(cp *ClassPartition, q *fit.Query) bool {
	p := &g.partitions[cp.Index]
	if p.complete || cp.coveredIn == g.cycle {
		return true
	}
	for _, leader := range p.leaders {
		if CompetesWith(leader, q) {
			cp.coveredIn = g.cycle
			return true
		}
	}
	return false
}

// HasLeader reports whether any job of a partition has a reservation.
func (g *ContentionGroups) HasLeader(partition int) bool {
	p := &g.partitions[partition]
	return p.complete || len(p.leaders) > 0
}

// Add records that a job has a reservation, which makes it a leader unless it is covered.
func (g *ContentionGroups) Add(cp *ClassPartition, q *fit.Query) {
	if g.Covers(cp, q) {
		return
	}
	p := &g.partitions[cp.Index]
	r := q.Target.Class.Request
	competesWithAll := r.Reservation == "" && r.Licenses == "" && !q.WantsGRES() && q.UsesWholePartition()
	if competesWithAll || len(p.leaders) == maxGroups {
		p.complete = true
	} else {
		p.leaders = append(p.leaders, q)
	}
}

// CompetesWith reports whether other's jobs also want everything that leader's may be waiting for.
// All jobs that name nodes form one group, since there could be a group for every node.
func CompetesWith(leader, other *fit.Query) bool {
	a := leader.Target.Class.Request
	b := other.Target.Class.Request
	otherLicenses := a.Licenses != "" && a.Licenses != b.Licenses
	if a.Reservation != b.Reservation || otherLicenses || leader.WantsGRES() && !other.WantsGRES() {
		return false
	}
	if len(a.Placement.Nodes) > 0 {
		return len(b.Placement.Nodes) > 0
	}
	return leader.Nodes.Contains(other.Nodes)
}
