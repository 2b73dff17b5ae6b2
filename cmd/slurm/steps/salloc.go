package steps

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/stdio"
	"muster/internal/strerror"
	"muster/internal/wire"
	"muster/job"
	"muster/slurm/opt"
	"muster/slurm/sbatch"
)

// Salloc implements salloc(1), which obtains an allocation, runs a command on the local host and
// then releases the allocation.
func Salloc(in *cli.Invocation) int {
	c, code := newStepCommand(in, opt.Salloc)
	if c == nil {
		return code
	}
	hasCommand := len(c.args) > 0
	if c.hasBundle() && (hasCommand || c.opts.Step.NoShell) {
		in.Errorf("--container applies only to the interactive shell: omit the command and --no-shell, or pass --container to srun")
		return 1
	}
	if !hasCommand {
		c.args = []string{in.Env("SHELL")}
		if c.args[0] == "" {
			c.args[0] = "/bin/sh"
		}
	}
	if c.opts.Job.Name == "" {
		c.opts.Job.Name = "interactive"
		if c.opts.Step.NoShell {
			c.opts.Job.Name = "no-shell"
		}
	}
	if d := c.opts.Job.Batch.WorkDir; d != "" {
		if err := os.Chdir(d); err != nil {
			in.Errorf("chdir(%s): %s", d, strerror.Text(err))
			return 1
		}
	}
	requestedAt := time.Now()
	a, code := c.allocate()
	if a == nil {
		return code
	}
	// c.Client holds the allocation, and watches it, until the process exits.
	c.infof("Granted job allocation %d", a.ID)
	for _, r := range a.Components {
		c.infof("Nodes %s are ready for job", r.Nodes)
	}
	c.ringBell(time.Since(requestedAt))
	if c.opts.Step.NoShell {
		return 0
	}
	if !hasCommand && a.interactiveStepOptions != "" {
		c.args = interactiveCommand(a.interactiveStepOptions, c.opts.Job.Container)
	} else if c.opts.Job.Container != nil {
		c.infof("Steps started with srun run in the container; other commands run on this host")
	}
	return c.runLocalCommand(a)
}

// hasBundle reports whether --container is in effect.
func (c *StepCommand) hasBundle() bool {
	return c.opts.Job.Container != nil && c.opts.Job.Container.Bundle != ""
}

// ringBell rings the terminal bell if --bell was given or the allocation took more than ten
// seconds. See salloc(1).
func (c *StepCommand) ringBell(waited time.Duration) {
	stepOpts := &c.opts.Step
	wanted := !stepOpts.NoBell && (stepOpts.Bell || waited > 10*time.Second)
	if wanted && stdio.IsTerminal(os.Stdout) {
		fmt.Fprint(os.Stdout, "\a") // c.In.Stdout would replace the control character
	}
}

// runLocalCommand runs salloc's command on this host, releases the allocation when it exits and
// returns the exit code.
func (c *StepCommand) runLocalCommand(a *Allocation) int {
	in := c.In
	cmd := exec.Command(c.args[0], c.args[1:]...)
	if errors.Is(cmd.Err, exec.ErrDot) { // allow it: the user put this directory in PATH
		cmd.Err = nil
	}
	environ, err := a.Environment(in.Environ)
	if err != nil {
		in.Errorf("%v", err)
		c.relinquish(a.ID, 1, 0)
		return 1
	}
	cmd.Env = append(environ, sbatch.OptionVariables(c.opts, in.Getenv)...)
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	if d := c.opts.Job.Batch.WorkDir; d != "" {
		cmd.Dir = d
	}
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2)
	defer signal.Stop(signals)
	if err := cmd.Start(); err != nil {
		signal.Stop(signals)
		in.Errorf("%s", execFailureMessage(c.args[0], err))
		c.relinquish(a.ID, 1, 0)
		return 1
	}
	var revoked, released atomic.Bool
	go c.watchAllocation(a.ID, cmd.Process, &revoked, &released)
	ended := make(chan error, 1)
	hungUp := make(chan struct{})
	go func() { ended <- cmd.Wait() }()
	go func() {
		for sig := range signals {
			switch sig {
			case syscall.SIGINT, syscall.SIGQUIT: // the terminal delivers these to the command directly
			case syscall.SIGHUP:
				cmd.Process.Signal(sig)
				close(hungUp)
				return
			default: // release the allocation; watchAllocation notices
				go c.complete(&api.CompleteRequest{Job: a.ID, Signal: uint8(syscall.SIGTERM)})
			}
		}
	}()
	select {
	case err = <-ended:
	case <-hungUp: // do not wait for the command; see SIGNALS in salloc(1)
		signal.Stop(signals)
		released.Store(true)
		c.relinquish(a.ID, 0, uint8(syscall.SIGHUP))
		return 0
	}
	signal.Stop(signals) // Ctrl-C ends a wait for the controllers
	status := cmd.ProcessState.Sys().(syscall.WaitStatus)
	code := status.ExitStatus()
	sig := uint8(0)
	if err != nil && status.Signaled() {
		sig = uint8(status.Signal())
		code = 1
		if slices.Contains([]syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGKILL}, status.Signal()) {
			code = 0 // most likely sent by the user
		}
	}
	released.Store(true)
	if revoked.Load() {
		return code
	}
	exit := uint32(code)
	if sig != 0 {
		exit = 0
	}
	c.relinquish(a.ID, exit, sig)
	return code
}

