package steps

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"

	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/state"
)

// grantTime is how long a grant can be used to launch, in milliseconds: long
// enough for clocks that differ.
const grantTime = 10 * 60_000

// maxHost is the longest name of a host (RFC 1035, 2.3.4).
const maxHost = 255

// Slurm's texts about steps.
const (
	textMoreCPUs  = "More processors requested than permitted"
	textNodesBusy = slurm.TextNodesBusy
	textStepNodes = "Requested node configuration is not available"
	textMemory    = "Memory required by task is not available"
	textStepGres  = "Invalid generic resource (gres) specification"
)

// createStep gives a step of a running job its resources, as soon as other steps
// leave them: step.create.
func createStep(ctx context.Context, core service.Core, r *service.Request) error {
	var req api.StepRequest
	if err := r.Decode(&req); err != nil {
		return err
	}
	req.Host = req.Host[:min(len(req.Host), maxHost)]
	if result, ok := r.Answered(core, state.RequestID(r.RequestID)); ok && result.Code == state.OK && !req.Attach {
		return grantAgain(core, r, &req, result.Step)
	}
	for {
		snap := core.Snapshot()
		j, err := stepJob(snap, r, req.Job)
		if err != nil {
			return err
		}
		if req.Attach {
			return attach(core, r, snap, j, req.Step)
		}
		plan, busy, err := layOut(snap, j, &req)
		if j.Alloc.Booting {
			busy = "the job's nodes boot"
		} else if j.State == job.Suspended && !req.Hidden {
			busy = "the job is suspended; scontrol resume lets it go on"
		}
		switch {
		case err != nil:
			return err
		case busy == "" && req.Hidden:
			return grant(core, r, snap, j, plan, job.StepID(1<<31|rand.Uint32N(1<<30)))
		case busy == "":
			id, again, err := beginStep(ctx, core, r, j, plan)
			if err != nil || !again {
				if err == nil {
					err = grant(core, r, snap, j, plan, id)
				}
				return err
			}
		case req.Immediate:
			return &api.Error{Kind: api.ErrState, Text: textNodesBusy, Hint: busy}
		}
		select {
		case <-core.Changed(snap):
		case <-ctx.Done():
			return api.Errorf(api.ErrUnavailable, "waiting for resources of job %d: %v", req.Job, ctx.Err())
		}
	}
}

// stepJob finds the job of a step, if the caller may begin steps in it.
func stepJob(snap *state.Snapshot, r *service.Request, id job.ID) (*job.Job, error) {
	j := snap.Job(id)
	switch {
	case j == nil:
		return nil, &api.Error{Kind: api.ErrNotFound, Text: slurm.TextNoSuchJob}
	case j.Owner.UID != r.Caller.UID && r.Caller.UID != 0:
		return nil, api.Denied(slurm.TextDenied)
	case j.State == job.Pending:
		return nil, &api.Error{Kind: api.ErrState, Text: slurm.TextPending}
	case !j.State.Active() || j.Cancel != nil && !j.InGrace():
		return nil, &api.Error{Kind: api.ErrState, Text: slurm.TextFinished}
	}
	return j, nil
}

// beginStep proposes a step; again is set if another one was faster.
func beginStep(ctx context.Context, core service.Core, r *service.Request, j *job.Job, p *stepPlan) (id job.StepID, again bool, err error) {
	cmd := &state.StepCreate{Job: j.ID, Attempt: j.Attempt, Step: p.step(), Numbered: p.req.Numbered, EvenInGrace: true}
	cmd.Step.ID = p.req.Step
	result, err := r.Propose(ctx, core, r.Seal(core, cmd))
	if err != nil || result.Code == state.StepWaits {
		return 0, true, err
	}
	return result.Step, false, service.ResultError(result)
}

