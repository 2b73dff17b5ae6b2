package readmodel

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"muster/api"
	"muster/api/why"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/sched/explain"
	"muster/sched/feed"
	"muster/sched/priority"
	"muster/state"
)

// explainJob is Why without the pipeline. It also returns the records that q names.
func explainJob(ctx context.Context, core service.Core, r *service.Request, q *api.WhyRequest) (*api.WhyReply, []*job.Job, error) {
	snap := core.Snapshot()
	r.Index = snap.Index()
	v := NewJobs(core, snap, api.JobPlanned)
	found, err := v.latestRecords(ctx, &q.Job, r.Visibility(snap, "jobs"))
	if err != nil {
		return nil, nil, err
	}
	reply, err := v.explainRecords(ctx, r, q, found)
	return reply, found, err
}

func (v *Jobs) explainRecords(ctx context.Context, r *service.Request, q *api.WhyRequest, found []*job.Job) (_ *api.WhyReply, err error) {
	core, snap, ref := v.core, v.snap, &q.Job
	zone := cmp.Or(q.Zone, snap.Cluster().TimeZone)
	vis := r.Visibility(snap, "jobs")
	j := unfinishedRecord(found)
	if j == nil {
		var final *job.Finding
		if j := why.Decisive(found); why.WantsOutput(j) && (j.Array.JobID == 0 || len(found) == 1) {
			if final, err = v.examineOutput(ctx, r, j); err != nil {
				return nil, err
			}
		}
		reply := v.explainEnded(r, found, zone, final)
		if j := why.Decisive(found); j.Attempt.Number > 0 && (j.Array.JobID == 0 || len(found) == 1) {
			attempts, err := v.Attempts(ctx, *ref, vis)
			if err != nil {
				return nil, err
			}
			reply.Ended.Evidence = append(reply.Ended.Evidence, why.EarlierUnsaved(j, attempts)...)
		}
		reply.Activity = v.activityInState(why.Decisive(found)) // it may still be completing
		reply.Elastic = describeElastic(why.Decisive(found))
		reply.Now = core.Now()
		return reply, nil
	}
	if v.isBehindNextTask(j) { // it waits with the rest of its array
		j = snap.Job(j.ID)
	}
	reply := api.WhyReply{Job: displayID(j), State: j.State, Zone: zone, Endpoint: Endpoint(snap, j), Snapshot: visibleSnapshot(r, snap, j)}
	unfinished := &why.Unfinished{Job: snap.WithSteps(j), Now: core.Now()}
	if j.State != job.Pending {
		reply.Booting = v.nodeNames(BootingNodes(snap, j))
		reply.Waits = nodeWaits(snap, j)
		reply.Staging = v.staging(j)
		reply.ShortShare = job.FindShortShare(append([]*job.Job{j}, found...)...)
		v.fillWhySharedGPUs(r, &reply, j)
		if err := v.fillActivity(ctx, r, &reply, j, unfinished); err != nil {
			return nil, err
		}
	}
	if err := v.fillTrouble(ctx, r, &reply, ref, unfinished); err != nil {
		return nil, err
	}
	if j.State != job.Pending {
		reply.Standing = v.Standing(j)
		if reply.Standing != nil {
			reply.Now = core.Now()
		}
		if !v.fillWhyRunning(&reply, j) {
			return &reply, nil
		}
		x, ok, err := v.explain(ctx, r, &reply, j)
		if ok && x.IsRunning {
			for _, w := range x.Reasons {
				reply.Reasons = append(reply.Reasons, api.WhyReason{Reason: w.Reason, Detail: RedactReason(snap, r, w)})
			}
		}
		return &reply, err
	}
	x, ok, err := v.explain(ctx, r, &reply, j)
	if err != nil {
		return nil, err
	}
	if !ok || x.IsRunning {
		return nil, api.Errorf(api.ErrState, "job %s is no longer pending, or another component of its heterogeneous job is not", reply.Job)
	}
	reply.Ahead = uint32(x.Ahead)
	v.fillWhyStart(&reply, j, x)
	if !reply.IsPartial { // it reads all nodes of the partition
		v.fillWhyShortness(&reply, j)
		reply.Turn = feed.NewTurns(v.snap).Of(j, j.Request.Partitions[0])
	}
	for _, w := range x.Reasons {
		w.Detail = RedactReason(snap, r, w)
		if w.Reason == job.ReasonJobLaunchFailure || w.Reason == job.ReasonJobHoldMaxRequeue {
			if cause := cmp.Or(j.Attempt.Result.SystemComment, j.FaultSummary()); cause != "" {
				w.Detail += ": " + cause
			}
			w.Detail += "; release it with scontrol release " + reply.Job
		}
		reply.Reasons = append(reply.Reasons, api.WhyReason{Reason: w.Reason, Detail: w.Detail})
	}
	v.fillWhyWithheldGPUs(r, &reply, j)
	reply.Never = x.Never
	reply.AwaitsReservations = x.AwaitsReservations
	for _, resv := range x.Reservations {
		if !r.HidesReservation(snap, resv.Name) {
			reply.Reservations = append(reply.Reservations, api.WhyReservation(resv))
		}
	}
	reply.Unplanned = Redact(snap, r, x.Unplanned)
	reply.Claim = redactClaim(snap, r, x.Claim)
	v.fillWhyOthers(&reply, x, vis)
	for _, s := range x.Suggestions {
		reply.Suggestions = append(reply.Suggestions, api.WhySuggestion{Change: s.Change, Start: s.Start, Reclaims: s.Reclaims})
	}
	reply.Now = core.Now()
	if p := j.Preemption; p != nil && p.Attempt+1 == j.Attempt.Number {
		reply.Preemption = &api.WhyPreemption{At: p.At, By: RedactStored(snap, r, fmt.Sprint("job ", p.By)), Cause: p.Cause}
	}
	if x.Likely.Min < x.Likely.Max || reply.Latest() == 0 { // a certain wait would only repeat the planned start
		reply.Likely = x.Likely.Before(reply.Latest(), reply.Now)
	}
	if len(j.Delays) > 0 {
		reply.Postponed = RedactStored(snap, r, j.Delays[len(j.Delays)-1].Cause)
	}
	return &reply, nil
}

