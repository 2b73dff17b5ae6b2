package admit

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/internal/taskset"
	"muster/job"
	"muster/slurm"
	"muster/slurm/field"
	"muster/slurm/opt"
	"muster/state"
)

// maxUpdateFields bounds the assignments in one update, each of which is parsed once per job.
const maxUpdateFields = 128

// maxLongFieldBytes bounds the text of the assignments beyond state.OrdinaryJobBytes, summed over
// the groups of jobs that one request parses it for.
const maxLongFieldBytes = 16 << 20

// fieldOverheadBytes is added to the text of each assignment, after which the job is measured again.
const fieldOverheadBytes = 512

// updateJob handles job.update: scontrol update JobId=.
func updateJob(ctx context.Context, core service.Core, r *service.Request, req *api.UpdateRequest) (*api.ChangeReply, error) {
	if countJobIDs(req.Pairs) > service.MaxTargets {
		return nil, api.Errorf(api.ErrInvalid, "a request may name at most %d jobs", service.MaxTargets)
	}
	names, fields := service.SplitTargetPair(req.Pairs, "JobId")
	var userIDs []api.Pair
	fields = slices.DeleteFunc(fields, func(p api.Pair) bool {
		if p.Name == "UserId" {
			userIDs = append(userIDs, p)
		}
		return p.Name == "UserId"
	})
	var reply api.ChangeReply
	switch {
	case len(fields) == 0:
		return nil, api.Invalid("No changes specified")
	case len(fields) > maxUpdateFields:
		return nil, api.Errorf(api.ErrInvalid, "a request may set at most %d fields", maxUpdateFields)
	case len(names) == 0:
		var failure *api.Failure
		names, failure = findJobsByName(core.Snapshot(), r, fields, userIDs)
		if failure != nil {
			reply.Failures = append(reply.Failures, *failure)
			return &reply, nil
		}
	}
	c := &updateCall{core: core, r: r, fields: fields, queued: map[job.ID]*taskset.Set{}, arriving: inUseByKey{}}
	failed := make([]targetFailures, len(names))
	err := r.InBatches(ctx, core, len(names), func(b *service.Batch, n int) error {
		return c.updateTarget(ctx, b, names[n], n, &failed[n])
	})
	if err != nil {
		return nil, err
	}
	for _, f := range failed {
		reply.Failures = append(reply.Failures, f.whole...)
		reply.Failures = append(reply.Failures, service.JoinFailures(slices.Concat(f.groups...))...)
	}
	reply.Messages = c.messages
	return &reply, nil
}

// countJobIDs returns the number of IDs in the JobId pairs, without allocating a list of them.
func countJobIDs(pairs []api.Pair) int {
	n := 0
	for _, p := range pairs {
		if p.Name != "JobId" {
			continue
		}
		for range slurm.SplitOutsideBracketsSeq(strings.Trim(p.Value, ","), ',') {
			n++
		}
	}
	return n
}

// findJobsByName returns the IDs to update when no JobId is given: the unfinished jobs with the
// given JobName, restricted to one user if userIDs has a UserId pair.
func findJobsByName(snap *state.Snapshot, r *service.Request, fields, userIDs []api.Pair) ([]string, *api.Failure) {
	i := slices.IndexFunc(fields, func(p api.Pair) bool { return p.Name == "JobName" })
	if i < 0 {
		return nil, &api.Failure{Text: "No job ID specified", UsageError: true}
	}
	name := fields[i].Value
	var ids []string
	seen := map[job.ID]bool{}
	vis := r.Visibility(snap, "jobs")
	for j := range snap.JobsByName(name) {
		if !vis.CanSeeJob(j) {
			continue
		}
		if len(userIDs) > 0 && strconv.FormatUint(uint64(j.Owner.UID), 10) != userIDs[0].Value {
			continue
		}
		if id := cmp.Or(j.Array.JobID, j.Het.Leader, j.ID); !seen[id] {
			seen[id] = true
			ids = append(ids, id.String())
		}
	}
	switch {
	case len(ids) > 0 && len(ids) <= service.MaxTargets:
		return ids, nil
	case len(ids) == 0 && len(userIDs) > 0:
		return nil, &api.Failure{Text: fmt.Sprintf("No jobs with user ID %s and name '%s'", userIDs[0].Value, name), UsageError: true}
	case len(ids) == 0:
		return nil, &api.Failure{Text: fmt.Sprintf("No jobs with name '%s'", name), UsageError: true}
	}
	return nil, &api.Failure{Text: fmt.Sprintf("%d jobs are named '%s'; select them by job ID", len(ids), name), UsageError: true}
}

