package noded

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"muster/api/pb"
	"muster/api/slurm/env"
	"muster/internal/durable"
	"muster/internal/siteprogram"
	"muster/noded/cgroup"
	"muster/noded/journal"
	"muster/noded/shepherd"
)

// Data staging. Stage-in copies a job's input to the scratch directory on each of its nodes before
// the job starts. Stage-out copies the named results away after it ends. Both use the site's copy
// program, run as the job's user.

// Root-owned marker files in an attempt's directory.
const (
	startedMarker  = "begun"     // stage-in completed and the attempt started
	stageOutMarker = "stage-out" // holds the launch while stage-out is pending
)

// Retry limits for stage-out. Once they are exhausted, the next noded process tries again.
const (
	maxStageOutAttempts   = 3
	stageOutRetryInterval = 10 * time.Second
)

// stageIn copies the job's input in the background. It does not use a worker, because it may take
// hours.
func (n *Node) stageIn(ctx context.Context, a *attempt, r *preparedLaunch) {
	a.state = staging
	copying, cancel := context.WithCancel(ctx)
	a.cancel = cancel
	n.runBackground(ctx, a, func() {
		defer cancel()
		g := a.launch.Scratch.Staging
		var err error
		for _, from := range g.In {
			if err == nil {
				err = n.runCopyProgram(copying, a.launch, "in", from, filepath.Join(n.scratchDir(a.launch), scratchName)+"/")
			}
		}
		if err == nil {
			n.report(ctx, a, &pb.Report{Attempt: a.launch.Attempt, Staged: true, AtMs: a.clock.now()})
		}
		n.postFor(ctx, a, func() { n.handleStagedIn(ctx, a, r, err) })
	})
}

// handleStagedIn continues an attempt after stage-in has completed or failed.
func (n *Node) handleStagedIn(ctx context.Context, a *attempt, r *preparedLaunch, err error) {
	if n.attempts[a.key] != a || a.state != staging {
		return
	}
	switch {
	case a.ending != nil:
		n.finish(ctx, a, &outcome{signal: uint32(unix.SIGTERM), releaseOnly: !a.launch.Batch})
	case err != nil:
		n.log.Error("stage-in failed", "job", a.key.Job, "err", err)
		n.finish(ctx, a, &outcome{failed: true, detail: err.Error()})
	default:
		a.staged = r
		if a.allStaged || a.launch.Scratch.Staging.OthersDone {
			n.handleAllStaged(ctx, a)
		}
	}
}

// handleAllStaged starts an attempt whose stage-in has completed on all of its nodes.
func (n *Node) handleAllStaged(ctx context.Context, a *attempt) {
	a.allStaged = true
	r := a.staged
	if a.state != staging || r == nil {
		return // not staged locally yet, or already running
	}
	a.staged = nil
	n.launchPrepared(ctx, a, r)
}

// markStarted records that an attempt with staging has started, for stage-out and for the next
// noded process.
func (p *preparer) markStarted(l *pb.Launch) {
	if l.GetScratch().GetStaging() == nil {
		return
	}
	if err := os.WriteFile(filepath.Join(p.scratchDir(l), startedMarker), nil, 0o600); err != nil {
		p.log.Error("failed to write start marker; stage-out will be skipped", "job", l.Attempt.Job, "err", err)
	}
}

// hasMarker reports whether the given marker file exists in an attempt's directory.
func (p *preparer) hasMarker(l *pb.Launch, mark string) bool {
	dir := p.scratchDir(l)
	if dir == "" {
		return false
	}
	_, err := os.Lstat(filepath.Join(dir, mark))
	return err == nil
}

// needsStageOut reports whether an ended attempt has results to copy.
func (p *preparer) needsStageOut(l *pb.Launch) bool {
	return len(l.GetScratch().GetStaging().GetOut()) > 0 && p.hasMarker(l, startedMarker)
}

// stageOut copies an attempt's results away and reports whether it succeeded. On failure the
// results stay, and the next noded process retries.
func (p *preparer) stageOut(ctx context.Context, l *pb.Launch) bool {
	dir := p.scratchDir(l)
	err := p.saveLaunch(l)
	for try := 1; err == nil && ctx.Err() == nil; try++ {
		var failed error
		for _, c := range l.Scratch.Staging.Out {
			from := filepath.Join(dir, scratchName, c.From)
			if _, err := os.Lstat(from); errors.Is(err, os.ErrNotExist) {
				p.log.Info("stage-out source does not exist on this node", "job", l.Attempt.Job, "name", c.From)
				continue
			}
			failed = errors.Join(failed, p.runCopyProgram(ctx, l, "out", from, c.To))
		}
		if failed == nil {
			return true
		}
		if try == maxStageOutAttempts {
			err = failed
			break
		}
		select {
		case <-time.After(stageOutRetryInterval):
		case <-ctx.Done():
		}
	}
	if ctx.Err() == nil {
		p.log.Error("stage-out failed; keeping the results and retrying when noded restarts", "job", l.Attempt.Job, "dir", dir, "err", err)
	}
	return false
}

