package dispatch

import (
	"cmp"
	"path"
	"slices"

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

// errorFile is outputFile for the errors of a batch script.
func errorFile(j *job.Job) string {
	return outputFile(j, cmp.Or(j.Request.Batch.Stderr, j.Request.Batch.Stdout))
}

// outputFile returns the path for a filename pattern of a batch script, or "" if the name is unique to the job.
func outputFile(j *job.Job, pattern string) string {
	if pattern == "" || env.PatternNamesJob(pattern) {
		return ""
	}
	values := &env.PatternValues{Job: j.ID, ArrayJob: j.Array.JobID, ArrayTask: j.Array.Task, Name: j.NameAtLaunch(), User: j.Owner.User}
	if j.Alloc != nil && env.PatternHas(pattern, "N") {
		if i := slices.IndexFunc(j.Alloc.Nodes, func(s job.Share) bool { return s.Node == j.Alloc.BatchNode }); i >= 0 {
			values.Node = j.Alloc.Nodes[i].Name
		}
	}
	name := env.ExpandPattern(pattern, values)
	if path.IsAbs(name) {
		return path.Clean(name)
	}
	return path.Join(j.Request.Batch.WorkDir, name)
}

// outputsInUse counts the streams of unfinished batch scripts by their file, and then by the ID of their submission.
//
// A lock on the file would tell the same, but not on every file system, and not while a job is requeued. It would also block
// forever a program that locks its own output.
type outputsInUse map[string]map[uint32]int

// update applies the changes between two snapshots. old is nil for the first.
func (o *outputsInUse) update(old, snap *state.Snapshot) {
	if old == nil {
		*o = outputsInUse{}
	}
	for id := range snap.DiffJobs(old) {
		o.count(snap.Job(id), 1)
		if old != nil {
			o.count(old.Job(id), -1)
		}
	}
}

// count adds n for each stream of j, which may be nil.
func (o outputsInUse) count(j *job.Job, n int) {
	if j == nil || !needsOutput(j) {
		return
	}
	for _, pattern := range []string{j.Request.Batch.Stdout, j.Request.Batch.Stderr} {
		file := outputFile(j, pattern)
		if file == "" {
			continue
		}
		if o[file] == nil {
			o[file] = map[uint32]int{}
		}
		writers, id := o[file], j.Submission().Job
		if writers[id] += n; writers[id] == 0 {
			delete(writers, id)
		}
		if len(writers) == 0 {
			delete(o, file)
		}
	}
}

// needsOutput reports whether a job's batch script has started, and the job still runs or will run again.
func needsOutput(j *job.Job) bool {
	switch {
	case j.Request.Interactive || j.Het.Offset != 0:
		return false
	case j.State.HasEnded():
		return j.Flags&(job.Requeued|job.RequeueHold|job.SpecialExit|job.StageOut) != 0
	}
	return j.State.IsActive() || j.Attempt.Number > 0 && j.Submission().IsRestart
}

// hasOtherWriter reports whether another submission uses the file that j names with a pattern.
func (o outputsInUse) hasOtherWriter(j *job.Job, pattern string) bool {
	for id := range o[outputFile(j, pattern)] {
		if id != j.Submission().Job {
			return true
		}
	}
	return false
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