// updateCall holds the state of one job.update request.
type updateCall struct {
	core   service.Core
	r      *service.Request
	fields []api.Pair
	work   int // cost of resolving job IDs so far; see service.JobFinder
	excess int // sum of state.ExcessBytes over the records updated so far
	parsed int // see maxLongFieldBytes

	// The snapshot lacks the updates that are queued, so these two describe them.
	queued   map[job.ID]*taskset.Set // their records; for a record of several tasks, also which of those
	arriving inUseByKey              // the jobs that they move to other associations, QOS or partitions

	messages []string // warnings and those of the job submit script, for the first job that has any
}

// targetFailures holds the failures for one job ID of a request.
type targetFailures struct {
	whole  []api.Failure
	groups [][]service.PartFailure // by service.JobTarget.SplitByRequest
}

// chargeFields accounts for parsing the assignments once more, for the job with the given name.
func (c *updateCall) chargeFields(name string) error {
	size := 0
	for _, p := range c.fields {
		size += fieldOverheadBytes + len(p.Name) + len(p.Op) + len(p.Value)
	}
	c.parsed += max(size-state.OrdinaryJobBytes, 0)
	if c.parsed > maxLongFieldBytes {
		return api.Errorf(api.ErrInvalid, "the assignments of one request may exceed %d KiB per job by at most %d MiB in total; job %s and later ones were not updated",
			state.OrdinaryJobBytes>>10, maxLongFieldBytes>>20, name)
	}
	return nil
}

// find resolves a job ID in the latest snapshot.
func (c *updateCall) find(name string) (service.JobTarget, *state.Snapshot, error) {
	f := c.r.NewJobFinder(c.core.Snapshot())
	f.Work = c.work
	t, err := f.Find(name)
	c.work = f.Work
	return t, f.Snapshot, err
}

// isQueued reports whether a part of t has an update that is not committed yet.
func (c *updateCall) isQueued(t *service.JobTarget) bool {
	return slices.ContainsFunc(t.Records, func(j *job.Job) bool {
		tasks, ok := c.queued[j.ID]
		return ok && (tasks == nil || t.State.Tasks == nil || tasks.Overlaps(t.State.Tasks))
	})
}

// noteQueued records that the update u of t is queued.
func (c *updateCall) noteQueued(t *service.JobTarget, u *jobUpdate) {
	for _, j := range t.Records {
		if j.IsArrayMeta() && t.State.Tasks != nil {
			c.queued[j.ID] = taskset.Union(c.queued[j.ID], t.State.Tasks)
		} else {
			c.queued[j.ID] = nil
		}
	}
	if u.hasNewAssociation {
		moved := *u.old
		moved.Account, moved.QOS, moved.Request = u.account, u.qos, &u.request
		before := slices.Collect(u.snap.UsageKeys(u.old))
		for key := range u.snap.UsageKeys(&moved) {
			if !slices.Contains(before, key) {
				c.arriving[key] = accounting.InUse{Submitted: c.arriving[key].Submitted + u.tasks}
			}
		}
	}
}

