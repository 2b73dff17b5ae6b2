package admit

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/job"
	"muster/partition/placement"
	"muster/state"
)

// updateJob is scontrol update JobId=: job.update.
func updateJob(ctx context.Context, core service.Core, r *service.Request) error {
	var req api.UpdateRequest
	if err := r.Decode(&req); err != nil {
		return err
	}
	names, fields := service.SplitTargetPair(req.Pairs, "JobId")
	var of []api.Pair
	fields = slices.DeleteFunc(fields, func(p api.Pair) bool {
		if p.Name == "UserId" {
			of = append(of, p)
		}
		return p.Name == "UserId"
	})
	var reply api.ChangeReply
	switch {
	case len(fields) == 0:
		return api.Invalid("No changes specified")
	case len(names) > service.MaxTargets:
		return api.Errorf(api.ErrInvalid, "more than %d jobs are named in one call", service.MaxTargets)
	case len(names) == 0:
		var why *api.Failure
		names, why = namedByField(core.Snapshot(), fields, of)
		if why != nil {
			reply.Failures = append(reply.Failures, *why)
			return r.Answer(&reply)
		}
	}
	c := &updateCall{core: core, r: r, fields: fields}
	for i, name := range names {
		failed, err := c.one(ctx, name, i)
		if err != nil {
			return err
		}
		reply.Failures = append(reply.Failures, failed...)
	}
	return r.Answer(&reply)
}

