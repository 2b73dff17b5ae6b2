package steps

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"muster/api"
	"muster/cmd/slurm/submit"
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm/env"
	"muster/slurm/format"
	"muster/slurm/opt"
)

// Allocation is a job allocation granted to salloc or srun.
type Allocation struct {
	ID                     job.ID
	Record                 *api.JobRecord
	Components             []*api.JobRecord // all heterogeneous job components, starting with Record
	cluster                string
	interactiveStepOptions string // see api.SubmitReply
}

// allocate requests an allocation and waits until it is granted. The allocation lasts as long as
// c.Client stays connected. On failure it prints the error and returns nil and an exit code.
func (c *StepCommand) allocate() (*Allocation, int) {
	in := c.In
	request, err := c.allocationRequest()
	if err == nil {
		err = c.connectToSubmit()
	}
	if err != nil {
		in.Errorf("%v", err)
		return nil, 1
	}
	var reply api.SubmitReply
	if err := api.MethodAllocate.Invoke(c.Client, request, &reply); err != nil {
		return nil, c.reportAllocationError(err)
	}
	if len(reply.Jobs) == 0 {
		in.Errorf("Unable to allocate resources: the controller returned no job ID")
		return nil, 1
	}
	for _, component := range c.components() {
		component.submitted = reply.Submitted
	}
	c.Client.Follow(reply.Submitted)
	c.Client.KeepWaiting()
	if !request.Keep {
		c.Client.Hold(reply.Jobs)
	}
	c.messages = reply.Messages
	if !request.Immediate { // otherwise they may hold the reason, which is reported as the error
		c.printMessages()
	}
	id := reply.Jobs[0]
	if in.Name == "salloc" && c.hasBundle() && reply.InteractiveStepOptions == "" {
		c.revoke(id)
		in.Errorf("--container requires use_interactive_step in the [programs] section of cluster.toml: pass --container to srun instead")
		return nil, 1
	}
	if code, ok := c.waitForStart(id); !ok {
		return nil, code
	}
	if request.Immediate {
		c.printMessages()
	}
	a := &Allocation{ID: id, cluster: reply.Cluster, interactiveStepOptions: reply.InteractiveStepOptions}
	for i, id := range reply.Jobs {
		r, err := c.lookupAllocation(id)
		if err != nil {
			in.Errorf("Unable to look up job %d: %v", id, err)
			return nil, 1
		}
		r.Name = request.Jobs[i].Request.Name // it becomes part of file names on this host, and a node can rename a job
		a.Components = append(a.Components, r)
	}
	a.Record = a.Components[0]
	return a, 0
}

func (c *StepCommand) printMessages() {
	for _, m := range c.messages {
		fmt.Fprintf(c.In.Stderr, "%s: %s\n", c.In.Name, m)
	}
}

// runTestOnly implements --test-only: it prints when and where the job could start, without
// allocating anything.
func (c *StepCommand) runTestOnly() int {
	in := c.In
	request, err := c.allocationRequest()
	if err == nil {
		err = c.connectToSubmit()
	}
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	defer c.Client.Close()
	request.TestOnly = true
	request.Script = []byte("#!/bin/sh\n")
	s := &submit.Submission{In: in}
	for i := range request.Jobs { // test each component separately, as Slurm does
		single := *request
		single.Jobs = request.Jobs[i : i+1]
		var reply api.SubmitReply
		if err := api.MethodSubmit.Invoke(c.Client, &single, &reply); err != nil {
			return s.ReportRejection(err, true)
		}
		if !c.opts.Client.Quiet {
			s.PrintMessages(&reply)
			s.PrintTestResult(&single, &reply)
		}
	}
	return 0
}

