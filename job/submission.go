package job

import (
	"cmp"
	"slices"

	"muster/internal/provenance"
)

// Submission returns the identity under which the job's current attempt writes its output and results.
func (j *Job) Submission() *provenance.Submission {
	s := &provenance.Submission{
		Job:  uint32(cmp.Or(j.Array.JobID, j.Het.Leader, j.ID)),
		AtMS: int64(j.Times.Submit), WritesFromMS: int64(j.Times.Submit), IsRestart: j.Attempt.Number > 0,
	}
	if j.Request.Cron.Spec != "" { // each run is new work, which begins with a requeue that clears the history
		s.IsRestart = slices.ContainsFunc(j.Past.Tallies, func(t CauseTally) bool { return t.Cause != CauseRequeue })
		if !s.IsRestart {
			s.AtMS = int64(j.Times.Start)
		}
	}
	if j.Array.JobID == 0 && !s.IsRestart {
		s.WritesFromMS = int64(j.Times.Start)
	}
	return s
}
