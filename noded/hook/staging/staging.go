// Package staging is the attempt hook that copies a job's input to the scratch directory on each of its
// nodes before the job starts, and its results away after it ends. Package transfer does the copying, as the
// job's user. Results that could not be saved stay on the node for a while. The hook must follow the scratch hook.
package staging

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"muster/api/pb"
	"muster/internal/dirtree"
	"muster/internal/nss"
	"muster/job"
	"muster/noded/data/cache"
	"muster/noded/data/transfer"
	"muster/noded/hook"
	"muster/noded/host/cgroup"
)

// Provider provides data staging.
type Provider struct {
	Node     string       // node name
	Shepherd string       // path of muster-shepherd, which switches to the job's user
	Cgroups  *cgroup.Tree // nil if cgroups are unavailable
	Names    *nss.Resolver
	Cache    *cache.Manager
	Log      *slog.Logger
	// Limits returns the cgroup limits of a job's copies.
	Limits func(l *pb.Launch) cgroup.Limits
	// ProgramEnv returns the environment that describes a job to a site program.
	ProgramEnv func(l *pb.Launch) []string
	// User returns the settings with which a job was submitted. l is a complete launch.
	User func(ctx context.Context, l *pb.Launch) (transfer.User, error)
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
	return &stager{provider: p, attempt: a, settings: settings, dir: attemptDir(a.Dir), log: p.Log.With("job", a.Key().Job)}
}

// stager is the hook for one attempt.
type stager struct {
	provider *Provider
	attempt  *hook.Attempt
	settings *pb.Staging
	dir      attemptDir
	log      *slog.Logger

	output    copyOutput
	keptUntil time.Time // as announced after a failed stage-out
	keepsAll  bool      // Teardown has kept the directory for hook.Attempt.KeepsScratch
	// isUnrecorded is set if the state could not be changed, as on a failed disk. The attempt may then have results.
	isUnrecorded atomic.Bool
}

var _ hook.Transferer = (*stager)(nil)

// OwnsData implements hook.DataOwner.
func (s *stager) OwnsData() {}

func (s *stager) keepTime() time.Duration { return time.Duration(s.settings.KeepS) * time.Second }

// Setup implements hook.Hook. It stores what the copies need, so that they work while no controller does.
func (s *stager) Setup(ctx context.Context) error {
	user, err := s.provider.User(ctx, s.attempt.Launch)
	if err == nil {
		err = s.dir.create(user, s.keepTime())
	}
	if err != nil {
		return fmt.Errorf("prepare staging on node %s: %w", s.provider.Node, err)
	}
	return nil
}

// Teardown implements hook.Hook. It keeps the scratch directory if that has unsaved results.
func (s *stager) Teardown(context.Context) error {
	if s.dir.state() == stateKept {
		return hook.ErrKeep
	}
	s.keepsAll = s.attempt.KeepsScratch.Load() && s.hasFiles()
	if s.keepsAll {
		s.advance(stateIdle, stateUnsaved)
		s.advance(stateSaved, stateUnsaved)
	} else if results, _ := s.results(); len(results) == 0 && s.keptUntil.IsZero() || !s.OutputPending() {
		return nil
	}
	if s.keptUntil.IsZero() {
		s.keptUntil = time.Now().Add(s.keepTime())
	}
	s.log.Warn("keeping results that were not staged out", "dir", s.attempt.ScratchDir, "until", s.keptUntil)
	if err := s.dir.keep(s.keptUntil); err != nil {
		s.log.Error("failed to mark results as kept; they stay until after noded restarts", "err", err)
		return hook.ErrKeep
	}
	if !s.keepsAll { // or the job may have changed its input, and meant to copy it back
		s.removeInput()
	}
	return hook.ErrKeep
}

// hasFiles reports whether the scratch directory may hold anything.
func (s *stager) hasFiles() bool {
	dir, err := os.Open(s.attempt.ScratchDir)
	if err != nil {
		return !errors.Is(err, os.ErrNotExist)
	}
	defer dir.Close()
	_, err = dir.Readdirnames(1)
	return err != io.EOF
}

// removeInput frees the space of the input that is not also a result.
func (s *stager) removeInput() {
	for _, source := range s.settings.In {
		name := job.StagedName(source)
		isResult := slices.ContainsFunc(s.settings.Out, func(c *pb.Copy) bool {
			first, _, _ := strings.Cut(filepath.Clean(c.From), "/")
			return first == name || first == "."
		})
		if isResult || name == "." || !filepath.IsLocal(name) {
			continue
		}
		if path := filepath.Join(s.attempt.ScratchDir, name); os.Remove(path) != nil {
			if err := dirtree.Remove(path); err != nil {
				s.log.Warn("failed to remove staged input", "err", err)
			}
		}
	}
}

