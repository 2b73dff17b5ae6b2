package dispatch

import (
	"muster/api/pb"
	"muster/job"
	"muster/state"
)

// newDrainWarning returns the latest drain warning of j and marks it as sent in t. It returns nil if
// there is none or it has already been sent.
func newDrainWarning(snap *state.Snapshot, j *job.Job, t *sentAttempt) *pb.DrainWarning {
	nodes := j.Alloc.DrainWarnings
	if len(nodes) <= t.drainWarnings {
		return nil
	}
	t.drainWarnings = len(nodes)
	warning := &pb.DrainWarning{Attempt: toAttempt(j), Count: uint32(len(nodes))}
	if n := snap.Node(nodes[len(nodes)-1]); n != nil {
		warning.Node = n.Name
	}
	return warning
}

// newResizeWarning is like newDrainWarning for a resize that takes a restart.
func newResizeWarning(j *job.Job, t *sentAttempt) *pb.ResizeWarning {
	resize := j.Alloc.Resize
	if resize == nil || resize.Warnings <= t.resizeWarnings || j.NodeFailAction() == job.NodeFailContinue {
		return nil
	}
	t.resizeWarnings = resize.Warnings
	warning := &pb.ResizeWarning{Attempt: toAttempt(j), Count: resize.Warnings}
	if !resize.IsGrowth() {
		warning.DeadlineMs = int64(resize.Deadline - j.Alloc.ClockLag)
	}
	return warning
}

// sendWarnings adds the checkpoint warnings that the node lacks to the message that desired returns.
func sendWarnings(snap *state.Snapshot, j *job.Job, t *sentAttempt, desired func() *pb.DesiredState) {
	if w := newDrainWarning(snap, j, t); w != nil {
		desired().DrainWarnings = append(desired().DrainWarnings, w)
	}
	if w := newResizeWarning(j, t); w != nil {
		desired().ResizeWarnings = append(desired().ResizeWarnings, w)
	}
}

func toWarningSignal(s job.Signal) *pb.WarningSignal {
	return &pb.WarningSignal{Number: uint32(s.Number), BeforeS: uint32(s.Before), Shell: s.Shell}
}
