package partition

import "muster/job"

// Stop records that a node is shutting down together with its jobs, as a container does. It lasts until another daemon
// registers, and is independent of an administrator's drain.
type Stop struct {
	Since    job.Time `wire:"1"`
	Deadline job.Time `wire:"2"` // when the node ends the jobs that have not left
	IsOver   bool     `wire:"3"` // the node has reported that no job runs there any more
}

// Reasons of a node that has a Stop.
const (
	ReasonStopping = "Node is being stopped"
	ReasonStopped  = "Node was stopped"
)

// IsStopping reports whether the node gives its jobs time to leave before it stops.
func (n *Node) IsStopping() bool { return n.Stop != nil && !n.Stop.IsOver }

// IsStopped reports whether the node has reported its end, and that of its jobs.
func (n *Node) IsStopped() bool { return n.Stop != nil && n.Stop.IsOver }

// BeginStop keeps new jobs off the node. A repeated call changes nothing.
func (n *Node) BeginStop(deadline, now job.Time) {
	if n.Stop == nil {
		n.Stop = &Stop{Since: now, Deadline: max(deadline, now)}
	}
}

// CompleteStop sets the node down until it responds again.
func (n *Node) CompleteStop(now job.Time) {
	n.BeginStop(now, now)
	n.Stop = &Stop{Since: n.Stop.Since, Deadline: now, IsOver: true}
	n.Absence = nil
	n.SetProblem("", now)
	n.MarkNotResponding()
	n.MarkLost(now)
}
