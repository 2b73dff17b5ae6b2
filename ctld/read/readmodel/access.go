package readmodel

import (
	"regexp"
	"slices"

	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// This file lists what callers other than the owner and root receive of a stored job. A field that it does not name is
// private. test/e2e/privacy checks the result.

// For makes the records include what r's caller may read. Without it, they hold only public fields. It returns v.
func (v *Jobs) For(r *service.Request) *Jobs {
	v.reader = r
	return v
}

func (v *Jobs) accessTo(j *job.Job) service.Access {
	if v.reader == nil {
		return service.PublicAccess
	}
	return v.reader.AccessTo(v.snap, j.Owner.UID, j.Owner.User)
}

// VisibleRequest returns the part of q that a caller with the given access may read. The result must not be modified.
func VisibleRequest(q *job.Request, access service.Access) *job.Request {
	if access == service.EnvironmentAccess {
		return q
	}
	b := &q.Batch
	shown := &job.Request{
		Name: q.Name, Comment: q.Comment, AdminComment: q.AdminComment, Extra: q.Extra,
		Cluster: q.Cluster, Account: q.Account, Partitions: q.Partitions, QOS: q.QOS, WCKey: q.WCKey, Reservation: q.Reservation,
		Size: q.Size, Memory: q.Memory, GRES: q.GRES, Licenses: q.Licenses, Placement: q.Placement, Timing: q.Timing,
		Nice: q.Nice, SitePriority: q.SitePriority, Signal: q.Signal, Mail: q.Mail, Cron: q.Cron, Recovery: q.Recovery,
		Requeue: q.Requeue, Expedite: q.Expedite, KillOnInvalidDep: q.KillOnInvalidDep, OOMKillStep: q.OOMKillStep, NoKill: q.NoKill,
		Interactive: q.Interactive, X11: q.X11, Reboot: q.Reboot, Profile: q.Profile,
		Batch: job.Batch{
			Command: b.Command, WorkDir: b.WorkDir, Stdin: b.Stdin, Stdout: b.Stdout, Stderr: b.Stderr, SubmitHost: b.SubmitHost,
		},
		SubmitLine: visibleCommandLine(q.SubmitLine, access),
	}
	if c := q.Container; c != nil {
		shown.Container = &job.Container{Image: c.Image, Name: c.Name, Bundle: c.Bundle}
	}
	if s := b.Snapshot; s != nil && access == service.ScriptAccess {
		shown.Batch.Snapshot = &job.Snapshot{ID: s.ID, Root: s.Root, Commit: s.Commit, HasEdits: s.HasEdits, Files: s.Files, NoBind: s.NoBind}
	}
	if access == service.ScriptAccess && q.Invocation != nil {
		shown.Invocation = new(job.Invocation)
		for _, option := range q.Invocation.Options {
			shown.Invocation.Options = append(shown.Invocation.Options, visibleCommandLine(option, access))
		}
	}
	return shown
}

// visibleSnapshot returns what r's caller may read of a job's snapshot, or nil.
func visibleSnapshot(r *service.Request, snap *state.Snapshot, j *job.Job) *job.Snapshot {
	if j.Request.Batch.Snapshot == nil {
		return nil
	}
	return VisibleRequest(j.Request, r.AccessTo(snap, j.Owner.UID, j.Owner.User)).Batch.Snapshot
}

// exportedValue matches an --export that assigns a variable, and the rest of the line. Command lines are stored without
// quoting, so the value has no recognizable end.
var exportedValue = regexp.MustCompile(`(?s)(--exp(?:o|or|ort)?[= ](?:[^ =]|, +)*=).*`)

// visibleCommandLine treats a command line as part of the script, which it contains with --wrap, and the values of
// --export as part of the environment.
func visibleCommandLine(line string, access service.Access) string {
	if access == service.PublicAccess {
		return ""
	}
	return exportedValue.ReplaceAllString(line, "${1}...")
}

func visibleSteps(steps []job.Step, access service.Access) []job.Step {
	if access == service.EnvironmentAccess {
		return steps
	}
	shown := slices.Grow([]job.Step(nil), len(steps))
	for i := range steps {
		s := &steps[i]
		shown = append(shown, job.Step{
			ID: s.ID, Name: s.Name, State: s.State, Start: s.Start, End: s.End, Limit: s.Limit, Suspended: s.Suspended,
			Nodes: s.Nodes, Parts: s.Parts, Tasks: s.Tasks, TaskNodes: s.TaskNodes, Dist: s.Dist, Overlap: s.Overlap,
			CPUs: s.CPUs, MemoryMB: s.MemoryMB, GRES: s.GRES, TRES: s.TRES, Ports: s.Ports, Usage: s.Usage, Ranges: s.Ranges,
			ExitCode: s.ExitCode, Signal: s.Signal, TimedOut: s.TimedOut, FailedNodes: s.FailedNodes,
			UserCancelled: s.UserCancelled, CancelledBy: s.CancelledBy, CancelledByUser: s.CancelledByUser,
			Host: s.Host, PID: s.PID, Container: s.Container, Stdin: s.Stdin, Stdout: s.Stdout, Stderr: s.Stderr, Files: s.Files,
			CommandLine: visibleCommandLine(s.CommandLine, access),
		})
	}
	return shown
}

// visibleAllocation returns what commands show of an allocation, which may be nil.
func visibleAllocation(a *job.Allocation, access service.Access) *job.Allocation {
	if a == nil {
		return nil
	}
	shown := &job.Allocation{
		Partition: a.Partition, Reservation: a.Reservation, Nodes: a.Nodes, Departed: a.Departed, BatchNode: a.BatchNode, Task: a.Task,
		CPUs: a.CPUs, MemoryMB: a.MemoryMB, Billing: a.Billing, Licenses: a.Licenses, Joules: a.Joules, GPUUsage: a.GPUUsage,
	}
	if access == service.EnvironmentAccess {
		shown.Broadcasts = a.Broadcasts // for sbcast
	}
	return shown
}
