package state

import (
	"slices"

	"muster/job"
	"muster/partition"
)

// When a job ends, each of its nodes reports its release separately. Storing a new job record for
// every report would take time quadratic in the number of nodes, which stalls the controller for
// seconds on jobs with thousands of nodes. Consecutive reports in an entry are therefore batched
// into one new record per job. The resulting state is the same as if they had been applied one by
// one. Stage-in reports, and nodes that one command removes from a job, are batched likewise.

// maxUnbatchedShares is the job size, in nodes, up to which batching saves nothing.
const maxUnbatchedShares = 3

// maxBatchedJobs bounds the number of jobs in a batch, which is searched linearly.
const maxBatchedJobs = 64

// batchedAlloc accumulates the batched changes to one job's allocation.
type batchedAlloc struct {
	job        job.ID
	alloc      *job.Allocation // private copy that no record refers to yet
	unreleased int             // number of unreleased shares
}

// tryBatchReport batches a report that affects only one share of a job. It returns false for any
// other report, which the caller must apply after flushBatched.
func (m *Machine) tryBatchReport(c *AttemptReport) bool {
	j := m.work.Job(c.Job)
	if j == nil || j.Attempt.Number != c.Attempt || c.FrozenSince != 0 {
		return false
	}
	if j.Alloc == nil || len(j.Alloc.Nodes) <= maxUnbatchedShares {
		return false
	}
	n := m.work.NodeByName(c.Node)
	if n == nil || c.BootID != "" && c.BootID != n.BootID {
		return false
	}
	switch event := c.event(); {
	case event == reportListener:
		return false
	case event == reportLeaseHeld:
		return m.tryBatchLease(j, n)
	case c.Staged:
		return event == reportOther && !c.OverLimit && !c.LostSnapshot && m.tryBatchStaged(j, n, c)
	case j.IsRecovering():
		return (event == reportReleased || event == reportParked) && m.tryBatchStop(j, n, c)
	default:
		return event != reportParked && m.tryBatchRelease(j, n, c)
	}
}

// tryBatchLease records in the job's batched allocation that node n has confirmed its lease. It
// returns false if the job holds no share on n.
func (m *Machine) tryBatchLease(j *job.Job, n *partition.Node) bool {
	s := m.batchFor(j).shareOn(n.ID)
	if s == nil || !s.HoldsResources() {
		return false
	}
	s.ConfirmLease()
	return true
}

// tryBatchStop batches the report that a healthy node has cleaned up for a recovery, provided that
// other workers of the job are still stopping.
func (m *Machine) tryBatchStop(j *job.Job, n *partition.Node, c *AttemptReport) bool {
	saysMore := c.Ended || c.DrainReason != "" || c.Unsaved != nil || c.ResultsNotice != ""
	if saysMore || c.Joules > 0 && m.roundsUsage(j) {
		return false
	}
	b := m.batchFor(j)
	s := b.shareOn(n.ID)
	isHealthy := s != nil && s.IsInUse() && s.MustStop() && !s.IsReturning()
	overflows := b.alloc.Joules+c.Joules < c.Joules
	if !isHealthy || overflows || !anyShare(b.alloc, func(o *job.Share) bool { return o != s && o.HasRank() && o.MustStop() }) {
		return false
	}
	if c.Parked {
		s.Park()
	} else {
		s.FinishStop()
	}
	c.addUsageTo(b.alloc)
	return true
}

// isCompleting reports whether a job has ended and is waiting for its nodes to clean up.
func isCompleting(j *job.Job) bool { return !j.State.IsActive() && j.Flags&job.Completing != 0 }

