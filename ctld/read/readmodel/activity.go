package readmodel

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"muster/api"
	"muster/api/why"
	"muster/ctld/nodes/nodecmd"
	"muster/ctld/service"
	"muster/internal/english"
	"muster/internal/hostlist"
	"muster/job"
)

// Bounds on an api.WhyActivity.
const (
	maxAskedNodes  = 16
	maxListedSteps = 3
	maxNameBytes   = 200
)

// fillActivity describes what a job that holds nodes is doing, and adds what its nodes report to u. It asks a few of
// the nodes, so it returns service.ErrNeedsLeader on a follower.
func (v *Jobs) fillActivity(ctx context.Context, r *service.Request, reply *api.WhyReply, j *job.Job, u *why.Unfinished) error {
	a := v.activityInState(j)
	if a == nil {
		return nil
	}
	reply.Activity = a
	reply.Now = v.core.Now()
	isStaging := a.Activity == api.ActivityStagingIn || a.Activity == api.ActivityStagingOut
	if !isStaging && a.Activity != api.ActivityRunning {
		return nil
	}
	if r.OnFollower {
		return service.ErrNeedsLeader
	}

	staging := map[string]bool{}
	for _, name := range j.StagingNodes() {
		staging[name] = true
	}
	var shares []*job.Share
	for i := range j.Alloc.Nodes {
		if s := &j.Alloc.Nodes[i]; staging[s.Name] || !isStaging && s.IsWorking() {
			shares = append(shares, s)
		}
	}
	usage, outliers := NewLoads(v.core, v.snap).survey(j, shares)
	asked := spreadSample(shares, append(outliers, endsOfSteps(j, a.Steps, shares)...))
	usage.Nodes, a.Unreachable = askNodes(ctx, v.core, j, asked)
	for i := range usage.Nodes {
		a.Wait = cmp.Or(a.Wait, usage.Nodes[i].Wait)
		for _, f := range usage.Nodes[i].Failures {
			u.Failures = append(u.Failures, api.StepFailure{Step: f.Step, First: *CheckedFailure(v.snap, &f.First)})
		}
		for _, step := range usage.Nodes[i].MemoryKills {
			u.MemoryKills = append(u.MemoryKills, why.MemoryKill{Step: step, Node: usage.Nodes[i].Node})
		}
		usage.Nodes[i].Failures, usage.Nodes[i].MemoryKills = nil, nil
		if t := usage.Nodes[i].Transfer; t != nil && reply.Staging != nil {
			reply.Staging.Transfers = append(reply.Staging.Transfers, *t)
		}
	}
	if a.Activity == api.ActivityStagingOut {
		return nil
	}

	// The job is as far as the node that lags most.
	if earliest, nodes := earliestActivity(usage.Nodes); earliest < a.Activity {
		a.Activity = earliest
		a.Nodes = hostlist.Compress(nodes)
		a.IsSample = len(asked) < len(shares)
	}
	switch {
	case a.Activity == api.ActivityPullingImage:
		a.Image, a.Since = imageInUse(j)
	case a.Activity == api.ActivityRunning && r.Visibility(v.snap, "usage").CanSeeJob(j):
		a.Usage = usage
	}
	return nil
}

