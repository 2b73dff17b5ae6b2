package partition

import "muster/job"

// reasonRollout is the reason of a node that a rolling update has drained.
const reasonRollout = "Rolling update"

// rolloutFlags are the flags that a rolling update sets besides NodeDrain.
const rolloutFlags = NodeRolloutDrain | NodeRolloutTests

// IsDrainedForRollout reports whether only a rolling update keeps the node drained. That ends when anything else drains
// the node, sets it down or resumes it.
func (n *Node) IsDrainedForRollout() bool { return n.Flags&NodeRolloutDrain != 0 }

// DrainForRollout drains a node that has no other drain, until EndRolloutDrain or FailRollout. Calling it again
// restores the reason, which a reboot extends.
func (n *Node) DrainForRollout(now job.Time) {
	n.Flags |= NodeDrain | NodeRolloutDrain
	if n.ReasonCause != CauseProblem {
		n.setReason(CauseRollout, reasonRollout, ControllerUser, now)
	}
}

// AdmitRolloutTests lets the tests that follow a repair start on a node that IsDrainedForRollout.
func (n *Node) AdmitRolloutTests() { n.Flags |= NodeRolloutTests }

// EndRolloutDrain undoes DrainForRollout, and no other drain.
func (n *Node) EndRolloutDrain(now job.Time) {
	if !n.IsDrainedForRollout() {
		return
	}
	n.Flags &^= NodeDrain | rolloutFlags
	if n.ReasonCause != CauseProblem {
		n.ClearReason()
	}
	if n.Flags&NodeLost != 0 {
		n.setDefaultReason(CauseNotResponding, "Not responding", ControllerUser, now)
	}
}

// FailRollout turns the drain of a rolling update into one that only an administrator ends. It leaves any other drain
// and its reason alone.
func (n *Node) FailRollout(why string, now job.Time) {
	if n.IsDrainedForRollout() {
		n.Drain()
		n.SetReason(reasonRollout+" failed: "+why, ControllerUser, now)
	}
}
