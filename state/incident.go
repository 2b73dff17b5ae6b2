package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"muster/event"
	"muster/health"
	"muster/internal/english"
	"muster/internal/hostlist"
	"muster/internal/setof"
	"muster/job"
	"muster/partition"
)

// An incident stays in its job's row while it is open, and afterwards until the job's first step and
// first progress have been added to it. Every change to an incident that is no longer open is
// appended to the outbox. Unless noted otherwise, the callers of the functions in this file store the
// row.

// maxEvidence bounds Incident.Evidence, in bytes.
const maxEvidence = 512

// editIncidents gives the row a private copy of its incident log, and returns it.
func (r *jobRow) editIncidents() *job.IncidentLog {
	log := &job.IncidentLog{}
	if r.Incidents != nil {
		*log = *r.Incidents
		log.Current = slices.Clone(log.Current)
	}
	r.Incidents = log
	return log
}

// dropIncidents removes the incidents for which isDone returns true from the row.
func (r *jobRow) dropIncidents(isDone func(job.Incident) bool) {
	if !slices.ContainsFunc(r.CurrentIncidents(), isDone) {
		return
	}
	log := r.editIncidents()
	log.Current = slices.DeleteFunc(log.Current, isDone)
	if len(log.Current) == 0 {
		log.Current = nil
	}
}

// updateIncidents calls update for each incident in the row for which match returns true. It returns
// the updated incidents.
func (m *Machine) updateIncidents(r *jobRow, match func(job.Incident) bool, update func(*job.Incident)) []job.Incident {
	if !slices.ContainsFunc(r.CurrentIncidents(), match) {
		return nil
	}
	var updated []job.Incident
	log := r.editIncidents()
	for k := range log.Current {
		i := &log.Current[k]
		if !match(*i) {
			continue
		}
		update(i)
		i.At = m.work.now
		if !i.IsOpen() {
			m.recordIncident(i)
		}
		updated = append(updated, *i)
	}
	return updated
}

// recordIncident appends the next revision of an incident to the outbox.
func (m *Machine) recordIncident(i *job.Incident) {
	i.Revision++
	record := *i
	m.appendOutbox(&outboxRow{incident: &record})
}

func isOpen(i job.Incident) bool { return i.IsOpen() }

// hasOpenIncidentOn reports whether a failure of the named node is already recorded for j's attempt.
func hasOpenIncidentOn(j *job.Job, node string) bool {
	return slices.ContainsFunc(j.CurrentIncidents(), func(i job.Incident) bool {
		return i.IsOpen() && i.Attempt == j.Attempt.Number && i.Names(node)
	})
}

// openIncident records that a job has been interrupted, unless the node already has an open incident.
func (m *Machine) openIncident(r *jobRow, why job.Interruption) {
	isSimulation := m.changes != nil
	if isSimulation || hasOpenIncidentOn(&r.Job, why.Node) || m.reopenIncident(r, why.Node) {
		return
	}
	// From now on, steps and progress belong to the new incident.
	isFull := len(r.CurrentIncidents()) == job.MaxOpenIncidents
	r.dropIncidents(func(i job.Incident) bool { return !i.IsOpen() && (i.FencedAt != 0 || isFull) })
	log := r.editIncidents()
	if len(log.Current) == job.MaxOpenIncidents {
		last := &log.Current[len(log.Current)-1]
		last.OtherNodes = append(slices.Clip(last.OtherNodes), why.Node)
		return
	}
	log.Current = append(log.Current, m.newIncident(r, log, why))
}

// reopenIncident opens the incident of a node that has left the attempt again, and reports whether there is one. The
// job had seemed to recover, as when a replacement arrives before the step that lost the node has ended. It is one fault.
func (m *Machine) reopenIncident(r *jobRow, node string) bool {
	if node == "" || r.Alloc == nil || shareIndexByName(r.Alloc, node) >= 0 {
		return false
	}
	isOnNode := func(i job.Incident) bool { return i.Attempt == r.Attempt.Number && i.Names(node) }
	reopened := m.updateIncidents(r, isOnNode, func(i *job.Incident) {
		i.Outcome = job.OutcomeRecovering
		i.FencedAt, i.ResumedAt, i.StepAt = 0, 0, 0
	})
	for k := range reopened {
		m.emitIncidentEvent(event.JobInterrupted, &r.Job, &reopened[k])
	}
	return len(reopened) > 0
}

