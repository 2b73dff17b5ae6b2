package state

import (
	"muster/health"
	"muster/job"
	"muster/partition"
)

// openIncident records that a job has been interrupted.
func (m *Machine) openIncident(r *jobRow, why job.Interruption) {}

// markIncidentsFenced records that the interrupted attempt has stopped wherever it had to.
func (m *Machine) markIncidentsFenced(r *jobRow) {}

// markIncidentsRecovered records that a job continues in the repaired allocation next. A failed share
// of r.Alloc has its replacement at the same index of next, or is still marked Failed there.
func (m *Machine) markIncidentsRecovered(r *jobRow, next *job.Allocation) {}

// interruptionBy describes the interruption that condition c of node n causes.
func interruptionBy(n *partition.Node, c *health.Condition) job.Interruption {
	return job.Interruption{Cause: job.CauseHealthCheck, Node: n.Name, Evidence: c.Finding.String(), FaultAt: c.First}
}

// removalOf describes the interruption that the removal of node n from the cluster causes.
func removalOf(n *partition.Node) job.Interruption {
	return job.Interruption{Cause: job.CauseNodeDown, Node: n.Name, Evidence: "the node was removed from the cluster"}
}

// silenceOf describes the interruption that the silence of node n causes.
func (s *Snapshot) silenceOf(n *partition.Node) job.Interruption {
	why := job.Interruption{Cause: job.CauseNotResponding, Node: n.Name, Evidence: "no heartbeat"}
	if n.UnresponsiveSince != 0 {
		why.FaultAt = n.UnresponsiveSince - job.Time(s.cluster.Timers.NotRespondingTimeout)*1000
	}
	return why
}
