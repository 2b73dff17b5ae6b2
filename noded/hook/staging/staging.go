// Package staging is the attempt hook that copies a job's input to the scratch directory on each of its
// nodes before the job starts, and its results away after it ends. Both directions use the site's copy
// program, run as the job's user. The hook must follow the scratch hook.
package staging

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"google.golang.org/protobuf/proto"

	"muster/api/pb"
	"muster/internal/atomicfile"
	"muster/internal/nss"
	"muster/internal/owneddir"
	"muster/noded/cache"
	"muster/noded/cgroup"
	"muster/noded/hook"
	"muster/noded/journal"
)

// Root-owned marker files in hook.Attempt.Dir.
const (
	startedMarker  = "begun"     // stage-in completed and the attempt started
	unusedMarker   = "unused"    // a spare on which the job has run nothing
	stageOutMarker = "stage-out" // holds the launch while stage-out is pending
)

// Retry limits for stage-out. Once they are exhausted, the next noded process tries again.
const (
	maxStageOutAttempts   = 3
	stageOutRetryInterval = 10 * time.Second
)

// Provider provides data staging.
type Provider struct {
	Node     string       // node name
	Shepherd string       // path of muster-shepherd, which switches to the job's user
	Cgroups  *cgroup.Tree // nil if cgroups are unavailable
	Names    *nss.Resolver
	Cache    *cache.Manager
	Log      *slog.Logger
	// Limits returns the cgroup limits of a job's copy programs.
	Limits func(l *pb.Launch) cgroup.Limits
	// ProgramEnv returns the environment that describes a job to a site program.
	ProgramEnv func(l *pb.Launch) []string
	// ExpandPattern expands a filename pattern (sbatch(1), FILENAME PATTERN) for a job.
	ExpandPattern func(l *pb.Launch, pattern string) string
}

// Bind implements hook.Provider.
func (p *Provider) Bind(a *hook.Attempt) hook.Hook {
	settings := a.Launch.GetScratch().GetStaging()
	if settings == nil {
		return nil
	}
	if len(settings.Datasets) > 0 { // the scratch directory holds links into the cache
		a.SharedPaths = append(a.SharedPaths, p.Cache.UserPath(a.Settings.Cache, a.Launch.Uid))
	}
	return &stager{provider: p, attempt: a, settings: settings, log: p.Log.With("job", a.Key().Job)}
}

