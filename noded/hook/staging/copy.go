package staging

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/internal/capture"
	"muster/internal/english"
	"muster/internal/siteprogram"
	"muster/internal/wire"
	"muster/noded/container"
	"muster/noded/data/transfer"
	"muster/noded/hook"
	"muster/noded/host/cgroup"
	"muster/noded/shepherd"
)

const (
	// killTimeout is how long a copy may take to die. One that is stuck on a stalled file system is then left behind:
	// it will never run again, and has no devices.
	killTimeout = 5 * time.Second

	maxErrorBytes  = 700
	maxLoggedLines = 20
)

// copyOutput collects what a copy reports, none of which is trusted. It is safe for concurrent use.
type copyOutput struct {
	mu       sync.Mutex
	progress *api.Transfer // nil unless a copy is running
	logged   []string
	warning  string
	notice   string // outlasts the copy
	failure  capture.Tail
}

func (o *copyOutput) handleLine(line []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch e, ok := transfer.ParseEvent(line); {
	case !ok:
		o.failure.Max = maxErrorBytes
		o.failure.Write(append(line, '\n'))
	case e.Progress != nil:
		e.Progress.Path = english.Truncate(e.Progress.Path, maxErrorBytes)
		o.progress = e.Progress
	case e.Logged != "":
		o.logged = append(o.logged[max(0, len(o.logged)+1-maxLoggedLines):], e.Logged)
	case e.Notice != "":
		o.notice = english.Printable(english.Truncate(e.Notice, maxErrorBytes))
	default:
		o.warning = e.Warning
	}
}

// end prepares for another copy. It returns the last lines that this one has logged, and its error or last warning.
func (o *copyOutput) end() (logged, problem string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	logged = strings.Join(o.logged, "")
	problem = cmp.Or(strings.TrimSpace(string(o.failure.Bytes)), o.warning)
	o.progress, o.logged, o.warning, o.failure.Bytes = nil, nil, "", nil
	return logged, english.Printable(english.Truncate(strings.ReplaceAll(problem, "\n", "; "), maxErrorBytes))
}

// Progress implements hook.Transferer.
func (s *stager) Progress() *api.Transfer {
	s.output.mu.Lock()
	defer s.output.mu.Unlock()
	return s.output.progress
}

// DescribeRelease implements hook.ReleaseReporter.
func (s *stager) DescribeRelease(r *pb.Report) {
	s.output.mu.Lock()
	defer s.output.mu.Unlock()
	r.ResultsNotice = s.output.notice
	// With --stage-out, the leader would take the report for a failed copy.
	if s.keepsAll && s.attempt.Launch.Batch && len(s.settings.Out) == 0 {
		r.Unsaved = &pb.UnsavedResults{Cause: "the script was ended after a checkpoint warning", Dir: s.attempt.ScratchDir, KeptUntilMs: s.keptUntil.UnixMilli()}
	}
}

// identify adds to a request who is copying.
func (s *stager) identify(req *transfer.Request) {
	l := s.attempt.Launch
	if req.Submission = hook.SubmissionOf(l); req.Submission == nil {
		return
	}
	id := strconv.FormatUint(uint64(l.Attempt.Job), 10)
	if info := l.GetInfo(); info.GetArrayJob() != 0 {
		id = fmt.Sprintf("%d_%d", info.ArrayJob, info.ArrayTask)
	}
	req.Writer = fmt.Sprintf("%s.%d.%s", id, l.Attempt.Attempt, s.provider.Node)
	req.IsAlone = s.settings.IsAlone
}

// copy completes a request and carries it out, until ctx is done or the site's timeout has passed. It returns the last
// lines that were written to the job's output.
func (s *stager) copy(ctx context.Context, direction string, req *transfer.Request) (logged string, err error) {
	req.Node = s.provider.Node
	req.Attempt = s.attempt.Key().String()
	req.Scratch = s.attempt.ScratchDir
	req.Program = s.settings.Program
	s.identify(req)
	if req.User, err = s.dir.readUser(); err != nil {
		return "", err
	}
	timeout := time.Duration(s.settings.TimeoutS) * time.Second
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("stopped after the cluster's copy_timeout of %s", timeout))
	defer cancel()
	err = s.runAsUser(ctx, direction, bytes.NewReader(wire.AppendFrame(nil, req)))
	logged, problem := s.output.end()
	switch {
	case err == nil:
		return logged, nil
	case ctx.Err() != nil && problem != "":
		return logged, fmt.Errorf("%w; last error: %s", context.Cause(ctx), problem)
	case ctx.Err() != nil:
		return logged, context.Cause(ctx)
	case problem != "":
		return logged, errors.New(problem)
	}
	return logged, fmt.Errorf("%s %s: %w", container.Program, transfer.Command, err)
}

// runAsUser runs transfer.Main as the job's user, and is killed if noded exits. A copy can run commands of the user's
// choosing (ssh's ProxyCommand), so it gets the job's cgroup limits and any leftover processes are killed.
func (s *stager) runAsUser(ctx context.Context, direction string, input io.Reader) error {
	p := s.provider
	l := s.attempt.Launch
	account, err := p.Names.User(ctx, l.Uid)
	if err != nil { // credentials are in the home directory, but results must not depend on the name service
		s.log.Warn("staging without the user's home directory", "err", err)
	}
	var cgroups []string
	if p.Cgroups != nil {
		group, err := p.Cgroups.CreateJob(cgroup.StagingName(l.Attempt.Job), p.Limits(l), false)
		if err != nil {
			return err
		}
		defer s.removeCgroup(group)
		if cgroups, err = group.ExternDirs(); err != nil {
			return err
		}
	}
	args := []string{filepath.Join(filepath.Dir(p.Shepherd), container.Program), transfer.Command}
	args = shepherd.AsUserArgs(p.Shepherd, l.Uid, l.Gid, l.Groups, args, cgroups...)
	exited := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // Pdeathsig fires when the parent thread exits
		defer runtime.UnlockOSThread()
		exited <- siteprogram.Run(ctx, time.Duration(s.settings.TimeoutS)*time.Second, args, func(cmd *exec.Cmd) {
			cmd.Dir = s.attempt.ScratchDir
			cmd.Env = slices.Concat(p.ProgramEnv(l), s.attempt.Env, []string{"MUSTER_STAGE=" + direction, "HOME=" + account.Home, "USER=" + l.User})
			cmd.Stdin = input
			cmd.Stdout = &transfer.LineWriter{Handle: s.output.handleLine}
			cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
		})
	}()
	select {
	case err := <-exited:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-exited:
		return err
	case <-time.After(killTimeout):
		return ctx.Err()
	}
}

// removeCgroup kills any processes that a copy left behind and removes its cgroup.
func (s *stager) removeCgroup(group *cgroup.Job) {
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout) // must also run during shutdown
	defer cancel()
	if err := errors.Join(group.Kill(ctx), group.Remove()); err != nil {
		s.log.Error("failed to remove the cgroup of a copy", "err", err)
	}
}
