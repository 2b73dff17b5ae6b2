package schedule

import (
	"maps"
	"slices"

	"muster/job"
	"muster/sched"
	"muster/state"
)

// Details of the pending reasons of jobs that the scheduler skips.
const (
	quarantineDetail = "the scheduler skips the job because it, or several other jobs of its user, caused an internal error; " +
		"update or cancel the user's jobs with this reason, and tell an administrator"
	arraysPausedDetail = "the controllers hold the most job records that limits.max_jobs and limits.max_array_size allow; " +
		"the records of an array are freed when all its tasks have ended, so cancel an array or have max_jobs raised"
)

// isJobTableOverfull reports whether no more array tasks may start. Each started task adds a record
// that stays until its array has ended, so the table needs room for one whole array beyond
// limits.max_jobs.
func isJobTableOverfull(snap *state.Snapshot) bool {
	limits := &snap.Cluster().Limits
	return limits.MaxJobs > 0 && snap.JobCount() >= int(limits.MaxJobs)+int(limits.MaxArraySize)
}

// updateSkipped decides which jobs the next cycle skips, and reports whether that has changed.
func (s *Scheduler) updateSkipped(snap *state.Snapshot) bool {
	released := s.quarantine.releaseChanged(snap)
	wasPaused := s.arraysPaused
	s.arraysPaused = isJobTableOverfull(snap)
	if s.arraysPaused && !wasPaused {
		s.Log.Warn("not starting array tasks because the job table is full; cancel an array or raise limits.max_jobs", "records", snap.JobCount())
	}
	return released || s.arraysPaused != wasPaused
}

// skipSet is an immutable copy of what the scheduler skips, which a survey can share.
type skipSet struct {
	quarantine   quarantine
	arraysPaused bool
}

func (s *Scheduler) currentSkips() *skipSet {
	return &skipSet{quarantine{maps.Clone(s.quarantine.culprits), maps.Clone(s.quarantine.perUser)}, s.arraysPaused}
}

func (s *skipSet) isEmpty() bool { return len(s.quarantine.culprits) == 0 && !s.arraysPaused }

func (s *skipSet) has(j *job.Job) bool { return s.reason(j) != nil }

// reason returns why the scheduler skips a pending job, or nil if it does not.
func (s *skipSet) reason(j *job.Job) []job.PendingReason {
	switch {
	case s.quarantine.contains(j):
		return []job.PendingReason{{Reason: job.ReasonSystemFailure, Detail: quarantineDetail}}
	case s.arraysPaused && j.Array.Pending.Len() > 1: // the last task takes over the array's record
		return []job.PendingReason{{Reason: job.ReasonJobArrayTaskLimit, Detail: arraysPausedDetail}}
	}
	return nil
}

// withReasons returns plan with a pending reason for each skipped job. It does not modify plan.
func (s *skipSet) withReasons(plan *sched.Plan, snap *state.Snapshot) *sched.Plan {
	if s.isEmpty() {
		return plan
	}
	out := *plan
	out.Diagnoses = slices.Clone(plan.Diagnoses)
	for j := range snap.PendingJobs() {
		if reasons := s.reason(j); reasons != nil {
			out.Diagnoses = append(out.Diagnoses, sched.Diagnosis{Job: j.ID, Reasons: reasons})
		}
	}
	return &out
}
