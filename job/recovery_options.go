package job

import (
	"errors"
	"fmt"
)

const (
	// MaxSpareNodes is the largest --spare-nodes.
	MaxSpareNodes = 1 << 20
	// MaxSpareWait is the largest --spare-wait, in seconds.
	MaxSpareWait = 365 * 24 * 3600
	// maxSignal is the highest signal number on Linux.
	maxSignal = 64
	// Signals that a process cannot handle.
	signalKill = 9
	signalStop = 19
)

// SetImpliedAction selects the action of a job that has spare nodes, --elastic or
// --restart-on-failure, but no --on-node-fail.
func (q *Request) SetImpliedAction() {
	o := &q.Recovery
	staysInPlace := o.SpareNodes > 0 || o.RestartOnFailure || o.Elastic
	if o.OnNodeFail != NodeFailDefault || !staysInPlace {
		return
	}
	o.IsActionImplied = true
	o.OnNodeFail = NodeFailRestartJob
	if q.Interactive {
		o.OnNodeFail = NodeFailRestartStep
	}
}

// ClearImplied removes the values that follow from other options, so that they can be derived again.
func (o *RecoveryOptions) ClearImplied() {
	if o.IsActionImplied {
		o.OnNodeFail = NodeFailDefault
	}
	if o.IsSignalImplied {
		o.CheckpointSignal = Signal{}
	}
	o.IsActionImplied, o.IsSignalImplied = false, false
}

// ImpliesRequeue reports whether the options make a job requeueable whatever the cluster's default.
func (q *Request) ImpliesRequeue() bool {
	action := q.Recovery.OnNodeFail
	return action == NodeFailRequeue || action.IsInPlace() || q.WantsCheckpointWarnings()
}

// ValidateRecovery returns an error if --on-node-fail, --spare-nodes, --spare-wait, --max-restarts,
// --restart-on-failure, --node-change-signal, --elastic or --on-straggler is out of range or contradicts another option.
// Requeue and the implied action must already be set.
func (q *Request) ValidateRecovery() error {
	if err := q.validateElastic(); err != nil {
		return err
	}
	o := &q.Recovery
	action := o.OnNodeFail
	needsScript := action == NodeFailRequeue || action == NodeFailRestartJob
	mayRestart := action.IsInPlace() || q.WantsCheckpointWarnings() || action != NodeFailFail && q.Requeue && !q.Interactive
	const inPlace = "--on-node-fail=restart-job, restart-step or continue"
	switch {
	case action > NodeFailFail:
		return errors.New("invalid --on-node-fail: use requeue, restart-job, restart-step, continue or fail")
	case o.SpareNodes > MaxSpareNodes:
		return fmt.Errorf("--spare-nodes must be at most %d", MaxSpareNodes)
	case o.SpareWait != nil && *o.SpareWait > MaxSpareWait:
		return fmt.Errorf("--spare-wait must be at most %d days", MaxSpareWait/(24*3600))
	case needsScript && q.Interactive:
		return fmt.Errorf("--on-node-fail=%s requires a batch script: submit the job with sbatch, or use restart-step", action)
	case action == NodeFailRequeue && !q.Requeue:
		return errors.New("--on-node-fail=requeue and --no-requeue are mutually exclusive")
	case action == NodeFailFail && q.Expedite:
		return errors.New("--on-node-fail=fail and --requeue=expedite are mutually exclusive")
	case o.SpareNodes > 0 && !action.IsInPlace():
		return fmt.Errorf("--on-node-fail=%s replaces no node, so --spare-nodes would stay unused: use %s", action, inPlace)
	case o.RestartOnFailure && q.Interactive:
		return errors.New("--restart-on-failure requires a batch script: submit the job with sbatch")
	case o.RestartOnFailure && !action.IsInPlace():
		return fmt.Errorf("--restart-on-failure restarts the job in place, which contradicts --on-node-fail=%s: use %s", action, inPlace)
	case o.SpareWait != nil && !action.IsInPlace():
		return fmt.Errorf("--spare-wait requires %s", inPlace)
	case o.MaxRestarts != nil && !mayRestart:
		return fmt.Errorf("--max-restarts has no effect on a job that never restarts: use --requeue or %s", inPlace)
	case o.NodeChangeSignal != Signal{} && action != NodeFailContinue:
		return errors.New("--node-change-signal requires --on-node-fail=continue")
	case o.NodeChangeSignal.Number > maxSignal:
		return fmt.Errorf("--node-change-signal must be a signal between 1 and %d", maxSignal)
	case o.NodeChangeSignal.Number == signalKill || o.NodeChangeSignal.Number == signalStop:
		return errors.New("--node-change-signal must be a signal that the job can handle, not KILL or STOP")
	case o.NodeChangeSignal.Shell && q.Interactive:
		return errors.New("--node-change-signal=B: requires a batch script: remove B: to signal the tasks")
	case q.NoKill && action != NodeFailDefault && action != NodeFailContinue:
		return fmt.Errorf("--no-kill keeps the job running after a node failure, which contradicts --on-node-fail=%s: use --on-node-fail=continue", action)
	}
	if err := q.validateStragglerAction(); err != nil {
		return err
	}
	return q.validateSpareShape()
}
