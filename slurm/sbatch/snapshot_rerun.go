package sbatch

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"muster/api"
	"muster/internal/codesnap"
	"muster/internal/english"
	"muster/job"
	"muster/slurm/opt"
)

// CheckProject returns an error, with the way to repair it, if a job's project is no longer at root. A symbolic link will do.
func CheckProject(jobID, root string) error {
	if !isGone(root) {
		return nil
	}
	return fmt.Errorf("the project of job %s is no longer at %s; move the folder back, or put a symbolic link to it there", jobID, english.Printable(root))
}

// isGone reports whether no directory is at path. Other failures are left to whoever opens it.
func isGone(path string) bool {
	_, err := os.Stat(path + "/")
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// ExplainStoreError words a failure to read a job's snapshot. The store does not record who has removed one, or why.
func ExplainStoreError(jobID string, s *job.Snapshot, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the code of job %s (%s) is no longer in %s", jobID, s.Describe(), english.Printable(s.Store))
	}
	return fmt.Errorf("the code of job %s (%s) is not available: %w", jobID, s.Describe(), err)
}

// attachSnapshot gives the new job the original's snapshot, unless the user's further options decide otherwise.
func (r *Rerun) attachSnapshot(original *api.Original, remote *Remote, request *api.SubmitRequest) (notes []string, err error) {
	old := original.Request.Batch.Snapshot
	switch {
	case remote.snapshot == opt.SnapshotOff:
		return nil, nil
	case remote.snapshot.IsOn() && (old == nil || remote.overridesSnapshot):
		return nil, r.takeSnapshot(original, remote.snapshot, request)
	case old == nil:
		return nil, nil
	}
	if r.Snapshots != nil {
		if err := CheckProject(original.Job, old.Root); err != nil && !r.Force { // the nodes may have a folder that this host lacks
			return nil, r.adviseNewFolder(original, err)
		}
		if err := r.Snapshots.keep(old); err != nil {
			return nil, fmt.Errorf("%w; to run today's code, use %s", ExplainStoreError(original.Job, old, err), r.snapshotCommand(original))
		}
	}
	setSnapshot(request, old)
	return []string{fmt.Sprintf("the new job runs the code of job %s (%s) without your later edits; for today's code, use %s",
		original.Job, old.Describe(), r.snapshotCommand(original))}, nil
}

// takeSnapshot gives the new job today's code of the original's project, or of the one to which --chdir takes the job.
func (r *Rerun) takeSnapshot(original *api.Original, mode opt.SnapshotMode, request *api.SubmitRequest) error {
	if r.Snapshots == nil {
		return errors.New("only a command on the cluster can take a new snapshot; remove --snapshot, or use muster rerun")
	}
	before, now := &original.Request.Batch, &request.Jobs[0].Request.Batch
	oldRoot, _ := findProject(now)
	if before.Snapshot != nil {
		oldRoot = before.Snapshot.Root
	}
	dir := oldRoot
	if now.WorkDir != before.WorkDir && !isGone(now.WorkDir) {
		root, err := codesnap.FindRoot(now.WorkDir)
		leavesForProject := err == nil && codesnap.IsProject(root) && codesnap.Contains(oldRoot, before.WorkDir)
		if leavesForProject || isGone(oldRoot) { // otherwise it is only another place for the results
			dir = now.WorkDir
		}
	}
	if err := CheckProject(original.Job, dir); err != nil {
		if now.WorkDir != before.WorkDir {
			err = fmt.Errorf("--chdir leads to %s, which is not a directory, and %w", english.Printable(now.WorkDir), err)
		}
		return r.adviseNewFolder(original, err)
	}
	taken, err := r.Snapshots.take(dir, mode)
	if err != nil {
		return err
	}
	setSnapshot(request, taken)
	if dir != oldRoot {
		moveSubmitDir(request, oldRoot, taken.Root)
	}
	return nil
}

// moveSubmitDir lets the submit directory follow its project, because many scripts begin with cd $SLURM_SUBMIT_DIR.
func moveSubmitDir(request *api.SubmitRequest, oldRoot, newRoot string) {
	for i := range request.Jobs {
		b := &request.Jobs[i].Request.Batch
		if below, err := filepath.Rel(oldRoot, b.SubmitDir); err == nil && filepath.IsLocal(below) {
			b.SubmitDir = filepath.Join(newRoot, below)
		}
	}
}

// adviseNewFolder adds the other way out to an error of CheckProject.
func (r *Rerun) adviseNewFolder(original *api.Original, err error) error {
	return fmt.Errorf("%w. To run today's code in its new place instead, use %s --chdir DIR, with the absolute path of the job's new working directory",
		err, r.snapshotCommand(original))
}

// snapshotCommand returns the command that runs the selected tasks with today's code.
func (r *Rerun) snapshotCommand(original *api.Original) string {
	selection := ""
	switch {
	case r.Failed:
		selection = "--failed "
	case r.Tasks != "":
		selection = "--tasks=" + english.Clip(r.Tasks, 200) + " "
	}
	return "muster rerun " + selection + original.Job + " -- --snapshot"
}
