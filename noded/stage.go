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
	"muster/noded/cgroup"
	"muster/noded/journal"
	"muster/noded/shepherd"
)

// What a job wants to find in its scratch directory is copied there on each of its nodes
// before the job begins, and what it names of that directory is copied away when it has
// ended. The site's program copies, with the rights of the job's user.

// Files in an attempt's directory, which belong to root.
const (
	begunMark = "begun"     // its data was there, and it began
	outMark   = "stage-out" // the launch, while its results are copied away
)

// A copying of results that fails is tried anew after a pause, then when the daemon starts.
const (
	outTries = 3
	outPause = 10 * time.Second
)

// stageIn copies beside the loop, and not as one of its workers: it may take hours.
func (n *Node) stageIn(ctx context.Context, a *attempt, r *ready) {
	a.state = staging
	copying, cancel := context.WithCancel(ctx)
	a.cancel = cancel
	n.busy.Go(func() {
		defer cancel()
		g := a.launch.Scratch.Staging
		var err error
		for _, from := range g.In {
			if err == nil {
				err = n.copyFor(copying, a.launch, "in", from, filepath.Join(n.scratchDir(a.launch), scratchName)+"/")
			}
		}
		if err == nil {
			n.tell(ctx, a, &pb.Report{Attempt: a.launch.Attempt, Staged: true, AtMs: n.leaderNow().UnixMilli()})
		}
		n.do(ctx, func() { n.staged(ctx, a, r, err) })
	})
}

// staged goes on when the data is there, or can't be had.
func (n *Node) staged(ctx context.Context, a *attempt, r *ready, err error) {
	if n.attempts[a.key] != a || a.state != staging {
		return
	}
	switch {
	case a.ending != nil:
		n.finish(ctx, a, &outcome{signal: uint32(unix.SIGTERM), quiet: !a.launch.Batch})
	case err != nil:
		n.log.Error("a job's data can't be had", "job", a.key.Job, "err", err)
		n.finish(ctx, a, &outcome{failed: true, detail: err.Error()})
	default:
		a.staged = r
		if a.called || a.launch.Scratch.Staging.Begun {
			n.call(ctx, a)
		}
	}
}

// call lets an attempt begin whose data is there on all of its nodes.
func (n *Node) call(ctx context.Context, a *attempt) {
	a.called = true
	r := a.staged
	if a.state != staging || r == nil {
		return // it is not ready itself, or runs already
	}
	a.staged = nil
	n.begin(ctx, a, r)
}

// markBegun notes that an attempt begins, for the next daemon and for stageOut.
func (p *preparer) markBegun(l *pb.Launch) {
	if l.GetScratch().GetStaging() == nil {
		return
	}
	if err := os.WriteFile(filepath.Join(p.scratchDir(l), begunMark), nil, 0o600); err != nil {
		p.log.Error("the results of a job will not be copied", "job", l.Attempt.Job, "err", err)
	}
}

// marked tells whether there is a mark in an attempt's directory.
func (p *preparer) marked(l *pb.Launch, mark string) bool {
	dir := p.scratchDir(l)
	if dir == "" {
		return false
	}
	_, err := os.Lstat(filepath.Join(dir, mark))
	return err == nil
}

// hasResults tells whether something of an attempt that has ended is to be copied.
func (p *preparer) hasResults(l *pb.Launch) bool {
	return len(l.GetScratch().GetStaging().GetOut()) > 0 && p.marked(l, begunMark)
}

// stageOut copies the results of an attempt away. False: they are still there, and the
// next daemon tries again.
func (p *preparer) stageOut(ctx context.Context, l *pb.Launch) bool {
	dir := p.scratchDir(l)
	err := p.keepLaunch(l)
	for try := 1; err == nil && ctx.Err() == nil; try++ {
		var failed error
		for _, c := range l.Scratch.Staging.Out {
			from := filepath.Join(dir, scratchName, c.From)
			if _, err := os.Lstat(from); errors.Is(err, os.ErrNotExist) {
				p.log.Info("the job has left nothing to copy here", "job", l.Attempt.Job, "name", c.From)
				continue
			}
			failed = errors.Join(failed, p.copyFor(ctx, l, "out", from, c.To))
		}
		if failed == nil {
			return true
		}
		if try == outTries {
			err = failed
			break
		}
		select {
		case <-time.After(outPause):
		case <-ctx.Done():
		}
	}
	if ctx.Err() == nil {
		p.log.Error("results of a job are not copied; they stay until the node's daemon starts anew and tries again", "job", l.Attempt.Job, "dir", dir, "err", err)
	}
	return false
}

