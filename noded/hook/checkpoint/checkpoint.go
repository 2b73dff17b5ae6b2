// Package checkpoint is the hook for --checkpoint-signal. Before a time limit, a preemption, a resize or the drain of
// one of its nodes, it writes the attempt's $MUSTER_CHECKPOINT_FILE and sends the signal to the processes that handle it.
package checkpoint

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"time"

	"muster/api/pb"
	"muster/job"
	"muster/noded/attempt/spool"
	"muster/noded/hook"
)

const (
	// frozenRetryInterval is how often a warning is retried while its attempt is frozen.
	frozenRetryInterval = time.Second
	// limitSlack is how far a time limit may move, as it does on a resume, without a second warning.
	limitSlack = time.Second
)

// Provider provides checkpoint warnings.
type Provider struct {
	Node  string // this node's name
	Spool *spool.Dir
	Log   *slog.Logger

	warners hook.Table[*warner]
}

// Bind implements hook.Provider.
func (p *Provider) Bind(a *hook.Attempt) hook.Hook {
	a.Unset = append(a.Unset, job.CheckpointFileVariable, job.CheckpointJobVariable)
	if a.Launch.CheckpointSignal == nil {
		return nil
	}
	w := &warner{provider: p, attempt: a, file: "checkpoint-" + a.Key().String() + ".json"}
	a.ProcessEnv = append(a.ProcessEnv, job.CheckpointFileVariable+"="+filepath.Join(p.Spool.Path, w.file))
	if a.Launch.Submission != nil {
		a.ProcessEnv = append(a.ProcessEnv, fmt.Sprint(job.CheckpointJobVariable, "=", a.Launch.Attempt.Job))
	}
	return w
}

// Reconcile implements hook.Reconciler.
func (p *Provider) Reconcile(d *pb.DesiredState) {
	for _, want := range d.Attempts {
		w := p.warners[hook.KeyOf(want.Attempt)]
		if w == nil {
			continue
		}
		w.isWithdrawn = want.Resize == nil
		if want.Drain != nil || want.Resize != nil {
			w.desired = want
			w.schedule(0)
		}
	}
}

// warner is the hook for one attempt.
type warner struct {
	provider *Provider
	attempt  *hook.Attempt
	runner   hook.Runner
	file     string // name of $MUSTER_CHECKPOINT_FILE in the spool directory
	given    warnings
	desired  *pb.DesiredAttempt // the latest with a warning; nil if there is none
	timer    *time.Timer        // fires when a warning or its signal may be due; nil before the first

	// endsScript passes warnings.EndsScript from EditScript to the event loop.
	endsScript atomic.Bool
	// isWithdrawn is set if the leader does not or no longer ask for a resize, the only warning that it takes back.
	isWithdrawn bool
	stopChecks  int // searches for which the signal has been waiting for the script to stop

	isSearching bool  // the attempt's processes are being examined
	searchedMS  int64 // when that was last done, on the attempt clock
}

var _ interface {
	hook.Observer
	hook.PreemptionWarner
	hook.Reporter
	hook.ScriptEditor
} = (*warner)(nil)

// stateName is the name under which warnings is saved.
const stateName = "checkpoint"

// warnings records the warnings that an attempt has received.
type warnings struct {
	DeadlineMS    int64        `wire:"1"` // of the latest warning, on the attempt clock; 0 if it has none
	Drains        uint32       `wire:"2"` // pb.Warning.Count of the latest drain warning
	Resizes       uint32       `wire:"6"` // pb.Warning.Count of the latest resize warning
	NearLimit     bool         `wire:"3"` // the warning for the current time limit was given
	WarnedOfLimit bool         `wire:"4"` // a warning for this or an earlier time limit was given
	Heard         job.TriState `wire:"7"` // whether any signal has reached a process; job.Default before the first warning
	Signal        signaling    `wire:"5"`

	EndsScript     bool       `wire:"8,since=2"` // the script must not go on after a warned program has succeeded
	WillResume     bool       `wire:"9,since=2"` // a warning was given that cannot be taken back
	Script         scriptHold `wire:"10,since=2"`
	HasEndedScript bool       `wire:"11,since=2"`

	Wrappers        []wrapperHold `wire:"12,since=2"`
	HasEndedWrapper bool          `wire:"13,since=2"`
}

