package partition

import "muster/job"

// ReasonCause says why a node has its reason, for the reasons that the controller later withdraws or
// extends. Code decides by the cause, never by the text, which an administrator may have typed.
type ReasonCause uint8

// Causes of a node's reason. The values are persisted; never reorder them.
const (
	CauseOther   ReasonCause = iota
	CauseProblem             // the node reports a problem, which only the node can clear
	CauseNotResponding
	CauseStaleConfig
	CausePowerDownASAP
	CauseRebootIssued
	CauseRebootTimedOut
	CauseRebootComplete
	CauseUpgrade
	CauseRollout // since version 2
)

// ControllerUser is shown as the author of the reasons that the controller sets, as in Slurm.
const ControllerUser = "slurm"

// SetReason sets the node's reason with its author and time. An empty text clears the reason.
func (n *Node) SetReason(text, by string, now job.Time) { n.setReason(CauseOther, text, by, now) }

// ClearReason removes the node's reason.
func (n *Node) ClearReason() {
	n.Reason = ""
	n.ReasonCause = CauseOther
	n.ReasonBy = ""
	n.ReasonAt = 0
}

func (n *Node) setReason(cause ReasonCause, text, by string, now job.Time) {
	if text == "" {
		n.ClearReason()
		return
	}
	n.Reason = text
	n.ReasonCause = cause
	n.ReasonBy = by
	n.ReasonAt = now
}

// setDefaultReason sets a reason unless the node has one.
func (n *Node) setDefaultReason(cause ReasonCause, text, by string, now job.Time) {
	if n.Reason == "" {
		n.setReason(cause, text, by, now)
	}
}

// withdrawReason clears the reason if it has the given cause.
func (n *Node) withdrawReason(cause ReasonCause) {
	if n.ReasonCause == cause {
		n.ClearReason()
	}
}

// appendReason appends text to the reason, as Slurm does for the stages of a reboot.
func (n *Node) appendReason(cause ReasonCause, text string, now job.Time) {
	if n.ReasonCause == cause {
		return
	}
	if n.Reason != "" {
		text = n.Reason + " : " + text
	}
	n.setReason(cause, text, ControllerUser, now)
}
