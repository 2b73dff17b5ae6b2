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

// openMode returns the --open-mode with which a job's attempt is launched. From cluster version 2 on, the default
// replaces only the files of older submissions. Before, it truncates all.
func openMode(snap *state.Snapshot, j *job.Job) job.TriState {
	mode := cmp.Or(j.Request.Batch.Append, snap.Cluster().Policy.OpenMode.Append())
	isLeftToNode := mode == job.Default && snap.Version() >= 2
	if !isLeftToNode && j.Request.Batch.Append == job.Default && j.ContinuesWork() {
		return job.Yes
	}
	return mode
}

// keepsOutput reports whether a job's attempt appends to the output of its earlier attempts.
func keepsOutput(snap *state.Snapshot, j *job.Job) bool {
	mode := openMode(snap, j)
	return mode == job.Yes || mode == job.Default && snap.Version() >= 2 && j.Submission().IsRestart
}
