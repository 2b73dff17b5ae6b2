// Package transfer copies a job's input to its scratch directory, and its results away. It runs as the job's user,
// in muster-user-helper, so a job reaches only what its user may. noded sends it a Request and reads its Events.
//
// Buckets and rclone remotes are copied by rclone, and everything else by the site's copy program or, if there is
// none, by this package.
package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"muster/internal/provenance"
	"muster/internal/retry"
	"muster/internal/sharedpath"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/data/cache"
	"muster/noded/data/cache/dataset"
)

// Command is the subcommand of muster-user-helper that calls Main.
const Command = "stage"

// Request describes the stage-in or the stage-out of one attempt on one node.
type Request struct {
	Node    string      `wire:"1"`
	Attempt string      `wire:"2"` // such as "41.0"; also the name of its cache.Entry.Pin
	Scratch string      `wire:"3"` // the job's scratch directory
	Staging job.Staging `wire:"4"` // either input or results, whose destinations have no patterns
	Program []string    `wire:"5"` // the site's copy program; nil if there is none
	User    User        `wire:"6"`
	Missing []string    `wire:"7"` // results that do not exist, of which the user is warned

	// The user's part of the node's cache, for Staging.Datasets; see cache.Open.
	CacheDir   string `wire:"8"`
	CacheBytes int64  `wire:"9"`

	// Submission, if not nil, keeps the results of its nodes, attempts and tasks from replacing each other.
	Submission *provenance.Submission `wire:"10,since=2"`
	Writer     string                 `wire:"11,since=2"` // names this one of them, such as "41_3.0.n1"
	IsAlone    bool                   `wire:"12,since=2"` // there has been no other, and none can run at the same time
}

// User holds the settings with which a job was submitted. They include credentials, so they are passed
// neither in arguments nor in the environment of a process that starts as root.
type User struct {
	Env   []string `wire:"1"`
	Log   string   `wire:"2"` // the file for progress and errors; "" on all but the script's node
	Umask uint32   `wire:"3"`
	// ScriptLog stands in for Log on the other nodes, for what the user must not miss. It may not exist there.
	ScriptLog string `wire:"4,since=2"`
}

// maxRequestBytes is far above the size of an environment that exec accepts.
const maxRequestBytes = 64 << 20

// Main carries out the Request that in holds as a wire frame, and writes events to out. Its error is meant for the user.
func Main(ctx context.Context, in io.Reader, out io.Writer) error {
	var req Request
	if err := wire.ReadFrame(in, &req, maxRequestBytes); err != nil {
		return fmt.Errorf("decode the staging request: %w", err)
	}
	s := &stager{req: &req, reporter: newReporter(&req, out), retries: retry.ForTransfers()}
	s.retries.Backoff.Min = time.Second // each try lists all files again
	s.retries.OnWait = func(err error, _ time.Duration) { s.reporter.warn(err.Error()) }
	for _, name := range req.Missing {
		s.reporter.log(fmt.Sprintf("warning: --stage-out: %s does not exist in $MUSTER_SCRATCH on node %s", name, req.Node))
	}
	if len(req.Staging.Out) > 0 {
		return s.stageOut(ctx)
	}
	err := s.stageIn(ctx)
	if err != nil {
		s.reporter.log(fmt.Sprintf("error: stage-in on node %s: %v", req.Node, err))
	}
	return err
}

// engine copies files and directories, and counts the bytes in a meter.
type engine interface {
	// fetch copies a source into an existing directory. It may be repeated after a *retry.TransientError.
	fetch(ctx context.Context, source, dir string, m *meter) error
	// save copies a result to its destination. It may be repeated.
	save(ctx context.Context, result, destination string, m *meter) error
}

// stager carries out one request.
type stager struct {
	req      *Request
	reporter *reporter
	retries  retry.Policy
	rclone   *rclone // nil until it is needed
	keeper   *keeper // nil except in a stage-out with a Request.Submission
}

