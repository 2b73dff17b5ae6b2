package sbatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"muster/api"
	"muster/internal/codesnap"
	"muster/internal/english"
	"muster/job"
	"muster/slurm/opt"
)

// Snapshots takes and keeps the snapshots of the user who runs this process. Servers must not use it.
type Snapshots struct {
	Connect func() (*api.Client, error)
	// Notes and Warnings receive lines for the user.
	Notes, Warnings []string

	store codesnap.Store // set once a snapshot has been taken
	kept  []string       // IDs
}

// snapshotMode returns the mode of a whole job. In a heterogeneous job, the option of one component applies to all.
func snapshotMode(jobs []*opt.Options) (mode opt.SnapshotMode, err error) {
	for _, o := range jobs {
		if mode = cmp.Or(mode, o.Client.Snapshot); cmp.Or(o.Client.Snapshot, mode) != mode {
			return 0, errors.New("all components of a heterogeneous job run the same code; give --snapshot or --no-snapshot once")
		}
	}
	return mode, nil
}

func setSnapshot(request *api.SubmitRequest, s *job.Snapshot) {
	for i := range request.Jobs {
		request.Jobs[i].Request.Batch.Snapshot = s
	}
}

// Attach gives a request the snapshot that the options of its components ask for. inherited is the value of
// job.SnapshotVariable: a job passes its snapshot on, unless the new one asks for that of another project.
func (s *Snapshots) Attach(request *api.SubmitRequest, jobs []*opt.Options, inherited string) error {
	mode, err := snapshotMode(jobs)
	switch {
	case err != nil, mode == opt.SnapshotOff, mode == opt.SnapshotDefault && inherited == "":
		return err
	case jobs[0].Client.User != "" && mode.IsOn():
		return errors.New("--snapshot cannot be combined with --uid, because a snapshot is private; submit as that user, or add --no-snapshot")
	case jobs[0].Client.User != "":
		return nil
	}
	dir, isProject := findProject(&request.Jobs[0].Request.Batch)
	if inherited != "" {
		parent, err := opt.DecodeSnapshot(inherited)
		if err != nil {
			return err
		}
		if !mode.IsOn() || !isProject || codesnap.Contains(parent.Root, dir) {
			parent.NoBind = parent.NoBind || mode == opt.SnapshotNoBind
			setSnapshot(request, parent)
			return nil
		}
	}
	taken, err := s.take(dir, mode)
	setSnapshot(request, taken)
	return err
}

// findProject returns the first repository that holds the submit directory, the working directory or the script.
// Without one, it returns the submit directory.
func findProject(b *job.Batch) (dir string, isProject bool) {
	for _, dir := range []string{b.SubmitDir, b.WorkDir, filepath.Dir(b.Command)} {
		if !filepath.IsAbs(dir) {
			dir = filepath.Join(b.SubmitDir, dir)
		}
		if root, err := codesnap.FindRoot(dir); err == nil && codesnap.IsProject(root) {
			return root, true
		}
	}
	return b.SubmitDir, false
}

func (s *Snapshots) take(dir string, mode opt.SnapshotMode) (*job.Snapshot, error) {
	fail := func(err error) (*job.Snapshot, error) {
		return nil, fmt.Errorf("no snapshot could be taken: %w. With --no-snapshot, the job runs the files as they are then", err)
	}
	selection, err := codesnap.Select(context.Background(), dir)
	if err != nil {
		return fail(err)
	}
	store, err := s.findStore()
	if err != nil {
		return fail(err)
	}
	id, m, err := store.Take(context.Background(), selection)
	if err != nil {
		return fail(err)
	}
	s.store = store
	taken := &job.Snapshot{
		ID: id, Store: store.Dir, Root: m.Root, Commit: m.Commit, HasEdits: m.HasEdits, Files: uint32(m.CodeFiles()), NoBind: mode == opt.SnapshotNoBind,
	}
	s.Notes = append(s.Notes, fmt.Sprintf("Snapshot %s of %s: %s.", taken.ShortID(), english.Printable(m.Root), taken.Describe()))
	s.Notes = append(s.Notes, describeOmitted(selection.Omitted, codesnap.NotSource, "neither tracked by Git nor source files")...)
	s.Warnings = slices.Concat(s.Warnings,
		describeOmitted(selection.Omitted, codesnap.TooLarge, fmt.Sprintf("larger than %d MB", codesnap.MaxFileSize>>20)),
		describeOmitted(selection.Omitted, codesnap.Unreadable, "unreadable"))
	return taken, nil
}