// testPendingJob implements --test-only with --jobid: it prints when and where a pending job could
// start.
func (c *StepCommand) testPendingJob() int {
	in := c.In
	id, err := c.currentJob()
	if err == nil {
		err = c.connectToSubmit()
	}
	if err != nil {
		return fatalf(in, "%v", err)
	}
	defer c.Client.Close()
	s := &submit.Submission{In: in}
	r, err := c.lookupJob(api.JobRef{ID: id}, api.JobPlanned)
	switch {
	case err != nil:
		return s.ReportRejection(&api.Error{Text: api.CodeNoSuchJob.Text()}, true)
	case r.State != job.Pending:
		return s.ReportRejection(&api.Error{Text: api.CodeDisabled.Text(), Hint: "the job is no longer pending"}, true)
	}
	request := &api.SubmitRequest{TestOnly: true, Script: []byte("#!/bin/sh\n"), Jobs: []api.SubmitJob{{Request: *r.Request}}}
	var reply api.SubmitReply
	if err := api.MethodSubmit.Invoke(c.Client, request, &reply); err != nil {
		return s.ReportRejection(err, true)
	}
	// Prefer the job's own planned start: the test copy would queue behind it.
	if r.Times.Planned != 0 && r.SchedNodes != "" {
		reply.Test.Start = r.Times.Planned
		reply.Test.Nodes = r.SchedNodes
		reply.Messages = nil
	}
	reply.Test.Job = id
	if !c.opts.Client.Quiet {
		s.PrintMessages(&reply)
		s.PrintTestResult(request, &reply)
	}
	return 0
}

// allocationRequest builds the submit request from the options of all components.
func (c *StepCommand) allocationRequest() (*api.SubmitRequest, error) {
	host, err := os.Hostname()
	if err != nil {
		return nil, fmt.Errorf("get host name: %w", err)
	}
	out := &api.SubmitRequest{Keep: c.opts.Step.NoShell, Immediate: c.opts.Step.Immediate == 0 || c.opts.Step.Immediate == 1}
	var options []*opt.Options
	for _, component := range c.components() {
		if component.opts.Job.Name == "" {
			component.opts.Job.Name = c.opts.Job.Name
		}
		out.Jobs = append(out.Jobs, component.componentJob(host))
		options = append(options, component.opts)
	}
	if c.In.Name == "salloc" { // its command runs on this host, where no snapshot is mounted
		return out, nil
	}
	submission := &submit.Submission{In: c.In}
	if err := submission.AttachSnapshot(out, options, c.opts.Client.Quiet); err != nil {
		return nil, err
	}
	submission.CleanSnapshots()
	return out, nil
}

// componentJob builds the job for this component, submitted from host.
func (c *StepCommand) componentJob(host string) api.SubmitJob {
	o := c.opts
	r := &o.Job
	if r.Name == "" {
		r.Name = "interactive"
		if len(c.args) > 0 {
			r.Name = filepath.Base(c.args[0])
		}
	}
	q := *r
	q.Batch = job.Batch{WorkDir: r.Batch.WorkDir, SubmitDir: c.In.Dir, SubmitHost: host, Umask: submit.Umask(c.In)}
	if q.Batch.WorkDir == "" {
		q.Batch.WorkDir = c.In.Dir
	}
	if len(c.args) > 0 && !c.opts.Step.NoShell {
		q.Batch.Command = c.args[0]
	}
	q.SubmitLine = submit.SubmitLine(c.In.Name, c.In.Args)
	j := api.SubmitJob{Request: q, Dependency: o.Dependency, Hold: o.Hold, Requeue: job.No}
	if o.Priority != nil {
		j.HasPriority = true
		j.Priority = *o.Priority
	}
	return j
}

// reportAllocationError prints why the allocation was rejected and returns the exit code.
func (c *StepCommand) reportAllocationError(err error) int {
	var e *api.Error
	if !errors.As(err, &e) {
		c.In.Errorf("Unable to allocate resources: %v", err)
		return 1
	}
	lines := strings.Split(e.Text, "\n")
	for _, line := range lines[:len(lines)-1] {
		c.In.Errorf("%s", line)
	}
	if last := lines[len(lines)-1]; e.IsFoundByClient() {
		c.In.Errorf("%s", last)
	} else {
		c.In.Errorf("%s: %s", c.rejectionPrefix(), last)
	}
	if e.Hint != "" {
		fmt.Fprintf(c.In.Stderr, "%s: %s\n", c.In.Name, e.Hint)
	}
	return c.In.ErrorExitCode()
}

