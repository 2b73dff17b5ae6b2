package query

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/ctld/readmodel"
	"muster/ctld/service"
	"muster/internal/setof"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

// listAccounting serves sacct. It combines finished attempts from the ledger with pending and
// running jobs from the snapshot. The snapshot is taken first, so a job that ends in between is
// not missed. A job found in both is shown once, as finished.
func listAccounting(ctx context.Context, core service.Core, r *service.Request, q *api.AcctQuery, _ func(*api.JobList) error) error {
	snap := core.Snapshot()
	r.Index = snap.Index()
	a := &sacctQuery{
		snap: snap, view: readmodel.NewJobs(core, snap, q.Filter.Fields).For(r), q: q, now: core.Now(),
		filter: readmodel.NewFilter(&q.Filter, r.Visibility(snap, "jobs")), groups: setof.List(q.Groups), wckeys: setof.List(q.WCKeys),
	}
	a.filter.IncludeHidden = q.Duplicates
	a.view.EndedSteps = true
	if err := a.collect(ctx, core.Ledger()); err != nil {
		return err
	}
	s := newJobStream(ctx, r, a.view, snap, a.now)
	if err := a.each(ctx, core.Ledger(), s.add); err != nil {
		return err
	}
	return s.close()
}

// sacctQuery collects the jobs for one sacct response.
type sacctQuery struct {
	snap      *state.Snapshot
	view      *readmodel.Jobs
	q         *api.AcctQuery
	filter    *readmodel.Filter
	groups    map[string]bool
	wckeys    map[string]bool
	now       job.Time
	found     []hit
	full      int // entries of found that hold a full job
	fullBytes int // their total size
	sizer     wire.Sizer
	last      map[jobKey]int // index in found of each job's latest attempt
}

// jobKey identifies the records that count as attempts of one job.
type jobKey struct {
	id       job.ID
	imported bool
}

// keyOf keeps an imported job apart from a local one with the same ID. The exception is sacct -j
// without --duplicates, from which scripts expect one job for each ID.
func (a *sacctQuery) keyOf(j *job.Job) jobKey {
	return jobKey{j.ID, j.Imported && (a.q.Duplicates || len(a.q.Filter.Jobs) == 0)}
}

// collect gathers the matching finished and live jobs and sorts them.
func (a *sacctQuery) collect(ctx context.Context, ledger service.Ledger) error {
	a.last = map[jobKey]int{}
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
		err = readmodel.LedgerRecords(ctx, ledger, a.snap, a.q.Filter.Jobs, func(j *job.Job) bool { return visit(0, j) })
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
			ref = readmodel.CanonicalRef(ref)
			if resolved[ref] {
				continue
			}
			resolved[ref] = true
			for _, j := range a.view.Find(&ref) {
				a.addLive(j)
			}
		}
	} else {
		for j := range candidates(a.snap, &a.q.Filter) {
			a.addLive(j)
		}
	}
	sortHits(a.found)
	return nil
}

// sortHits sorts hits for display, and keeps the attempts of a job in order. A resize moves the submit time of a
// record forward, but a later requeue restores it.
func sortHits(hits []hit) {
	slices.SortStableFunc(hits, func(x, y hit) int {
		return cmp.Or(cmp.Compare(x.id, y.id), cmp.Compare(x.attempt, y.attempt), cmp.Compare(x.submit, y.submit))
	})
	var previous *hit
	for i := range hits {
		h := &hits[i]
		if h.imported {
			continue
		}
		if previous != nil && previous.id == h.id {
			h.submit = max(h.submit, previous.submit)
		}
		previous = h
	}
	slices.SortStableFunc(hits, hit.compare)
}

// addLive adds a job from the snapshot, unless the ledger has already supplied the end of that
// attempt.
func (a *sacctQuery) addLive(j *job.Job) {
	j = j.AsRun().AsAccounted()
	if i, ok := a.last[a.keyOf(j)]; ok && j.State != job.Pending {
		if h := &a.found[i]; !h.imported && !h.resizing && h.attempt >= j.Attempt.Number {
			return
		}
	}
	a.add(0, j)
}

// add adds a job to the result if it matches the query. Unless duplicates were requested, only a
// job's latest attempt is kept, and a local job takes precedence over an imported one with the
// same key.
func (a *sacctQuery) add(number uint64, j *job.Job) {
	j = afterResize(j)
	if !a.filter.IsReferenced(j, a.q.Duplicates) || !a.filter.Match(j) {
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
	if i, ok := a.last[a.keyOf(j)]; ok && !a.q.Duplicates {
		old := &a.found[i]
		replacesImported := old.imported && !h.imported
		isLater := h.attempt > old.attempt || h.attempt == old.attempt && (old.resizing || !h.resizing)
		if replacesImported || old.imported == h.imported && isLater {
			*old = h
		}
		return
	}
	a.last[a.keyOf(j)] = len(a.found)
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
	if !setof.EmptyOrContains(a.groups, j.Owner.Group) {
		return false
	}
	if !setof.EmptyOrContains(a.wckeys, strings.TrimPrefix(j.Request.WCKey, "*")) {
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
