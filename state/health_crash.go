package state

import (
	"fmt"
	"slices"
	"time"

	"muster/health"
	"muster/job"
	"muster/job/lifecycle"
	"muster/partition"
)

const (
	// maxDetectionDelay is how long a node's probes may take to find a fault, in addition to the mount timeout.
	maxDetectionDelay = 5 * time.Second
	// scriptTail is the time within which a script counts as having ended with one of its steps.
	scriptTail = 10 * time.Second
)

// explanation is a condition that can have made a job fail. The zero value means that there is none.
type explanation struct {
	node      *partition.Node
	condition *health.Condition
	blame     health.Blame
	crash     health.Crash
	isRepeat  bool // another step has crashed from the same fault
}

// interruption dates the fault at the crash, because the job may have run well with the condition for days.
func (e explanation) interruption() job.Interruption {
	why := conditionInterruption(e.node, e.condition)
	why.FaultAt = e.crash.At
	why.IsUncertain = e.blame < health.BlameLasting && !e.isRepeat
	return why
}

// inquiry is the search for a condition that explains one failure of a job.
type inquiry struct {
	job   *job.Job
	crash health.Crash
	least health.Blame // the weakest explanation that counts
}

// newInquiry begins the search for the cause of a failure at the given time.
func (s *Snapshot) newInquiry(j *job.Job, at job.Time) inquiry {
	mountTimeout := time.Duration(s.cluster.Health.Node.Checks.MountTimeoutMS) * time.Millisecond
	q := inquiry{
		job:   j,
		crash: health.Crash{Started: j.DisturbedAt(), At: at, DetectedBy: at.Add(maxDetectionDelay + mountTimeout)},
		least: health.BlamePassed,
	}
	if !lifecycle.AcceptsUncertain(j, at) || j.Request.HealthTest != nil {
		q.least = health.BlameLasting
	}
	return q
}

// newExitInquiry is like newInquiry, for a script that exited at the given time after it or one of its steps had
// failed.
func (s *Snapshot) newExitInquiry(r *jobRow, at job.Time, scriptFailed bool) inquiry {
	if !scriptFailed {
		return s.newHiddenFailureInquiry(r, at)
	}
	q := s.newInquiry(&r.Job, at)
	if last := r.lastEndedStep(); last != nil && isFailedStep(last) { // the script may have cleaned up for a long time
		q.crash.At = min(at, last.End)
	}
	if r.endedWithStoppedStep(at) {
		q.least = health.BlameLasting
	}
	return q
}

// newHiddenFailureInquiry is newExitInquiry for a script that succeeded. Its later commands may hide the failure of a
// step, or may have dealt with it, so the further it went on, the stronger the explanation must be.
func (s *Snapshot) newHiddenFailureInquiry(r *jobRow, at job.Time) inquiry {
	step := r.lastUnresolvedStep()
	if step == nil {
		return inquiry{job: &r.Job, least: nothingExplains}
	}
	q := s.newInquiry(&r.Job, min(at, step.End))
	isLast := step.ID == r.lastEndedStep().ID
	recovers := r.NodeFailAction().IsInPlace()
	switch {
	case isLast && (recovers || at.Sub(step.End) <= scriptTail):
	case isLast:
		q.least = health.BlameLasting
	case recovers:
		q.least = max(q.least, health.BlamePresent)
	default:
		q.least = nothingExplains
	}
	return q
}

// nothingExplains is the value of inquiry.least that no condition reaches.
const nothingExplains = health.BlameLasting + 1

// lastUnresolvedStep returns the latest step that failed without a later step of the same name succeeding, or nil.
func (r *jobRow) lastUnresolvedStep() *job.Step {
	retriedAt := map[string]job.Time{}
	for _, step := range slices.Backward(r.allSteps()) {
		switch {
		case step.State == job.Completed:
			retriedAt[step.Name] = max(retriedAt[step.Name], step.Start)
		case isFailedStep(&step) && !isStoppedStep(&step) && retriedAt[step.Name] < step.End:
			return &step
		}
	}
	return nil
}

// isStoppedStep reports whether a step was canceled or exceeded one of its limits.
func isStoppedStep(s *job.Step) bool {
	return s.UserCancelled || s.TimedOut || s.State == job.OutOfMemory
}

// endedWithStoppedStep reports whether such a step is the likely cause of a script's failure at the given time.
func (r *jobRow) endedWithStoppedStep(at job.Time) bool {
	if last := r.lastEndedStep(); last != nil && (isFailedStep(last) || isStoppedStep(last)) {
		return isStoppedStep(last)
	}
	return slices.ContainsFunc(r.allSteps(), func(s job.Step) bool { return s.UserCancelled && at.Sub(s.End) <= cancelTail })
}

// cancelTail is the time within which a script that fails because a step was canceled exits. It is short, because
// scripts also cancel their own helpers.
const cancelTail = 2 * time.Second