// watchAllocation prints the job's notices and reports when the allocation ends from outside: by
// time limit, scancel or node failure. The command keeps running unless --kill-command names a
// signal for it.
func (c *StepCommand) watchAllocation(id job.ID, p *os.Process, revoked, released *atomic.Bool) {
	c.Client.WaitSilently() // the command has the terminal, and reports the outages that hold it up
	request := &api.WaitRequest{Job: id, Notices: true}
	notices := func(chunk []byte) error {
		var reply api.WaitReply
		if err := wire.Decode(chunk, &reply); err == nil && reply.Notice != "" {
			fmt.Fprintf(&cli.SanitizingWriter{To: c.In.Stderr}, "salloc: %s\n", reply.Notice) // the text may come from another user
			request.SeenNotice = max(request.SeenNotice, reply.NoticeNumber)
		}
		return nil
	}
	_, err := c.Client.Do(api.MethodWaitJob.NewCall(request), notices)
	for errors.Is(err, api.ErrInterrupted) { // the stream broke after a notice; the client has already backed off
		_, err = c.Client.Do(api.MethodWaitJob.NewCall(request), notices)
	}
	if released.Load() {
		return // salloc released the allocation itself
	}
	if err != nil {
		c.In.Errorf("Unable to watch job %d: %v", id, err)
		if e, ok := errors.AsType[*api.Error](err); !ok || e.Kind != api.ErrRestored {
			c.Client.KeepHolding() // until salloc exits, because the allocation may still exist
			return
		}
	}
	revoked.Store(true)
	fmt.Fprintf(c.In.Stderr, "salloc: Job allocation %d has been revoked.\n", id)
	if s := c.opts.Step.KillCommand; s != 0 {
		p.Signal(syscall.Signal(s))
		return
	}
	// Hang up the shell's foreground job but leave the shell itself running, as salloc(1)
	// specifies.
	if group, own := foregroundGroup(), syscall.Getpgrp(); group > 0 && group != own && group != p.Pid {
		syscall.Kill(-group, syscall.SIGHUP)
	}
}

// relinquish releases the allocation and records the command's exit code or signal.
func (c *StepCommand) relinquish(id job.ID, code uint32, sig uint8) {
	c.infof("Relinquishing job allocation %d", id)
	c.complete(&api.CompleteRequest{Job: id, ExitCode: code, Signal: sig})
}

// complete ends the allocation, and waits for the controllers if necessary. c.Client is busy watching it.
func (c *StepCommand) complete(request *api.CompleteRequest) {
	client, err := c.newClient()
	if err == nil {
		defer client.Close()
		client.KeepWaiting()
		err = api.MethodComplete.Invoke(client, request, &api.ChangeReply{})
	}
	if err != nil && !isAlreadyEnded(err) {
		c.In.Errorf("Unable to clean up job allocation %d: %v", request.Job, err)
	}
}

// execFailureMessage returns salloc's message for a command that cannot be started.
func execFailureMessage(command string, err error) string {
	if errors.Is(err, exec.ErrNotFound) {
		return fmt.Sprintf("_fork_command: Unable to find command \"%s\"", command)
	}
	return fmt.Sprintf("Unable to exec command %s: %v", command, err)
}