// engineFor returns the engine for a source or destination.
func (s *stager) engineFor(ctx context.Context, p string) (engine, error) {
	var local engine = &localCopy{writer: s.req.Attempt + "/" + s.req.Node, scratch: s.req.Scratch, keeper: s.keeper}
	if s.req.Program != nil {
		local = siteCopy(s.req.Program)
	}
	remote, _, isRemote := job.SplitRemote(p)
	if !isRemote {
		return local, nil
	}
	var err error
	if s.rclone == nil {
		s.rclone, err = findRclone(s.req, s.reporter)
	}
	if err == nil && !s.req.IsAlone {
		s.rclone.keeper = s.keeper
	}
	isBucket := strings.HasPrefix(p, job.S3Scheme)
	if err == nil && !isBucket {
		err = s.rclone.checkRemote(ctx, remote)
	}
	isOtherHost := !isBucket && (errors.Is(err, errNoRclone) || errors.Is(err, errNoRemote))
	if isOtherHost && s.req.Program != nil {
		return local, nil
	}
	return s.rclone, err
}

// stageIn stops at the first error. The job then does not start, so a partial copy is never used.
func (s *stager) stageIn(ctx context.Context) error {
	for _, source := range s.req.Staging.In {
		e, err := s.engineFor(ctx, source)
		if err == nil {
			err = s.fetch(ctx, e, source, s.req.Scratch)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", source, err)
		}
	}
	// Datasets come last, so that no copy can write through their links.
	for _, d := range s.req.Staging.Datasets {
		if err := s.stageDataset(ctx, d); err != nil {
			return fmt.Errorf("%s: %w", d.Source, err)
		}
	}
	return nil
}

func (s *stager) fetch(ctx context.Context, e engine, source, dir string) error {
	return s.reporter.track(source, func(m *meter) error {
		return s.retries.Do(ctx, func() error { return e.fetch(ctx, source, dir, m) })
	})
}

func (s *stager) stageDataset(ctx context.Context, d job.Dataset) error {
	e, err := s.engineFor(ctx, d.Source)
	if err := cmp.Or(err, sharedpath.CheckSource(d.Source)); err != nil {
		return err
	}
	store, err := cache.Open(s.req.CacheDir, s.req.CacheBytes)
	if err != nil {
		return err
	}
	req := dataset.Request{
		Source: d.Source, Version: d.Version, Scratch: s.req.Scratch, Pin: s.req.Attempt,
		Copy: func(source, dir string) error { return s.fetch(ctx, e, source, dir) },
	}
	if local, ok := e.(*localCopy); ok {
		local.named = d.Source
	}
	if r, ok := e.(*rclone); ok {
		req.List = func() (summary *dataset.Summary, err error) {
			err = s.retries.Do(ctx, func() (err error) {
				summary, err = r.summarize(ctx, d.Source)
				return err
			})
			return summary, err
		}
	}
	return dataset.Stage(ctx, store, req)
}

// stageOut tries all results before it retries any, so that one bad destination does not use up the time of the others.
func (s *stager) stageOut(ctx context.Context) error {
	if s.req.Submission != nil {
		s.keeper = &keeper{submission: s.req.Submission, writer: s.req.Writer}
		defer func() { s.reporter.notify(s.keeper.summary()) }()
	}
	left := s.req.Staging.Out
	return s.retries.Do(ctx, func() error {
		var failed []job.FileCopy
		var errs []error
		for _, c := range left {
			if err := s.save(ctx, c); err != nil {
				failed = append(failed, c)
				errs = append(errs, fmt.Errorf("copy %s to %s: %w", c.From, c.To, err))
			}
		}
		left = failed
		err := errors.Join(errs...)
		if err == nil {
			return nil
		}
		// Results are too valuable to give up at once, whatever the error.
		return &retry.TransientError{Err: err, Doubtful: !retry.IsTransient(err)}
	})
}

func (s *stager) save(ctx context.Context, c job.FileCopy) error {
	e, err := s.engineFor(ctx, c.To)
	if err != nil {
		return err
	}
	return s.reporter.track(c.To, func(m *meter) error { return e.save(ctx, filepath.Join(s.req.Scratch, c.From), c.To, m) })
}

// describeKill explains the failure of a program that has died of SIGKILL, which only the kernel sends it alone.
func describeKill(state *os.ProcessState, err error) error {
	if state != nil && state.Sys().(syscall.WaitStatus).Signal() == syscall.SIGKILL {
		return fmt.Errorf("%w; it may have exceeded the job's memory: raise --mem", err)
	}
	return err
}