// explain returns the scheduler's analysis of a job. If that is late, it marks the reply as partial, and returns the reasons
// from the last plan.
func (v *Jobs) explain(ctx context.Context, r *service.Request, reply *api.WhyReply, j *job.Job) (*explain.Explanation, bool, error) {
	x, ok, err := v.core.Explain(ctx, r.Caller.UID, j.ID)
	if !errors.Is(err, service.ErrUnfinished) {
		return x, ok, err
	}
	reply.IsPartial = true
	if j.State != job.Pending {
		return &explain.Explanation{IsRunning: true}, true, nil
	}
	var record api.JobRecord
	v.fillReason(&record, j)
	diagnosis, _ := v.core.Diagnosis(cmp.Or(j.Het.Leader, j.ID))
	reasons := diagnosis.Reasons
	if len(reasons) == 0 || reasons[0].Reason != record.Reason && (j.Hold.IsHeld() || reasons[0].Unavailable == 0) {
		reasons = []job.PendingReason{{Reason: record.Reason, Detail: "the scheduler has not yet examined it in this state"}}
	}
	return &explain.Explanation{Reasons: reasons}, true, nil
}

// fillWhyOthers lists the visible blockers and victims of a pending job, and counts the rest.
func (v *Jobs) fillWhyOthers(reply *api.WhyReply, x *explain.Explanation, vis service.Visibility) {
	for _, b := range x.Blockers {
		if other := vis.Job(v.snap, b.Job); other != nil {
			reply.Blockers = append(reply.Blockers, api.WhyBlocker{
				Job: displayID(other), Running: b.Running, Nodes: b.Nodes, Start: b.Start, End: b.End, Holds: b.Holds, Obstacles: b.Obstacles,
			})
		}
	}
	for _, victim := range x.Victims {
		if other := vis.Job(v.snap, victim.Job); other != nil {
			reply.Victims = append(reply.Victims, api.WhyVictim{Job: displayID(other), At: victim.At, Moved: victim.Moved, Shrinks: victim.Shrinks})
		}
	}
	reply.MoreBlockers = uint32(x.MoreBlockers + len(x.Blockers) - len(reply.Blockers))
	reply.MoreVictims = uint32(x.MoreVictims + len(x.Victims) - len(reply.Victims))
}

// fillWhyRunning describes the nodes that a job needs after its start, and reports whether there are any.
func (v *Jobs) fillWhyRunning(reply *api.WhyReply, j *job.Job) bool {
	if j.IsRecovering() {
		reply.Recovery = v.recovery(j)
	}
	if move, ok := v.snap.MoveOf(j); ok {
		reply.Degraded = v.nodeNames(move.Nodes)
		if !move.NeedsWarning {
			reply.MoveDeadline = j.MoveDeadline
		}
	}
	reply.Elastic = describeElastic(j)
	reply.MissingSpares = uint32(j.MissingSpares())
	if reply.NeedsNodes() || reply.Elastic != nil {
		reply.Now = v.core.Now()
	}
	return reply.NeedsNodes()
}