// notice is the content of $MUSTER_CHECKPOINT_FILE, as docs/reference/interruptions.md defines it.
type notice struct {
	Reason   string `json:"reason"`
	Deadline int64  `json:"deadline,omitempty"` // Unix seconds on this node's clock
	Node     string `json:"node,omitempty"`
	Limit    string `json:"limit,omitempty"` // describes a usage limit
}

// mayEndScript reports whether the job's options ask for the rule of script.go.
func (w *warner) mayEndScript() bool {
	l := w.attempt.Launch
	return l.Submission != nil && l.CheckpointSignal.Number != 0 && !l.CheckpointSignal.Shell
}

// EditScript implements hook.ScriptEditor. A script that names the checkpoint file decides by itself what follows a warning.
func (w *warner) EditScript(text []byte) []byte {
	if !w.mayEndScript() || bytes.Contains(text, []byte(job.CheckpointFileVariable)) {
		return text
	}
	w.endsScript.Store(true)
	return job.AddExitTraps(text, uint8(w.signalNumber()))
}

// keepScratch keeps the attempt's scratch directory if the commands that would have saved it may be skipped. Only the
// node of the script knows that for sure.
func (w *warner) keepScratch() {
	if w.given.HasEndedScript || w.given.HasEndedWrapper || w.mayEndScript() && !w.attempt.Launch.Batch && w.given.Heard == job.Yes {
		w.attempt.KeepsScratch.Store(true)
	}
}

// Setup implements hook.Hook.
func (w *warner) Setup(context.Context) error { return nil }

// Teardown implements hook.Hook.
func (w *warner) Teardown(context.Context) error {
	if err := w.provider.Spool.RemoveFile(w.file); err != nil {
		return fmt.Errorf("remove checkpoint file: %w", err)
	}
	return nil
}

// Attach implements hook.Observer.
func (w *warner) Attach(r hook.Runner) error {
	w.runner = r
	w.provider.warners.Add(w.attempt, w)
	err := r.LoadState(stateName, &w.given)
	if w.given.Heard == job.No { // the previous process may have died between a signal and its record
		w.given.Heard = job.Yes
	}
	w.keepScratch()
	return err
}

// Observe implements hook.Observer.
func (w *warner) Observe(e hook.Event) {
	switch e {
	case hook.Launched:
		if w.endsScript.Load() {
			w.given.EndsScript = true
			w.save()
		}
	case hook.LimitSet:
		w.schedule(0)
	case hook.Removed:
		w.stopTimer()
		delete(w.provider.warners, w.attempt.Key())
	}
}

// WarnOfPreemption implements hook.PreemptionWarner. The LimitSet event that follows sends the signal.
func (w *warner) WarnOfPreemption(request *pb.Termination) {
	n := notice{Reason: job.CausePreemption.String()}
	switch {
	case request.Reclaim:
		n.Reason = "quota_reclaim"
	case request.UsageLimit != "":
		n = notice{Reason: job.CauseUsageLimit.String(), Limit: request.UsageLimit}
	}
	s := w.runner.Status()
	w.warn(s, n, s.Deadlines.GraceEndMS)
}

func (w *warner) save() { w.runner.SaveState(stateName, &w.given, nil) }

// DescribeEnd implements hook.Reporter.
func (w *warner) DescribeEnd(r *pb.Report) {
	r.WarnedOfTimeLimit = w.given.WarnedOfLimit
	r.SignalUnheard = w.given.Heard == job.No
	r.StoppedWithResults = w.given.HasEndedScript // the attempt checks the results
}

// schedule runs deliver after d, in place of any earlier schedule. The call is asynchronous even if d is 0,
// so that a restarted noded first adopts the attempt's tasks.
func (w *warner) schedule(d time.Duration) {
	w.stopTimer()
	w.timer = w.runner.After(d, w.deliver)
}

func (w *warner) stopTimer() {
	if w.timer != nil {
		w.timer.Stop()
	}
}

func isRunning(s hook.Status) bool { return s.Phase.IsActive() && s.Deadlines.Ending == nil }

// isFrozen reports whether the SIGCONT that comes with a signal could thaw the attempt.
func isFrozen(s hook.Status) bool { return s.Deadlines.Suspended || s.Fenced }