// activityInState returns what the replicated state says that a job is doing, or nil if it is doing nothing.
func (v *Jobs) activityInState(j *job.Job) *api.WhyActivity {
	if j.Alloc == nil || !j.UsesAllocation() && j.Flags&job.Completing == 0 {
		return nil
	}
	var nodes []string
	for i := range j.Alloc.Nodes {
		if s := &j.Alloc.Nodes[i]; s.HoldsResources() && !s.IsSpare() {
			nodes = append(nodes, s.Name)
		}
	}
	a := &api.WhyActivity{Since: max(j.Times.AttemptStart(), j.Times.Resized)} // when it got its present nodes
	switch {
	case j.IsStagingOut():
		a.Activity, a.Since, nodes = api.ActivityStagingOut, 0, j.StagingNodes()
	case !j.State.IsActive() && len(nodes) == 0 && j.AwaitsEpilog():
		a.Activity, a.Since = api.ActivityControllerEpilog, j.Times.End
	case !j.State.IsActive():
		a.Activity, a.Since = api.ActivityCompleting, j.Times.End
	case j.Attempt.Cancel != nil:
		a.Activity, a.Since, a.IsPreempted = api.ActivityTerminating, j.Attempt.Cancel.At, j.IsBeingPreempted()
	case j.State == job.Suspended:
		a.Activity, a.Since, a.IsPreempted = api.ActivitySuspended, j.Times.Suspend, j.Alloc.Nodes[0].PreemptSuspended
	case j.IsRecovering():
		a.Activity, a.Since = api.ActivityRecovering, 0
	case len(BootingNodes(v.snap, j)) > 0:
		a.Activity = api.ActivityPoweringUp
	case j.AwaitsProlog():
		a.Activity = api.ActivityControllerProlog
	case j.AwaitsPreflight():
		a.Activity = api.ActivityPreflight
	case j.IsBooting():
		a.Activity = api.ActivityLaunching
	case len(j.StagingNodes()) > 0:
		a.Activity, nodes = api.ActivityStagingIn, j.StagingNodes()
	default:
		a.Activity = api.ActivityRunning
	}
	a.Nodes = hostlist.Compress(nodes)
	for i := len(j.Attempt.Steps) - 1; i >= 0; i-- {
		switch s := &j.Attempt.Steps[i]; {
		case s.State != job.Running || s.ID == job.BatchStep || s.ID == job.ExternStep:
		case len(a.Steps) == maxListedSteps:
			a.MoreSteps++
		default:
			a.Steps = append(a.Steps, api.WhyStep{ID: s.ID, Name: printable(s.Name), Tasks: s.Tasks, Start: s.Start})
		}
	}
	return a
}

func printable(name string) string { return english.Printable(english.Truncate(name, maxNameBytes)) }

// imageInUse returns the image of the job's latest step in a container, or else its own, and when that started.
func imageInUse(j *job.Job) (image string, since job.Time) {
	for i := len(j.Attempt.Steps) - 1; i >= 0; i-- {
		if s := &j.Attempt.Steps[i]; s.State == job.Running && s.Container != "" {
			return printable(s.Container), s.Start
		}
	}
	if c := j.Request.Container; c != nil {
		image = printable(c.Image)
	}
	return image, j.Times.Start
}

// survey sums the heartbeats of a job's nodes. It also returns the nodes that stand out: those whose tasks failed
// first, stragglers, and those with the least and the most busy GPUs and with the lowest clock.
func (v *Loads) survey(j *job.Job, shares []*job.Share) (usage *api.WhyUsage, outliers []*job.Share) {
	type measured struct {
		share          *job.Share
		percent, clock uint64
	}
	usage = &api.WhyUsage{NodeCount: uint32(len(shares))}
	var nodes []measured
	var idle, slow []string
	var idleTimes job.IdleTimes
	failedAt := map[*job.Share]job.Time{}
	oldestStep := slices.IndexFunc(j.Attempt.Steps, func(s job.Step) bool { return s.ID != job.BatchStep && s.ID != job.ExternStep })
	for _, s := range shares {
		usage.GPUs += s.GPUs()
		if j.Alloc.IsStraggler(s.Node) {
			slow = append(slow, s.Name)
			outliers = append(outliers, s)
		}
		var load *api.JobLoad
		if node := v.nodeLoad(s.Name); node != nil {
			load = node.Find(j.ID, j.Attempt.Number)
		}
		if load != nil && oldestStep >= 0 && load.FailedAt >= j.Attempt.Steps[oldestStep].Start {
			failedAt[s] = load.FailedAt
		}
		if load == nil || load.GPUs.Measured == 0 {
			continue
		}
		usage.Load.Add(&load.GPUs)
		idleTimes = append(idleTimes, load.IdleSeconds...)
		if load.GPUs.Idle > 0 {
			idle = append(idle, s.Name)
		}
		// A clock of 0 was not measured, and wraps to the maximum.
		nodes = append(nodes, measured{s, load.GPUs.UtilizationSum / uint64(load.GPUs.Measured), uint64(load.Pace.ClockMHz - 1)})
	}
	usage.Idle = idleTimes.AtLeast(0)
	usage.IdleNodes = hostlist.Compress(idle)
	usage.Stragglers = hostlist.Compress(slow)
	outliers = append(slices.SortedFunc(maps.Keys(failedAt), func(a, b *job.Share) int { return cmp.Compare(failedAt[a], failedAt[b]) }), outliers...)
	outliers = outliers[:min(len(outliers), maxAskedNodes/4)]
	if len(nodes) > 0 {
		byPercent := func(a, b measured) int { return cmp.Compare(a.percent, b.percent) }
		byClock := func(a, b measured) int { return cmp.Compare(a.clock, b.clock) }
		outliers = append(outliers, slices.MinFunc(nodes, byPercent).share, slices.MaxFunc(nodes, byPercent).share, slices.MinFunc(nodes, byClock).share)
	}
	return usage, outliers
}

