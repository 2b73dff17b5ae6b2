package hook

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/conf/settings"
	"muster/internal/provenance"
	"muster/internal/wire"
	"muster/noded/shepherd"
)

// Provider makes a feature available on a node.
type Provider interface {
	// Bind returns the feature's hook for an attempt, or nil if the attempt does not use the feature. It
	// adds the hook's contributions to a and can read those of earlier providers. Bind runs on the event
	// loop, so it must not do I/O, and it must give the same result for the attempt's launch record.
	Bind(a *Attempt) Hook
}

// Transferer is implemented by an attempt's Hook that moves data, which may take hours.
type Transferer interface {
	// InputPending reports whether the attempt needs TransferIn and has not started. If that is the case
	// after a restart of noded, the attempt is torn down and launched again.
	InputPending() bool
	// TransferIn fetches the attempt's input. An error fails the job. It returns the last lines that it has
	// written to the output of the batch script.
	TransferIn(ctx context.Context) (logged string, err error)
	// MarkStarted records that the attempt starts. It runs on the event loop.
	MarkStarted()
	// MarkUsed records that a step or a login runs on this node, so that it may have results. It
	// must be quick, and safe for concurrent use.
	MarkUsed()
	// OutputPending reports whether an attempt that has ended needs TransferOut.
	OutputPending() bool
	// MissingOutput returns the indexes of the results that do not exist.
	MissingOutput() []uint32
	// TransferOut saves the attempt's results, until ctx is done. It returns nil if it has succeeded. With
	// needsAll, a result that does not exist is a failure.
	TransferOut(ctx context.Context, needsAll bool) *pb.UnsavedResults
	// Progress returns the state of the running transfer, or nil. It is safe for concurrent use.
	Progress() *api.Transfer
}

// SnapshotChecker is implemented by the Hook of an attempt that has a snapshot.
type SnapshotChecker interface {
	// CheckSnapshot returns why the job's user cannot read the snapshot on this node, or nil. It may be repeated after a restart
	// of noded, and may block until ctx is done.
	CheckSnapshot(ctx context.Context) error
}

// DataOwner is implemented by an attempt's Hook whose resources outlast a restart in place.
type DataOwner interface {
	// OwnsData only marks the hook.
	OwnsData()
}

// ScriptEditor is implemented by an attempt's Hook that depends on the text of the batch script.
type ScriptEditor interface {
	// EditScript returns the text to run, and leaves its argument unchanged. It precedes Setup.
	EditScript(text []byte) []byte
}

// ReleaseReporter is implemented by an attempt's Hook that adds to the final report, after Teardown.
type ReleaseReporter interface {
	DescribeRelease(r *pb.Report)
}

// Attempt is one run of a job on this node, with its hooks. Its fields do not change after Bind.
type Attempt struct {
	Launch   *pb.Launch
	Settings settings.Launch // decoded from Launch

	// The remaining fields are the contributions of the hooks.

	// Dir is a root-owned directory on the scratch disk for the files of hooks, and ScratchDir is the
	// user's directory in it. ScratchDir is "" unless the node has a scratch disk or the job stages data, and
	// Dir too if the job has no private directories either.
	Dir        string
	ScratchDir string
	// Env holds NAME=value entries for the job's processes and the site's epilog.
	Env []string
	// ProcessEnv holds entries for the job's processes only.
	ProcessEnv []string
	// Unset names the variables that the batch script and the tasks must not inherit from the submitted environment.
	Unset []string
	// Output, if not nil, is told about the output of the job's tasks.
	Output OutputWatcher
	// MountNamespace holds the private mounts of the job's processes.
	MountNamespace shepherd.MountNamespace
	// SharedPaths are host paths that the job's processes need even if they get a different root
	// directory.
	SharedPaths []string

	// KeepsScratch is set, at any time, if the files in ScratchDir count as unsaved results whatever is staged out.
	KeepsScratch atomic.Bool
	// TeardownNotice is a last line for the output of the batch script, which a Teardown may set.
	TeardownNotice string

	hooks    chain
	attached []Observer // after Attach
}

// OutputWatcher follows the output of tasks. It is safe for concurrent use.
type OutputWatcher interface {
	// AddOutputFile announces a file to which a task is about to write.
	AddOutputFile(path string, truncated bool)
	// RecordOutput announces that a task has written text to srun. It does not retain text.
	RecordOutput(text []byte)
}

// Bind returns the attempt that l launches, with the hooks of the providers that apply to it.
// If the launch's settings cannot be decoded, it returns an attempt without hooks and an error.
func Bind(providers []Provider, l *pb.Launch) (*Attempt, error) {
	a := &Attempt{Launch: l}
	if err := wire.DecodeStrict(l.Settings, &a.Settings); err != nil {
		return &Attempt{Launch: l}, fmt.Errorf("decode the settings of the launch: %w", err)
	}
	for _, p := range providers {
		if h := p.Bind(a); h != nil {
			a.hooks = append(a.hooks, h)
		}
	}
	return a, nil
}

// KeyOf returns the shepherd's key for an attempt.
func KeyOf(a *pb.Attempt) shepherd.Key { return shepherd.Key{Job: a.GetJob(), Attempt: a.GetAttempt()} }