// grant signs what the step may do and answers the call with it.
func grant(core service.Core, r *service.Request, snap *state.Snapshot, j *job.Job, p *stepPlan, id job.StepID) error {
	g := &api.Grant{Cluster: snap.Cluster().Name, Job: j.ID, Attempt: j.Attempt, Step: id, UID: j.Owner.UID,
		Expires: core.Now() + grantTime, KillWait: snap.Cluster().Timers.KillWait, Hidden: p.req.Hidden, Attach: p.req.Attach, GPUBind: p.req.Gres.Bind}
	if around := snap.Cluster().Programs; !g.Hidden && !g.Attach {
		g.Prolog = around.SrunProlog
		g.Epilog = around.SrunEpilog
		g.MPI = around.MPI
	}
	if p.req.Ports != 0 {
		g.Ports = portsOf(core.Snapshot().Job(j.ID), id)
	}
	for i := range p.nodes {
		n := &p.nodes[i]
		address, err := nodeAddress(snap, n.share)
		if err != nil {
			return err
		}
		out := api.GrantNode{Name: n.share.Name, Address: address, Preferred: preferred(snap.Node(n.share.Node)), CPUs: n.part.CPUs, MemoryMB: n.part.MemoryMB,
			Devices: placement.WithGPUs(snap.Node(n.share.Node), n.part.Devices), PerTask: p.perTask, Tasks: n.ranks, Cores: n.part.Cores}
		g.Tasks += uint32(len(n.ranks))
		g.Nodes = append(g.Nodes, out)
	}
	reply := &api.StepReply{Grant: wire.Encode(nil, g)}
	var err error
	if reply.Signature, reply.Certificate, err = core.Sign(reply.Grant); err != nil {
		return api.Errorf(api.ErrInternal, "signing the grant of step %d.%d: %v", j.ID, id, err)
	}
	return r.Answer(reply)
}

// attach signs a grant to look at the output of a running step.
func attach(core service.Core, r *service.Request, snap *state.Snapshot, j *job.Job, id job.StepID) error {
	if at := j.Alloc.OnNode(j.Alloc.BatchNode); id == job.BatchStep && at >= 0 {
		script := stepNode{share: &j.Alloc.Nodes[at], ranks: []uint32{0}}
		return grant(core, r, snap, j, &stepPlan{req: &api.StepRequest{Attach: true}, nodes: []stepNode{script}}, id)
	}
	at := slices.IndexFunc(j.Steps, func(s job.Step) bool { return s.ID == id && s.Active() })
	if at < 0 {
		return &api.Error{Kind: api.ErrNotFound, Text: "Job/step already completing or completed"}
	}
	return grant(core, r, snap, j, planOf(j, &j.Steps[at], &api.StepRequest{Attach: true, Dist: j.Steps[at].Dist}), id)
}

// planOf is the plan by which a step was begun.
func planOf(j *job.Job, s *job.Step, req *api.StepRequest) *stepPlan {
	p := &stepPlan{req: req}
	var tasks []uint32
	for i, n := range s.Nodes {
		if at := j.Alloc.OnNode(n); at >= 0 {
			p.nodes = append(p.nodes, stepNode{share: &j.Alloc.Nodes[at], at: at, part: s.Parts[i]})
			tasks = append(tasks, s.Parts[i].Tasks)
		}
	}
	p.rank(tasks)
	p.wanted(nil, 0) // names the devices of each task
	return p
}

// grantAgain answers for a step that an earlier try of the call has begun, and whose answer was
// lost: the step holds what this try asks for.
func grantAgain(core service.Core, r *service.Request, req *api.StepRequest, id job.StepID) error {
	snap := core.Snapshot()
	j, err := stepJob(snap, r, req.Job)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(j.Steps, func(s job.Step) bool { return s.ID == id && s.Active() })
	if at < 0 {
		return &api.Error{Kind: api.ErrNotFound, Text: "Job/step already completing or completed"}
	}
	return grant(core, r, snap, j, planOf(j, &j.Steps[at], req), id)
}