// fillWhyStart fills in the start that squeue shows for a pending job. The explanation's own result
// is used only for a job that no scheduling cycle has diagnosed yet.
func (v *Jobs) fillWhyStart(reply *api.WhyReply, j *job.Job, x *explain.Explanation) {
	var record api.JobRecord
	v.fillReason(&record, j)
	reply.Planned = record.Times.Planned
	reply.Nodes = record.SchedNodes
	if d, diagnosed := v.core.Diagnosis(cmp.Or(j.Het.Leader, j.ID)); diagnosed {
		reply.Tentative = d.Tentative
	} else {
		reply.Tentative = x.Tentative
		reply.Planned = x.Planned
		reply.Nodes = v.nodeNames(x.Nodes)
	}
	v.fillEarliestStart(&record, j)
	if record.Times.Planned > reply.Planned {
		reply.NotBefore = record.Times.Planned
		reply.Planned = 0
		reply.Nodes = ""
	}
}

// fillWhyShortness fills in the most points for shortness that a job has in any of its partitions.
func (v *Jobs) fillWhyShortness(reply *api.WhyReply, j *job.Job) {
	shortness := feed.NewShortness(v.snap)
	for _, part := range j.Request.Partitions {
		if factor, ok := shortness.Factor(j, part, v.core.Now()); ok {
			reply.MaxShortness = v.cluster.Policy.ShortnessWeight()
			reply.Shortness = max(reply.Shortness, uint32(priority.Points(factor, reply.MaxShortness)))
		}
	}
}

// staging describes the staging of a job that has started, or returns nil if there is nothing to say.
func (v *Jobs) staging(j *job.Job) *api.WhyStaging {
	nodes := j.StagingNodes()
	if len(nodes) == 0 && (j.Alloc == nil || j.Alloc.Unsaved == nil && j.Alloc.Leftovers == nil) {
		return nil
	}
	s := &api.WhyStaging{Nodes: hostlist.Compress(nodes), IsOut: j.IsStagingOut(), Unsaved: j.Alloc.Unsaved, Leftovers: j.Alloc.Leftovers}
	if s.IsOut {
		s.Deadline = j.Alloc.StageOut.Deadline
	}
	var unsaved []string
	for i := range j.Alloc.Nodes {
		if share := &j.Alloc.Nodes[i]; share.Unsaved {
			unsaved = append(unsaved, share.Name)
		}
	}
	s.UnsavedNodes = hostlist.Compress(unsaved)
	return s
}

// nodeWaits returns the nodes that hold up a running or completing job, or nil if there are none.
func nodeWaits(snap *state.Snapshot, j *job.Job) *api.NodeWaits {
	if !j.Alloc.HoldsNodes() || j.IsBooting() {
		return nil
	}
	var silent, absent, freezing, unproven []string
	var proofCause api.ProofCause
	for _, share := range j.Alloc.Nodes {
		switch n := snap.Node(share.Node); {
		case !share.HoldsResources() || n == nil:
		case n.IsSilentAndDown() && j.Alloc.LeaseOn(n.ID) == 0:
			if cause := whyProofIsNeeded(snap, j, n); cause != 0 {
				unproven, proofCause = append(unproven, n.Name), cause
			} else {
				freezing = append(freezing, n.Name)
			}
		case n.IsAbsent():
			absent = append(absent, n.Name)
		case n.UnresponsiveSince != 0:
			silent = append(silent, n.Name)
		}
	}
	if len(silent)+len(absent)+len(freezing)+len(unproven) == 0 {
		return nil
	}
	return &api.NodeWaits{
		Silent: hostlist.Compress(silent), Absent: hostlist.Compress(absent),
		Lease: j.Alloc.Lease, InPlace: j.State.IsActive() && j.NodeFailAction().IsInPlace(),
		Freezing: hostlist.Compress(freezing), FreezeAfter: j.Alloc.FreezeAfter, Unproven: hostlist.Compress(unproven), ProofCause: proofCause,
	}
}

// whyProofIsNeeded returns why waiting alone cannot release j from the silent node n, or 0 if it can.
func whyProofIsNeeded(snap *state.Snapshot, j *job.Job, n *partition.Node) api.ProofCause {
	switch wait, p := snap.FenceWait(j, n), snap.Partition(j.Alloc.Partition); {
	case wait == state.AwaitsFreeze && !snap.Witnesses().IsMajority(len(snap.RespondingWitnesses())):
		return api.ProofForOutage
	case wait != state.AwaitsProof:
		return 0
	case p != nil && p.Fence != partition.FenceTimeout:
		return api.ProofForPartition
	}
	return api.ProofForVersion
}
