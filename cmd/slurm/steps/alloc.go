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
	"muster/api/slurm"
	"muster/api/slurm/env"
	"muster/api/slurm/format"
	"muster/cmd/slurm/submit"
	"muster/internal/wire"
	"muster/job"
)

// Allocation is what salloc or srun has got.
type Allocation struct {
	ID         job.ID
	Record     *api.JobRecord
	Components []*api.JobRecord // of a heterogeneous job, the record first
	cluster    string
}

// allocate asks for an allocation and waits until it is there. The allocation
// lasts as long as the client's connection.
func (c *StepCommand) allocate() (*Allocation, int) {
	in := c.In
	request, err := c.allocationRequest()
	if err == nil {
		err = c.connect()
	}
	if err != nil {
		in.Errorf("%v", err)
		return nil, 1
	}
	var reply api.SubmitReply
	if _, err := c.Client.Ask(api.MethodAllocate, request, &reply); err != nil {
		return nil, c.allocationRefused(err)
	}
	if len(reply.Jobs) == 0 {
		in.Errorf("Unable to allocate resources: the controller gave no job id")
		return nil, 1
	}
	c.told = reply.Messages
	for _, m := range reply.Messages {
		if !request.AtOnce { // there it is the reason for which there is no allocation
			fmt.Fprintf(in.Stderr, "%s: %s\n", in.Name, m)
		}
	}
	id := reply.Jobs[0]
	if code, ok := c.await(id); !ok {
		return nil, code
	}
	a := &Allocation{ID: id, cluster: reply.Cluster}
	for _, id := range reply.Jobs {
		r, err := c.lookUp(id)
		if err != nil {
			in.Errorf("Unable to look up job %d: %v", id, err)
			return nil, 1
		}
		a.Components = append(a.Components, r)
	}
	a.Record = a.Components[0]
	return a, 0
}

// test is --test-only: it says when and where the job could start, and asks for
// no allocation.
func (c *StepCommand) test() int {
	in := c.In
	request, err := c.allocationRequest()
	if err == nil {
		err = c.connect()
	}
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	defer c.Client.Close()
	request.TestOnly = true
	request.Script = []byte("#!/bin/sh\n")
	s := &submit.Submission{In: in}
	for i := range request.Jobs { // each component by itself, as in Slurm
		one := *request
		one.Jobs = request.Jobs[i : i+1]
		var reply api.SubmitReply
		if _, err := c.Client.Ask(api.MethodSubmit, &one, &reply); err != nil {
			return s.Refused(err, true)
		}
		if !c.o.Client.Quiet {
			s.Notes(&reply)
			s.CouldStart(&one, &reply)
		}
	}
	return 0
}

// testJob is --test-only with --jobid: when and where a job that waits could start.
func (c *StepCommand) testJob() int {
	in := c.In
	id, err := c.currentJob()
	if err == nil {
		err = c.connect()
	}
	if err != nil {
		return fatal(in, "%v", err)
	}
	defer c.Client.Close()
	s := &submit.Submission{In: in}
	r, err := c.find(api.JobRef{ID: id})
	switch {
	case err != nil:
		return s.Refused(&api.Error{Text: slurm.TextNoSuchJob}, true)
	case r.State != job.Pending:
		return s.Refused(&api.Error{Text: "Requested operation is presently disabled", Hint: "the job waits no longer"}, true)
	}
	request := &api.SubmitRequest{TestOnly: true, Script: []byte("#!/bin/sh\n"), Jobs: []api.SubmitJob{{Request: *r.Request}}}
	var reply api.SubmitReply
	if _, err := c.Client.Ask(api.MethodSubmit, request, &reply); err != nil {
		return s.Refused(err, true)
	}
	if r.Times.Planned != 0 && r.SchedNodes != "" { // a copy of the job would come behind it
		reply.Test.Start = r.Times.Planned
		reply.Test.Nodes = r.SchedNodes
		reply.Messages = nil
	}
	reply.Test.Job = id
	if !c.o.Client.Quiet {
		s.Notes(&reply)
		s.CouldStart(request, &reply)
	}
	return 0
}