// rejectionPrefix returns the start of Slurm's message for a rejected job, which differs between
// salloc and srun.
func (c *StepCommand) rejectionPrefix() string {
	if c.In.Name == "salloc" {
		return "Job submit/allocate failed"
	}
	return "Unable to allocate resources"
}

// readyResult is the outcome of waiting for a job to start.
type readyResult struct {
	reply api.ReadyReply
	err   error
}

// waitForStart waits until the job starts, --immediate expires or a signal arrives. Like Slurm, it
// prints that the job is queued if that takes more than a second. If the job did not start, it
// returns an exit code and false.
func (c *StepCommand) waitForStart(id job.ID) (int, bool) {
	in := c.In
	done := make(chan readyResult, 1)
	client := c.Client
	go func() {
		var result readyResult
		result.err = api.MethodReady.Invoke(client, &api.ReadyRequest{Job: id}, &result.reply)
		done <- result
	}()
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(signals)
	queued := time.After(time.Second)
	var limit <-chan time.Time
	if s := c.opts.Step.Immediate; s >= 0 {
		limit = time.After(max(time.Second, time.Duration(s)*time.Second))
		if s <= 1 {
			queued = nil
		}
	}
	announced := false
	if c.opts.Hold {
		c.infof(api.CodeHeld.Text())
		c.reportQueued(id)
		announced = true
		queued = nil
	}
	for {
		select {
		case result := <-done:
			return c.reportStart(id, result, announced)
		case <-queued:
			if r := c.fetchPendingJob(id); r != nil {
				if text := pendingNotice(r); text != "" && !slices.Contains(c.messages, text) {
					c.infof("%s", text)
				}
			}
			c.reportQueued(id)
			announced = true
		case <-limit:
			return c.failImmediate(id), false
		case <-signals:
			c.revoke(id)
			if in.Name == "salloc" {
				c.infof("Job aborted due to signal")
				fmt.Fprintf(in.Stderr, "salloc: Job allocation %d has been revoked.\n", id)
			} else {
				fmt.Fprintf(in.Stderr, "srun: Force Terminated JobId=%d\nsrun: Job allocation %d has been revoked\n", id, id)
			}
			return 1, false
		}
	}
}

// reportStart prints the outcome of waiting. If there is no allocation, it returns an exit code
// and false. announced is whether the job was reported as queued.
func (c *StepCommand) reportStart(id job.ID, result readyResult, announced bool) (int, bool) {
	in := c.In
	switch {
	case result.err != nil:
		in.Errorf("Unable to allocate resources: %v", result.err)
		return 1, false
	case !result.reply.Known || result.reply.State.HasEnded():
		if result.reply.Detail != "" {
			in.Errorf("%s", result.reply.Detail)
		} else if result.reply.State == job.Deadline {
			in.Errorf("job %d can no longer finish before its deadline; give a later --deadline, or a shorter --time or --time-min", id)
		}
		if in.Name == "salloc" {
			c.infof("Job allocation %d has been revoked.", id)
		}
		if result.reply.State == job.Cancelled {
			c.infof("Job has been cancelled")
		}
		in.Errorf("%s: Job/step already completing or completed", c.rejectionPrefix())
		return in.ErrorExitCode(), false
	}
	if announced {
		c.infof("job %d has been allocated resources", id)
	}
	if short := result.reply.ShortShare; short != nil {
		c.infof("%s", short)
	}
	return 0, true
}

// reportQueued prints that the job is waiting for resources.
func (c *StepCommand) reportQueued(id job.ID) {
	if c.In.Name == "salloc" {
		c.infof("Pending job allocation %d", id)
	}
	c.infof("job %d queued and waiting for resources", id)
}

// infof prints a progress message to standard error, unless --quiet was given.
func (c *StepCommand) infof(text string, args ...any) {
	if !c.opts.Client.Quiet {
		fmt.Fprintf(c.In.Stderr, c.In.Name+": "+text+"\n", args...)
	}
}