// updateTarget updates all records that name, the nth job ID of the request, refers to. failed is complete once b has
// been committed.
func (c *updateCall) updateTarget(ctx context.Context, b *service.Batch, name string, n int, failed *targetFailures) error {
	r := c.r
	t, snap, err := c.find(name)
	if c.isQueued(&t) { // a job that is named twice is updated twice
		if err := b.Flush(ctx); err != nil {
			return err
		}
		t, snap, err = c.find(name)
	}
	if errors.Is(err, service.ErrTooMuchWork) {
		return err
	}
	var failure *api.Failure
	switch {
	case err != nil, strings.HasSuffix(name, "_*"):
		failure = &api.Failure{Target: name, Errno: api.CodeNoSuchJob, Text: api.CodeNoSuchJob.Text()}
	case len(t.Records) == 0:
		failure = t.Failure(api.Reject(api.ErrState, api.CodeNoSuchJob))
	case !r.CanModify(snap, t.Records):
		failure = t.Failure(api.Reject(api.ErrState, api.CodeInvalidUser))
	case t.Records[0].Request.Cron.Spec != "":
		failure = t.Failure(api.Reject(api.ErrState, api.CodeCronModify))
	}
	if failure != nil {
		failed.whole = []api.Failure{*failure}
		if result, ok := r.PriorResult(c.core, r.CommandID(n)); ok {
			failed.whole = t.Failures(&result)
		}
		return nil
	}
	t.Array = t.State.Tasks == nil && t.Records[0].Array.JobID == t.State.Job
	parts := t.SplitByRequest()
	failed.groups = make([][]service.PartFailure, len(parts))
	for i, part := range parts {
		id := r.CommandID(n)
		if i > 0 { // stable across retries, whatever has changed in between
			id = groupCommandID(id, part.Records[0].ID)
		}
		fail := func(failures ...api.Failure) {
			for _, failure := range failures {
				failed.groups[i] = append(failed.groups[i], service.PartFailure{Part: &part, Failure: failure})
			}
		}
		if err := cmp.Or(ctx.Err(), c.updateGroup(ctx, b, &part, id, fail)); err != nil {
			return err
		}
	}
	return nil
}

// groupCommandID derives the command ID for one group of a target's records from the group's first
// job ID.
func groupCommandID(id state.RequestID, first job.ID) state.RequestID {
	if id != (state.RequestID{}) {
		binary.BigEndian.PutUint32(id[8:], binary.BigEndian.Uint32(id[8:])^uint32(first))
	}
	return id
}

// updateGroup updates records that share the same request with a single command. It passes the failures to fail, at the
// latest when b is committed.
func (c *updateCall) updateGroup(ctx context.Context, b *service.Batch, t *service.JobTarget, id state.RequestID, fail func(...api.Failure)) error {
	r, core, snap := c.r, c.core, c.core.Snapshot()
	if result, ok := r.PriorResult(core, id); ok {
		fail(t.Failures(&result)...)
		return nil
	}
	if err := c.chargeFields(t.Name); err != nil {
		return err
	}
	j := t.Records[0]
	u := &jobUpdate{
		submission: submission{core: core, r: r, snap: snap, cluster: snap.Cluster(), now: core.Now(), owner: *j.Owner,
			old: j, account: j.Account, qos: j.QOS, tasks: countTasks(t), held: j.Hold.IsHeld(), arriving: c.arriving},
		ctx: ctx, array: t.Array, request: *j.Request,
		cmd: &state.Update{Target: t.State, ByOperator: r.IsOperator(snap)},
	}
	if leader := snap.Job(j.Het.Leader); leader != nil {
		u.components = len(leader.Het.IDs)
	}
	if failure := u.checkDelegated(t, c.fields); failure != nil {
		fail(*failure)
		return nil
	}
	fields, err := u.runSubmitScript(c.fields)
	if fromScript := u.messages; err == nil {
		if err = u.apply(fields); err != nil {
			u.messages = fromScript // the warnings are about a job that will not exist
		}
	}
	if c.messages == nil {
		c.messages = u.messages
	}
	c.excess += u.excess * len(t.Records)
	if c.excess > state.MaxExcessBytes {
		return api.Errorf(api.ErrInvalid, "the options and dependencies of the jobs that one request updates may exceed %d KiB per job by at most %d MiB in total; job %s and later ones were not updated",
			state.OrdinaryJobBytes>>10, state.MaxExcessBytes>>20, t.Name)
	}
	if err != nil {
		failures, err := toFailures(t, err)
		fail(failures...)
		return err
	}
	e := r.NewAuditedEnvelope(core, u.cmd, new(service.CommandLine).Add("scontrol", "update", "JobId="+t.Name).Pairs(c.fields).String())
	e.RequestID = id
	c.noteQueued(t, u)
	return b.Add(ctx, t, e, func(result *state.Result) {
		clear(c.queued) // a batch is committed as a whole
		clear(c.arriving)
		fail(t.Failures(result)...)
	})
}

// countTasks returns the number of jobs or array tasks that t addresses.
func countTasks(t *service.JobTarget) uint64 {
	var n uint64
	for _, j := range t.Records {
		if j.IsArrayMeta() {
			n += uint64(service.TargetOfTasks(j, t.State.Tasks).Tasks.Len())
		} else {
			n++
		}
	}
	return n
}

