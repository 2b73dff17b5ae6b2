package query

import (
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

// listAccounting serves sacct. It combines finished attempts from the ledger with pending and
// running jobs from the snapshot. The snapshot is taken first, so a job that ends in between is
// not missed. A job found in both is shown once, as finished.
func listAccounting(ctx context.Context, core service.Core, r *service.Request) error {
	var q api.AcctQuery
	if err := r.Decode(&q); err != nil {
		return err
	}
	snap := core.Snapshot()
	r.Index = snap.Index()
	a := &sacctQuery{
		view: newJobView(core, snap, q.Filter.Fields), q: &q, now: core.Now(),
		filter: newFilter(&q.Filter, r.Visibility(snap, "jobs")), groups: toSet(q.Groups), wckeys: toSet(q.WCKeys),
	}
	a.filter.includeHidden = q.Duplicates
	a.view.endedSteps = true
	if err := a.collect(ctx, core.Ledger()); err != nil {
		return err
	}
	s := newJobStream(ctx, r, a.view, a.now)
	if err := a.each(ctx, core.Ledger(), s.add); err != nil {
		return err
	}
	return s.close()
}

// sacctQuery collects the jobs for one sacct response.
type sacctQuery struct {
	view      *jobView
	q         *api.AcctQuery
	filter    *filter
	groups    map[string]bool
	wckeys    map[string]bool
	now       job.Time
	found     []hit
	full      int // entries of found that hold a full job
	fullBytes int // their total size
	sizer     wire.Sizer
	last      map[job.ID]int // index in found of each job's latest attempt
}

// collect gathers the matching finished and live jobs and sorts them.
func (a *sacctQuery) collect(ctx context.Context, ledger service.Ledger) error {
	a.last = map[job.ID]int{}
	users := a.q.Filter.Users
	if a.q.Filter.NotUser {
		users = nil
	}
	visit := func(n uint64, j *job.Job) bool {
		a.add(n, j)
		return ctx.Err() == nil
	}
	to := a.q.To
	if to != 0 && a.q.ByState {
		to = to.Add(time.Second) // for final states the end is inclusive
	}
	var err error
	switch nodes := a.q.Filter.Nodes; {
	case len(a.q.Filter.Jobs) > 0:
		err = ledgerRecords(ctx, ledger, a.view.snap, a.q.Filter.Jobs, func(j *job.Job) bool { return visit(0, j) })
	case len(users) == 0 && len(nodes) > 0:
		err = ledger.JobsOnNodes(ctx, nodes, a.q.From, to, visit)
	default:
		err = ledger.JobsDuring(ctx, a.q.From, to, users, visit)
	}
	if err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if len(a.q.Filter.Jobs) > 0 {
		resolved := map[api.JobRef]bool{}
		for _, ref := range a.q.Filter.Jobs {
			if err := ctx.Err(); err != nil {
				return err
			}
			ref = canonicalRef(ref)
			if resolved[ref] {
				continue
			}
			resolved[ref] = true
			for _, j := range a.view.find(&ref) {
				a.addLive(j)
			}
		}
	} else {
		for j := range a.view.candidates(&a.q.Filter) {
			a.addLive(j)
		}
	}
	slices.SortStableFunc(a.found, hit.compare)
	return nil
}

// ledgerRecords calls visit for the finished records of the referenced jobs, arrays and
// heterogeneous jobs. The other components of a heterogeneous job are found through its leader,
// which may be in the snapshot or in the ledger.
func ledgerRecords(ctx context.Context, ledger service.Ledger, snap *state.Snapshot, refs []api.JobRef, visit func(*job.Job) bool) error {
	var ids, others []job.ID
	seen := map[job.ID]bool{}
	appendNew := func(list []job.ID, more ...job.ID) []job.ID {
		for _, id := range more {
			if !seen[id] {
				seen[id] = true
				list = append(list, id)
			}
		}
		return list
	}
	var sluids []uint64
	for i := range refs {
		if refs[i].SLUID != 0 {
			sluids = append(sluids, refs[i].SLUID)
			continue
		}
		ids = appendNew(ids, refs[i].ID)
		if j := snap.Job(refs[i].ID); j != nil {
			ids = appendNew(ids, j.Het.IDs...)
		}
	}
	if len(sluids) > 0 {
		found, err := ledger.JobIDs(ctx, sluids)
		if err != nil {
			return err
		}
		ids = appendNew(ids, found...)
	}
	if len(ids) == 0 {
		return nil
	}
	more := true
	err := ledger.Jobs(ctx, ids, func(j *job.Job) bool {
		others = appendNew(others, j.Het.IDs...)
		more = visit(j)
		return more
	})
	if err != nil || !more || len(others) == 0 {
		return err
	}
	return ledger.Jobs(ctx, others, visit)
}

// addLive adds a job from the snapshot, unless the ledger has already supplied the end of that
// attempt.
func (a *sacctQuery) addLive(j *job.Job) {
	j = j.AsRun()
	if i, ok := a.last[j.ID]; ok && j.State != job.Pending {
		if h := &a.found[i]; !h.imported && !h.resizing && h.attempt >= j.Attempt {
			return
		}
	}
	a.add(0, j)
}

// add adds a job to the result if it matches the query. Unless duplicates were requested, only a
// job's latest attempt is kept, and a local job takes precedence over an imported one with the
// same ID.
func (a *sacctQuery) add(number uint64, j *job.Job) {
	j = afterResize(j)
	if !a.filter.isReferenced(j, a.q.Duplicates) || !a.filter.match(j) {
		return
	}
	if !a.matches(j) || !a.inWindow(j) {
		return
	}
	h := newHit(number, j)
	if number != 0 {
		h.size = uint32(j.ApproxSize(&a.sizer))
	}
	if number == 0 || a.full < maxFullRecords && a.fullBytes < maxFullBytes {
		h.job = j
		a.full++
		a.fullBytes += int(h.size)
	}
	if i, ok := a.last[j.ID]; ok && !a.q.Duplicates {
		old := &a.found[i]
		replacesImported := old.imported && !h.imported
		isLaterAttempt := old.imported == h.imported && h.attempt >= old.attempt
		if replacesImported || isLaterAttempt {
			*old = h
		}
		return
	}
	a.last[j.ID] = len(a.found)
	a.found = append(a.found, h)
}

// afterResize returns a job as accounting shows it after a resize or a restart in place: submitted
// and started at that time, as in Slurm. The period before has its own record.
func afterResize(j *job.Job) *job.Job {
	if j.Times.Resized == 0 {
		return j
	}
	out := *j
	t := &out.Times
	// The run time before a suspension must not include that of the earlier records.
	if t.Suspend <= t.Resized && j.State != job.Suspended {
		t.Suspend = 0
	}
	t.PreSuspend = max(0, t.PreSuspend-(t.Resized-t.Start))
	t.Restarted = t.AttemptStart()
	t.Submit = t.Resized
	t.Eligible = t.Resized
	t.Start = t.Resized
	return &out
}

// matches applies the filters that only sacct has.
func (a *sacctQuery) matches(j *job.Job) bool {
	q := a.q
	if !emptyOrContains(a.groups, j.Owner.Group) {
		return false
	}
	if !emptyOrContains(a.wckeys, strings.TrimPrefix(j.Request.WCKey, "*")) {
		return false
	}
	var nodes, cpus uint32
	if j.Alloc != nil {
		nodes = uint32(len(j.Alloc.Nodes))
		cpus = j.Alloc.CPUs
	}
	inRange := func(n, lo, hi uint32) bool { return n >= lo && (hi == 0 || n <= hi) }
	return inRange(nodes, q.MinNodes, q.MaxNodes) && inRange(cpus, q.MinCPUs, q.MaxCPUs)
}

// inWindow reports whether the job matches the time window [From, To) and the state filter
// (sacct(1), DEFAULT TIME WINDOW). As in Slurm, times are compared in whole seconds.
func (a *sacctQuery) inWindow(j *job.Job) bool {
	t := &j.Times
	from := a.q.From.Unix()
	to := a.now.Unix() + 1
	if a.q.To != 0 {
		to = a.q.To.Unix()
	}
	end := int64(math.MaxInt64)
	if j.State.HasEnded() {
		end = t.End.Unix()
	}
	eligible := t.Eligible != 0 && t.Eligible.Unix() < to
	switch {
	case a.q.ByState:
	case len(a.q.Filter.Jobs) > 0: // a job that was never eligible is found only by its ID
		return end >= from && (a.q.To == 0 || t.Submit.Unix() < to)
	default:
		return end >= from && eligible
	}
	wants := func(s job.State) bool { return a.q.Filter.States>>s&1 != 0 }
	start := end // a job that never started was pending until its end
	hasStarted := t.Start != 0 && j.State != job.Pending
	if hasStarted {
		start = t.Start.Unix()
	}
	switch {
	case wants(job.Pending) && eligible && from < start:
		return true
	case wants(job.Running) && hasStarted && j.State != job.Suspended && from < end && start < to:
		return true
	case wants(job.Suspended) && j.State == job.Suspended && t.Suspend.Unix() <= to:
		return true
	case wants(job.Suspended) && t.TotalSuspended() > 0 && from <= start && min(end, a.now.Unix()) <= to:
		return true // earlier suspensions have no times, so the window must cover the whole run
	}
	// The record of a resize or requeue is listed under that flag instead of its state.
	shownAsFlag := j.Flags&job.Resizing != 0 || j.State == job.Cancelled && j.Flags&job.Requeued != 0
	wantsEnd := wants(j.State) && !shownAsFlag || j.Flags&a.q.Filter.Flags != 0
	return wantsEnd && from <= end && end <= to
}