// newIncident returns the job's next incident, counts it in the job's log and emits its event.
func (m *Machine) newIncident(r *jobRow, log *job.IncidentLog, why job.Interruption) job.Incident {
	log.Count++
	now := m.work.now
	start := r.Times.AttemptStart()
	i := job.Incident{
		Job: r.ID, Number: log.Count, At: now, ArrayID: r.Array.JobID, Task: r.Array.Task, Attempt: r.Attempt.Number,
		UID: r.Owner.UID, User: r.Owner.User, Account: r.Account,
		Cause: why.Cause, Node: why.Node, Evidence: english.Truncate(why.Evidence, maxEvidence),
	}
	// A fault that predates the attempt counts only from the attempt's start.
	i.DetectedAt = min(max(cmp.Or(why.DetectedAt, now), start), now)
	i.FaultAt = min(max(cmp.Or(why.FaultAt, now), start), i.DetectedAt)
	if r.State.HasEnded() {
		i.FaultAt = min(i.FaultAt, r.Times.End)
	}
	m.emitIncidentEvent(event.JobInterrupted, &r.Job, &i)
	return i
}

// recordFreeze records the time for which a node reports that it had frozen the attempt. One frozen node
// stalls the others, so overlapping reports form one incident. at is the index of the node's share.
func (m *Machine) recordFreeze(r *jobRow, c *AttemptReport, at int) {
	from := max(c.FrozenSince+r.Alloc.ClockLag, r.Times.AttemptStart())
	to := min(c.At+r.Alloc.ClockLag, m.work.now)
	if r.State.HasEnded() {
		to = min(to, r.Times.End)
	}
	if from >= to || !r.Alloc.Nodes[at].IsWorking() || hasOpenIncidentOn(&r.Job, c.Node) {
		return
	}
	var i job.Incident
	var credited job.Time
	switch last := r.LastFreeze(); {
	case last == nil || from > last.ResumedAt:
		evidence := "the job's lease expired while " + c.Node + " had no contact with the controllers"
		if r.Alloc.Lease == 0 && r.Alloc.FreezeAfter != 0 {
			evidence = c.Node + " had lost contact with the controllers, which could have restarted the job elsewhere"
		}
		i = m.newIncident(r, r.editIncidents(), job.Interruption{Cause: job.CauseFreeze, Evidence: evidence, FaultAt: from, DetectedAt: to})
		i.Outcome = job.OutcomeCancelled
		if !c.Ended {
			i.Outcome = job.OutcomeContinued
			m.emitIncidentEvent(event.JobRecovered, &r.Job, &i)
		}
	case to < last.FaultAt, from > last.FaultAt-eventClockSlack && to < last.ResumedAt+eventClockSlack:
		return // a repeated report, or one that adds too little for another record
	default:
		i = *last
		credited = last.ResumedAt - last.FaultAt
	}
	i.At = m.work.now
	i.FaultAt = min(i.FaultAt, from)
	i.ResumedAt = max(i.ResumedAt, to)
	m.recordIncident(&i)
	r.editIncidents().Freeze = &i
	if !c.Ended {
		m.creditLostTime(r, i.ResumedAt-i.FaultAt-credited)
	}
}

// isFurtherFailure reports whether the loss of node n adds to the interruption that has already ended
// j's attempt, as when a switch fails.
func isFurtherFailure(j *job.Job, n *partition.Node) bool {
	if j.State != job.NodeFail || !j.HasOpenIncident() || hasOpenIncidentOn(j, n.Name) {
		return false
	}
	at := j.Alloc.ShareIndex(n.ID)
	if at < 0 || j.WasRejected() {
		return false
	}
	share := &j.Alloc.Nodes[at]
	return share.HasRank() && share.HoldsResources()
}

