package steps

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"muster/api"
	"muster/internal/wire"
	"muster/job"
	"muster/slurm/opt"
)

// asyncVariable marks the background srun that runs an asynchronous step. Its parent waits on file
// descriptor 3 for the step ID.
const asyncVariable = "MUSTER_SRUN_ASYNC"

// asyncOutput is the default --output of an asynchronous step.
const asyncOutput = "slurm-%J.out"

// runAsync implements --async of srun(1). It starts a detached background srun that stays with the
// step, and returns once the step has been created or queued.
func (c *StepCommand) runAsync(id job.ID) int {
	in := c.In
	switch {
	case id == 0:
		in.Errorf("--async is only valid for steps submitted within an existing job allocation.")
		return 1
	case c.opts.Step.Terminal || c.opts.Step.Immediate >= 0:
		in.Errorf("--async is mutually exclusive with --pty and --immediate")
		return 1
	case len(c.others) > 0 || c.opts.Step.HetGroup != "":
		in.Errorf("--async is not supported with several components: start a separate step for each")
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
	if err != nil { // the child has printed the error
		cmd.Wait()
		return 1
	}
	switch {
	case c.opts.Client.Quiet:
	case c.opts.Client.Parsable:
		io.WriteString(in.Stdout, step)
	default:
		fmt.Fprintf(in.Stdout, "Submitted step %s", step)
	}
	return 0
}

// isAsyncChild reports whether this is the background srun of an asynchronous step.
func (c *StepCommand) isAsyncChild() bool { return c.opts.Step.Async && c.In.Env(asyncVariable) != "" }

// queueStep requests an asynchronous step. If it has to wait, the controller stores it as pending,
// and the parent srun gets its ID and exits before the wait begins.
func (s *stepRunner) queueStep(request *api.StepRequest) error {
	request.Queue = true
	if err := api.MethodStep.Invoke(s.cmd.Client, request, &s.start.StepReply); err != nil {
		return err
	}
	var grant api.Grant
	if err := wire.Decode(s.start.Grant, &grant); err != nil || len(grant.Nodes) > 0 {
		return err
	}
	if err := s.detach(&grant); err != nil {
		return err
	}
	request.Queue = false
	request.Dequeue = true
	request.Step = grant.Step
	s.start.StepReply = api.StepReply{}
	err := api.MethodStep.Invoke(s.cmd.Client, request, &s.start.StepReply)
	return err
}

// detach sends the step ID to the parent srun and redirects the standard streams to /dev/null,
// unless it has already done so. The tasks' output goes to files.
func (s *stepRunner) detach(grant *api.Grant) error {
	if s.detached {
		return nil
	}
	s.detached = true
	b := &s.cmd.opts.Job.Batch
	if _, isTask := opt.ParseTaskNumber(b.Stdin); b.Stdin == "" || strings.EqualFold(b.Stdin, "all") || isTask {
		b.Stdin = os.DevNull
	}
	if b.Stdout == "" {
		b.Stdout = asyncOutput
	}
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer null.Close()
	parent := os.NewFile(3, "waiting srun")
	defer parent.Close()
	if _, err := fmt.Fprintf(parent, "%d.%d\n", grant.Job, grant.Step); err != nil {
		return fmt.Errorf("send step ID to the parent srun: %w", err)
	}
	for fd := range 3 {
		if err := syscall.Dup3(int(null.Fd()), fd, 0); err != nil {
			return err
		}
	}
	return nil
}