// saveLaunch durably writes the launch to the attempt's directory, so that a later noded process
// can resume stage-out.
func (p *preparer) saveLaunch(l *pb.Launch) error {
	b, err := proto.Marshal(journal.StripLaunch(l))
	if err != nil {
		return err
	}
	dir := p.scratchDir(l)
	f, err := os.OpenFile(filepath.Join(dir, stageOutMarker), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	return errors.Join(err, f.Sync(), f.Close(), durable.SyncDir(dir))
}

// resumeStageOut completes a stage-out that an earlier noded process began in dir. It reports
// whether dir may be removed.
func (p *preparer) resumeStageOut(ctx context.Context, dir string) bool {
	b, err := os.ReadFile(filepath.Join(dir, stageOutMarker))
	if errors.Is(err, os.ErrNotExist) {
		return true
	}
	l := new(pb.Launch)
	if err == nil {
		err = proto.Unmarshal(b, l)
	}
	if err != nil || p.scratchDir(l) != dir || l.Scratch.Staging == nil {
		p.log.Error("cannot resume stage-out: invalid launch record", "dir", dir, "err", err)
		return false
	}
	return p.stageOut(ctx, l)
}

// runCopyProgram runs the site's copy program as the job's user; direction is "in" or "out". The
// program is killed if noded exits. Such programs can run commands of the user's choosing (ssh's
// ProxyCommand), so it gets the job's cgroup limits and any leftover processes are killed.
func (p *preparer) runCopyProgram(ctx context.Context, l *pb.Launch, direction, from, to string) error {
	g := l.Scratch.Staging
	home := ""
	if u, err := p.names.User(ctx, l.Uid); err == nil {
		home = u.Home
	}
	runtime.LockOSThread() // Pdeathsig fires when the parent thread exits
	defer runtime.UnlockOSThread()
	var enter func(pid int) error
	if p.tree != nil {
		group, err := p.tree.CreateJob(cgroup.JobName(l.Attempt.Job)+".stage", p.cgroupLimits(l), false)
		if err != nil {
			return fmt.Errorf("stage-%s on node %s: %w", direction, p.cfg.Name, err)
		}
		defer p.removeCopyCgroup(l, group)
		enter = func(pid int) error {
			return errors.Join(shepherd.WaitForStop(pid), group.AddProcess(pid), unix.PtraceDetach(pid))
		}
	}
	args := append(slices.Clone(g.Program), from, to)
	err := siteprogram.Run(ctx, time.Duration(g.TimeoutS)*time.Second, p.asUser(l, args...), func(cmd *exec.Cmd) {
		cmd.Dir = filepath.Join(p.scratchDir(l), scratchName)
		cmd.Env = append(append(p.siteProgramEnv(l), p.scratchEnv(l)...), "MUSTER_STAGE="+direction, "HOME="+home, "USER="+l.User)
		cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
		cmd.SysProcAttr.Ptrace = enter != nil // keep it stopped until it is in its cgroup
	}, enter)
	if err != nil {
		return fmt.Errorf("stage-%s on node %s: %s: %w", direction, p.cfg.Name, strings.Join(args, " "), err)
	}
	return nil
}

// removeCopyCgroup kills any processes that a copy program left behind and removes its cgroup.
func (p *preparer) removeCopyCgroup(l *pb.Launch, group *cgroup.Job) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute) // must also run during shutdown
	defer cancel()
	if err := errors.Join(group.Kill(ctx), group.Remove()); err != nil {
		p.log.Error("failed to remove cgroup of copy program", "job", l.Attempt.Job, "err", err)
	}
}

// expandStageOutPaths expands filename patterns (sbatch(1), FILENAME PATTERN) in the stage-out
// destinations.
func (p *preparer) expandStageOutPaths(l *pb.Launch) {
	for _, c := range l.GetScratch().GetStaging().GetOut() {
		c.To = env.ExpandPattern(c.To, p.patternNames(l))
	}
}
