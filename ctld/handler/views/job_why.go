package views

import (
	"context"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/api/why"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/job"
	"muster/slurm"
)

func explainJob(ctx context.Context, core service.Core, r *service.Request, q *viewrpc.JobWhyQuery) (*v1.JobWhy, error) {
	ref, err := slurm.ParseOneJobRef(q.ID)
	if spec, specErr := slurm.ParseJobSpec(q.ID); specErr == nil && spec.SLUID != 0 {
		ref = api.JobRef{SLUID: spec.SLUID}
	} else if err != nil {
		return nil, err
	}
	reply, err := readmodel.Why(ctx, core, r, &api.WhyRequest{Job: ref, Zone: q.Zone})
	if err != nil {
		return nil, err
	}
	document := &v1.JobWhy{
		Time: convert.Time(core.Now()), Pending: reply.State == job.Pending, JobsAhead: reply.Ahead, Never: reply.Never,
		LatestStartTime: convert.Time(reply.Planned), PlannedNodes: reply.Nodes,
		Reasons: []v1.JobWhyReason{}, Blockers: []v1.JobWhyBlocker{}, MoreBlockers: reply.MoreBlockers,
		Suggestions: []v1.JobWhySuggestion{}, Notes: why.Notes(reply), Text: why.Format(reply),
		Claim: describeClaim(reply.Claim), Standing: convert.JobStanding(reply.Standing),
		Shortness: reply.Shortness, MaxShortness: reply.MaxShortness, Turn: reply.Turn, Tentative: reply.Tentative, Partial: reply.IsPartial,
	}
	fillSummary(document, reply)
	if s := reply.ShortShare; s != nil {
		document.ShortShare = &v1.JobShortShare{
			Job: s.Job, Node: s.Node, CPUs: s.CPUs, WholeCPUs: s.WholeCPUs,
			Memory: convert.MiB(s.MemoryMB), WholeMemory: convert.MiB(s.WholeMemoryMB), OtherNodes: s.OtherNodes,
		}
	}
	if reply.Likely.IsKnown() {
		document.LikelyWait = &v1.JobWhyWait{Min: convert.Milliseconds(reply.Likely.Min), Max: convert.Milliseconds(reply.Likely.Max)}
	}
	for _, w := range reply.Reasons {
		document.Reasons = append(document.Reasons, v1.JobWhyReason{Reason: w.Reason.String(), Title: describeReason(w.Reason), Detail: w.Detail})
	}
	for _, b := range reply.Blockers {
		document.Blockers = append(document.Blockers, v1.JobWhyBlocker{
			ID: b.Job, Running: b.Running, Nodes: b.Nodes, Holds: b.Holds, StartTime: convert.Time(b.Start), EndTime: convert.Time(b.End),
			Obstacles: why.ObstacleNames(b.Obstacles), Note: why.DescribeObstacles(b.Obstacles),
		})
	}
	for _, s := range reply.Suggestions {
		document.Suggestions = append(document.Suggestions, v1.JobWhySuggestion{Change: s.Change, StartTime: convert.Time(s.Start), Reclaims: s.Reclaims})
	}
	for _, v := range reply.Victims {
		document.Victims = append(document.Victims, v1.JobWhyVictim{ID: v.Job, Time: convert.Time(v.At), Moved: v.Moved, Shrinks: v.Shrinks})
	}
	return document, nil
}

func fillSummary(document *v1.JobWhy, reply *api.WhyReply) {
	s := why.Summarize(reply)
	document.Job = reply.Job
	document.State = reply.State.String()
	document.Cause = s.Cause
	document.Title = s.Title
	document.Sentence = s.Sentence
	document.Likely = s.IsLikely
	document.Evidence = append([]string{}, s.Evidence...)
	document.NextSteps = append([]string{}, s.NextSteps...)
	document.Output = s.Output
	if a := reply.Activity; a != nil && a.Usage != nil {
		document.IdleGPUs = convert.IdleGPUs(a.Usage.Idle, a.Usage.GPUs)
	}
	if f := s.FirstFailure; f != nil {
		document.FirstFailure = &v1.JobFirstFailure{
			Step: f.Step, Launcher: f.Launcher, Rank: f.Rank, Node: f.Node, Time: convert.Time(f.At), ExitCode: f.ExitCode, Signal: f.Signal,
		}
	}
}

func describeClaim(c *job.Claim) *v1.JobClaim {
	if c == nil {
		return nil
	}
	claim := &v1.JobClaim{
		Cover: c.Cover.String(), Later: c.IsLater(), CoverTime: convert.Time(c.From), Displaces: c.Displaces,
		Needs: []v1.JobNeed{}, Exceptions: why.ObstacleNames(c.Exceptions),
	}
	for _, n := range c.Needs {
		claim.Needs = append(claim.Needs, v1.JobNeed{
			JobCharge: v1.JobCharge(n.Charge), Account: n.Account, Guaranteed: n.Guaranteed, Used: n.Used, Booked: n.Booked, Excess: n.Excess,
		})
	}
	return claim
}