// nodeAddress is where the daemon of a node serves steps: the last of the
// addresses that it registered with.
func nodeAddress(snap *state.Snapshot, share *job.Share) (string, error) {
	n := snap.Node(share.Node)
	if n == nil || n.Port == 0 || len(n.Address) == 0 {
		return "", api.Errorf(api.ErrUnavailable, "node %s has not said where it serves steps", share.Name)
	}
	return net.JoinHostPort(n.Address[len(n.Address)-1], strconv.Itoa(int(n.Port))), nil
}

// preferred are the addresses of a node before that one. Its name alone only says that the cluster file has none.
func preferred(n *partition.Node) (out []string) {
	hosts := n.Address[:len(n.Address)-1]
	if len(hosts) == 1 && hosts[0] == n.Name {
		return nil
	}
	for _, host := range hosts {
		out = append(out, net.JoinHostPort(host, strconv.Itoa(int(n.Port))))
	}
	return out
}

// endStep records how a step ended: step.end.
func endStep(ctx context.Context, core service.Core, r *service.Request) error {
	var req api.StepEndRequest
	if err := r.Decode(&req); err != nil {
		return err
	}
	j := core.Snapshot().Job(req.Job)
	switch {
	case j == nil:
		return r.Answer(&api.ChangeReply{}) // purged: its end closed the step
	case j.Owner.UID != r.Caller.UID && r.Caller.UID != 0:
		return api.Denied(slurm.TextDenied)
	}
	cmd := &state.StepEnd{Job: req.Job, Attempt: req.Attempt, Step: req.Step, ExitCode: req.ExitCode, Signal: req.Signal,
		Usage: req.Usage, At: core.Now(), Ranges: rangesOf(j, &req)}
	if _, err := r.Propose(ctx, core, r.Seal(core, cmd)); err != nil {
		return err
	}
	return r.Answer(&api.ChangeReply{})
}

// rangesOf is what a user's srun says of how use was spread over the tasks of a step, as far as
// it can be; nil for a single task, of which the sum says all.
func rangesOf(j *job.Job, req *api.StepEndRequest) []job.UseRange {
	at := slices.IndexFunc(j.Steps, func(s job.Step) bool { return s.ID == req.Step })
	if at < 0 || j.Steps[at].Tasks < 2 || !j.Steps[at].MayHave(req.Ranges) {
		return nil
	}
	return req.Ranges
}

// maxStepLine bounds the command line that is kept of each step, and the names of its files.
const maxStepLine = 4096

// step is the record of a plan.
func (p *stepPlan) step() job.Step {
	cut := func(text string) string { return text[:min(len(text), maxStepLine)] }
	s := job.Step{Name: cut(p.req.Name), Overlap: p.req.Overlap, Limit: p.req.Limit, Host: p.req.Host, PID: p.req.PID, Ports: p.ports,
		Line: cut(p.req.Line), Stdin: cut(p.req.Stdin), Stdout: cut(p.req.Stdout), Stderr: cut(p.req.Stderr)}
	if p.stride() > 0 {
		s.Dist = p.req.Dist
	}
	for i := range p.nodes {
		n := &p.nodes[i]
		part := n.part
		part.Tasks = uint32(len(n.ranks))
		s.Nodes = append(s.Nodes, n.share.Node)
		s.Parts = append(s.Parts, part)
		s.Tasks += part.Tasks
		s.CPUs += part.CPUs
		s.MemoryMB += part.MemoryMB
		for _, d := range part.Devices {
			at := slices.IndexFunc(s.Devices, func(x job.DeviceShare) bool { return x.Name == d.Name && x.Type == d.Type })
			if at < 0 {
				at = len(s.Devices)
				s.Devices = append(s.Devices, job.DeviceShare{Name: d.Name, Type: d.Type})
			}
			s.Devices[at].Count += d.Count
		}
	}
	return s
}

// tooMany is the refusal of a step that the whole allocation has no room for.
func tooMany(format string, args ...any) error {
	return &api.Error{Kind: api.ErrInvalid, Text: textMoreCPUs, Hint: fmt.Sprintf(format, args...)}
}