// deliver sends the warnings that are due, and schedules its next run.
func (w *warner) deliver() {
	s := w.runner.Status()
	if !isRunning(s) || w.isSearching { // the end of a search schedules another run
		return
	}
	if isFrozen(s) {
		w.schedule(frozenRetryInterval)
		return
	}
	var wait time.Duration
	if s.Deadlines.GraceEndMS == 0 { // a preemption supersedes all other warnings
		wait = w.warnOfTimeLimit(s)
		w.passOn(s, job.CauseDrain, w.desired.GetDrain(), &w.given.Drains)
		w.passOn(s, job.CauseResize, w.desired.GetResize(), &w.given.Resizes)
	}
	switch delay, isNeeded := w.untilSearch(s); {
	case isNeeded && delay <= 0:
		w.search()
	case isNeeded && (wait == 0 || delay < wait):
		w.schedule(delay)
	case wait > 0:
		w.schedule(wait)
	}
}

// warnOfTimeLimit warns once for each time limit. It returns the time until the warning is due, or 0 if no
// warning is outstanding.
func (w *warner) warnOfTimeLimit(s hook.Status) time.Duration {
	endMS := s.Deadlines.EndMS
	var wait time.Duration
	if endMS != 0 {
		wait = s.Until(endMS) - time.Duration(w.attempt.Launch.CheckpointSignal.BeforeS)*time.Second
	}
	switch isFar := endMS == 0 || wait > limitSlack; {
	case isFar && w.given.NearLimit: // the limit has been raised
		w.given.NearLimit = false
		w.save()
	case !isFar && wait <= 0 && !w.given.NearLimit:
		if s.NowMS < s.EarliestWarningMS {
			return s.Until(s.EarliestWarningMS)
		}
		w.given.NearLimit = true
		// The limit can pass while the attempt is frozen or noded is stalled. A save that began then would be cut short.
		if deadlineMS := max(endMS, s.EarliestLimitMS); s.NowMS < deadlineMS {
			w.given.WarnedOfLimit = true
			w.warn(s, notice{Reason: job.CauseTimeLimit.String()}, deadlineMS)
		}
	}
	return max(wait, 0)
}

// passOn gives a warning from the leader, which may be nil, if its count exceeds the given one, unless the attempt is
// already saving for its time limit.
func (w *warner) passOn(s hook.Status, cause job.Cause, warning *pb.Warning, given *uint32) {
	if warning.GetCount() > *given && !w.given.NearLimit {
		*given = warning.Count
		w.warn(s, notice{Reason: cause.String(), Node: warning.Node}, warning.DeadlineMs)
	}
}

// warn writes the checkpoint file and marks the signal as pending. deadlineMS is on the attempt clock, or 0
// if there is none.
func (w *warner) warn(s hook.Status, n notice, deadlineMS int64) {
	l := w.attempt.Launch
	detail := n.Reason
	if n.Node != "" {
		detail += " of node " + n.Node
	}
	if deadlineMS != 0 {
		left := s.Until(deadlineMS)
		n.Deadline = time.Now().Add(left).Unix()
		detail += fmt.Sprintf(" in %s", left.Round(time.Second))
	}
	if n.Limit != "" {
		detail += " (" + n.Limit + ")"
	}
	text, err := json.Marshal(n)
	if err == nil {
		// Even a file that is empty because the disk is full will do: its existence is the warning.
		err = w.provider.Spool.ReplaceFile(w.file, append(text, '\n'), l.Uid, l.Gid, true)
	}
	if err != nil {
		w.provider.Log.Error("failed to write checkpoint file", "job", l.Attempt.Job, "err", err)
	}
	w.runner.WriteOutput(fmt.Sprintf("slurmstepd: job %d should save a checkpoint: %s\n", l.Attempt.Job, detail))
	w.given.Signal = signaling{IsPending: l.CheckpointSignal.Number != 0, Held: w.given.Signal.Held}
	w.given.DeadlineMS = deadlineMS
	w.given.WillResume = w.given.WillResume || n.Reason != job.CauseResize.String()
	w.given.Heard = cmp.Or(w.given.Heard, job.No)
	w.save()
}
