package dispatch

import (
	"cmp"
	"path"

	"muster/job"
	"muster/slurm/env"
	"muster/state"
)

// sharesErrorFile reports whether another job of the same user has run beside j with the same file for its errors.
// j may be nil.
func sharesErrorFile(snap *state.Snapshot, j *job.Job) bool {
	if j == nil || errorFile(j) == "" {
		return false
	}
	own := errorFile(j)
	scope := state.UserScope(j.Owner.UID)
	scope.NotPending = true
	for other := range snap.Candidates(scope) {
		overlaps := other.Alloc != nil && (other.State.IsActive() || other.Times.End > j.Times.Start)
		if overlaps && other.Owner.UID == j.Owner.UID && other.ID != j.ID && other.Het.Offset == 0 && errorFile(other) == own {
			return true
		}
	}
	return false
}

// errorFile identifies the file with the errors of a batch script. It returns "" if the name is unique to the job.
func errorFile(j *job.Job) string {
	batch := &j.Request.Batch
	pattern := cmp.Or(batch.Stderr, batch.Stdout)
	if pattern == "" || env.PatternNamesJob(pattern) {
		return ""
	}
	name := env.ExpandPattern(pattern, &env.PatternValues{Job: j.ID, ArrayJob: j.Array.JobID, ArrayTask: j.Array.Task, Name: j.NameAtLaunch()})
	if path.IsAbs(name) {
		return path.Clean(name)
	}
	return path.Join(batch.WorkDir, name)
}