// explainShare returns the strongest explanation on the node of one share.
func (s *Snapshot) explainShare(q inquiry, share *job.Share) explanation {
	var best explanation
	n := s.Node(share.Node)
	if n == nil || share.IsSpare() || s.cluster.Health.DryRun {
		return best
	}
	for c, cleared := range n.Health.Recent() {
		isOwnDoing := c.Holder != nil && c.Holder.Blamed && c.Holder.Job == q.job.ID
		blame := c.Blame(q.crash, cleared)
		if c.Finding.Check == health.CheckContainer && !s.hasFailedInContainer(q, share.Node) {
			continue
		}
		if blame >= q.least && blame > best.blame && !isOwnDoing && affectsShare(n, &c.Finding, share) {
			best = explanation{node: n, condition: c, blame: blame, crash: q.crash, isRepeat: q.crash.Started < q.job.Past.LastAt}
		}
	}
	return best
}

// hasFailedInContainer reports whether a container on the given node can have taken part in a failure.
func (s *Snapshot) hasFailedInContainer(q inquiry, node job.NodeID) bool {
	return q.job.Request.Container != nil || slices.ContainsFunc(s.WithSteps(q.job).Attempt.Steps, func(step job.Step) bool {
		// The inquiry for a step precedes the step's end.
		isSuspect := isFailedStep(&step) && !isStoppedStep(&step) || !step.State.HasEnded() && step.Start == q.crash.Started
		return step.Container != "" && isSuspect && slices.Contains(step.Nodes, node)
	})
}

// noteContainerUse keeps a job, and the pending tasks of its array, off the nodes that cannot start containers. The
// request of a script does not show that its steps use them. The caller stores r.
func (m *Machine) noteContainerUse(r *jobRow) {
	if r.EffectiveRequest().UsesContainers() {
		return
	}
	r.StartsContainers = true
	if r.Array.JobID == 0 {
		return
	}
	for _, task := range slices.Collect(m.work.ArrayJobs(r.Array.JobID)) {
		if task.ID != r.ID && task.State == job.Pending && !task.StartsContainers {
			row := m.edit(task.ID)
			row.StartsContainers = true
			m.put(row)
		}
	}
}

// explainFailure returns the strongest explanation on any node of the job.
func (s *Snapshot) explainFailure(q inquiry) explanation {
	var best explanation
	for i := range q.job.Alloc.Nodes {
		if e := s.explainShare(q, &q.job.Alloc.Nodes[i]); e.blame > best.blame {
			best = e
		}
	}
	return best
}

// newStepInquiry is like newInquiry, for a step that began at the given time. The restart of another step must not
// hide a fault from it.
func (s *Snapshot) newStepInquiry(j *job.Job, started, now job.Time) inquiry {
	q := s.newInquiry(j, now)
	q.crash.Started = started
	return q
}

// BlameFor returns how strongly the health of a share's node explains that tasks of a step have just failed.
func (s *Snapshot) BlameFor(j *job.Job, step *job.Step, share *job.Share, now job.Time) health.Blame {
	return s.explainShare(s.newStepInquiry(j, step.Start, now), share).blame
}

// explainUnfit returns the explanations on those nodes of the job that still have the fault.
func (s *Snapshot) explainUnfit(q inquiry) []explanation {
	var unfit []explanation
	for i := range q.job.Alloc.Nodes {
		if e := s.explainShare(q, &q.job.Alloc.Nodes[i]); e.blame >= health.BlamePresent {
			unfit = append(unfit, e)
		}
	}
	return unfit
}

// MayBeStalled reports whether a passing fault, such as a busy file server, can be the reason why j makes no
// progress. Such a job is not hung.
func (s *Snapshot) MayBeStalled(j *job.Job, now job.Time) bool {
	for _, share := range j.Alloc.Workers() {
		n := s.Node(share.Node)
		if n == nil {
			continue
		}
		for c, cleared := range n.Health.Recent() {
			if c.MayStall(cleared, now) && affectsShare(n, &c.Finding, &share) {
				return true
			}
		}
	}
	return false
}

// acceptExplanation records with the job that e is taken as the cause of its failure. The caller stores r.
func (m *Machine) acceptExplanation(r *jobRow, e explanation) {
	if faults := m.work.withFault(&r.Job, e.node, e.condition); faults != nil {
		r.Faults = faults
	}
	if e.condition.Finding.Check == health.CheckContainer {
		m.noteContainerUse(r)
	}
}

