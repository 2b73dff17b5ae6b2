package query

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"muster/accounting"
	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/internal/setof"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

// maxNamedRecords is the number of records up to which jobs that a query names are sorted in memory. That is faster than a
// scan for the few jobs that workflow tools poll.
const maxNamedRecords = 5000

// listAccounting serves sacct. It streams the recorded periods of the ledger, merged with the current ones of the state.
func listAccounting(ctx context.Context, core service.Core, r *service.Request, q *api.AcctQuery, _ func(*api.JobList) error) error {
	snap := core.Snapshot()
	r.Index = snap.Index()
	a := &sacctQuery{
		ledger: core.Ledger(), snap: snap, view: readmodel.NewJobs(core, snap, q.Filter.Fields|api.JobPeriod).For(r), q: q, now: core.Now(),
		filter: readmodel.NewFilter(&q.Filter, r.Visibility(snap, "jobs")), groups: setof.List(q.Groups), wckeys: setof.List(q.WCKeys),
	}
	a.filter.IncludeHidden = q.Duplicates
	s := newJobStream(ctx, r, a.view, snap, a.now)
	var sendErr error
	err := a.each(ctx, func(j *job.Job) bool {
		sendErr = s.add(j)
		return sendErr == nil
	})
	if err := cmp.Or(sendErr, err); err != nil {
		return err
	}
	return s.close()
}

// sacctQuery selects the jobs for one sacct response.
type sacctQuery struct {
	ledger service.Ledger
	snap   *state.Snapshot
	view   *readmodel.Jobs
	q      *api.AcctQuery
	filter *readmodel.Filter
	groups map[string]bool
	wckeys map[string]bool
	now    job.Time
	// hidesImported holds the IDs that name a local job. Scripts expect one job for each ID from sacct -j.
	hidesImported map[job.ID]bool
}

// recordKey identifies a record. The pending tasks of an array differ only in their index.
type recordKey struct {
	attempt accounting.Attempt
	task    uint32
}

func keyOf(j *job.Job) recordKey { return recordKey{accounting.AttemptOf(j), j.Array.Task} }

// each calls f for the selected records in order, until f returns false.
func (a *sacctQuery) each(ctx context.Context, f func(*job.Job) bool) error {
	q := a.q
	scan := accounting.Scan{From: job.Time(q.From.Unix() * 1000), Hints: a.hints(), Match: a.matches, LatestOnly: !q.Duplicates}
	if q.To != 0 {
		scan.To = q.To.Add(time.Second) // for final states the end is inclusive
	}
	scan.Users = a.filter.OnlyUsers()
	live, err := a.liveJobs(ctx)
	if err != nil {
		return err
	}
	if len(q.Filter.Jobs) > 0 {
		named, isComplete, err := a.lookUp(ctx, &scan, live)
		if err != nil {
			return err
		}
		if isComplete {
			return scan.Merge(named, nil, f)
		}
	}
	live = slices.DeleteFunc(live, func(j *job.Job) bool { return j.Attempt.Record != nil })
	return scan.Merge(live, func(yield func(*job.Job) bool) error { return a.ledger.Scan(ctx, a.snap, scan, yield) }, f)
}

// liveJobs returns the jobs of the state that may match.
func (a *sacctQuery) liveJobs(ctx context.Context) (live []*job.Job, err error) {
	if len(a.q.Filter.Jobs) == 0 {
		for j := range a.filter.CandidatesAsRun(a.snap) {
			live = append(live, j.AsRun().AsAccounted())
		}
		return live, nil
	}
	seen := map[api.JobRef]bool{}
	found := map[recordKey]bool{}
	for _, ref := range a.q.Filter.Jobs {
		if ref = readmodel.CanonicalRef(ref); seen[ref] || ctx.Err() != nil {
			continue
		}
		seen[ref] = true
		for _, j := range a.view.Find(&ref) {
			if !found[keyOf(j)] {
				found[keyOf(j)] = true
				live = append(live, j.AsRun().AsAccounted())
			}
		}
	}
	return live, ctx.Err()
}