// describeOmitted returns a line that names what is left out for one reason, or nil.
func describeOmitted(omitted []codesnap.Omission, why codesnap.Reason, adjective string) []string {
	const maxNamed = 5
	var names []string
	count := 0
	for _, o := range omitted {
		if o.Why != why {
			continue
		}
		if count++; count > maxNamed {
			continue
		}
		name := o.Path
		if pathErr, ok := errors.AsType[*fs.PathError](o.Err); ok {
			name += " (" + pathErr.Err.Error() + ")"
		} else if o.Err != nil {
			name += " (" + o.Err.Error() + ")"
		}
		names = append(names, english.Printable(name))
	}
	if count == 0 {
		return nil
	}
	if count > maxNamed {
		names = append(names, strconv.Itoa(count-maxNamed)+" more")
	}
	return []string{fmt.Sprintf("Files that are %s are not in the snapshot, so the job sees them as they are then: %s.", adjective, english.List(names))}
}

// findStore returns the user's store for this cluster. Clusters may share a home directory, and none knows the others' jobs.
func (s *Snapshots) findStore() (codesnap.Store, error) {
	home, err := os.UserHomeDir() // unlike XDG_DATA_HOME, it is the same in every kind of session
	if err != nil || !filepath.IsAbs(home) {
		return codesnap.Store{}, errors.New("snapshots are stored in the home directory, but HOME is not an absolute path")
	}
	// After sudo -E, root would follow that user's links, and leave a store that she cannot use.
	if info, err := os.Stat(home); err == nil && os.Geteuid() == 0 && info.Sys().(*syscall.Stat_t).Uid != 0 {
		return codesnap.Store{}, fmt.Errorf("root cannot store snapshots in %s, which belongs to another user; set HOME to root's own", home)
	}
	client, err := s.Connect()
	if err != nil {
		return codesnap.Store{}, err
	}
	defer client.Close()
	var reply api.PingReply
	if err := api.MethodPing.At(api.ReadLinearizable).Invoke(client, &api.Empty{}, &reply); err != nil {
		return codesnap.Store{}, err
	}
	return codesnap.Store{Dir: filepath.Join(home, ".local", "share", "muster", "snapshots", url.PathEscape(reply.Cluster))}, nil
}

// keep makes sure that an earlier job's snapshot is there for a new job.
func (s *Snapshots) keep(old *job.Snapshot) error {
	if slices.Contains(s.kept, old.ID) {
		return nil
	}
	if _, err := (codesnap.Store{Dir: old.Store}).Keep(old.ID); err != nil {
		return err
	}
	s.kept = append(s.kept, old.ID)
	return nil
}

// Clean removes the user's old snapshots, at most once a day, and only if one has been taken. Call it after the submission.
func (s *Snapshots) Clean() error {
	if s.store.Dir == "" || !s.store.ClaimCleaning(time.Now()) {
		return nil
	}
	if err := s.store.Clean(time.Now(), s.inUse); err != nil {
		return fmt.Errorf("old snapshots were not removed from %s: %w", s.store.Dir, err)
	}
	return nil
}

// inUse returns the snapshots of the user's jobs. That includes those which have ended, but can still be requeued.
func (s *Snapshots) inUse() (ids []string, err error) {
	client, err := s.Connect()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	query := &api.JobQuery{Fields: api.JobRequest, Users: []string{strconv.Itoa(os.Getuid())}, AnyState: true}
	call := api.MethodJobs.At(api.ReadLinearizable).NewCall(query)
	err = api.DecodeJobs(func(onChunk func([]byte) error) error { return client.Stream(call, onChunk) }, func(list *api.JobList) error {
		for i := range list.Jobs {
			if snapshot := list.Jobs[i].Request.Batch.Snapshot; snapshot != nil {
				ids = append(ids, snapshot.ID)
			}
		}
		return nil
	})
	return ids, err
}