// recordFurtherFailure opens an incident if isFurtherFailure holds, and then stores the job.
func (m *Machine) recordFurtherFailure(id job.ID, n *partition.Node, why job.Interruption) {
	if isFurtherFailure(m.work.Job(id), n) {
		r := m.edit(id)
		m.openIncident(r, why)
		m.put(r)
	}
}

// recordShrink records an interruption after which the job continues at once, without the node.
func (m *Machine) recordShrink(r *jobRow, why job.Interruption) {
	m.openIncident(r, why)
	isOnNode := func(i job.Incident) bool { return i.IsOpen() && i.Node == why.Node }
	resumed := m.updateIncidents(r, isOnNode, func(i *job.Incident) {
		i.Outcome = job.OutcomeShrunk
		i.ResumedAt = m.work.now
	})
	m.announceRecovery(r, &r.Job, "continues", resumed)
}

// markShrinksFenced completes the incidents of recordShrink whose nodes have been released.
func (m *Machine) markShrinksFenced(r *jobRow) {
	isReleased := func(i job.Incident) bool {
		return i.Outcome == job.OutcomeShrunk && i.FencedAt == 0 && shareIndexByName(r.Alloc, i.Node) < 0
	}
	for _, fenced := range m.updateIncidents(r, isReleased, func(i *job.Incident) { i.FencedAt = m.work.now }) {
		r.dropIncidents(func(i job.Incident) bool { return i.Number == fenced.Number })
	}
}

func shareIndexByName(a *job.Allocation, node string) int {
	return slices.IndexFunc(a.Nodes, func(s job.Share) bool { return s.Name == node })
}

// markIncidentsFenced records that the interrupted attempt has stopped on all affected nodes.
func (m *Machine) markIncidentsFenced(r *jobRow) {
	isUnfenced := func(i job.Incident) bool { return i.FencedAt == 0 }
	m.updateIncidents(r, isUnfenced, func(i *job.Incident) { i.FencedAt = m.work.now })
}

// markIncidentsRecovered records that a job continues in the repaired allocation next. A failed share
// of r.Alloc has its replacement at the same index of next, or is still marked Failed there.
func (m *Machine) markIncidentsRecovered(r *jobRow, next *job.Allocation) {
	recovered := r.Job
	recovered.Alloc = new(*next)
	recovered.Alloc.Nodes = slices.DeleteFunc(slices.Clone(next.Nodes), func(s job.Share) bool { return s.HasFailed() })
	outcome := job.OutcomeContinued
	verb := "continues"
	switch {
	case next.Recovery.StopsAllNodes():
		outcome = job.OutcomeRestartedJob
		verb = "restarted"
		recovered.Attempt.Number++
	case r.NodeFailAction() == job.NodeFailRestartStep:
		outcome = job.OutcomeRestartedStep
	}
	resumed := m.updateIncidents(r, isOpen, func(i *job.Incident) {
		i.Outcome = outcome
		i.ResumedAt = m.work.now
		at := shareIndexByName(r.Alloc, i.Node)
		switch {
		case at < 0 || !r.Alloc.Nodes[at].HasFailed():
		case next.Nodes[at].HasFailed():
			i.Outcome = job.OutcomeShrunk
		case next.Nodes[at].Name != i.Node:
			i.Replacement = next.Nodes[at].Name
			before := r.Alloc.ShareIndex(next.Nodes[at].Node)
			i.FromSpare = before >= 0 && r.Alloc.Nodes[before].IsSpare()
		}
	})
	m.announceRecovery(r, &recovered, verb, resumed)
}