// InputPending implements hook.Transferer.
func (s *stager) InputPending() bool {
	if len(s.settings.In)+len(s.settings.Datasets) == 0 {
		return false
	}
	state := s.dir.state()
	return state == "" || state == stateNew
}

// TransferIn implements hook.Transferer.
func (s *stager) TransferIn(ctx context.Context) (logged string, err error) {
	req := &transfer.Request{Staging: job.Staging{In: s.settings.In}}
	if len(s.settings.Datasets) > 0 {
		defer s.provider.Cache.RequestSweep()
		err = s.addDatasets(req)
	}
	if err == nil {
		logged, err = s.copy(ctx, "in", req)
	}
	if err != nil {
		return "", fmt.Errorf("stage-in on node %s: %w", s.provider.Node, err)
	}
	return logged, nil
}

// addDatasets adds the job's datasets to a request, with a pin that lasts as long as the attempt.
func (s *stager) addDatasets(req *transfer.Request) (err error) {
	for _, d := range s.settings.Datasets {
		req.Staging.Datasets = append(req.Staging.Datasets, job.Dataset{Source: d.Source, Version: d.Version})
	}
	a := s.attempt
	if req.CacheDir, req.CacheBytes, err = s.provider.Cache.UserDir(a.Settings.Cache, a.Launch.Uid, a.Launch.Gid); err != nil {
		return err
	}
	return s.provider.Cache.AddPin(a.Settings.Cache, a.Key().String(), s.dir.path(userFile))
}

// MarkStarted implements hook.Transferer. An unused spare has only the input, which must not overwrite the results of
// other nodes.
func (s *stager) MarkStarted() {
	s.advance(stateNew, stateIdle)
	if !s.settings.Spare {
		s.MarkUsed()
	}
}

// MarkUsed implements hook.Transferer.
func (s *stager) MarkUsed() {
	if len(s.settings.Out) > 0 {
		s.advance(stateIdle, stateUnsaved)
	}
}

func (s *stager) advance(from, next state) {
	if err := s.dir.advance(from, next); err != nil {
		s.log.Error("failed to record the state of staging", "state", next, "err", err)
		s.isUnrecorded.Store(true)
	}
}

// OutputPending implements hook.Transferer.
func (s *stager) OutputPending() bool {
	if len(s.settings.Out) == 0 {
		return false
	}
	state := s.dir.state()
	return state == stateUnsaved || state == stateKept || s.isUnrecorded.Load()
}

// TransferOut implements hook.Transferer.
func (s *stager) TransferOut(ctx context.Context, needsAll bool) *pb.UnsavedResults {
	s.advance(stateKept, stateUnsaved) // noded has restarted before it could report that
	results, missing := s.results()
	if len(results) > 0 || s.attempt.Launch.Batch {
		if _, err := s.copy(ctx, "out", &transfer.Request{Staging: job.Staging{Out: results}, Missing: missing}); err != nil && len(results) > 0 {
			return s.keepUnsaved(err.Error(), nil)
		}
	}
	if needsAll && len(missing) > 0 { // the name may be mistyped
		return s.keepUnsaved(strings.Join(missing, ", ")+" does not exist in $MUSTER_SCRATCH", s.MissingOutput())
	}
	s.advance(stateUnsaved, stateSaved)
	s.isUnrecorded.Store(false)
	return nil
}

// results returns the stage-outs whose source may exist on this node, and the names of the others.
func (s *stager) results() (results []job.FileCopy, missing []string) {
	for _, c := range s.settings.Out {
		if s.isMissing(c.From) {
			missing = append(missing, c.From)
		} else {
			results = append(results, job.FileCopy{From: c.From, To: s.provider.ExpandPattern(s.attempt.Launch, c.To)})
		}
	}
	return results, missing
}

func (s *stager) keepUnsaved(cause string, missing []uint32) *pb.UnsavedResults {
	s.keptUntil = time.Now().Add(s.keepTime())
	return &pb.UnsavedResults{Cause: cause, Dir: s.attempt.ScratchDir, KeptUntilMs: s.keptUntil.UnixMilli(), Missing: missing}
}

// MissingOutput implements hook.Transferer.
func (s *stager) MissingOutput() (indexes []uint32) {
	for i, c := range s.settings.Out {
		if s.isMissing(c.From) {
			indexes = append(indexes, uint32(i))
		}
	}
	return indexes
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
