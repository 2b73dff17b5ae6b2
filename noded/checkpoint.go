package noded

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/job"
	"muster/noded/journal"
	"muster/noded/shepherd"
)

const (
	// frozenRetryInterval is how often a warning is retried while its attempt is frozen.
	frozenRetryInterval = time.Second
	// limitSlack is how far a time limit may move, as it does on a resume, without a second warning.
	limitSlack = time.Second
)

// checkpointWarnings tracks the warnings of an attempt with --checkpoint-signal.
type checkpointWarnings struct {
	saved journal.CheckpointState
	drain *pb.DrainWarning // the latest from the leader; nil if there is none
	timer *time.Timer      // fires when a warning or its signal may be due
}

// checkpointNotice is the content of $MUSTER_CHECKPOINT_FILE, as docs/user/checkpoints.md defines it.
type checkpointNotice struct {
	Reason   string `json:"reason"`
	Deadline int64  `json:"deadline,omitempty"` // Unix seconds on this node's clock
	Node     string `json:"node,omitempty"`
}

// checkpointName returns the name of an attempt's $MUSTER_CHECKPOINT_FILE in the spool directory.
func checkpointName(k shepherd.Key) string { return "checkpoint-" + k.String() + ".json" }

// nodeEnv returns the variables that name an attempt's files on this node.
func (p *preparer) nodeEnv(a *attempt) []string {
	vars := slices.Clip(a.hooks.Env)
	if a.launch.CheckpointSignal != nil {
		vars = append(vars, job.CheckpointFileVariable+"="+filepath.Join(p.spoolDir(), checkpointName(a.key)))
	}
	return vars
}

// writeCheckpointFile atomically replaces an attempt's $MUSTER_CHECKPOINT_FILE.
func (p *preparer) writeCheckpointFile(l *pb.Launch, notice checkpointNotice) error {
	text, err := json.Marshal(notice)
	if err != nil {
		return err
	}
	// Even a file that is empty because the disk is full will do: its existence is the warning.
	return p.replaceSpoolFile(l, checkpointName(toKey(l.Attempt)), append(text, '\n'), true)
}

// removeCheckpointFile removes an attempt's $MUSTER_CHECKPOINT_FILE, if there is one.
func (p *preparer) removeCheckpointFile(l *pb.Launch) {
	if l.CheckpointSignal == nil {
		return
	}
	if err := p.removeSpoolFile(checkpointName(toKey(l.Attempt))); err != nil {
		p.log.Error("failed to remove checkpoint file", "job", l.Attempt.Job, "err", err)
	}
}

// warnToCheckpoint writes an attempt's checkpoint file and marks its signal as pending. deadlineMS is on
// the attempt clock, or 0 if there is none. The caller must save the signal state and schedule a check.
func (n *Node) warnToCheckpoint(a *attempt, reason job.CheckpointReason, deadlineMS int64) {
	notice := checkpointNotice{Reason: reason.String()}
	detail := notice.Reason
	if reason == job.CheckpointDrain {
		notice.Node = a.checkpoint.drain.Node
		detail += " of node " + notice.Node
	}
	if deadlineMS != 0 {
		left := a.clock.until(deadlineMS)
		notice.Deadline = time.Now().Add(left).Unix()
		detail += fmt.Sprintf(" in %s", left.Round(time.Second))
	}
	if err := n.writeCheckpointFile(a.launch, notice); err != nil {
		n.log.Error("failed to write checkpoint file", "job", a.key.Job, "err", err)
	}
	if a.state == running {
		text := fmt.Sprintf("slurmstepd: job %d should save a checkpoint: %s\n", a.key.Job, detail)
		n.shepherd.WriteMessage(&shepherd.Message{Key: a.key, Text: text})
	}
	a.checkpoint.saved.SignalPending = a.launch.CheckpointSignal.Number != 0
	a.checkpoint.saved.DeadlineMS = deadlineMS
}

// scheduleCheckpointWarnings runs deliverCheckpointWarnings after d, in place of any earlier schedule.
// The call is asynchronous even if d is 0, so that a restarted noded first adopts the attempt's tasks.
func (n *Node) scheduleCheckpointWarnings(ctx context.Context, a *attempt, d time.Duration) {
	if a.launch.CheckpointSignal == nil {
		return
	}
	stopTimers(a.checkpoint.timer)
	a.checkpoint.timer = n.afterFunc(ctx, a, d, func() { n.deliverCheckpointWarnings(ctx, a) })
}

// deliverCheckpointWarnings sends the warnings that are due, and schedules its next run.
func (n *Node) deliverCheckpointWarnings(ctx context.Context, a *attempt) {
	if !a.isActive() || a.ending != nil {
		return
	}
	if a.suspended || n.isLeaseExpired(a) { // the SIGCONT before the signal could thaw it
		n.scheduleCheckpointWarnings(ctx, a, frozenRetryInterval)
		return
	}
	before := a.checkpoint.saved
	var wait time.Duration
	if a.graceEndMS == 0 { // a preemption supersedes all other warnings
		wait = n.warnOfTimeLimit(a)
		n.warnOfDrain(a)
	}
	if delay := n.sendCheckpointSignal(a); delay > 0 && (wait == 0 || delay < wait) {
		wait = delay
	}
	if a.checkpoint.saved != before {
		n.saveSignalState(ctx, a)
	}
	if wait > 0 {
		n.scheduleCheckpointWarnings(ctx, a, wait)
	}
}

// warnOfTimeLimit warns an attempt once for each time limit. It returns the time until the warning is
// due, or 0 if no warning is outstanding.
func (n *Node) warnOfTimeLimit(a *attempt) time.Duration {
	saved := &a.checkpoint.saved
	if a.launch.EndMs == 0 {
		saved.NearLimit = false
		return 0
	}
	wait := a.clock.until(a.launch.EndMs) - time.Duration(a.launch.CheckpointSignal.BeforeS)*time.Second
	switch {
	case wait > limitSlack:
		saved.NearLimit = false // the limit may have been raised
	case wait <= 0 && !saved.NearLimit:
		saved.NearLimit = true
		saved.WarnedOfLimit = true
		n.warnToCheckpoint(a, job.CheckpointTimeLimit, a.launch.EndMs)
	}
	return max(wait, 0)
}

// warnOfDrain warns an attempt if the leader has listed more draining nodes, unless the attempt is
// already saving for its time limit.
func (n *Node) warnOfDrain(a *attempt) {
	saved := &a.checkpoint.saved
	if count := a.checkpoint.drain.GetCount(); count > saved.Drains && !saved.NearLimit {
		saved.Drains = count
		n.warnToCheckpoint(a, job.CheckpointDrain, 0)
	}
}

// sendCheckpointSignal sends the pending checkpoint signal, if any. If the attempt has only just
// started and may not have installed its handler, it returns the time to wait instead.
func (n *Node) sendCheckpointSignal(a *attempt) time.Duration {
	saved := &a.checkpoint.saved
	if !saved.SignalPending {
		return 0
	}
	age := time.Since(a.activeSince)
	delay := handlerSetupTime - age
	if saved.DeadlineMS != 0 { // leave at least half of the attempt's life for saving
		delay = min(delay, (a.clock.until(saved.DeadlineMS)-age)/2)
	}
	if delay > 0 {
		return delay
	}
	saved.SignalPending = false
	s := a.launch.CheckpointSignal
	n.signal(a, warningRoute(s), unix.Signal(s.Number), nil)
	return 0
}
