package state

import (
	"slices"

	"muster/gres"
	"muster/health"
	"muster/job"
	"muster/partition"
)

// eventClockSlack is the error, in milliseconds, allowed for in the time that a node gives an event.
const eventClockSlack = 1000

// jobEffect is a condition together with the jobs that it affects.
type jobEffect struct {
	condition health.Condition
	jobs      []job.ID
}

// affectedJobs returns the jobs that hold the device or node of a condition, including completing
// ones. An event that needs no action does not affect jobs that started after it.
func (s *Snapshot) affectedJobs(n *partition.Node, c *health.Condition) []*job.Job {
	isTransient := c.Owner == health.OwnerEvent && c.Action <= health.ActionRecord
	var jobs []*job.Job
	for j := range s.JobsOnNode(n.ID) {
		share := &j.Alloc.Nodes[j.Alloc.ShareIndex(n.ID)]
		startedLater := isTransient && j.Times.Start > c.Last+eventClockSlack
		isSpared := c.Finding.Check == health.CheckContainer && !s.hasUsedContainers(j)
		if !startedLater && !isSpared && affectsShare(n, &c.Finding, share) {
			jobs = append(jobs, j)
		}
	}
	return jobs
}

// hasUsedContainers reports whether the script or a step of the current attempt has asked for a container.
func (s *Snapshot) hasUsedContainers(j *job.Job) bool {
	return j.EffectiveRequest().UsesContainers() || slices.ContainsFunc(s.WithSteps(j).Attempt.Steps, func(step job.Step) bool { return step.Container != "" })
}

// affectsShare reports whether a job still uses its share of node n, and holdsDevice is true for it.
func affectsShare(n *partition.Node, f *health.Finding, share *job.Share) bool {
	return share.IsInUse() && holdsDevice(n, f, share)
}

// holdsDevice reports whether a share of node n includes the device of a finding, or a shard of it. A finding
// without a GRES concerns every share.
func holdsDevice(n *partition.Node, f *health.Finding, share *job.Share) bool {
	if f.GRES == "" {
		return true
	}
	for _, g := range share.GRES {
		name := g.Name
		held := g.Index
		if gres.IsShard(name) {
			shards := n.GRES.Shards()
			name, held = shards.Blocked(name, held)
		}
		isHeld := func(i uint32) bool { return held.Has(int(i)) }
		if name == f.GRES && (len(f.Indexes) == 0 || slices.ContainsFunc(f.Indexes, isHeld)) {
			return true
		}
	}
	return false
}

// faultText describes a finding on node n to a job's user.
func faultText(n *partition.Node, f *health.Finding) string {
	return "node " + n.Name + ": " + f.String()
}

// withFault returns the faults of j with c added, or nil if the job has that fault already.
func (s *Snapshot) withFault(j *job.Job, n *partition.Node, c *health.Condition) []job.Fault {
	severity := c.Finding.Severity
	if c.EndsJobs() {
		severity = health.SeverityBroken + 1 // outranks every fault that the job survives
	}
	return j.WithFault(s.now, uint8(severity), faultText(n, &c.Finding))
}

// isNoteworthy reports whether the users of running jobs are told of c. They have no interest in a fault that may
// pass, or in a harmless one that is not about their devices.
func isNoteworthy(c *health.Condition) bool {
	f := &c.Finding
	isHarmless := f.Severity == health.SeverityInfo && len(f.Indexes) == 0 && c.Action == health.ActionRecord
	return c.IsConfirmed() && !isHarmless
}

// isNewsToJobs reports whether c affects a job that has not been notified of it, or whose failure it may explain.
func (s *Snapshot) isNewsToJobs(n *partition.Node, c *health.Condition) bool {
	return slices.ContainsFunc(s.affectedJobs(n, c), func(j *job.Job) bool {
		mayExplain := hasOwnOutcome(j) && hasFailed(j) && c.Finding.Response().Lookback > 0
		return mayExplain || isNoteworthy(c) && s.withFault(j, n, c) != nil
	})
}

// notifyJobs adds the condition to the records of the affected jobs, from where the dispatcher sends
// it to their output.
func (m *Machine) notifyJobs(n *partition.Node, effect *jobEffect) {
	if !isNoteworthy(&effect.condition) {
		return
	}
	for _, id := range effect.jobs {
		if faults := m.work.withFault(m.work.Job(id), n, &effect.condition); faults != nil {
			r := m.edit(id)
			r.Faults = faults
			m.put(r)
		}
	}
}

// failJobs takes node n away from the affected jobs if the condition's action is to fail them.
func (m *Machine) failJobs(n *partition.Node, effect *jobEffect) {
	if !effect.condition.EndsJobs() {
		return
	}
	for _, id := range effect.jobs {
		j := m.work.Job(id)
		if !j.State.IsActive() {
			m.recordFurtherFailure(id, n, conditionInterruption(n, &effect.condition))
			continue
		}
		at := j.Alloc.ShareIndex(n.ID)
		if at < 0 || j.Alloc.Nodes[at].IsLeaving() {
			continue
		}
		if awaitsPower(j) {
			m.releaseAfterFailedBoot(j, n)
			continue
		}
		if j.AwaitsPreflight() {
			m.rejectWaiting(j, job.CauseRejection, n.Name, rejectionDetail(n.Name, effect.condition.Finding.String()))
			continue
		}
		m.loseShare(m.edit(id), n, conditionInterruption(n, &effect.condition), false)
	}
}