// PendingLaunch returns the launch whose stage-out an earlier noded process began in dir, or nil if
// there is none.
func PendingLaunch(dir string) (*pb.Launch, error) {
	var data []byte
	root, err := owneddir.Open(dir) // the launch names the user that the copy runs as
	if err == nil {
		defer root.Close()
		data, err = root.ReadFile(stageOutMarker)
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	l := new(pb.Launch)
	if err := proto.Unmarshal(data, l); err != nil {
		return nil, fmt.Errorf("decode pending stage-out: %w", err)
	}
	return l, nil
}

// stager is the hook for one attempt.
type stager struct {
	provider *Provider
	attempt  *hook.Attempt
	settings *pb.Staging
	log      *slog.Logger
	// stageOutFailed protects the results even if the stage-out marker could not be written.
	stageOutFailed bool
}

var _ hook.Transferer = (*stager)(nil)

// Setup implements hook.Hook.
func (s *stager) Setup(context.Context) error {
	if s.attempt.ScratchDir == "" {
		return fmt.Errorf("cannot stage data: node %s has no job scratch directory configured", s.provider.Node)
	}
	return nil
}

// Teardown implements hook.Hook. It keeps the scratch directory while stage-out is incomplete.
func (s *stager) Teardown(context.Context) error {
	if s.stageOutFailed || s.hasMarker(stageOutMarker) {
		return hook.ErrKeep
	}
	return nil
}

// InputPending implements hook.Transferer.
func (s *stager) InputPending() bool {
	return len(s.settings.In)+len(s.settings.Datasets) > 0 && !s.hasMarker(startedMarker)
}

// TransferIn implements hook.Transferer.
func (s *stager) TransferIn(ctx context.Context) error {
	for _, from := range s.settings.In {
		if err := s.runCopyProgram(ctx, "in", from, s.attempt.ScratchDir+"/"); err != nil {
			return err
		}
	}
	// Datasets come last, so that no copy can write through their links.
	for _, dataset := range s.settings.Datasets {
		if err := s.stageDataset(ctx, dataset); err != nil {
			return err
		}
	}
	return nil
}

// MarkStarted implements hook.Transferer.
func (s *stager) MarkStarted() {
	if s.hasMarker(startedMarker) { // by an earlier attempt, whose results stay
		if !s.settings.Spare {
			s.MarkUsed()
		}
		return
	}
	dir, err := owneddir.Open(s.attempt.Dir)
	if err == nil {
		defer dir.Close()
		if s.settings.Spare {
			err = dir.WriteFile(unusedMarker, nil, 0o600)
		}
		err = errors.Join(err, dir.WriteFile(startedMarker, nil, 0o600))
	}
	if err != nil {
		s.log.Error("failed to write start marker; stage-out will be skipped", "err", err)
	}
}

// MarkUsed implements hook.Transferer. It removes a marker, which also works on a full disk.
func (s *stager) MarkUsed() {
	dir, err := owneddir.Open(s.attempt.Dir)
	if err == nil {
		defer dir.Close()
		err = dir.Remove(unusedMarker)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		s.log.Error("failed to mark scratch directory as used; stage-out will be skipped", "err", err)
	}
}

// OutputPending implements hook.Transferer. An unused spare has only the input, which must not overwrite the results of
// other nodes.
func (s *stager) OutputPending() bool {
	return len(s.settings.Out) > 0 && (s.hasMarker(startedMarker) && !s.hasMarker(unusedMarker) || s.hasMarker(stageOutMarker))
}

// TransferOut implements hook.Transferer. On failure the results stay, and the next noded process
// retries.
func (s *stager) TransferOut(ctx context.Context) {
	err := s.stageOut(ctx)
	s.stageOutFailed = err != nil
	if err != nil && ctx.Err() == nil {
		s.log.Error("stage-out failed; keeping the results and retrying when noded restarts", "dir", s.attempt.Dir, "err", err)
	}
}

// stageOut copies the results, with retries. The stage-out marker exists until it has succeeded.
func (s *stager) stageOut(ctx context.Context) error {
	dir, err := owneddir.Open(s.attempt.Dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := s.saveLaunch(dir); err != nil {
		return err
	}
	for try := 1; ; try++ {
		err := s.copyResults(ctx)
		if err == nil {
			return dir.Remove(stageOutMarker)
		}
		if try == maxStageOutAttempts {
			return err
		}
		select {
		case <-time.After(stageOutRetryInterval):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// copyResults tries each stage-out once.
func (s *stager) copyResults(ctx context.Context) error {
	var errs []error
	for _, c := range s.settings.Out {
		from := filepath.Join(s.attempt.ScratchDir, c.From)
		if s.isMissing(c.From) {
			s.log.Info("stage-out source does not exist on this node", "name", c.From)
			continue
		}
		to := s.provider.ExpandPattern(s.attempt.Launch, c.To)
		errs = append(errs, s.runCopyProgram(ctx, "out", from, to))
	}
	return errors.Join(errs...)
}

// isMissing reports whether a name certainly does not exist in the scratch directory. It follows no link
// out of it, which would tell the user about files that only root can see.
func (s *stager) isMissing(name string) bool {
	scratch, err := os.OpenRoot(s.attempt.ScratchDir)
	if err == nil {
		defer scratch.Close()
		_, err = scratch.Lstat(filepath.Clean(name))
	}
	return errors.Is(err, os.ErrNotExist)
}

// saveLaunch durably writes the launch to the stage-out marker, for PendingLaunch.
func (s *stager) saveLaunch(dir *os.Root) error {
	data, err := proto.Marshal(journal.StripLaunch(s.attempt.Launch))
	if err != nil {
		return err
	}
	f, err := dir.OpenFile(stageOutMarker, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close(), atomicfile.SyncDir(s.attempt.Dir))
}

func (s *stager) hasMarker(name string) bool {
	if s.attempt.Dir == "" {
		return false
	}
	_, err := os.Lstat(filepath.Join(s.attempt.Dir, name))
	return err == nil
}