// asideTimeout limits the calls that a command makes while it must react to signals.
const asideTimeout = time.Second

// revoke ends an allocation. It uses a new connection, because c.Client may be blocked in an RPC. If the controllers do
// not answer at once, the agent takes over when the command has exited.
func (c *StepCommand) revoke(id job.ID) {
	client, err := c.newClient()
	if err != nil {
		return // the agent ends the job when our connection closes
	}
	defer client.Close()
	client.SetTimeout(asideTimeout)
	client.WaitSilently()
	err = api.MethodComplete.Invoke(client, &api.CompleteRequest{Job: id, Signal: uint8(syscall.SIGTERM)}, &api.ChangeReply{})
	e, ok := errors.AsType[*api.Error](err)
	isLeftToAgent := ok && e.IsRetryable() && !c.opts.Step.NoShell
	if err != nil && !isAlreadyEnded(err) && !isLeftToAgent {
		c.In.Errorf("Unable to end job %d: %v", id, err)
	}
}

// lookupAllocation returns the record of a job that has an allocation. The read reflects all
// earlier writes.
func (c *StepCommand) lookupAllocation(id job.ID) (*api.JobRecord, error) {
	return c.LookupAllocationByRef(api.JobRef{ID: id})
}

// LookupAllocationByRef returns the record of a job, array task or heterogeneous job component,
// and fails if it has no allocation.
func (c *StepCommand) LookupAllocationByRef(ref api.JobRef) (*api.JobRecord, error) {
	r, err := c.lookupJob(ref, api.JobAllocated|api.JobShaped)
	if err == nil && r.Alloc == nil {
		return nil, fmt.Errorf("job %d has no allocation", r.ID)
	}
	return r, err
}

// lookupJob returns the record of a job in any state, with its request and the given fields.
func (c *StepCommand) lookupJob(ref api.JobRef, fields api.JobFields) (*api.JobRecord, error) {
	q := &api.JobQuery{Jobs: []api.JobRef{ref}, Fields: api.JobRequest | fields, AnyState: true}
	var list api.JobList
	if err := api.MethodJobs.Invoke(c.Client, q, &list); err != nil {
		return nil, err
	}
	resolvedByController := ref.HasHet || ref.HasTask || ref.SLUID != 0
	for i := range list.Jobs {
		if r := &list.Jobs[i]; (resolvedByController || r.ID == ref.ID) && r.Request != nil {
			return r, nil
		}
	}
	return nil, api.Reject(api.ErrNotFound, api.CodeNoSuchJob)
}

// Environment returns base with the job's SLURM_* variables set. The record must have a Shape.
func (a *Allocation) Environment(base []string) ([]string, error) {
	r := a.Record
	j := &env.Job{
		ID: r.ID, ArrayTask: job.NoTask, SLUID: string(format.AppendSLUID(nil, r.SLUID)), Cluster: a.cluster, Name: r.Name,
		Partition: r.Partition, Account: r.Account, QOS: r.QOS, Reservation: r.Reservation, Licenses: r.Request.Licenses,
		User: r.Owner.User, UID: r.Owner.UID, GID: r.Owner.GID, Group: r.Owner.Group, Request: r.Request,
		Start: r.Times.Start, End: r.Times.LimitEnd, Task: r.Shape.Task, WholeNodes: r.Shape.WholeNodes,
	}
	if len(a.Components) > 1 {
		j.Het = hetEnvironment(a.Components)
	}
	j.SpareNodes = r.Shape.Spares
	for _, run := range r.Shape.Workers {
		names, err := hostlist.Expand(run.Nodes)
		if err != nil {
			return nil, fmt.Errorf("expand the node list of job %d: %w", r.ID, err)
		}
		for _, name := range names {
			j.Nodes = append(j.Nodes, env.NodeTasks{Name: name, CPUs: run.CPUs, Tasks: run.Tasks})
		}
	}
	return env.ForAllocation(j, base), nil
}
