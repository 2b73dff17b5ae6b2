package steps

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"muster/api/slurm/opt"
	"muster/job"
)

// asyncVariable tells a srun that it runs an asynchronous step for another one, which
// waits on descriptor 3 for the number of the step.
const asyncVariable = "MUSTER_SRUN_ASYNC"

// runAsync begins a step that goes on when srun has ended: another srun, without
// terminal, input and output, stays with it (srun(1), --async).
func (c *StepCommand) runAsync(id job.ID) int {
	in := c.In
	switch {
	case id == 0:
		in.Errorf("--async is only valid for steps submitted within an existing job allocation.")
		return 1
	case c.o.Step.Terminal || c.o.Step.Immediate >= 0:
		in.Errorf("--async is mutually exclusive with --pty and --immediate")
		return 1
	case len(c.more) > 0 || c.o.Step.HetGroup != "":
		in.Errorf("--async is not supported with several components: begin a step for each")
		return 1
	}
	self, err := os.Executable()
	r, w, perr := os.Pipe()
	if err == nil {
		err = perr
	}
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	cmd := exec.Command(self, in.Args...)
	cmd.Args[0] = in.Name
	cmd.Stderr = os.Stderr
	cmd.ExtraFiles = []*os.File{w}
	cmd.Env = append(in.Environ[:len(in.Environ):len(in.Environ)], asyncVariable+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		in.Errorf("%v", err)
		return 1
	}
	w.Close()
	step, err := bufio.NewReader(r).ReadString('\n')
	if err != nil { // it has said why
		cmd.Wait()
		return 1
	}
	switch {
	case c.o.Client.Quiet:
	case c.o.Client.Parsable:
		io.WriteString(in.Stdout, step)
	default:
		fmt.Fprintf(in.Stdout, "Submitted step %s", step)
	}
	return 0
}

// isAsync tells whether this srun stays with a step for one that has ended.
func (c *StepCommand) isAsync() bool { return c.o.Step.Async && c.In.Env(asyncVariable) != "" }

// detach lets the srun that waits go on, and makes sure that nothing of its terminal is
// used. The nodes write the output.
func (s *stepIO) detach() error {
	b := &s.c.o.Job.Batch
	if _, one := opt.TaskNumber(b.Stdin); b.Stdin == "" || strings.EqualFold(b.Stdin, "all") || one {
		b.Stdin = os.DevNull
	}
	if b.Stdout == "" {
		b.Stdout = "slurm-%J.out"
	}
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer null.Close()
	told := os.NewFile(3, "waiting srun")
	defer told.Close()
	if _, err := fmt.Fprintf(told, "%d.%d\n", s.grant.Job, s.grant.Step); err != nil {
		return fmt.Errorf("srun has not waited for its step: %w", err)
	}
	for fd := range 3 {
		if err := syscall.Dup3(int(null.Fd()), fd, 0); err != nil {
			return err
		}
	}
	return nil
}
