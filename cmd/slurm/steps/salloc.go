package steps

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"muster/api"
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
	"muster/cmd/slurm/submit"
	"muster/internal/wire"
	"muster/job"
)

// Salloc gets an allocation, runs a command beside it and gives it back:
// salloc(1).
func Salloc(in *cli.Invocation) int {
	c, code := newStepCommand(in, opt.Salloc)
	if c == nil {
		return code
	}
	if len(c.args) == 0 {
		c.args = []string{in.Env("SHELL")}
		if c.args[0] == "" {
			c.args[0] = "/bin/sh"
		}
	}
	if c.o.Job.Name == "" {
		c.o.Job.Name = "interactive"
		if c.o.Step.NoShell {
			c.o.Job.Name = "no-shell"
		}
	}
	if d := c.o.Job.Batch.WorkDir; d != "" {
		if err := os.Chdir(d); err != nil {
			in.Errorf("chdir(%s): %s", d, ReasonOf(err))
			return 1
		}
	}
	asked := time.Now()
	a, code := c.allocate()
	if a == nil {
		return code
	}
	holder := c.Client
	defer holder.Close()
	c.note("Granted job allocation %d", a.ID)
	for _, r := range a.Components {
		c.note("Nodes %s are ready for job", r.Nodes)
	}
	c.ring(time.Since(asked))
	if c.o.Step.NoShell {
		return 0
	}
	return c.beside(a)
}

// ring rings the bell of a terminal: if it was asked for, or if the allocation
// let wait for more than ten seconds (salloc(1), --bell).
func (c *StepCommand) ring(waited time.Duration) {
	run := &c.o.Step
	if !run.NoBell && (run.Bell || waited > 10*time.Second) && cli.IsTerminal(os.Stdout) {
		fmt.Fprint(os.Stdout, "\a") // c.in.stdout takes control characters out
	}
}

// ReasonOf is the system's reason for an error, as the C library writes it: with
// a capital letter.
func ReasonOf(err error) string {
	var why syscall.Errno
	if !errors.As(err, &why) {
		return err.Error()
	}
	text := why.Error()
	return strings.ToUpper(text[:1]) + text[1:]
}

// beside runs the command where salloc stands, until it ends.
func (c *StepCommand) beside(a *Allocation) int {
	in := c.In
	cmd := exec.Command(c.args[0], c.args[1:]...)
	if errors.Is(cmd.Err, exec.ErrDot) { // the user's own PATH names this directory
		cmd.Err = nil
	}
	cmd.Env = append(a.Environment(in.Environ), submit.ToldByOptions(c.o)...)
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	if d := c.o.Job.Batch.WorkDir; d != "" {
		cmd.Dir = d
	}
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2)
	defer signal.Stop(signals)
	if err := cmd.Start(); err != nil {
		in.Errorf("%s", execFailure(c.args[0], err))
		c.relinquish(a.ID, 1, 0)
		return 1
	}
	var revoked, over atomic.Bool
	go c.watchEnd(a.ID, cmd.Process, &revoked, &over)
	ended := make(chan error, 1)
	hungUp := make(chan struct{})
	go func() { ended <- cmd.Wait() }()
	go func() {
		for sig := range signals {
			switch sig {
			case syscall.SIGINT, syscall.SIGQUIT: // the terminal sends them to the command itself
			case syscall.SIGHUP:
				cmd.Process.Signal(sig)
				close(hungUp)
				return
			default: // the allocation is given back, which watchEnd sees
				c.revoke(a.ID)
			}
		}
	}()
	var err error
	select {
	case err = <-ended:
	case <-hungUp: // salloc(1), SIGNALS: the command is not waited for
		over.Store(true)
		c.relinquish(a.ID, 0, uint8(syscall.SIGHUP))
		return 0
	}
	status := cmd.ProcessState.Sys().(syscall.WaitStatus)
	code := status.ExitStatus()
	sig := uint8(0)
	if err != nil && status.Signaled() {
		sig = uint8(status.Signal())
		code = 1
		if slices.Contains([]syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGKILL}, status.Signal()) {
			code = 0 // its user sent it, most likely
		}
	}
	over.Store(true)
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

// watchEnd says when the allocation has ended by itself: at its time limit, by scancel,
// or with a node. The command goes on unless --kill-command names a signal for it.
func (c *StepCommand) watchEnd(id job.ID, p *os.Process, revoked, over *atomic.Bool) {
	notices := func(chunk []byte) error {
		var reply api.WaitReply
		if err := wire.Decode(chunk, &reply); err == nil && reply.Notice != "" {
			fmt.Fprintf(&cli.Visible{To: c.In.Stderr}, "salloc: %s\n", reply.Notice) // another user may have written it
		}
		return nil
	}
	body := wire.Encode(nil, &api.WaitRequest{Job: id, Notices: true})
	_, err := c.Client.Do(&api.Call{Method: api.MethodWaitJob, Body: body}, notices)
	for errors.Is(err, api.ErrBroken) { // after a notice; the client has waited by then
		_, err = c.Client.Do(&api.Call{Method: api.MethodWaitJob, Body: body}, notices)
	}
	if err != nil {
		return // the connection is closed when the command has ended
	}
	if over.Load() {
		return // given back by salloc itself
	}
	revoked.Store(true)
	fmt.Fprintf(c.In.Stderr, "salloc: Job allocation %d has been revoked.\n", id)
	if s := c.o.Step.KillCommand; s != 0 {
		p.Signal(syscall.Signal(s))
		return
	}
	// A program that a shell runs on the terminal is told; the shell stays, as salloc(1) says.
	if group, own := foreground(), syscall.Getpgrp(); group > 0 && group != own && group != p.Pid {
		syscall.Kill(-group, syscall.SIGHUP)
	}
}

// relinquish gives the allocation back.
func (c *StepCommand) relinquish(id job.ID, code uint32, sig uint8) {
	c.note("Relinquishing job allocation %d", id)
	client, err := c.In.Connect()
	if err != nil {
		c.In.Errorf("Unable to clean up job allocation %d: %v", id, err)
		return
	}
	defer client.Close()
	var reply api.ChangeReply
	if _, err := client.Ask(api.MethodComplete, &api.CompleteRequest{Job: id, ExitCode: code, Signal: sig}, &reply); err != nil && !alreadyEnded(err) {
		c.In.Errorf("Unable to clean up job allocation %d: %v", id, err)
	}
}

// execFailure is what salloc says of a command that it cannot run.
func execFailure(command string, err error) string {
	if errors.Is(err, exec.ErrNotFound) {
		return fmt.Sprintf("_fork_command: Unable to find command \"%s\"", command)
	}
	return fmt.Sprintf("Unable to exec command %s: %v", command, err)
}