// allocationRequest makes the message out of the options of all components.
func (c *StepCommand) allocationRequest() (*api.SubmitRequest, error) {
	host, err := os.Hostname()
	if err != nil {
		return nil, fmt.Errorf("reading the host's name: %w", err)
	}
	out := &api.SubmitRequest{Keep: c.o.Step.NoShell, AtOnce: c.o.Step.Immediate == 0 || c.o.Step.Immediate == 1}
	for _, one := range c.components() {
		if one.o.Job.Name == "" {
			one.o.Job.Name = c.o.Job.Name
		}
		out.Jobs = append(out.Jobs, one.submitJob(host))
	}
	return out, nil
}

// submitJob is the job of one component.
func (c *StepCommand) submitJob(host string) api.SubmitJob {
	o := c.o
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
	if len(c.args) > 0 && !c.o.Step.NoShell {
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

// allocationRefused prints why there is no allocation.
func (c *StepCommand) allocationRefused(err error) int {
	var e *api.Error
	if !errors.As(err, &e) {
		c.In.Errorf("Unable to allocate resources: %v", err)
		return 1
	}
	lines := strings.Split(e.Text, "\n")
	for _, line := range lines[:len(lines)-1] {
		c.In.Errorf("%s", line)
	}
	if last := lines[len(lines)-1]; strings.HasPrefix(last, "Invalid generic resource") || strings.HasPrefix(last, "'") {
		c.In.Errorf("%s", last)
	} else {
		c.In.Errorf("%s: %s", c.refusal(), last)
	}
	if e.Hint != "" {
		fmt.Fprintf(c.In.Stderr, "%s: %s\n", c.In.Name, e.Hint)
	}
	return c.In.Failure()
}

// refusal is how the command begins to say that its job was not taken.
func (c *StepCommand) refusal() string {
	if c.In.Name == "salloc" {
		return "Job submit/allocate failed"
	}
	return "Unable to allocate resources"
}

// granted is what came of waiting.
type granted struct {
	reply api.ReadyReply
	err   error
}

// await waits until the job has started. It says that it waits, as Slurm does,
// if that takes more than a moment.
func (c *StepCommand) await(id job.ID) (int, bool) {
	in := c.In
	done := make(chan granted, 1)
	client := c.Client
	go func() {
		var g granted
		_, g.err = client.Ask(api.MethodReady, &api.ReadyRequest{Job: id}, &g.reply)
		done <- g
	}()
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(signals)
	queued := time.After(time.Second)
	var limit <-chan time.Time
	if s := c.o.Step.Immediate; s >= 0 {
		limit = time.After(max(time.Second, time.Duration(s)*time.Second))
		if s <= 1 {
			queued = nil
		}
	}
	said := false
	if c.o.Hold {
		c.note("Job is in held state, pending scheduler release")
		c.queued(id)
		said = true
		queued = nil
	}
	for {
		select {
		case g := <-done:
			return c.started(id, g, said)
		case <-queued:
			if r := c.holds(id); r != nil {
				if text := refusalOf(r); text != "" && !slices.Contains(c.told, text) {
					c.note("%s", text)
				}
			}
			c.queued(id)
			said = true
		case <-limit:
			return c.impossible(id), false
		case <-signals:
			c.revoke(id)
			if in.Name == "salloc" {
				c.note("Job aborted due to signal")
				fmt.Fprintf(in.Stderr, "salloc: Job allocation %d has been revoked.\n", id)
			} else {
				fmt.Fprintf(in.Stderr, "srun: Force Terminated JobId=%d\nsrun: Job allocation %d has been revoked\n", id, id)
			}
			return 1, false
		}
	}
}

// started says what came of waiting; false if there is no allocation.
func (c *StepCommand) started(id job.ID, g granted, said bool) (int, bool) {
	in := c.In
	switch {
	case g.err != nil:
		in.Errorf("Unable to allocate resources: %v", g.err)
		return 1, false
	case !g.reply.Known || g.reply.State.Ended():
		if g.reply.Detail != "" {
			in.Errorf("%s", g.reply.Detail)
		} else if g.reply.State == job.Deadline {
			in.Errorf("job %d can no longer end before its deadline; give a later --deadline, or a shorter --time or --time-min", id)
		}
		if in.Name == "salloc" {
			c.note("Job allocation %d has been revoked.", id)
		}
		if g.reply.State == job.Cancelled {
			c.note("Job has been cancelled")
		}
		in.Errorf("%s: Job/step already completing or completed", c.refusal())
		return in.Failure(), false
	}
	if said {
		c.note("job %d has been allocated resources", id)
	}
	return 0, true
}

// queued says that a job has to wait.
func (c *StepCommand) queued(id job.ID) {
	if c.In.Name == "salloc" {
		c.note("Pending job allocation %d", id)
	}
	c.note("job %d queued and waiting for resources", id)
}

// note prints a line of progress of srun or salloc.
func (c *StepCommand) note(text string, args ...any) {
	if !c.o.Client.Quiet {
		fmt.Fprintf(c.In.Stderr, c.In.Name+": "+text+"\n", args...)
	}
}

// revoke ends an allocation over a connection of its own.
func (c *StepCommand) revoke(id job.ID) {
	client, err := c.In.Connect()
	if err != nil {
		return // the agent ends it when our connection breaks
	}
	defer client.Close()
	var reply api.ChangeReply
	if _, err := client.Ask(api.MethodComplete, &api.CompleteRequest{Job: id, Signal: uint8(syscall.SIGTERM)}, &reply); err != nil && !alreadyEnded(err) {
		c.In.Errorf("Unable to end job %d: %v", id, err)
	}
}

// lookUp reads the record of a job that this user's own calls have changed.
func (c *StepCommand) lookUp(id job.ID) (*api.JobRecord, error) {
	return c.LookUpRef(api.JobRef{ID: id})
}

// LookUpRef is lookUp for a job or a component of one.
func (c *StepCommand) LookUpRef(ref api.JobRef) (*api.JobRecord, error) {
	r, err := c.find(ref)
	if err == nil && r.Alloc == nil {
		return nil, fmt.Errorf("job %d is not there any more", ref.ID)
	}
	return r, err
}

// find reads the record of a job, whatever its state.
func (c *StepCommand) find(ref api.JobRef) (*api.JobRecord, error) {
	q := &api.JobQuery{Jobs: []api.JobRef{ref}, Fields: api.JobRequest | api.JobAllocated | api.JobPlanned, AnyState: true}
	call := api.Call{Method: api.MethodJobs, Body: wire.Encode(nil, q), Read: api.ReadLinearizable}
	chunks, _, err := c.Client.All(&call)
	if err != nil {
		return nil, err
	}
	var list api.JobList
	for _, b := range chunks {
		if err := wire.Decode(b, &list); err != nil {
			return nil, err
		}
	}
	for i := range list.Jobs {
		if r := &list.Jobs[i]; (ref.HasHet || ref.HasTask || ref.SLUID != 0 || r.ID == ref.ID) && r.Request != nil {
			return r, nil
		}
	}
	return nil, errors.New(slurm.TextNoSuchJob)
}

// Environment is that of the host with the job's variables.
func (a *Allocation) Environment(base []string) []string {
	r := a.Record
	j := &env.BatchJob{
		ID: r.ID, ArrayTask: job.NoTask, SLUID: string(format.AppendSLUID(nil, r.SLUID)), Cluster: a.cluster, Name: r.Name,
		Partition: r.Partition, Account: r.Account, QOS: r.QOS, Reservation: r.Reservation, Licenses: r.Request.Licenses,
		User: r.Owner.User, UID: r.Owner.UID, GID: r.Owner.GID, Group: r.Owner.Group, Request: r.Request,
		Start: r.Times.Start, End: r.Times.LimitEnd,
	}
	if len(a.Components) > 1 {
		j.Het = hetEnvironment(a.Components)
	}
	for i := range r.Alloc.Nodes {
		n := &r.Alloc.Nodes[i]
		j.Nodes = append(j.Nodes, env.NodeTasks{Name: n.Name, CPUs: n.CPUs, Tasks: n.Tasks})
	}
	if len(r.Alloc.Nodes) > 0 {
		j.CPUs = r.Alloc.Nodes[0].CPUs
		j.MemoryMB = r.Alloc.Nodes[0].MemoryMB
		j.Whole = r.Alloc.Nodes[0].Whole
		j.Cores = r.Alloc.Nodes[0].Cores.Len()
	}
	return env.AllocationEnv(j, base)
}
