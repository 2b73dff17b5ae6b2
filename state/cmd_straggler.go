package state

import (
	"slices"

	"muster/health"
	"muster/job"
)

// ReportStragglers records which nodes of a run have become persistently slower than its other nodes,
// and which have caught up. A job can influence the evidence, so the command never gives a node a
// condition or raises its fault score.
type ReportStragglers struct {
	Run      Run          `wire:"1"`
	Slow     []Straggler  `wire:"2"`
	CaughtUp []job.NodeID `wire:"3"`
}

// Straggler is a slow node of a job.
type Straggler struct {
	Node     job.NodeID `wire:"1"`
	Evidence string     `wire:"2"`
}

// Kind implements Command.
func (*ReportStragglers) Kind() Kind { return KindReportStragglers }

func (c *ReportStragglers) apply(m *Machine) Result {
	j := m.work.Job(c.Run.Job)
	if j == nil || !j.IsWatchedForStragglers() || RunOf(j) != c.Run {
		return staleRun(c.Run)
	}
	r := m.edit(j.ID)
	alloc := r.editAlloc()
	alloc.Stragglers = slices.DeleteFunc(slices.Clone(alloc.Stragglers), func(id job.NodeID) bool { return slices.Contains(c.CaughtUp, id) })
	for _, slow := range c.Slow {
		at := alloc.ShareIndex(slow.Node)
		if at < 0 || !alloc.Nodes[at].IsWorking() || alloc.IsStraggler(slow.Node) {
			continue
		}
		name := alloc.Nodes[at].Name
		alloc.Stragglers = append(alloc.Stragglers, slow.Node)
		m.recordTransition(health.Transition{Kind: health.Straggler, Node: name, Detail: slow.Evidence, Jobs: []job.ID{r.ID}})
		if faults := r.WithFault(m.work.now, uint8(health.SeverityInfo), "node "+name+": straggler: "+slow.Evidence); faults != nil {
			r.Faults = faults
		}
	}
	m.put(r)
	return Result{Jobs: []job.ID{j.ID}}
}