// concludeIncidents sets the outcome of the open incidents of a job whose attempt has ended and left
// all its nodes, or that has ended while pending.
func (m *Machine) concludeIncidents(r *jobRow) {
	if len(r.CurrentIncidents()) == 0 {
		return
	}
	wasRejected := r.WasRejected()
	if wasRejected {
		m.revertRejectedStart(r)
	}
	if interruption := r.FinalInterruption(); interruption != nil {
		r.editPostmortem().Interruption = interruption
	}
	m.markIncidentsFenced(r)
	outcome := job.OutcomeCancelled
	switch {
	case r.IsRequeuing():
		outcome = job.OutcomeRequeued
	case r.State == job.Completed:
		outcome = job.OutcomeContinued
	case r.State == job.NodeFail, r.State == job.Failed, r.State == job.OutOfMemory:
		outcome = job.OutcomeFailed
	}
	m.updateIncidents(r, isOpen, func(i *job.Incident) { i.Outcome = outcome })
	r.dropIncidents(func(i job.Incident) bool { return !i.IsOpen() })
	if wasRejected && r.HasOpenIncident() {
		return
	}
	log := r.editIncidents()
	log.Previous = nil
	if r.HasOpenIncident() && r.Alloc != nil {
		for _, s := range r.Alloc.Workers() {
			log.Previous = append(log.Previous, s.Node)
		}
	}
}

// revertRejectedStart undoes the effect on incidents of an attempt that a preflight check rejected.
// Nothing ran, so the attempt was neither an interruption nor a resumption.
func (m *Machine) revertRejectedStart(r *jobRow) {
	r.dropIncidents(func(i job.Incident) bool { return i.IsOpen() && i.Attempt == r.Attempt.Number })
	isRequeued := func(i job.Incident) bool { return i.Outcome == job.OutcomeRequeued }
	m.updateIncidents(r, isRequeued, func(i *job.Incident) {
		i.ResumedAt = 0
		i.Replacement = ""
	})
}

// markIncidentsRestarted records that a job has started, if an interruption had requeued it. The
// nodes that the interrupted attempt did not have count as the replacements. It stores the job.
func (m *Machine) markIncidentsRestarted(id job.ID) {
	if j := m.work.Job(id); j == nil || !j.HasOpenIncident() {
		return
	}
	r := m.edit(id)
	previous := setof.List(r.Incidents.Previous)
	var added []string
	for _, s := range r.Alloc.Workers() {
		if !previous[s.Node] {
			added = append(added, s.Name)
		}
	}
	resumed := m.updateIncidents(r, isOpen, func(i *job.Incident) {
		i.ResumedAt = m.work.now
		if i.Node != "" && len(added) > 0 && shareIndexByName(r.Alloc, i.Node) < 0 {
			i.Replacement = added[0]
			added = added[1:]
		}
	})
	m.announceRecovery(r, &r.Job, "restarted", resumed)
	m.put(r)
}

// markIncidentsStepStarted records the first step after a job has resumed.
func (m *Machine) markIncidentsStepStarted(r *jobRow) {
	awaitsStep := func(i job.Incident) bool { return !i.IsOpen() && i.FencedAt != 0 && i.StepAt == 0 }
	m.updateIncidents(r, awaitsStep, func(i *job.Incident) { i.StepAt = m.work.now })
}

// markIncidentsProgress records the first sign of progress after a job has resumed.
func (m *Machine) markIncidentsProgress(r *jobRow, at job.Time) {
	hasResumed := func(i job.Incident) bool { return !i.IsOpen() && i.FencedAt != 0 }
	m.updateIncidents(r, hasResumed, func(i *job.Incident) { i.ProgressAt = max(at, i.ResumedAt) })
	r.dropIncidents(hasResumed)
}

// announceRecovery emits a job.recovered event for each incident in resumed, and sets the message for
// the job's output and its owner's mail. recovered is the job's record after the recovery. Jobs without
// recovery options get no message, as in Slurm.
func (m *Machine) announceRecovery(r *jobRow, recovered *job.Job, verb string, resumed []job.Incident) {
	for k := range resumed {
		m.emitIncidentEvent(event.JobRecovered, recovered, &resumed[k])
	}
	if len(resumed) == 0 || !r.HasRecoveryOptions() {
		return
	}
	text := verb + " after " + describeIncidents(resumed)
	if resumed[0].Outcome != job.OutcomeRequeued { // a requeue has its own mail
		m.queueRecoveryMail(r, resumed[0].Cause, text)
	}
	log := r.editIncidents()
	log.Notice = job.Notice{Number: log.Notice.Number + 1, Text: fmt.Sprintf("job %d %s", r.ID, text)}
	log.NoticeAttempt = recovered.Attempt.Number
}

