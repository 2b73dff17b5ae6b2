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
		if !startedLater && affectsShare(n, &c.Finding, share) {
			jobs = append(jobs, j)
		}
	}
	return jobs
}

// affectsShare reports whether a job's share of node n includes the device of a finding, or a shard
// of it. A finding without a device affects every share.
func affectsShare(n *partition.Node, f *health.Finding, share *job.Share) bool {
	if share.Released || share.Leaving || share.Failed {
		return false
	}
	if len(f.Indexes) == 0 {
		return true
	}
	for _, g := range share.GRES {
		name := g.Name
		held := g.Index
		if name == gres.Shard {
			shards := n.GRES.Shards()
			name, held = shards.Blocked(name, held)
		}
		if name == f.GRES && slices.ContainsFunc(f.Indexes, func(i uint32) bool { return held.Has(int(i)) }) {
			return true
		}
	}
	return false
}

// faultText describes a finding on node n to a job's user.
func faultText(n *partition.Node, f *health.Finding) string {
	return "node " + n.Name + ": " + f.String()
}

// withFault returns the faults of j with c added, or nil if the job need not be notified of c. A
// harmless finding that is not about one of the job's devices is of no interest to its user.
func (s *Snapshot) withFault(j *job.Job, n *partition.Node, c *health.Condition) []job.Fault {
	f := &c.Finding
	if f.Severity == health.SeverityInfo && len(f.Indexes) == 0 && c.Action == health.ActionRecord {
		return nil
	}
	severity := f.Severity
	if endsJobs(c) {
		severity = health.SeverityBroken + 1 // outranks every fault that the job survives
	}
	return j.WithFault(s.now, uint8(severity), faultText(n, f))
}

func endsJobs(c *health.Condition) bool { return c.Action == health.ActionFail && c.Blocks() }

// hasUnnotifiedJobs reports whether c affects a job that has not been notified of it.
func (s *Snapshot) hasUnnotifiedJobs(n *partition.Node, c *health.Condition) bool {
	return slices.ContainsFunc(s.affectedJobs(n, c), func(j *job.Job) bool { return s.withFault(j, n, c) != nil })
}

// notifyJobs adds the condition to the records of the affected jobs, from where the dispatcher sends
// it to their output.
func (m *Machine) notifyJobs(n *partition.Node, effect *jobEffect) {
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
	if !endsJobs(&effect.condition) {
		return
	}
	for _, id := range effect.jobs {
		j := m.work.Job(id)
		if !j.State.IsActive() {
			m.recordFurtherFailure(id, n, conditionInterruption(n, &effect.condition))
			continue
		}
		at := j.Alloc.ShareIndex(n.ID)
		if at < 0 || j.Alloc.Nodes[at].Leaving {
			continue
		}
		if awaitsPower(j) {
			m.releaseAfterFailedBoot(j, n)
			continue
		}
		if j.AwaitsPreflight() {
			m.rejectWaiting(j, n.Name, rejectionDetail(n.Name, effect.condition.Finding.String()))
			continue
		}
		r := m.edit(id)
		if !r.Request.NoKill && !j.Alloc.Nodes[at].Spare && !m.work.mayRecoverInPlace(j) {
			r.countNodeFault()
		}
		m.loseShare(r, n, conditionInterruption(n, &effect.condition), false)
	}
}

// explainFailure returns a condition that can have made j fail, and its node, or nil if there is
// none.
func (s *Snapshot) explainFailure(j *job.Job) (*partition.Node, *health.Condition) {
	for i := range j.Alloc.Nodes {
		share := &j.Alloc.Nodes[i]
		n := s.Node(share.Node)
		if c := findFault(n, share); c != nil {
			return n, c
		}
	}
	return nil, nil
}

// findFault returns a condition of node n that can make tasks on a share fail, or nil if there is none.
// n may be nil.
func findFault(n *partition.Node, share *job.Share) *health.Condition {
	if n == nil || n.Health == nil || share.Spare {
		return nil
	}
	for k := range n.Health.Conditions {
		c := &n.Health.Conditions[k]
		if c.ExplainsFailure() && affectsShare(n, &c.Finding, share) {
			return c
		}
	}
	return nil
}