// keepLaunch notes in an attempt's directory what a later daemon needs to copy its results.
func (p *preparer) keepLaunch(l *pb.Launch) error {
	b, err := proto.Marshal(journal.Bare(l))
	if err != nil {
		return err
	}
	dir := p.scratchDir(l)
	f, err := os.OpenFile(filepath.Join(dir, outMark), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	return errors.Join(err, f.Sync(), f.Close(), durable.SyncDir(dir))
}

// resumeOut goes on with the copying that an earlier daemon began in an attempt's
// directory. False: what is there has to stay.
func (p *preparer) resumeOut(ctx context.Context, dir string) bool {
	b, err := os.ReadFile(filepath.Join(dir, outMark))
	if errors.Is(err, os.ErrNotExist) {
		return true
	}
	l := new(pb.Launch)
	if err == nil {
		err = proto.Unmarshal(b, l)
	}
	if err != nil || p.scratchDir(l) != dir || l.Scratch.Staging == nil {
		p.log.Error("results of a job that can't be copied: nobody knows whose they are", "dir", dir, "err", err)
		return false
	}
	return p.stageOut(ctx, l)
}

// copyFor has the site's program copy something as the job's user. It ends with this daemon.
// Such programs run what the user names (ssh's ProxyCommand), so they have the job's
// bounds and nothing of them stays.
func (p *preparer) copyFor(ctx context.Context, l *pb.Launch, way, from, to string) error {
	g := l.Scratch.Staging
	home := ""
	if u, err := p.names.User(ctx, l.Uid); err == nil {
		home = u.Home
	}
	runtime.LockOSThread() // whose end would be that of the program
	defer runtime.UnlockOSThread()
	var enter func(pid int) error
	if p.pool != nil {
		slot, err := p.pool.Take(p.limits(l))
		if err != nil {
			return fmt.Errorf("stage-%s on node %s: %w", way, p.cfg.Name, err)
		}
		defer p.empty(l, slot)
		enter = func(pid int) error {
			return errors.Join(shepherd.AwaitStop(pid), slot.Enter(pid), unix.PtraceDetach(pid))
		}
	}
	args := append(slices.Clone(g.Program), from, to)
	command := args
	if os.Geteuid() == 0 {
		command = shepherd.AsUserArgs(p.cfg.Shepherd, l.Uid, l.Gid, l.Groups, args)
	}
	err := runWithin(ctx, time.Duration(g.TimeS)*time.Second, command, func(cmd *exec.Cmd) {
		cmd.Dir = filepath.Join(p.scratchDir(l), scratchName)
		cmd.Env = append(append(p.programEnvironment(l), p.scratchVariable(l)...), "MUSTER_STAGE="+way, "HOME="+home, "USER="+l.User)
		cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
		cmd.SysProcAttr.Ptrace = enter != nil // it stands still until it is in its control group
	}, enter)
	if err != nil {
		return fmt.Errorf("stage-%s on node %s: %s: %w", way, p.cfg.Name, strings.Join(args, " "), err)
	}
	return nil
}

// empty ends what a copying program has left behind, and removes its control group.
func (p *preparer) empty(l *pb.Launch, slot *cgroup.Slot) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute) // also when this daemon ends
	defer cancel()
	if err := errors.Join(slot.Kill(ctx), slot.Remove()); err != nil {
		p.log.Error("control group of a copying program stays", "job", l.Attempt.Job, "err", err)
	}
}

// nameCopies fills in the patterns of where results go (sbatch(1), FILENAME PATTERN).
func (p *preparer) nameCopies(l *pb.Launch) {
	for _, c := range l.GetScratch().GetStaging().GetOut() {
		c.To = env.ExpandPattern(c.To, p.patterns(l))
	}
}
