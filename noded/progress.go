package noded

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/progress"
	"muster/noded/progress/filewatch"
	"muster/noded/shepherd"
)

// notifySocket returns the path of an attempt's notification socket, or "" if it has none. It is
// in a directory next to the agent's socket, because the spool's path may be too long for an address.
func (p *preparer) notifySocket(l *pb.Launch) string {
	if !l.GetProgress().GetHasSocket() {
		return ""
	}
	return filepath.Join(p.cfg.Socket+".notify", toKey(l.Attempt).String())
}

// notifyEnv returns the environment entries of sd_notify(3), or nil if the attempt has no socket.
func (p *preparer) notifyEnv(l *pb.Launch) []string {
	if path := p.notifySocket(l); path != "" {
		return []string{"NOTIFY_SOCKET=" + path}
	}
	return nil
}

// resolveProgressPaths sets the paths of the watched files and of the hang report in l.Progress, so
// that the launch record preserves them.
func (p *preparer) resolveProgressPaths(a *attempt) error {
	l := a.launch
	if l.Progress.GetTimeoutS() == 0 {
		return nil
	}
	req := new(job.Request)
	if err := wire.Decode(l.GetInfo().GetRequest(), req); err != nil {
		return fmt.Errorf("decode job request: %w", err)
	}
	watch := l.Progress
	stdout, stderr := p.outputPaths(l, &req.Batch)
	switch sign := req.Recovery.Progress; {
	case sign == job.ProgressFile:
		watch.Files = hostPaths(a.hooks.MountNamespace, p.expandPath(l, &req.Batch, req.Recovery.ProgressFile))
	case sign == job.ProgressOutput && l.Batch:
		watch.Files = []string{stdout}
		if stderr != "" && stderr != stdout {
			watch.Files = append(watch.Files, stderr)
		}
		watch.Truncates = req.Batch.Append != job.Yes
	}
	dir := filepath.Dir(stdout)
	if dir == "/dev" {
		dir = req.Batch.WorkDir
	}
	watch.ReportFile = filepath.Join(dir, fmt.Sprintf("slurm-%d.hang-%d.txt", l.Attempt.Job, l.Attempt.Attempt))
	return nil
}

// hostPaths returns path and, if it is in one of the job's private directories, the location of that
// file outside the job's mount namespace.
func hostPaths(ns shepherd.MountNamespace, path string) []string {
	for _, m := range ns.Mounts {
		if rest, ok := strings.CutPrefix(filepath.Clean(path), m.Target+"/"); ok && m.Source != "" {
			return []string{path, filepath.Join(m.Source, rest)}
		}
	}
	return []string{path}
}

// asUser returns the command line that runs args as the user of l.
func (p *preparer) asUser(l *pb.Launch, args ...string) []string {
	if os.Geteuid() != 0 {
		return args
	}
	return shepherd.AsUserArgs(p.cfg.Shepherd, l.Uid, l.Gid, l.Groups, args)
}

// watchProgress starts observing an attempt's signs of progress, if its launch requests that.
func (n *Node) watchProgress(ctx context.Context, a *attempt) error {
	l := a.launch
	if l.Progress == nil {
		return nil
	}
	sign := job.ProgressSign(l.Progress.Sign)
	cfg := progress.Config{
		Timeout:        time.Duration(l.Progress.TimeoutS) * time.Second,
		Generation:     l.Progress.Generation,
		Helper:         shepherd.HelperArgs(n.cfg.Shepherd, filewatch.Command, l.Uid, l.Gid, l.Groups),
		CountsOutput:   sign == job.ProgressOutput && l.Progress.TimeoutS != 0,
		Socket:         n.notifySocket(l),
		CountsMessages: sign == job.ProgressNotify,
		OnStepTime:     func(d time.Duration) { n.usage.RecordStep(a.key, d) },
		Log:            n.log.With("job", a.key.Job),
	}
	for _, path := range l.Progress.Files {
		isFresh := l.Progress.Truncates && a.state == preparing
		cfg.Files = append(cfg.Files, filewatch.File{Path: []byte(path), IsOutput: cfg.CountsOutput, Truncated: isFresh})
	}
	watch, err := progress.Start(ctx, cfg)
	if err != nil {
		return err
	}
	a.progress = watch
	n.openNotifySocket(a)
	n.tickProgress(ctx, a)
	return nil
}

// openNotifySocket asks the shepherd for an attempt's notification socket, if it has one.
func (n *Node) openNotifySocket(a *attempt) {
	if path := n.notifySocket(a.launch); path != "" {
		n.shepherd.OpenRelay(&shepherd.Relay{Key: a.key, Path: path, UID: a.launch.Uid, To: progress.RelayPath(path)})
	}
}

// tickProgress advances an attempt's progress clock until the attempt is removed.
func (n *Node) tickProgress(ctx context.Context, a *attempt) {
	a.progress.Clock.Tick(time.Now(), n.isPaused(a))
	n.afterFunc(ctx, a, progress.TickInterval, func() { n.tickProgress(ctx, a) })
}

// isPaused reports whether an attempt cannot be expected to make progress.
func (n *Node) isPaused(a *attempt) bool {
	hasStarted := a.isActive() || a.state == starting
	isEnding := a.ending != nil || a.graceEndMS != 0
	return !hasStarted || isEnding || a.suspended || n.isLeaseExpired(a)
}

// progressStatus answers the leader's query. An attempt that is not being watched is never idle.
func (n *Node) progressStatus(q *pb.ProgressQuery) *pb.ProgressStatus {
	a := n.attempts[toKey(q.Attempt)]
	if a == nil || a.progress == nil {
		return &pb.ProgressStatus{}
	}
	now := time.Now()
	a.progress.Clock.Tick(now, n.isPaused(a))
	s := a.progress.Status(now, q.Generation)
	status := &pb.ProgressStatus{IdleMs: s.Idle.Milliseconds(), ExtensionMs: s.Extension.Milliseconds()}
	if !s.First.IsZero() {
		status.FirstAgeMs = cmp.Or(now.Sub(s.First).Milliseconds(), 1)
	}
	return status
}