// LeaseOf returns the lease of a launch, without its freezer. Its duration is 0 if the attempt is never frozen.
func LeaseOf(l *pb.Launch) shepherd.Lease {
	if l.LeaseS != 0 {
		return shepherd.Lease{Duration: time.Duration(l.LeaseS) * time.Second}
	}
	return shepherd.Lease{Duration: time.Duration(l.FreezeAfterS) * time.Second, IsWitnessed: l.FreezeAfterS != 0}
}

// Key returns the shepherd's key for the attempt.
func (a *Attempt) Key() shepherd.Key { return KeyOf(a.Launch.GetAttempt()) }

// JobEnv returns the entries that the hooks add to the environment of the job's processes.
func (a *Attempt) JobEnv() []string { return slices.Concat(a.Env, a.ProcessEnv) }

// EditScript returns the text of the batch script as the hooks want it to run.
func (a *Attempt) EditScript(text []byte) []byte {
	for _, e := range implementing[ScriptEditor](a.hooks) {
		text = e.EditScript(text)
	}
	return text
}

// DescribeRelease lets the hooks add to the attempt's final report.
func (a *Attempt) DescribeRelease(r *pb.Report) {
	for _, reporter := range implementing[ReleaseReporter](a.hooks) {
		reporter.DescribeRelease(r)
	}
}

// Setup sets up the hooks in order and stops at the first error. Teardown must follow in any case.
func (a *Attempt) Setup(ctx context.Context) error { return a.hooks.Setup(ctx) }

// Teardown tears down the hooks in reverse order. The attempt must have no processes left.
func (a *Attempt) Teardown(ctx context.Context) error { return a.hooks.Teardown(ctx) }

// Park is like Teardown, but skips the DataOwners.
func (a *Attempt) Park(ctx context.Context) error {
	return slices.DeleteFunc(slices.Clone(a.hooks), func(h Hook) bool {
		_, ownsData := h.(DataOwner)
		return ownsData
	}).Teardown(ctx)
}

// OwnsData reports whether any hook has resources that outlast a restart in place.
func (a *Attempt) OwnsData() bool { return len(implementing[DataOwner](a.hooks)) > 0 }

// InheritsData reports whether the data of the DataOwners, such as Dir, comes from the job's previous attempt.
func (a *Attempt) InheritsData() bool { return a.Launch.GetScratch().GetRestarts() > 0 }

// CheckSnapshot checks the attempt's snapshot, if its launch asks for that.
func (a *Attempt) CheckSnapshot(ctx context.Context) error {
	if checkers := implementing[SnapshotChecker](a.hooks); len(checkers) > 0 && a.Launch.GetSnapshot().GetCheck() {
		return checkers[0].CheckSnapshot(ctx)
	}
	return nil
}

// InputPending reports whether TransferIn must run before the attempt starts.
func (a *Attempt) InputPending() bool {
	return slices.ContainsFunc(implementing[Transferer](a.hooks), Transferer.InputPending)
}

// TransferIn runs the pending input transfers in order and stops at the first error.
func (a *Attempt) TransferIn(ctx context.Context) (logged string, err error) {
	for _, t := range implementing[Transferer](a.hooks) {
		if !t.InputPending() {
			continue
		}
		lines, err := t.TransferIn(ctx)
		if err != nil {
			return "", err
		}
		logged += lines
	}
	return logged, nil
}

// MarkStarted records that the attempt starts.
func (a *Attempt) MarkStarted() {
	for _, t := range implementing[Transferer](a.hooks) {
		t.MarkStarted()
	}
}

// MarkUsed records that a step or a login runs on this node.
func (a *Attempt) MarkUsed() {
	for _, t := range implementing[Transferer](a.hooks) {
		t.MarkUsed()
	}
}

// OutputPending reports whether TransferOut must run before Teardown.
func (a *Attempt) OutputPending() bool {
	return slices.ContainsFunc(implementing[Transferer](a.hooks), Transferer.OutputPending)
}

// MissingOutput returns the indexes of the pending results that do not exist.
func (a *Attempt) MissingOutput() (indexes []uint32) {
	for _, t := range implementing[Transferer](a.hooks) {
		if t.OutputPending() {
			indexes = append(indexes, t.MissingOutput()...)
		}
	}
	return indexes
}

// TransferOut runs the pending output transfers in reverse order, and returns the first failure, or nil.
func (a *Attempt) TransferOut(ctx context.Context, needsAll bool) (unsaved *pb.UnsavedResults) {
	for _, t := range slices.Backward(implementing[Transferer](a.hooks)) {
		if t.OutputPending() {
			unsaved = cmp.Or(unsaved, t.TransferOut(ctx, needsAll))
		}
	}
	return unsaved
}

// Progress returns the state of the running transfer, or nil if there is none.
func (a *Attempt) Progress() *api.Transfer {
	for _, t := range implementing[Transferer](a.hooks) {
		if transfer := t.Progress(); transfer != nil {
			return transfer
		}
	}
	return nil
}

// SubmissionOf returns the submission that a launch belongs to, or nil before cluster version 2.
func SubmissionOf(l *pb.Launch) *provenance.Submission {
	s := l.GetSubmission()
	if s == nil {
		return nil
	}
	return &provenance.Submission{Job: s.Job, AtMS: s.AtMs, WritesFromMS: s.WritesFromMs, IsRestart: s.IsRestart}
}