// restartAfterFailure restarts a job in place, if possible, once its nodes have been checked after the failure of its
// script. It reports whether it did. The nodes that still have a fault that explains the failure are replaced, or become
// job.Recovery.Suspects. The caller stores the row.
func (m *Machine) restartAfterFailure(r *jobRow) bool {
	recovery := r.Alloc.Recovery
	q := m.work.newExitInquiry(r, recovery.Since, recovery.Exit.ExitCode != 0 || recovery.Exit.Signal != 0)
	cause := m.work.explainFailure(q)
	if cause.blame == health.BlameNone {
		return m.restartAfterCrash(r)
	}
	unfit := m.work.explainUnfit(q)
	if !m.tryRestart(r, cause.interruption()) {
		return false
	}
	m.acceptExplanation(r, cause)
	if len(unfit) == len(r.Alloc.Workers()) && isSharedStall(unfit) {
		return true
	}
	for _, e := range unfit {
		if e.blame < health.BlameLasting && r.Alloc.Nodes[r.Alloc.ShareIndex(e.node.ID)].HasParkedData() {
			m.interrupt(r, lifecycle.Event{Why: e.interruption()})
			r.Alloc.Recovery.Suspects = append(slices.Clip(r.Alloc.Recovery.Suspects), e.node.ID)
		} else {
			m.interrupt(r, lossOf(e.node.ID, e.interruption()))
		}
	}
	return true
}

// isSharedStall reports whether several nodes have only a timeout that may pass. Its cause, such as a file server,
// would affect their replacements too, so the restart waits for it instead.
func isSharedStall(list []explanation) bool {
	return len(list) > 1 && !slices.ContainsFunc(list, func(e explanation) bool {
		return e.blame == health.BlameLasting || e.condition.Finding.Response().Basis != health.Timeout
	})
}

// traceProgram notes the job under which an error occurred, if a program can bring that error about. If the job
// has had the same error on another device before a restart, the program is the likelier cause.
func (e *healthEdit) traceProgram(c *health.Condition) {
	if c.Finding.Response().Program == health.Uninvolved || len(c.Finding.Indexes) == 0 || e.m.work.cluster.Health.DryRun {
		return
	}
	var holders []*job.Job
	for j := range e.m.work.JobsOnNode(e.node.ID) {
		// The share has failed already if this is not the first of its devices with the error.
		if holdsDevice(&e.node, &c.Finding, &j.Alloc.Nodes[j.Alloc.ShareIndex(e.node.ID)]) {
			holders = append(holders, j)
		}
	}
	if len(holders) != 1 {
		return
	}
	j := holders[0]
	c.Holder = &health.Holder{Job: j.ID, Rank: uint32(j.Alloc.ShareIndex(e.node.ID)), Attempt: j.Attempt.Number, Generation: j.Alloc.Generation}
	isFirstRun := j.Attempt.Number == 0 && j.Alloc.Generation == 0
	if isFirstRun || e.m.work.cluster.Health.ActionFor(&c.Finding) == health.ActionRecord {
		return
	}
	if earlier := e.findEarlierDevice(c); earlier != "" {
		e.culprits = append(e.culprits, culprit{condition: *c, earlier: earlier})
		c.BlameProgram()
	}
}

// findEarlierDevice names another device that had the error of c in another run of the same program, or returns
// "" if there is none.
func (e *healthEdit) findEarlierDevice(c *health.Condition) string {
	for n := range e.m.work.Nodes() {
		for other := range n.Health.Recent() {
			sameDevice := n.ID == e.node.ID && other.Finding.Device == c.Finding.Device
			if !c.SharesProgram(other) {
				continue
			}
			sameRun := other.Holder.Attempt == c.Holder.Attempt && other.Holder.Generation == c.Holder.Generation
			if other.Holder.Blamed || !sameDevice && !sameRun {
				return other.Finding.Device + " of " + n.Name
			}
		}
	}
	return ""
}

// culprit is a condition whose error has followed a program from an earlier device.
type culprit struct {
	condition health.Condition
	earlier   string
}

// stopCulprit ends the job that has caused an error on node n as FAILED, and puts the same error on other devices
// down to it too.
func (m *Machine) stopCulprit(n *partition.Node, found *culprit) {
	c := &found.condition
	comment := fmt.Sprintf("%s; it followed the job from %s, so the program is the likely cause", faultText(n, &c.Finding), found.earlier)
	switch r := m.edit(c.Holder.Job); {
	case r.State.IsActive() && r.Attempt.Cancel == nil:
		m.openIncident(r, conditionInterruption(n, c))
		m.terminate(r, &job.Cancel{Cause: job.CauseCulprit}, lifecycle.Event{At: m.work.now, Comment: comment})
		m.finish(r)
	case r.State == job.Failed && r.Flags&job.Completing != 0 && r.Attempt.Result.SystemComment == "":
		r.Attempt.Result.SystemComment = comment
		m.put(r)
	}
	isSame := func(other *health.Condition) bool { return c.SharesProgram(other) && !other.Holder.Blamed }
	for other := range m.work.Nodes() {
		if other.Health.Any(isSame) {
			e := m.editHealth(other)
			e.revise(isSame, (*health.Condition).BlameProgram, "the error followed a job to another device")
			e.commit()
		}
	}
}
