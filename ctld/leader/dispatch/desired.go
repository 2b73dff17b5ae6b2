package dispatch

import (
	"cmp"
	"strings"

	"muster/api/pb"
	"muster/job"
	"muster/job/lifecycle"
	"muster/state"
)

// desired is a pb.DesiredAttempt without its bulky parts. It is computed and compared for every node whenever a job
// changes, so it needs no allocation.
type desired struct {
	stops       bool
	termination termination
	runsEpilog  bool

	endMS           int64
	confirmAt       job.Time
	awaitsInput     bool
	suspended       bool
	resumed         bool
	lease           uint32
	nodeListVersion uint32
	prefetchImages  int // how many of the job's image pins
	drain, resize   warning
}

type termination struct {
	state         job.State
	at            job.Time
	grace         uint32
	stageOutEndMS int64
	usageLimit    string
	snapshotLoss  string

	immediate, keepData, reclaim, lacksResults, quiet bool
}

type warning struct {
	count      uint32
	node       job.NodeID
	deadlineMS int64
}

// desiredOn returns what the node at index i of j's allocation should do with the attempt. Times that are taken from now
// are kept from the value that it was last sent.
func desiredOn(snap *state.Snapshot, j *job.Job, i int, sent *desired, now job.Time) desired {
	if !shouldRunOn(j, i) {
		hasEnded := j.State.HasEnded() || j.Alloc.Recovery.StopsAllNodes()
		d := desired{stops: true, termination: terminationOf(j), runsEpilog: hasEnded && len(snap.Cluster().Programs.Epilog) > 0}
		t := &d.termination
		t.keepData = shouldKeepData(j, i)
		if j.Attempt.Ending.Cause == job.CauseSnapshot && j.RunsScriptOn(i) {
			t.snapshotLoss = j.Attempt.Result.SystemComment
		}
		switch {
		case j.IsStagingOut():
			t.stageOutEndMS = int64(j.Alloc.StageOut.Deadline - j.Alloc.ClockLag)
			t.lacksResults = len(j.Alloc.StageOut.Missing) > 0
		case len(j.Request.Staging.Out) > 0 && t.immediate && !t.keepData && j.State.IsActive(): // the node leaves the job
			overrunMS := 1000 * int64(snap.Cluster().Scratch.StageOutOverrun)
			t.stageOutEndMS = cmp.Or(sent.termination.stageOutEndMS, int64(now-j.Alloc.ClockLag)+overrunMS)
		}
		return d
	}
	d := desired{
		endMS:       endMS(snap, j),
		confirmAt:   sent.confirmAt,
		awaitsInput: j.WaitsForStageIn(i),
		suspended:   j.State == job.Suspended,
		resumed:     j.State == job.Running && j.Times.Suspend != 0,
	}
	// Only the node that reports the job's end is asked to confirm it, once for each outage.
	if _, outageEnd := snap.LastOutage(); j.IsUnconfirmed() && j.Alloc.IsBatchShare(i) && d.confirmAt < outageEnd {
		d.confirmAt = max(now, outageEnd)
	}
	if j.Alloc.Nodes[i].AwaitsLease() {
		d.lease = j.Alloc.Lease
	}
	if j.Alloc.Nodes[i].IsSpare() {
		d.prefetchImages = len(j.ImagePins)
	}
	if w := j.Attempt.Drains; w != nil {
		d.drain = warning{count: uint32(len(w.Nodes)), node: w.Nodes[len(w.Nodes)-1]}
		if w.Deadline != 0 {
			d.drain.deadlineMS = int64(w.Deadline - j.Alloc.ClockLag)
		}
	}
	if w := j.Alloc.Resize; w != nil && j.NodeFailAction() != job.NodeFailContinue {
		d.resize.count = w.Warnings
		if !w.IsGrowth() {
			d.resize.deadlineMS = int64(w.Deadline - j.Alloc.ClockLag)
		}
	}
	return d
}