// namedByField finds the jobs that an update without a job id means: those that
// are not over, of the name that is given, and of the user if one is named.
func namedByField(snap *state.Snapshot, fields, of []api.Pair) ([]string, *api.Failure) {
	i := slices.IndexFunc(fields, func(p api.Pair) bool { return p.Name == "JobName" })
	if i < 0 {
		return nil, &api.Failure{Text: "No job ID specified", Own: true}
	}
	name := fields[i].Value
	var ids []string
	for j := range snap.JobsNamed(name) {
		if len(of) > 0 && strconv.FormatUint(uint64(j.Owner.UID), 10) != of[0].Value {
			continue
		}
		if id := cmp.Or(j.Array.JobID, j.Het.Leader, j.ID).String(); !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	switch {
	case len(ids) > 0 && len(ids) <= service.MaxTargets:
		return ids, nil
	case len(ids) == 0 && len(of) > 0:
		return nil, &api.Failure{Text: fmt.Sprintf("No jobs with user ID %s and name '%s'", of[0].Value, name), Own: true}
	case len(ids) == 0:
		return nil, &api.Failure{Text: fmt.Sprintf("No jobs with name '%s'", name), Own: true}
	}
	return nil, &api.Failure{Text: fmt.Sprintf("%d jobs have the name '%s': name one by its job id", len(ids), name), Own: true}
}

// updateCall is one call on its way.
type updateCall struct {
	core   service.Core
	r      *service.Request
	fields []api.Pair
	work   int // of finding its targets so far
}

// one changes one job, or all records of the n-th name.
func (c *updateCall) one(ctx context.Context, name string, n int) ([]api.Failure, error) {
	r := c.r
	snap := c.core.Snapshot()
	f := service.JobFinder{Snapshot: snap, Work: c.work}
	t, err := f.Find(name)
	c.work = f.Work
	var no *api.Failure
	switch {
	case err != nil, strings.HasSuffix(name, "_*"):
		no = &api.Failure{Target: name, Text: slurm.TextNoSuchJob}
	case len(t.Records) == 0:
		no = t.Failure(slurm.TextNoSuchJob)
	case !r.MayChange(snap, t.Records):
		no = t.Failure(slurm.TextInvalidUser)
	case t.Records[0].Request.Cron.Spec != "":
		no = t.Failure(slurm.TextCronModify)
	}
	if no != nil {
		if result, ok := r.Answered(c.core, r.Nth(n)); ok {
			return t.Answer(&result), nil
		}
		return []api.Failure{*no}, nil
	}
	t.Array = t.State.Tasks == nil && t.Records[0].Array.JobID == t.State.Job
	var failed []api.Failure
	for i, part := range t.Alike() {
		id := r.Nth(n)
		if i > 0 { // the same with each try of the call, whatever has been changed by then
			id = partOf(id, part.Records[0].ID)
		}
		not, err := c.alike(ctx, snap, &part, id)
		if err != nil {
			return nil, err
		}
		failed = append(failed, not...)
	}
	return service.JoinFailures(failed), nil
}

// partOf makes the request id of a command that changes a part of what a call names.
func partOf(id state.RequestID, first job.ID) state.RequestID {
	if id != (state.RequestID{}) {
		binary.BigEndian.PutUint32(id[8:], binary.BigEndian.Uint32(id[8:])^uint32(first))
	}
	return id
}

// alike changes records that have the same request.
func (c *updateCall) alike(ctx context.Context, snap *state.Snapshot, t *service.JobTarget, id state.RequestID) ([]api.Failure, error) {
	r, core := c.r, c.core
	if result, ok := r.Answered(core, id); ok {
		return t.Answer(&result), nil
	}
	j := t.Records[0]
	u := &jobUpdate{
		submission: submission{core: core, r: r, snap: snap, cluster: snap.Cluster(), now: core.Now(), owner: *j.Owner},
		ctx:        ctx, array: t.Array, job: j, request: *j.Request, cmd: &state.Update{Target: t.State},
	}
	if err := u.apply(c.fields); err != nil {
		return refusals(t, err)
	}
	e := r.SealAsked(core, u.cmd, new(service.Words).Add("scontrol", "update", "JobId="+t.Name).Pairs(c.fields).String())
	e.Request = id
	result, err := r.Propose(ctx, core, e)
	if err != nil {
		return nil, err
	}
	return t.Answer(&result), nil
}

// refusals turns a refusal of ours into the answers for one target; other errors
// end the whole call.
func refusals(t *service.JobTarget, err error) ([]api.Failure, error) {
	var own ownError
	if errors.As(err, &own) {
		if own.then == "" {
			return []api.Failure{{Text: own.text, Own: true}}, nil
		}
		then := *t.Failure(own.then)
		if then.Listed { // the answer for a task has its reason with it
			then.Text += " (" + own.text + ")"
			return []api.Failure{then}, nil
		}
		return []api.Failure{{Text: own.text, Own: true}, then}, nil
	}
	var e *api.Error
	if errors.As(err, &e) && (e.Kind == api.ErrInvalid || e.Kind == api.ErrDenied || e.Kind == api.ErrState) {
		lines := strings.Split(e.Text, "\n")
		return []api.Failure{*t.Failure(lines[len(lines)-1])}, nil
	}
	return nil, err
}

// ownError is a refusal that scontrol says as an error of its own; then is the
// answer for the job after it, if there is one.
type ownError struct{ text, then string }

func (e ownError) Error() string { return e.text }

// jobUpdate is one job on its way to its new request.
type jobUpdate struct {
	submission
	ctx     context.Context
	array   bool // the whole array is changed
	job     *job.Job
	request job.Request // the new one
	cmd     *state.Update
	changed bool   // request differs
	placing bool   // where the job may run differs
	numCPUs uint32 // NumCPUs=, applied last
}

// apply sets all fields and checks the result as a submit would be.
func (u *jobUpdate) apply(fields []api.Pair) error {
	for _, p := range fields {
		f := jobField(p.Name)
		switch {
		case f == nil:
			return api.Invalid("Update of this parameter is not supported: " + p.Name + "=" + p.Value)
		case p.Op != "" && !f.adds:
			return api.Invalid("Option " + p.Name + " does not accept [+|-]= syntax")
		case f.root && f.running && !u.byOperator():
			return api.Denied(slurm.TextDenied)
		case u.job.State.Ended():
			return &api.Error{Kind: api.ErrState, Text: slurm.TextEnded}
		case u.job.State != job.Pending && !f.running:
			return &api.Error{Kind: api.ErrState, Text: slurm.TextNotPending}
		case f.root && !u.byOperator():
			return api.Denied(slurm.TextDenied)
		}
		if err := f.set(u, p); err != nil {
			return err
		}
		u.placing = u.placing || f.placing
	}
	return u.finish()
}

// finish checks the new request and puts it into the command.
func (u *jobUpdate) finish() error {
	q := &u.request
	u.hadWCKey = u.job.Request.WCKey
	if err := u.applyRules(); err != nil {
		return err
	}
	if u.job.State == job.Pending && u.placing {
		// As in Slurm, more nodes than tasks may be asked for, but not fewer tasks than nodes.
		if q.Size.Tasks != 0 && q.Size.Tasks < q.Size.MinNodes && q.Size.Tasks != u.job.Request.Size.Tasks {
			return api.Invalid(slurm.TextTaskCount)
		}
		u.setCPUs(&q.Size)
		if !u.byOperator() && q.Size.MinCPUs > u.job.Request.Size.MinCPUs {
			q.Size.ByAdmin = false // limits hold what its user adds to it
		}
		if err := u.check(q); err != nil {
			return err
		}
		if err := cmp.Or(u.checkTimeMin(q), u.checkCount(q)); err != nil {
			return err
		}
		account, qos := u.job.Account, u.job.QOS
		if u.cmd.Account != nil {
			account = *u.cmd.Account
		}
		if u.cmd.QOS != nil {
			qos = *u.cmd.QOS
		}
		if err := u.checkReservation(q, account, qos); err != nil {
			return err
		}
		if err := u.checkPartitions(q, account, qos); err != nil {
			return err
		}
	} else if u.changed {
		if err := u.checkText(q); err != nil {
			return err
		}
	}
	if err := u.checkAccount(); err != nil {
		return err
	}
	if u.changed {
		u.cmd.Request = q
	}
	return nil
}

// checkCount: a job that waits is not made larger than its first partition. A new one may
// be, and waits for the partition to grow.
func (u *jobUpdate) checkCount(q *job.Request) error {
	if q.Size.MinCPUs <= u.job.Request.Size.MinCPUs || len(q.Partitions) == 0 {
		return nil
	}
	var all uint32
	if p := u.snap.Partition(q.Partitions[0]); p != nil {
		for _, id := range p.Nodes {
			if n := u.snap.Node(id); n != nil {
				h := placement.NewHost(n)
				all += uint32(h.Cores * h.Threads)
			}
		}
	}
	if q.Size.MinCPUs > all {
		return api.Invalid(textPartitionLimits)
	}
	return nil
}
