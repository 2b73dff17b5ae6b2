package views

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/ctld/service"
	"muster/internal/english"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// maxRolloutJobs bounds v1.RolloutGroup.JobIDs, and maxNamedJobs the jobs that its Detail names.
const (
	maxRolloutJobs = 100
	maxNamedJobs   = 3
)

func showRollout(_ context.Context, core service.Core, r *service.Request, _ *struct{}) (*v1.Rollout, error) {
	snap := core.Snapshot()
	if r.IsPrivate(snap, "nodes") {
		return nil, errNodesHidden()
	}
	return describeRollout(snap, r, core.Now()), nil
}

// describeRollout returns the latest rolling update as the caller may see it.
func describeRollout(snap *state.Snapshot, r *service.Request, now job.Time) *v1.Rollout {
	rollout := snap.Rollout()
	if rollout == nil {
		return &v1.Rollout{State: v1.RolloutNone, Summary: "No rolling update has been started.", Groups: []v1.RolloutGroup{}}
	}
	d := rolloutDescriber{snap: snap, jobs: r.Visibility(snap, "jobs"), isOperator: r.IsOperator(snap), now: now}
	out := &v1.Rollout{
		State: rollout.State.String(), Summary: summarizeRollout(rollout), StartedBy: rollout.StartedBy, StartTime: convert.Time(rollout.Started),
		MaxConcurrent: int(rollout.MaxConcurrent), NodeCount: len(rollout.Nodes),
	}
	if d.isOperator {
		out.Program = rollout.Program
	}
	entries := slices.Clone(rollout.Nodes)
	slices.SortStableFunc(entries, func(a, b state.RolloutNode) int { return rolloutRank(&a) - rolloutRank(&b) })
	type key struct{ phase, detail, activeNode string }
	positions := map[key]int{}
	var names [][]string // of each group
	for i := range entries {
		entry := &entries[i]
		group := d.describe(entry)
		k := key{phase: group.Phase, detail: group.Detail}
		if entry.IsActive() {
			k.activeNode = entry.Name
		}
		at, exists := positions[k]
		if !exists {
			at = len(out.Groups)
			positions[k] = at
			out.Groups = append(out.Groups, group)
			names = append(names, nil)
		}
		names[at] = append(names[at], entry.Name)
		if group.SinceTime.After(out.Groups[at].SinceTime.Time) {
			out.Groups[at].SinceTime = group.SinceTime
		}
		if entry.Phase == state.PhaseUpdated {
			out.UpdatedCount++
		}
	}
	for i := range out.Groups {
		out.Groups[i].Nodes = hostlist.Compress(names[i])
		out.Groups[i].NodeCount = len(names[i])
	}
	return out
}

// rolloutRank puts the nodes first that need attention.
func rolloutRank(entry *state.RolloutNode) int {
	switch {
	case entry.Phase == state.PhaseFailed:
		return -1
	case entry.IsActive():
		return 0
	}
	return int(entry.Phase)
}

// summarizeRollout says what happens next.
func summarizeRollout(r *state.Rollout) string {
	inPhase := func(phase state.RolloutPhase) string {
		return hostlist.Compress(r.Names(func(n *state.RolloutNode) bool { return n.Phase == phase }))
	}
	finishing := ""
	if names := r.Names(func(n *state.RolloutNode) bool { return n.IsActive() && n.Phase != state.PhaseDraining }); names != nil {
		finishing = " The update of " + hostlist.Compress(names) + " has begun, and will finish."
	}
	switch {
	case r.State == state.RolloutPaused:
		return "No further node is taken until muster rollout resume." + finishing
	case r.State == state.RolloutStopped:
		return "The update failed on " + inPhase(state.PhaseFailed) + ". Go on with muster rollout resume, which leaves out the nodes that are still drained, or end it with muster rollout cancel." + finishing
	case r.State == state.RolloutCanceled:
		return "No further node is taken." + finishing
	case r.State == state.RolloutCompleted && inPhase(state.PhaseSkipped) != "":
		return "The update has skipped " + inPhase(state.PhaseSkipped) + ". Start another one when those nodes are in service."
	case r.State == state.RolloutCompleted:
		return "All nodes are updated."
	case r.Limit() < int(r.MaxConcurrent):
		return fmt.Sprintf("One node goes first. Once it is back in service, up to %d go at a time.", r.MaxConcurrent)
	}
	return fmt.Sprintf("The update takes up to %s at a time.", english.Count(r.MaxConcurrent, "node"))
}

// rolloutDescriber describes the nodes of a rolling update to one caller.
type rolloutDescriber struct {
	snap       *state.Snapshot
	jobs       service.Visibility
	isOperator bool
	now        job.Time
}

// describe returns the group of one node, without its Nodes and NodeCount.
func (d *rolloutDescriber) describe(entry *state.RolloutNode) v1.RolloutGroup {
	group := v1.RolloutGroup{Phase: entry.Phase.String(), SinceTime: convert.Time(entry.Since)}
	n := d.snap.NodeByName(entry.Name)
	switch {
	case entry.Cause == state.RolloutProgramFailed && !d.isOperator:
		group.Detail = entry.Cause.String()
	case entry.Cause != 0:
		group.Detail = describeRolloutCause(entry.Cause, entry.Detail)
	case entry.Phase == state.PhaseQueued:
		group.Detail = describeRolloutCause(state.RolloutObstacle(n))
	case n == nil:
	case entry.Phase == state.PhaseDraining:
		group.Detail, group.JobIDs = d.describeDrain(n)
	case entry.Phase == state.PhaseProgram:
		group.Detail = "waits for the program to exit"
	case entry.Phase == state.PhaseRebooting:
		group.Detail = "waits for the node to boot"
	case entry.Phase == state.PhaseTesting && n.Health != nil && len(n.Health.PendingTests) > 0:
		group.Detail = "waits for the health tests: " + strings.Join(n.Health.PendingTests, ", ")
	case entry.IsActive():
		group.Detail = "waits for the node's health: " + cmp.Or(state.RolloutFault(n), "no fault so far")
	}
	return group
}

func describeRolloutCause(cause state.RolloutCause, detail string) string {
	if detail == "" {
		return cause.String()
	}
	return cause.String() + ": " + detail
}

// describeDrain says which jobs a draining node waits for, and for how long at most.
func (d *rolloutDescriber) describeDrain(n *partition.Node) (detail string, ids []uint32) {
	var named []string
	var count, warned int
	var lastEnd job.Time
	isBounded := true
	for j := range d.snap.JobsOnNode(n.ID) {
		count++
		if j.Attempt.Drains.Covers(n.ID) {
			warned++
		}
		isBounded = isBounded && j.Times.LimitEnd != 0
		lastEnd = max(lastEnd, j.Times.LimitEnd)
		if !d.jobs.CanSeeJob(j) || len(ids) == maxRolloutJobs {
			continue
		}
		ids = append(ids, uint32(j.ID))
		if len(named) < maxNamedJobs {
			named = append(named, fmt.Sprint(j.ID))
		}
	}
	if count == 0 {
		return describeRolloutCause(state.RolloutObstacle(n)), nil
	}
	detail = "waits for " + english.Count(count, "job")
	if len(named) == count {
		detail = "waits for " + english.Choose(count, "job ", "jobs ") + english.List(named)
	}
	if warned > 0 {
		detail += fmt.Sprintf("; %d asked to save and move", warned)
	}
	if isBounded && lastEnd > d.now {
		detail += "; the last time limit ends in " + english.Minutes(int64(lastEnd.Sub(d.now)/time.Minute)+1)
	}
	return detail, ids
}
