// Package hook defines the hooks through which optional features take part in the life of a job on a node.
// Packages attempt and steps call the methods of Attempt and Group, and know none of the features.
//
// A Hook has one of two scopes: an Attempt, which is one run of a job on this node, or a Group, which
// is the batch script or the tasks of one step on this node. Hooks are set up in the order of their
// Providers and torn down in reverse. The calls for one attempt are as follows; those marked with * run
// on noded's event loop and must not block.
//
//	Provider.Bind *
//	Observer.Attach *
//	Hook.Setup                  after the prolog
//	SnapshotChecker.CheckSnapshot
//	Transferer.TransferIn       then the node waits for the job's other nodes
//	Transferer.MarkStarted *
//	Observer.Observe *          Launched, Started and other events
//	    Transferer.MarkUsed *
//	    GroupProvider.BindGroup     for the batch script and for each step
//	    Hook.Setup
//	    Wrapper.Wrap                for each process
//	    Hook.Teardown               after the last process and its task epilogs
//	Reporter.DescribeEnd *
//	Transferer.TransferOut      after all processes have exited
//	Hook.Teardown               after the epilog
//	ReleaseReporter.DescribeRelease
//	Observer.Observe *          Removed
//
// For a restart in place, the attempt is parked: TransferOut and the Teardown of DataOwners are left to the next
// attempt, or follow once it is known that there is none.
//
// noded can restart at any point. The new process binds and attaches the hooks again, from the launch record
// (see journal.StripLaunch), and continues without repeating Setup. A hook therefore keeps any state that
// must outlive the process in files, or saves it with Runner.SaveState.
package hook

import (
	"context"
	"errors"
	"slices"
)

// Hook is one feature, bound to one attempt or group. Its methods run outside noded's event loop.
type Hook interface {
	// Setup creates the hook's resources, and must be quick. An error fails the job or step; a
	// *NodeError of an attempt's hook also drains the node.
	Setup(ctx context.Context) error
	// Teardown releases the hook's resources. It must be idempotent, and it may be called although
	// Setup failed, did not run, or ran in an earlier noded process. An error fails a group and is
	// shown to the user; for an attempt it is only logged.
	Teardown(ctx context.Context) error
}

// NodeError marks a failure that the node caused and that other jobs would also suffer. A user must not
// be able to provoke it.
type NodeError struct{ Err error }

// Error implements error.
func (e *NodeError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *NodeError) Unwrap() error { return e.Err }

// ErrKeep is returned by a Teardown that still needs the resources of the hooks before it. Those hooks
// are not torn down.
var ErrKeep = errors.New("resources are still needed")

// chain is a list of hooks in setup order.
type chain []Hook

// Setup sets up the hooks in order and stops at the first error.
func (c chain) Setup(ctx context.Context) error {
	for _, h := range c {
		if err := h.Setup(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Teardown tears down the hooks in reverse order and returns their errors, other than ErrKeep.
func (c chain) Teardown(ctx context.Context) error {
	var errs []error
	for _, h := range slices.Backward(c) {
		err := h.Teardown(ctx)
		if errors.Is(err, ErrKeep) {
			break
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// implementing returns the hooks that implement the optional interface T.
func implementing[T, H any](hooks []H) []T {
	var matches []T
	for _, h := range hooks {
		if match, ok := any(h).(T); ok {
			matches = append(matches, match)
		}
	}
	return matches
}
