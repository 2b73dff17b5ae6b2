package state

import (
	"cmp"
	"time"

	"muster/job"
	"muster/partition"
)

// The time limit counts only time in which the job could run. The time that a fault takes from a job is still charged.

// lostTimeReportWait is how long a node may take to report a freeze once it has the leader again.
const lostTimeReportWait = 15 * time.Second

// creditLostTime postpones the time limit of a running attempt. The caller stores the row.
func (m *Machine) creditLostTime(r *jobRow, lost job.Time) {
	if m.work.Version() < 2 || lost <= 0 || r.State != job.Running || r.Attempt.Cancel != nil {
		return
	}
	r.editAlloc().LostTime += lost
	if r.Times.LimitEnd != 0 {
		r.Times.LimitEnd += lost
		r.capAtReservationEnd()
	}
}

// limitStart returns the time from which the limit of an active attempt would count if nothing had paused it.
func (r *jobRow) limitStart() job.Time {
	return r.Times.Start + r.Times.TotalSuspended() + r.Alloc.LostTime
}

// creditLateLaunches gives back the time for which jobs have waited for a node that now responds again. silent is its
// record from before that.
func (m *Machine) creditLateLaunches(silent *partition.Node) {
	if m.work.Version() < 2 || silent.LastHeartbeat == 0 {
		return
	}
	for _, id := range m.jobsOn(silent.ID) {
		// An unconfirmed attempt is postponed when it is confirmed.
		if j := m.work.Job(id); isLaunchedInSilence(j, silent) && !j.IsUnconfirmed() {
			r := m.edit(id)
			m.creditLostTime(r, m.work.now-j.Times.AttemptStart())
			m.put(r)
		}
	}
}

// isLaunchedInSilence reports whether j's script was sent to node n after the last message from it.
func isLaunchedInSilence(j *job.Job, n *partition.Node) bool {
	return j.State == job.Running && !j.IsBooting() && j.Alloc.BatchNode == n.ID && n.LastHeartbeat != 0 && n.LastHeartbeat <= j.Times.AttemptStart()
}

// MayRegainTime reports whether a fault that the leader cannot measure yet may have kept j from running before its time
// limit. The job is then not overdue. That lasts until its nodes are back or down.
func (s *Snapshot) MayRegainTime(j *job.Job, now job.Time) bool {
	if s.Version() < 2 {
		return false
	}
	freezeAfter := time.Duration(cmp.Or(j.Alloc.Lease, j.Alloc.FreezeAfter)) * time.Second
	mayHaveFrozen := func(from, to job.Time) bool {
		// The last renewal may be a good deal older than the last message, but not by half of its duration.
		return freezeAfter != 0 && from.Add(freezeAfter/2) < min(to, j.Times.LimitEnd) && now.Sub(to) < lostTimeReportWait
	}
	if mayHaveFrozen(s.LastOutage()) {
		return true
	}
	for _, share := range j.Alloc.Workers() {
		switch n := s.Node(share.Node); {
		case n == nil || !share.IsWorking():
		case n.LastHeartbeat != 0:
			if isLaunchedInSilence(j, n) || mayHaveFrozen(n.LastHeartbeat, now) {
				return true
			}
		case mayHaveFrozen(n.LastSilence.From, n.LastSilence.To):
			return true
		}
	}
	return false
}