// toFailures converts a validation error into failures for one target. Any other error is returned
// and aborts the whole request.
func toFailures(t *service.JobTarget, err error) ([]api.Failure, error) {
	var scontrolErr scontrolError
	if errors.As(err, &scontrolErr) {
		if scontrolErr.jobCode == 0 {
			return []api.Failure{{Text: scontrolErr.text, UsageError: true}}, nil
		}
		jobFailure := *t.Failure(api.Reject(api.ErrInvalid, scontrolErr.jobCode))
		if jobFailure.PerTask { // for array tasks the reason goes on the same line
			jobFailure.Text += " (" + scontrolErr.text + ")"
			return []api.Failure{jobFailure}, nil
		}
		return []api.Failure{{Text: scontrolErr.text, UsageError: true}, jobFailure}, nil
	}
	var e *api.Error
	if errors.As(err, &e) && isRejection(e.Kind) {
		if e.Errno != 0 { // Slurm explains a code only when a job is submitted
			e = api.Reject(e.Kind, e.Errno)
		}
		return []api.Failure{*t.Failure(e)}, nil
	}
	return nil, err
}

// isRejection reports whether an error of this kind rejects the request itself, as opposed to
// reporting a problem in the cluster.
func isRejection(kind api.ErrorKind) bool {
	return kind == api.ErrInvalid || kind == api.ErrDenied || kind == api.ErrState
}

// scontrolError is a rejection that scontrol prints as its own error rather than as a per-job
// result. jobCode, if set, is the per-job result printed after it.
type scontrolError struct {
	text    string
	jobCode api.Code
}

func (e scontrolError) Error() string { return e.text }

// jobUpdate builds the new request and the update command for one job.
type jobUpdate struct {
	submission
	ctx     context.Context
	array   bool        // the update applies to the whole array
	request job.Request // the updated request
	cmd     *state.Update
	excess  int        // see measure
	numCPUs uint32     // NumCPUs=, applied last
	granted []api.Pair // assignments of the job submit script that need no operator
}

// checkDelegated refuses the assignments that only the job's owner and administrators may make. They choose the
// files that the job opens, and so can run programs as its owner.
func (u *jobUpdate) checkDelegated(t *service.JobTarget, fields []api.Pair) *api.Failure {
	var who string
	switch isOwner := u.r.OwnsJob(u.old); {
	case isOwner && u.r.CheckMayRun() != nil:
		who = "a command without a token on " + u.r.StrongerHost
	case !isOwner && !u.r.IsAdministrator(u.snap):
		who = "the owner and administrators"
	case !isOwner && u.r.Caller.Authority < api.AuthorityLogin:
		who = "the owner, and administrators without a token,"
	default:
		return nil
	}
	for _, p := range fields {
		selectsJob := p.Name == "JobName" && p.Value == u.old.Request.Name
		if f := field.ForUpdate(p.Name); f != nil && !selectsJob && !f.Rules.Has(field.Delegated) {
			failure := t.Failure(api.Reject(api.ErrDenied, api.CodeDenied))
			failure.Text += " (only " + who + " may change " + p.Name + ")"
			return failure
		}
	}
	return nil
}

// apply sets all fields and validates the result like a new submission.
func (u *jobUpdate) apply(fields []api.Pair) error {
	// Whoever set these was allowed to, and their setters check a change.
	u.grants.Nice = true
	u.grants.Reboot = u.old.Request.Reboot
	if u.old.State == job.Pending {
		removeTaskLicenses(&u.request)
	}
	for _, p := range fields {
		f := field.ForUpdate(p.Name)
		isOperator := u.callerIsOperator() || slices.Contains(u.granted, p)
		switch {
		case f == nil:
			return api.Invalid("Update of this parameter is not supported: " + p.Name + "=" + p.Value)
		case p.Op != "" && !f.Rules.Has(field.Relative):
			return api.Invalid("Option " + p.Name + " does not accept [+|-]= syntax")
		case f.Rules.Has(field.Operator|field.Running) && !isOperator:
			return api.Reject(api.ErrDenied, api.CodeDenied)
		case u.old.State.HasEnded():
			return api.Reject(api.ErrState, api.CodeEnded)
		case u.old.State != job.Pending && !f.Rules.Has(field.Running):
			return api.Reject(api.ErrState, api.CodeNotPending)
		case f.Rules.Has(field.Operator) && !isOperator:
			return api.Reject(api.ErrDenied, api.CodeDenied)
		}
		changesImplied := p.Name == "TimeLimit" && u.old.State == job.Pending && u.request.Recovery.IsSignalImplied
		if f.Option.Extension || changesImplied {
			u.hasNewOptions = true
			u.request.Recovery.ClearImplied()
		}
		set, isCustom := customSetters[p.Name]
		if !isCustom {
			set = setDeclared
		}
		if err := set(u, p); err != nil {
			return err
		}
		u.measure()
	}
	return u.finish()
}