// tryBatchRelease batches a report for a completing job, unless it comes from the job's last node
// or reports the exit of the batch script.
func (m *Machine) tryBatchRelease(j *job.Job, n *partition.Node, c *AttemptReport) bool {
	scriptExited := c.Ended && (j.Alloc.BatchNode == n.ID || j.Alloc.BatchNode == 0)
	roundsEnergy := c.Joules > 0 && m.roundsUsage(j)
	if !isCompleting(j) || scriptExited || roundsEnergy {
		return false
	}
	b := m.batchFor(j)
	s := b.shareOn(n.ID)
	isHeld := s != nil && s.IsRetained()
	overflows := b.alloc.Joules+c.Joules < c.Joules
	if !isHeld || b.unreleased == 1 || overflows {
		return false
	}
	if c.DrainReason != "" {
		m.drainAfterFailure(n, c.DrainReason)
	}
	if c.Released && len(j.Request.Staging.Out) > 0 {
		m.noteStageOut(j, b.alloc, b.alloc.ShareIndex(n.ID), c)
	}
	if c.isCleanedUp() {
		s.Release()
		b.unreleased--
		c.addUsageTo(b.alloc)
	}
	return true
}

// tryBatchStaged batches a stage-in report, provided that other nodes of the job are still
// staging.
func (m *Machine) tryBatchStaged(j *job.Job, n *partition.Node, c *AttemptReport) bool {
	isRunning := j.State.IsActive() && !j.IsBooting()
	if !isRunning || c.DrainReason != "" {
		return false
	}
	b := m.batchFor(j)
	s := b.shareOn(n.ID)
	isStillAwaited := func(o *job.Share) bool { return o != s && o.AwaitsInput() && (o.IsWorking() || !s.IsWorking()) }
	if s == nil || !s.HoldsResources() || !anyShare(b.alloc, isStillAwaited) {
		return false
	}
	s.FinishStageIn()
	return true
}

// tryBatchLoss is the batched form of loseShare for any but the last node of a completing job. If
// it returns false, the caller must call flushBatched and then loseShare.
func (m *Machine) tryBatchLoss(j *job.Job, n *partition.Node, cleanedUp bool) bool {
	if !isCompleting(j) || j.IsStagingOut() || j.IsBooting() || len(j.Alloc.Nodes) <= maxUnbatchedShares {
		return false
	}
	b := m.batchFor(j)
	s := b.shareOn(n.ID)
	switch {
	case !cleanedUp, !s.HoldsResources(): // already released if the command names the node twice
		return true
	case s.IsLeaving(), b.unreleased == 1:
		return false
	}
	s.Release()
	b.unreleased--
	return true
}

// roundsUsage reports whether the job's QOS has a fractional usage factor, in which case charging
// a sum can round differently from charging its parts.
func (m *Machine) roundsUsage(j *job.Job) bool {
	q := m.work.registry.LookupQOS(j.QOS)
	if q == nil {
		return false
	}
	factor, set := q.UsageFactor.Get()
	return set && factor%1000 != 0
}

// batchFor returns the batched allocation of a job, creating it if necessary.
func (m *Machine) batchFor(j *job.Job) *batchedAlloc {
	for i := range m.batched {
		if m.batched[i].job == j.ID {
			return &m.batched[i]
		}
	}
	if len(m.batched) == maxBatchedJobs {
		m.flushBatched()
	}
	next := *j.Alloc
	next.Nodes = slices.Clone(next.Nodes)
	m.batched = append(m.batched, batchedAlloc{job: j.ID, alloc: &next, unreleased: next.UnreleasedCount()})
	return &m.batched[len(m.batched)-1]
}

// shareOn returns the share on the given node, or nil if there is none.
func (b *batchedAlloc) shareOn(id job.NodeID) *job.Share {
	if at := b.alloc.ShareIndex(id); at >= 0 {
		return &b.alloc.Nodes[at]
	}
	return nil
}

// flushBatched stores a new record for each job in the batch and empties the batch.
func (m *Machine) flushBatched() {
	for _, b := range m.batched {
		r := m.edit(b.job)
		r.Alloc = b.alloc
		m.put(r)
	}
	clear(m.batched)
	m.batched = m.batched[:0]
}