// terminationOf returns the part of the request to stop j's attempt that is the same for all nodes. Its state selects the
// message in the job's output.
func terminationOf(j *job.Job) termination {
	ending := &j.Attempt.Ending
	c := j.Attempt.Cancel
	var t termination
	switch recovery := j.Alloc.Recovery; {
	case recovery.IsChecking():
		t = termination{state: job.Failed, at: recovery.Since}
	case recovery != nil && ending.Cause.IsNodeFailure():
		t = termination{state: job.NodeFail, at: recovery.Since, immediate: true}
	case recovery != nil:
		t = termination{at: recovery.Since, immediate: true}
	case j.InGraceTime():
		t = termination{state: c.FinalState, at: c.At, grace: c.Grace, reclaim: j.WasPreempted() && j.Preemption.Cause != job.PreemptedByRank}
	case c != nil && c.FinalState == job.Cancelled && ending.Action.Requeues():
		t = termination{state: job.Pending, at: c.At}
	case c != nil:
		t = termination{state: c.FinalState, at: c.At, immediate: c.SkipKillWait}
	case j.State == job.NodeFail, j.State == job.Failed:
		t = termination{state: j.State, at: j.Times.End}
	default: // the job has ended on its own, or continues without this node
		t = termination{at: j.Times.End, immediate: j.State.IsActive(), quiet: j.State.IsActive() && j.Request.Recovery.Elastic}
	}
	if ending.Cause == job.CauseUsageLimit {
		t.usageLimit = j.Attempt.Result.SystemComment
	}
	isAnnounced := lifecycle.RuleFor(ending.Cause).IsIncident && j.HasRecoveryOptions() || ending.Cause.IsPlanned() && j.Request.WantsCheckpointWarnings()
	t.quiet = t.quiet || ending.Action.IsInPlace() || isAnnounced && ending.Action == job.ActionRequeue
	return t
}

// encodeDesired completes a desired value of j's attempt to a message.
func (s *Session) encodeDesired(snap *state.Snapshot, j *job.Job, d *desired) *pb.DesiredAttempt {
	out := &pb.DesiredAttempt{
		Attempt: toAttempt(j), EndMs: d.endMS, ConfirmMs: int64(d.confirmAt), AwaitsInput: d.awaitsInput,
		Suspended: d.suspended, Resumed: d.resumed, LeaseS: d.lease, Drain: d.drain.encode(snap), Resize: d.resize.encode(snap),
	}
	if t := &d.termination; d.stops {
		out.Termination = &pb.Termination{
			State: uint32(t.state), AtMs: int64(t.at), GraceS: t.grace, StageOutEndMs: t.stageOutEndMS,
			Immediate: t.immediate, KeepData: t.keepData, Reclaim: t.reclaim, LacksResults: t.lacksResults, Quiet: t.quiet,
			UsageLimit: t.usageLimit, SnapshotLoss: t.snapshotLoss,
		}
	}
	if d.runsEpilog {
		out.EpilogEnv = &pb.EpilogEnv{Env: s.d.describeJob(snap, j).programEnv()}
	}
	if d.nodeListVersion != 0 {
		out.NodeList = s.d.describeJob(snap, j).nodeList()
	}
	if d.prefetchImages > 0 {
		out.Prefetch = newPrefetch(j)
	}
	return out
}

func newPrefetch(j *job.Job) *pb.Prefetch {
	out := &pb.Prefetch{EnvironmentHash: hashBytes(j.Request.Batch.Environment)}
	for _, pin := range j.ImagePins {
		name, _, _ := strings.Cut(pin.Reference, "@")
		// Without "#", a registry whose name has no dot would be taken for a user of Docker Hub.
		out.Images = append(out.Images, "docker://"+strings.Replace(name, "/", "#", 1)+"@"+pin.Digest)
	}
	return out
}

func (w warning) encode(snap *state.Snapshot) *pb.Warning {
	if w.count == 0 {
		return nil
	}
	out := &pb.Warning{Count: w.count, DeadlineMs: w.deadlineMS}
	if n := snap.Node(w.node); n != nil {
		out.Node = n.Name
	}
	return out
}

// newKill returns the desired value of an attempt that has no business on a node. The job's output may belong to a later one.
func newKill(a *pb.Attempt, now job.Time) *pb.DesiredAttempt {
	return &pb.DesiredAttempt{Attempt: a, Termination: &pb.Termination{Immediate: true, Quiet: true, AtMs: int64(now)}}
}
