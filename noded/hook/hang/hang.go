// Package hang is the hook for hang detection and $NOTIFY_SOCKET. It runs a progress.Watch for the life of an
// attempt, and answers the leader's queries.
package hang

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"muster/api/pb"
	"muster/internal/nss"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/attempt/launch"
	"muster/noded/container"
	"muster/noded/hook"
	"muster/noded/host/procs"
	"muster/noded/shepherd"
	"muster/noded/telemetry/progress"
	"muster/noded/telemetry/progress/filewatch"
)

// Shepherd is the connection to the shepherd; see shepherd.Client.
type Shepherd interface {
	OpenRelay(*shepherd.Relay)
	Release(...shepherd.Key)
}

// Provider provides hang detection.
type Provider struct {
	Context  context.Context // ends all watches
	Node     string          // node name
	Socket   string          // path of the agent's socket
	Helper   string          // path of muster-shepherd, which watches files as the job's user
	Names    *nss.Resolver
	Shepherd Shepherd
	// OnStepTime receives the step times that an attempt reports; see progress.Config.
	OnStepTime func(shepherd.Key, time.Duration)
	Log        *slog.Logger

	watchers hook.Table[*watcher]
}

// Bind implements hook.Provider.
func (p *Provider) Bind(a *hook.Attempt) hook.Hook {
	if a.Launch.Progress == nil {
		return nil
	}
	w := &watcher{provider: p, attempt: a}
	a.Output = w
	if watch := a.Launch.Progress; watch.TimeoutS != 0 && job.ProgressSign(watch.Sign) == job.ProgressOutput {
		// Python buffers what it prints to a file or a pipe, which would look like a hang.
		a.Unset = append(a.Unset, "PYTHONUNBUFFERED")
		a.ProcessEnv = append(a.ProcessEnv, "PYTHONUNBUFFERED=1")
	}
	if a.Launch.Progress.HasSocket {
		// The path of the spool directory may be too long for an address.
		w.socket = filepath.Join(p.Socket+".notify", a.Key().String())
		a.Unset = append(a.Unset, "NOTIFY_SOCKET")
		a.ProcessEnv = append(a.ProcessEnv, "NOTIFY_SOCKET="+w.socket)
	}
	return w
}

// Status answers the leader's query, on the event loop. An attempt that is not being watched is never idle.
func (p *Provider) Status(q *pb.ProgressQuery) *pb.ProgressStatus {
	w := p.watchers[hook.KeyOf(q.Attempt)]
	if w == nil {
		return &pb.ProgressStatus{}
	}
	now := time.Now()
	w.watch.Clock.Tick(now, w.isPaused())
	s := w.watch.Status(now, q.Generation)
	status := &pb.ProgressStatus{IdleMs: s.Idle.Milliseconds(), ExtensionMs: s.Extension.Milliseconds(), RunningMs: s.Running.Milliseconds()}
	if !s.First.IsZero() {
		status.FirstAgeMs = cmp.Or(now.Sub(s.First).Milliseconds(), 1)
	}
	return status
}

// isPaused reports whether an attempt cannot be expected to make progress.
func (w *watcher) isPaused() bool {
	s := w.runner.Status()
	isPulling := w.pullSinceMS != 0 && s.NowMS-w.pullSinceMS < maxPullPause.Milliseconds()
	isEnding := s.Deadlines.Ending != nil || s.Deadlines.GraceEndMS != 0
	return !s.Phase.IsLaunched() || isEnding || s.Deadlines.Suspended || s.Fenced || isPulling
}

// watcher is the hook for one attempt.
type watcher struct {
	provider *Provider
	attempt  *hook.Attempt
	runner   hook.Runner
	socket   string          // the socket of sd_notify(3); "" if there is none
	watch    *progress.Watch // nil unless Attach has succeeded
	// pullSinceMS is when the current image pull was first seen, on the attempt clock; 0 if there is none.
	pullSinceMS int64
}

var _ hook.Observer = (*watcher)(nil)

// Attach implements hook.Observer.
func (w *watcher) Attach(r hook.Runner) error {
	p := w.provider
	l := w.attempt.Launch
	isNew := !r.Status().Adopted
	if isNew {
		if err := w.resolvePaths(); err != nil {
			return err
		}
	}
	sign := job.ProgressSign(l.Progress.Sign)
	cfg := progress.Config{
		Timeout:        time.Duration(l.Progress.TimeoutS) * time.Second,
		Generation:     l.Progress.Generation,
		Helper:         p.helperArgs(l.Uid, l.Gid, l.User),
		CountsOutput:   sign == job.ProgressOutput && l.Progress.TimeoutS != 0,
		Socket:         w.socket,
		CountsMessages: sign == job.ProgressNotify,
		OnStepTime:     func(d time.Duration) { p.OnStepTime(w.attempt.Key(), d) },
		Log:            p.Log.With("job", l.Attempt.Job),
	}
	for _, path := range l.Progress.Files {
		cfg.Files = append(cfg.Files, filewatch.File{Path: []byte(path), IsOutput: cfg.CountsOutput, Truncated: l.Progress.Truncates && isNew})
	}
	watch, err := progress.Start(p.Context, cfg)
	if err != nil {
		return err
	}
	w.runner = r
	w.watch = watch
	p.watchers.Add(w.attempt, w)
	w.openRelay()
	r.After(0, w.tick) // once an adopted attempt has its phase
	if cfg.Timeout != 0 {
		r.After(0, w.lookForPull)
	}
	return nil
}

