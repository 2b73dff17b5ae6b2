package job

import (
	"fmt"
	"path"
	"strings"
	"time"
)

// S3Scheme begins a staging source or destination in an S3 bucket.
const S3Scheme = "s3://"

// SplitRemote splits a staging source or destination of the form REMOTE:PATH. It returns false for a local path.
func SplitRemote(p string) (remote, rest string, ok bool) {
	remote, rest, ok = strings.Cut(p, ":")
	return remote, rest, ok && !strings.Contains(remote, "/")
}

// StagedName returns the name that a stage-in source has in the scratch directory.
func StagedName(source string) string {
	remote, rest, isRemote := SplitRemote(source)
	if !isRemote {
		return path.Base(source)
	}
	if name := path.Base(rest); name != "." && name != ".." && name != "/" {
		return name
	}
	return remote
}

// StageOutPhase is the time from the end of an attempt with --stage-out until its nodes have been released. The job
// has the flag StageOut meanwhile. It is charged, and its outcome is not final.
type StageOutPhase struct {
	RunEnd   Time `wire:"1"` // when the attempt stopped running
	Began    Time `wire:"2"` // when that was committed, and the other nodes were told
	Deadline Time `wire:"3"` // when the nodes stop copying
	Took     Time `wire:"4"` // milliseconds that the slowest released node has needed
	// Cancel is the request that has brought Deadline forward, or nil. It decides the outcome if results are
	// left unsaved.
	Cancel *Cancel `wire:"5"`
	// Missing lists, as indexes in Staging.Out, the results of a successful script that no node has had so far.
	Missing []uint32 `wire:"6"`
	// Notice is the first thing that a node has had to tell the user, such as where it has put a result whose name was taken.
	Notice string `wire:"7,since=2"`
}

// UnsavedResults describes the first node of an attempt that could not stage out. Share.Unsaved marks all of them.
type UnsavedResults struct {
	Node  string `wire:"1"`
	Dir   string `wire:"2"` // the scratch directory on Node
	Cause string `wire:"3"`
	// KeptUntil is when Node removes Dir. It is 0 if the node was lost, and counts only from its return.
	KeptUntil Time `wire:"4"`
	// IsSuperseded is set if the job has replaced the node, so that its outcome does not depend on these results.
	IsSuperseded bool `wire:"5"`
	// Missing lists the results that Node lacks, if that is the only cause; see StageOutPhase.Missing.
	Missing []uint32 `wire:"6"`
}

// UnknownDataDir begins UnsavedResults.Dir if that lies in the data directory of a node that could not name it.
const UnknownDataDir = "DATA_DIR/"

// Place describes Dir for the user.
func (u *UnsavedResults) Place() string {
	if rest, ok := strings.CutPrefix(u.Dir, UnknownDataDir); ok {
		return rest + " below the node daemon's data directory (usually /var/lib/muster/noded)"
	}
	return u.Dir
}

// Explain tells the user what has happened and where the files are.
func (u *UnsavedResults) Explain() string { return u.sentence(u.Place()) }

// String is the text that the state machine stores in the job's comment, so its wording can change only with a new
// cluster version.
func (u *UnsavedResults) String() string { return u.sentence(u.Dir) }

func (u *UnsavedResults) sentence(place string) string {
	kept := "if its disk is intact when it returns, they are kept in " + place
	if u.KeptUntil != 0 {
		kept = fmt.Sprintf("they are kept there in %s until %s", place, time.UnixMilli(int64(u.KeptUntil)).UTC().Format(time.RFC3339))
	}
	return fmt.Sprintf("results were not saved on node %s; %s: %s", u.Node, kept, u.Cause)
}

// StageOutDeadline returns when a stage-out that begins now must end: after timeout, and at most overrun after the
// job's time limit. limitEnd is 0 if there is no limit.
func StageOutDeadline(now, limitEnd Time, timeout, overrun time.Duration) Time {
	if limitEnd == 0 {
		return now.Add(timeout)
	}
	return min(now.Add(timeout), max(now, limitEnd).Add(overrun))
}