// measure adds the current size of the updated job to u.excess. It is called after every
// assignment, because a list that a later assignment replaces is just as expensive to expand.
func (u *jobUpdate) measure() {
	var deps []job.Dependency
	if u.cmd.Deps != nil {
		deps = u.cmd.Deps.List
	}
	u.excess += state.ExcessBytes(&u.request, deps)
}

// finish admits the updated request and stores the changes in the command.
func (u *jobUpdate) finish() error {
	req, before := &u.request, u.old.Request
	if u.hasNewOptions {
		u.deriveRecovery(req)
		// The job submit script saw the paths in the directory that the job had before.
		resolved := job.Request{Staging: req.Staging, Batch: before.Batch}
		opt.ResolveStaging(&resolved)
		req.Staging = resolved.Staging
		u.measure()
	}
	validate := u.checkStarted
	if u.old.State == job.Pending {
		validate = u.admit
	}
	if u.numCPUs > 0 || !reflect.DeepEqual(req.Size, before.Size) || !slices.Equal(req.Partitions, before.Partitions) {
		u.setCPUs(&req.Size)
	}
	if err := validate(req); err != nil {
		return err
	}
	u.cmd.OnlyPending = u.hasNewShape || u.hasNewAssociation || u.hasNewOptions // the rules for a running job are stricter
	if u.account != u.old.Account || u.qos != u.old.QOS {
		u.cmd.Account, u.cmd.QOS = &u.account, &u.qos
	}
	if req.Timing.Limit != before.Timing.Limit {
		u.cmd.Limit = &req.Timing.Limit
	}
	if u.cmd.OnlyPending || !reflect.DeepEqual(req, before) {
		u.cmd.Request = req
		u.cmd.Revision = new(u.old.Revision)
	}
	return nil
}

// checkStarted validates the update of a job that has started. It keeps its terms (job.Request.MayChangeWhileRunning),
// so only its new values are checked, and whether they conflict with its other options. Operators may cause a conflict.
func (u *jobUpdate) checkStarted(req *job.Request) error {
	if err := u.checkValues(req); err != nil {
		return err
	}
	before, limit := u.old.Request, u.old.Times.Limit
	// A check reports only its first conflict. So that an old one cannot hide a new one, the time limit and
	// the rest are each tried while the other has a value that conflicts with nothing.
	conflicts := u.newConflicts(withLifetime(before, job.Unlimited, before.Requeue), withLifetime(req, job.Unlimited, req.Requeue))
	if next := u.cmd.Limit; next != nil && *next != 0 { // 0 ends the job
		conflicts = append(conflicts, u.newConflicts(withLifetime(req, limit, true), withLifetime(req, *next, true))...)
	}
	for _, err := range conflicts {
		if !u.callerIsOperator() {
			return err
		}
		u.messages = append(u.messages, "warning: updated with operator rights, although "+err.Error())
	}
	return u.warnOfDormantOptions(req)
}

// withLifetime returns a copy of req with a fixed time limit and the given value of Requeue.
func withLifetime(req *job.Request, limit job.Minutes, requeue bool) *job.Request {
	q := *req
	q.Timing = job.Timing{Limit: limit}
	q.Requeue = requeue
	return &q
}

// newConflicts returns the errors of the checks between options that before passes and after fails.
func (u *jobUpdate) newConflicts(before, after *job.Request) (conflicts []error) {
	for _, check := range []func(*job.Request) error{u.checkHangDetection, u.checkRecovery, u.checkCheckpointSignal} {
		if err := check(after); err != nil && check(before) == nil {
			conflicts = append(conflicts, err)
		}
	}
	return conflicts
}