// describeIncidents returns a phrase such as "the failure of n2, replaced by n5".
func describeIncidents(list []job.Incident) string {
	var nodes, replacements []string
	for _, i := range list {
		if i.Node != "" {
			nodes = append(append(nodes, i.Node), i.OtherNodes...)
		}
		if i.Replacement != "" {
			replacements = append(replacements, i.Replacement)
		}
	}
	var text string
	switch cause := list[0].Cause; {
	case len(nodes) == 0:
		text = "a " + strings.ReplaceAll(cause.String(), "_", " ")
	case cause == job.CauseDrain:
		text = "the drain of " + hostlist.Compress(nodes)
	case cause == job.CauseNodeStop:
		text = "the stop of " + hostlist.Compress(nodes)
	default:
		text = "the failure of " + hostlist.Compress(nodes)
	}
	if len(replacements) > 0 {
		text += ", replaced by " + hostlist.Compress(replacements)
	}
	return text
}

func (m *Machine) emitIncidentEvent(eventType event.Type, j *job.Job, i *job.Incident) {
	described := describeJob(j, eventType)
	described.Cause = i.Cause
	described.FailedNode = i.Node
	described.Outcome = i.Outcome
	described.Replacement = i.Replacement
	m.emit(&event.Event{Type: eventType, Job: described})
}

// conditionInterruption describes the interruption that condition c of node n causes.
func conditionInterruption(n *partition.Node, c *health.Condition) job.Interruption {
	return job.Interruption{Cause: job.CauseHealthCheck, Node: n.Name, Evidence: c.Finding.String(), FaultAt: c.First}
}

// lostStepInterruption describes the end of a script after step s, for which isLostStep holds.
func lostStepInterruption(j *job.Job, s *job.Step) job.Interruption {
	evidence := fmt.Sprintf("the script ended after step %d had lost the node", s.ID)
	return job.Interruption{Cause: job.CauseNodeFault, Node: j.Alloc.NodeName(s.FailedNodes[0]), Evidence: evidence, FaultAt: s.End}
}

// downInterruption describes the interruption that setting node n down causes.
func (s *Snapshot) downInterruption(n *partition.Node, unresponsive bool) job.Interruption {
	if unresponsive {
		return s.silenceInterruption(s.Node(n.ID))
	}
	return job.Interruption{Cause: job.CauseNodeDown, Node: n.Name, Evidence: n.Reason}
}

// removalInterruption describes the interruption that the removal of node n from the cluster causes.
func removalInterruption(n *partition.Node) job.Interruption {
	return job.Interruption{Cause: job.CauseNodeDown, Node: n.Name, Evidence: "the node was removed from the cluster"}
}

// stopEvidence is the evidence of all interruptions by a partition.Stop, whether or not the job has left in time.
const stopEvidence = "the node was stopped"

// silenceInterruption describes the interruption that the silence of node n causes.
func (s *Snapshot) silenceInterruption(n *partition.Node) job.Interruption {
	if n.Stop != nil { // also if it was killed before it could report its end
		return job.Interruption{Cause: job.CauseNodeStop, Node: n.Name, Evidence: stopEvidence, FaultAt: min(n.Stop.Deadline, s.now)}
	}
	why := job.Interruption{Cause: job.CauseNotResponding, Node: n.Name, Evidence: "no heartbeat", FaultAt: n.LastHeartbeat, DetectedAt: n.UnresponsiveSince}
	if why.FaultAt == 0 && n.UnresponsiveSince != 0 {
		why.FaultAt = n.UnresponsiveSince - job.Time(s.cluster.Timers.NotRespondingTimeout)*1000
	}
	return why
}

// rebootInterruption describes the interruption by node n, which registers without its jobs. n is its record
// before the registration.
func (s *Snapshot) rebootInterruption(n *partition.Node, bootTime job.Time) job.Interruption {
	why := s.silenceInterruption(n)
	if n.Stop != nil {
		return why
	}
	why.Cause = job.CauseReboot
	why.Evidence = "the node restarted without the job"
	if why.FaultAt == 0 && bootTime > n.BootTime {
		why.FaultAt = bootTime
	}
	return why
}