// lookUp returns the matching records of the jobs that the query names, including those of live. If there are too many,
// it narrows scan to these jobs instead.
func (a *sacctQuery) lookUp(ctx context.Context, scan *accounting.Scan, live []*job.Job) (found []*job.Job, isComplete bool, err error) {
	const maxBytes = 32 << 20
	scan.IDs = map[job.ID]bool{}
	a.hidesImported = map[job.ID]bool{}
	kept := map[recordKey]bool{}
	records := map[job.ID]int{} // of jobs outside arrays
	var sizer wire.Sizer
	size := 0
	isComplete = true
	add := func(j *job.Job) bool {
		scan.IDs[cmp.Or(j.Array.JobID, j.ID)] = true
		if j.Array.JobID == 0 {
			records[j.ID]++
		}
		isComplete = isComplete && len(found) < maxNamedRecords && size < maxBytes
		if !isComplete || kept[keyOf(j)] {
			return true
		}
		kept[keyOf(j)] = true // a job may have ended since the snapshot
		if a.matches(j) {
			found = append(found, j)
			size += j.ApproxSize(&sizer)
			a.hidesImported[j.ID] = !j.Imported && !a.q.Duplicates
		}
		return true
	}
	if err := readmodel.LedgerRecords(ctx, a.ledger, a.snap, a.q.Filter.Jobs, add); err != nil {
		return nil, false, err
	}
	for _, j := range live {
		add(j)
	}
	for id, n := range records { // the older records of such a job were not read
		if n >= accounting.RecentRecords && !a.hidesImported[id] {
			isComplete = false
		}
	}
	return found, isComplete, nil
}

// hints returns what all records have for which matches is true.
func (a *sacctQuery) hints() accounting.Hints {
	q, f := a.q, &a.q.Filter
	h := accounting.Hints{
		Names: f.Names, Accounts: f.Accounts, QOS: f.QOS, Partitions: f.Partitions, Reservations: f.Reservations, Nodes: f.Nodes,
		Groups: q.Groups, WCKeys: q.WCKeys, MinNodes: q.MinNodes, MaxNodes: q.MaxNodes, MinCPUs: q.MinCPUs, MaxCPUs: q.MaxCPUs,
	}
	const passedThrough = 1<<job.Pending | 1<<job.Running | 1<<job.Suspended // a record with any status may have had these
	if q.ByState && f.States&passedThrough == 0 {
		for status := range job.StatusResized + 1 {
			if a.wantsStatus(status) {
				h.Statuses = append(h.Statuses, status)
			}
		}
	}
	return h
}

func (a *sacctQuery) matches(j *job.Job) bool {
	q := a.q
	switch {
	case !a.filter.IsReferenced(j, q.Duplicates), !a.filter.Match(j), j.Imported && a.hidesImported[j.ID]:
		return false
	case !setof.EmptyOrContains(a.groups, j.Owner.Group), !setof.EmptyOrContains(a.wckeys, strings.TrimPrefix(j.Request.WCKey, "*")):
		return false
	}
	p := j.Period(a.now)
	inRange := func(n, lo, hi uint32) bool { return n >= lo && (hi == 0 || n <= hi) }
	return inRange(p.NodeCount, q.MinNodes, q.MaxNodes) && inRange(p.Allocated.CPUs, q.MinCPUs, q.MaxCPUs) && a.inWindow(p, j.Times.Suspend)
}

// inWindow reports whether a period matches the time window [From, To) and the state filter (sacct(1), DEFAULT TIME
// WINDOW). As in Slurm, times are compared in whole seconds.
func (a *sacctQuery) inWindow(p *job.Period, suspendedAt job.Time) bool {
	from := a.q.From.Unix()
	to := cmp.Or(a.q.To.Unix(), a.now.Unix()+1)
	end := cmp.Or(p.End.Unix(), math.MaxInt64)
	eligible := p.Eligible != 0 && p.Eligible.Unix() < to
	switch {
	case a.q.ByState:
	case len(a.q.Filter.Jobs) > 0: // a job that was never eligible is found only by its ID
		return end >= from && (a.q.To == 0 || p.Submit.Unix() < to)
	default:
		return end >= from && eligible
	}
	wants := func(s job.State) bool { return a.q.Filter.States>>s&1 != 0 }
	start := cmp.Or(p.Start.Unix(), end) // a job that never started was pending until its end
	switch {
	case wants(job.Pending) && eligible && from < start:
		return true
	case wants(job.Running) && p.Start != 0 && !p.Status.Is(job.Suspended) && from < end && start < to:
		return true
	case wants(job.Suspended) && p.Status.Is(job.Suspended) && suspendedAt.Unix() <= to:
		return true
	case wants(job.Suspended) && p.Suspended > 0 && from <= start && min(end, a.now.Unix()) <= to:
		return true // earlier suspensions have no times, so the window must cover the whole run
	case end < from || end > to:
		return false
	}
	return a.wantsStatus(p.Status)
}

// wantsStatus reports whether the state filter names a status.
func (a *sacctQuery) wantsStatus(status job.Status) bool {
	state, flag := status.Split()
	return flag == 0 && a.q.Filter.States>>state&1 != 0 || a.q.Filter.Flags&flag != 0
}