// ScratchDir returns $MUSTER_SCRATCH on a node whose scratch directories are below base. attempt is the one that created
// the directory. Its parent belongs to the node daemon.
func ScratchDir(base, node string, id ID, attempt uint32) string {
	return path.Join(base, node, fmt.Sprintf("%d.%d", id, attempt), "scratch")
}

// IsStagingOut reports whether the job is in its StageOutPhase.
func (j *Job) IsStagingOut() bool { return j.Flags&StageOut != 0 }

// HasOutcome reports whether the job's attempt has ended and its end state is ready to be announced.
func (j *Job) HasOutcome() bool { return j.State.HasEnded() && !j.IsStagingOut() }

// UsesAllocation reports whether the job is active or staging out. It is then charged, and counts toward limits.
func (j *Job) UsesAllocation() bool { return j.State.IsActive() || j.IsStagingOut() }

// HoldsResources reports whether the job is active or completing. Unlike UsesAllocation, that includes its cleanup.
func (j *Job) HoldsResources() bool { return j.State.IsActive() || j.Flags&Completing != 0 }

// IsPreemptible reports whether preempting the job would make it release its resources sooner.
func (j *Job) IsPreemptible() bool {
	if j.IsStagingOut() {
		return j.Alloc.StageOut.Cancel == nil && !j.IsBeingPreempted()
	}
	return j.State.IsActive() && j.Attempt.Cancel == nil
}

// IsBeingPreempted reports whether the job has been preempted and is not yet cleaned up.
func (j *Job) IsBeingPreempted() bool {
	isPreemption := func(c *Cancel) bool { return c != nil && c.FinalState == Preempted }
	return isPreemption(j.Attempt.Cancel) || j.IsStagingOut() && isPreemption(j.Alloc.StageOut.Cancel)
}

// RunEnd returns when an ended attempt stopped running. Times.End also includes its stage-out.
func (j *Job) RunEnd() Time {
	if j.Alloc != nil && j.Alloc.StageOut != nil {
		return j.Alloc.StageOut.RunEnd
	}
	return j.Times.End
}

// AsAccounted returns a copy of a job that is staging out, as running, because tools take an end state in accounting
// as final. Any other job is returned unchanged.
func (j *Job) AsAccounted() *Job {
	if !j.IsStagingOut() {
		return j
	}
	running := *j
	running.State = Running
	running.Flags = 0
	running.Reason = ReasonNone
	running.Times.End = 0
	return &running
}

// StagingNodes returns the names of the nodes that are copying the job's input or results.
func (j *Job) StagingNodes() (names []string) {
	if !j.UsesAllocation() || j.IsBooting() {
		return nil
	}
	hasInput := j.Request.Staging.HasInput() // or the nodes only check the snapshot
	for i := range j.Alloc.Nodes {
		if s := &j.Alloc.Nodes[i]; s.HoldsResources() && (j.IsStagingOut() || hasInput && s.AwaitsInput() && !s.IsDormant()) {
			names = append(names, s.Name)
		}
	}
	return names
}

// ChecksSnapshotOn reports whether the nodes of an allocation of that size check that they can read the job's snapshot. A job
// on one node needs no check, because its first process mounts the view there.
func (j *Job) ChecksSnapshotOn(nodes int) bool {
	return j.Request.Batch.Snapshot != nil && (nodes > 1 || j.Het.Leader != 0)
}

// WaitsForStageIn reports whether the node of the share at index i must not start the attempt yet. At first, all nodes wait for
// each other. After that, a node waits until its own check of the snapshot is recorded, and a restarted script for all checks.
func (j *Job) WaitsForStageIn(i int) bool {
	s := &j.Alloc.Nodes[i]
	return j.Attempt.Phase == PhaseStagingIn || s.ChecksSnapshot && (s.AwaitsInput() || j.RunsScriptOn(i) && j.Alloc.IsStagingIn())
}