// endsOfSteps returns the first and the last node of each listed step that a sample of the shares could miss. A step's
// nodes know what it waits for.
func endsOfSteps(j *job.Job, listed []api.WhyStep, shares []*job.Share) []*job.Share {
	isEnd := map[job.NodeID]bool{}
	for i := range j.Attempt.Steps {
		s := &j.Attempt.Steps[i]
		isListed := slices.ContainsFunc(listed, func(l api.WhyStep) bool { return l.ID == s.ID })
		if isListed && 1 < len(s.Nodes) && len(s.Nodes) < len(shares) {
			isEnd[s.Nodes[0]] = true
			isEnd[s.Nodes[len(s.Nodes)-1]] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(shares), func(s *job.Share) bool { return !isEnd[s.Node] })
}

// spreadSample returns at most maxAskedNodes of the shares, in their order: the outliers, and others evenly spread.
func spreadSample(shares, outliers []*job.Share) []*job.Share {
	if len(shares) <= maxAskedNodes {
		return shares
	}
	chosen := slices.Clone(outliers)
	others := maxAskedNodes - len(outliers)
	for i := range others {
		chosen = append(chosen, shares[i*len(shares)/others])
	}
	return slices.DeleteFunc(slices.Clone(shares), func(s *job.Share) bool { return !slices.Contains(chosen, s) })
}

// askNodes returns the activities of the nodes that respond, and the hostlist of the others.
func askNodes(ctx context.Context, core service.Core, j *job.Job, shares []*job.Share) (activities []api.NodeActivity, unreachable string) {
	names := make([]string, len(shares))
	for i, s := range shares {
		names[i] = s.Name
	}
	var silent []string
	for i, answer := range nodecmd.Activity(j.ID, j.Attempt.Number).SendAll(ctx, core, names) {
		if answer.Err != nil {
			silent = append(silent, names[i])
			continue
		}
		answer.Result.CPUs = shares[i].CPUs
		answer.Result.MemoryMB = shares[i].MemoryMB
		activities = append(activities, answer.Result)
	}
	return activities, hostlist.Compress(silent)
}

// earliestActivity returns the earliest activity of a start that any node is in, and those nodes.
func earliestActivity(activities []api.NodeActivity) (earliest api.Activity, nodes []string) {
	earliest = api.ActivityRunning
	for i := range activities {
		switch n := &activities[i]; {
		case n.Activity < earliest:
			earliest, nodes = n.Activity, []string{n.Node}
		case n.Activity == earliest:
			nodes = append(nodes, n.Node)
		}
	}
	return earliest, nodes
}
