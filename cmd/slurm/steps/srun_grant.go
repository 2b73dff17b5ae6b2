package steps

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"muster/api"
	"muster/internal/wire"
	"muster/job"
	"muster/slurm/opt"
)

// createStep obtains a step from the controller, or prints the error and returns nil. The step
// belongs to the connection c.Client, which the caller must close.
func (c *StepCommand) createStep(id job.ID, environ []string) *stepRunner {
	if err := c.connect(); err != nil {
		c.In.Errorf("%v", err)
		return nil
	}
	s := &stepRunner{cmd: c, start: &api.StepStart{}, grant: &api.Grant{}}
	if err := s.obtainGrant(id, environ); err != nil {
		c.reportStepError(id, err)
		c.Client.Close()
		return nil
	}
	return s
}

// obtainGrant requests the step and decodes the controller's grant.
func (s *stepRunner) obtainGrant(id job.ID, environ []string) error {
	request := s.cmd.stepRequest(id)
	if slices.ContainsFunc([]string{request.Stdin, request.Stdout, request.Stderr}, opt.IsFilePattern) {
		request.Files = s.cmd.stepFiles(environ)
	}
	s.request = *request
	if err := s.assignPrograms(request.Tasks); err != nil {
		return multiProgError{err}
	}
	requestStep := s.requestStep
	switch {
	case s.cmd.restarts.count > 0:
		requestStep = s.requestRestart
	case s.cmd.isAsyncChild():
		requestStep = s.queueStep
	}
	if err := requestStep(request); err != nil {
		return err
	}
	if err := wire.Decode(s.start.Grant, s.grant); err != nil {
		return fmt.Errorf("decode step grant: %w", err)
	}
	s.applyDefaults()
	if request.Ports != 0 && s.grant.Ports.Count == 0 {
		return errors.New("no ports were reserved; retry when all controllers run a version that supports --resv-ports")
	}
	if s.cmd.opts.Step.MultiProg && s.grant.Tasks != request.Tasks { // the layout determined the task count
		if err := s.assignPrograms(s.grant.Tasks); err != nil {
			return multiProgError{err}
		}
	}
	return nil
}

// stepWaitWarningDelay returns how long srun waits for resources within its job before it prints a message. Slurm 26.05
// waits for the controller's timeout plus a few seconds, which suits steps that queue on purpose. Those of sbcast and
// --jobid do not, and an srun that a step has started, as in the shell of srun --pty, usually waits for that very step.
func (s *stepRunner) stepWaitWarningDelay(request *api.StepRequest) time.Duration {
	_, err := strconv.ParseUint(s.cmd.In.Env("SLURM_STEP_ID"), 10, 31)
	isNested := err == nil // not in the batch or interactive step
	if isNested || request.Hidden || s.cmd.opts.SetFrom("jobid") == opt.FromCommandLine {
		return waitNoticeDelay
	}
	return 2 * time.Minute
}

// requestStep requests the step. If other steps hold the resources, it waits unless --immediate
// forbids that, and reports a long wait.
func (s *stepRunner) requestStep(request *api.StepRequest) error {
	mayWait := !request.Immediate || s.cmd.opts.Step.Immediate > 1
	if request.Immediate { // the user does not want to wait for the controllers either
		s.cmd.Client.SetTimeout(max(time.Duration(s.cmd.opts.Step.Immediate)*time.Second, api.ReadTimeout))
	}
	request.Immediate = true
	err := api.MethodStep.Invoke(s.cmd.Client, request, &s.start.StepReply)
	var busy *api.Error
	nodesBusy := errors.As(err, &busy) && busy.Kind == api.ErrState && busy.Errno == api.CodeNodesBusy
	if !mayWait || !nodesBusy {
		return err
	}
	if !s.cmd.opts.Client.Quiet {
		defer time.AfterFunc(s.stepWaitWarningDelay(request), func() {
			s.cmd.infof("Job %d step creation temporarily disabled, retrying (%s)", request.Job, busy.Text)
			if busy.Hint != "" {
				s.cmd.infof("%s", busy.Hint)
			}
		}).Stop()
	}
	request.Immediate = false
	if err := s.waitForResources(request, busy); err != nil {
		return err
	}
	var g api.Grant
	if wire.Decode(s.start.Grant, &g) == nil && !g.Hidden && !s.cmd.opts.Client.Quiet {
		s.cmd.infof("Step created for StepId=%d.%d", g.Job, g.Step)
	}
	return nil
}

// waitForResources waits until the step is granted. It returns busy if the time given with
// --immediate expires first.
func (s *stepRunner) waitForResources(request *api.StepRequest, busy error) error {
	var limit <-chan time.Time
	if seconds := s.cmd.opts.Step.Immediate; seconds > 0 {
		limit = time.After(time.Duration(seconds) * time.Second)
	}
	done := make(chan error, 1)
	client := s.cmd.Client
	go func() {
		err := api.MethodStep.Invoke(client, request, &s.start.StepReply)
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-limit:
		s.cmd.Client = api.New(client.Socket()) // the pending RPC holds its connection until srun exits
		s.cmd.Client.Follow(s.cmd.submitted)
		return busy
	}
}

// reportStepError prints why the step could not be created.
func (c *StepCommand) reportStepError(id job.ID, err error) {
	var multiProg multiProgError
	if errors.As(err, &multiProg) {
		c.In.Errorf("%v", err)
		return
	}
	var e *api.Error
	if !errors.As(err, &e) {
		c.In.Errorf("Unable to create step for job %d: %v", id, err)
		return
	}
	isJobGone := e.Kind == api.ErrNotFound || e.Errno == api.CodeFinished || e.Errno == api.CodePending
	if isJobGone && c.restarts.count > 0 {
		c.In.Errorf("Unable to restart the step: job %d lost its allocation, for example because no replacement node was available; see muster incidents %d", id, id)
		return
	}
	if isJobGone {
		if e.Errno == api.CodeFinished {
			c.In.Errorf("Slurm job %d has expired", id)
		} else {
			c.In.Errorf("Unable to confirm allocation for job %d: %s", id, e.Text)
		}
		fmt.Fprintf(c.In.Stderr, "%s: Check SLURM_JOB_ID environment variable. Expired or invalid job %d\n", c.In.Name, id)
		return
	}
	c.In.Errorf("Unable to create step for job %d: %s", id, e.Text)
	if e.Hint != "" {
		fmt.Fprintf(c.In.Stderr, "%s: %s\n", c.In.Name, e.Hint)
	}
}
