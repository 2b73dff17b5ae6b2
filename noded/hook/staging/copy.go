package staging

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/siteprogram"
	"muster/noded/cgroup"
	"muster/noded/shepherd"
)

// runCopyProgram runs the site's copy program; direction is "in" or "out".
func (s *stager) runCopyProgram(ctx context.Context, direction, from, to string) error {
	args := append(slices.Clone(s.settings.Program), from, to)
	if err := s.runAsUser(ctx, direction, args); err != nil {
		return fmt.Errorf("stage-%s on node %s: %s: %w", direction, s.provider.Node, strings.Join(args, " "), err)
	}
	return nil
}

// runAsUser runs a program as the job's user. The program is killed if noded exits. Copy programs can
// run commands of the user's choosing (ssh's ProxyCommand), so it gets the job's cgroup limits and any
// leftover processes are killed.
func (s *stager) runAsUser(ctx context.Context, direction string, args []string) error {
	p := s.provider
	l := s.attempt.Launch
	home := ""
	if u, err := p.Names.User(ctx, l.Uid); err == nil {
		home = u.Home
	}
	runtime.LockOSThread() // Pdeathsig fires when the parent thread exits
	defer runtime.UnlockOSThread()
	var enter func(pid int) error
	if p.Cgroups != nil {
		group, err := p.Cgroups.CreateJob(cgroup.JobName(l.Attempt.Job)+".stage", p.Limits(l), false)
		if err != nil {
			return err
		}
		defer s.removeCgroup(group)
		enter = func(pid int) error {
			return errors.Join(shepherd.WaitForStop(pid), group.AddProcess(pid), unix.PtraceDetach(pid))
		}
	}
	if os.Geteuid() == 0 {
		args = shepherd.AsUserArgs(p.Shepherd, l.Uid, l.Gid, l.Groups, args)
	}
	return siteprogram.Run(ctx, time.Duration(s.settings.TimeoutS)*time.Second, args, func(cmd *exec.Cmd) {
		cmd.Dir = s.attempt.ScratchDir
		cmd.Env = slices.Concat(p.ProgramEnv(l), s.attempt.Env, []string{"MUSTER_STAGE=" + direction, "HOME=" + home, "USER=" + l.User})
		cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
		cmd.SysProcAttr.Ptrace = enter != nil // keep it stopped until it is in its cgroup
	}, enter)
}

// removeCgroup kills any processes that a copy program left behind and removes its cgroup.
func (s *stager) removeCgroup(group *cgroup.Job) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute) // must also run during shutdown
	defer cancel()
	if err := errors.Join(group.Kill(ctx), group.Remove()); err != nil {
		s.log.Error("failed to remove cgroup of copy program", "err", err)
	}
}