// helperArgs returns a progress.Config.Helper. The launch has no groups yet when the watch starts.
func (p *Provider) helperArgs(uid, gid uint32, user string) func(context.Context) ([]string, error) {
	return func(ctx context.Context) ([]string, error) {
		account, err := p.Names.NamedAccount(ctx, uid, user, nss.LongWait)
		return shepherd.HelperArgs(p.Helper, filewatch.Command, uid, account.PrimaryGroup(gid), account.GIDs), err
	}
}

// resolvePaths sets the paths of the watched files and of the hang report in the launch, so that the launch
// record preserves them.
func (w *watcher) resolvePaths() error {
	l := w.attempt.Launch
	if l.Progress.TimeoutS == 0 {
		return nil
	}
	req := new(job.Request)
	if err := wire.Decode(l.GetInfo().GetRequest(), req); err != nil {
		return fmt.Errorf("decode job request: %w", err)
	}
	watch := l.Progress
	stdout, stderr := launch.OutputPaths(w.provider.Node, l, &req.Batch)
	switch sign := req.Recovery.Progress; {
	case sign == job.ProgressFile:
		watch.Files = hostPaths(w.attempt.MountNamespace, launch.ExpandPath(w.provider.Node, l, &req.Batch, req.Recovery.ProgressFile))
	case sign == job.ProgressOutput && l.Batch:
		watch.Files = []string{stdout}
		if stderr != "" && stderr != stdout {
			watch.Files = append(watch.Files, stderr)
		}
		watch.Truncates = launch.TruncatesOutput(l, &req.Batch)
	}
	dir := launch.ReportDir(w.provider.Node, l, &req.Batch)
	watch.ReportFile = filepath.Join(dir, fmt.Sprintf("slurm-%d.hang-%d.txt", l.Attempt.Job, l.Attempt.Attempt))
	return nil
}

// hostPaths returns path and, if it is in one of the job's private directories, the location of that
// file outside the job's mount namespace.
func hostPaths(ns shepherd.MountNamespace, path string) []string {
	for _, m := range ns.Mounts {
		if rest, ok := m.Below(path); ok && m.Source != "" {
			return []string{path, filepath.Join(m.Source, rest)}
		}
	}
	return []string{path}
}

// Setup implements hook.Hook.
func (w *watcher) Setup(ctx context.Context) error {
	w.watch.AwaitBaseline(ctx)
	return nil
}

// Teardown implements hook.Hook.
func (w *watcher) Teardown(context.Context) error { return nil }

// Observe implements hook.Observer.
func (w *watcher) Observe(e hook.Event) {
	switch e {
	case hook.ShepherdReconnected:
		w.openRelay()
	case hook.Removed:
		delete(w.provider.watchers, w.attempt.Key())
		w.provider.Shepherd.Release(w.attempt.Key())
		if w.watch != nil {
			w.watch.Close()
		}
	}
}

// AddOutputFile implements hook.OutputWatcher.
func (w *watcher) AddOutputFile(path string, truncated bool) { w.watch.AddOutputFile(path, truncated) }

// RecordOutput implements hook.OutputWatcher.
func (w *watcher) RecordOutput(text []byte) { w.watch.RecordOutput(text) }

// openRelay asks the shepherd for the notification socket, if the attempt has one.
func (w *watcher) openRelay() {
	if w.socket != "" {
		w.provider.Shepherd.OpenRelay(&shepherd.Relay{Key: w.attempt.Key(), Path: w.socket, UID: w.attempt.Launch.Uid, To: progress.RelayPath(w.socket)})
	}
}

// tick advances the progress clock until the attempt is removed.
func (w *watcher) tick() {
	w.watch.Clock.Tick(time.Now(), w.isPaused())
	w.runner.After(progress.TickInterval, w.tick)
}

const (
	// maxPullPause is how long a pull excuses a job. Only the network has timeouts, so a pull from a stalled file
	// system would otherwise hide a hang forever.
	maxPullPause = time.Hour
	// looksPerTimeout bounds the part of the hang timeout that a pull can use up unnoticed.
	looksPerTimeout = 8
	maxLookInterval = 10 * time.Second
)

// lookForPull notes whether the attempt is pulling an image, again and again until it is removed.
func (w *watcher) lookForPull() {
	interval := min(time.Duration(w.attempt.Launch.Progress.TimeoutS)*time.Second/looksPerTimeout, maxLookInterval)
	var isPulling bool
	w.runner.Go(func() error {
		pids, err := w.runner.Processes()
		isPulling = slices.ContainsFunc(pids, func(pid int) bool { return procs.Name(pid) == container.PullingName })
		return err
	}, func(error) { // an error means that the attempt is ending
		if !isPulling {
			w.pullSinceMS = 0
		} else if w.pullSinceMS == 0 {
			w.pullSinceMS = w.runner.Status().NowMS
		}
		w.runner.After(interval, w.lookForPull)
	})
}
