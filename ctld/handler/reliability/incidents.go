package reliability

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/internal/setof"
	"muster/job"
	"muster/state"
)

// incidentChunk is the number of incidents or jobs per response chunk.
const incidentChunk = 256

// listIncidents serves muster incidents.
func listIncidents(ctx context.Context, core service.Core, r *service.Request, q *api.IncidentQuery, send func(*api.IncidentList) error) error {
	list, err := FindIncidents(ctx, core, r, q)
	if err != nil {
		return err
	}
	chunks := []api.IncidentList{{Now: list.Now}}
	for part := range slices.Chunk(list.Incidents, incidentChunk) {
		chunks = append(chunks, api.IncidentList{Incidents: part})
	}
	for part := range slices.Chunk(list.Jobs, incidentChunk) {
		chunks = append(chunks, api.IncidentList{Jobs: part})
	}
	for i := range chunks {
		if err := send(&chunks[i]); err != nil {
			return err
		}
	}
	return nil
}

// FindIncidents returns the incidents that match q in the order of CompareIncidents, and the uptimes if q names a job.
// If private_data hides jobs or the history of nodes, callers see only the incidents of their own jobs and of the accounts
// that they coordinate.
func FindIncidents(ctx context.Context, core service.Core, r *service.Request, q *api.IncidentQuery) (*api.IncidentList, error) {
	snap := core.Snapshot()
	matches, err := NewIncidentFilter(r, snap, q)
	if err != nil {
		return nil, err
	}
	r.Index = snap.Index()
	list := &api.IncidentList{Now: max(core.Now(), snap.Now())}
	if q.Job.ID == 0 {
		list.Incidents, err = loadIncidents(ctx, core.Ledger(), snap, q.Since, matches)
	} else {
		list.Incidents, list.Jobs, err = describeJob(ctx, core.Ledger(), snap, &q.Job, incidentVisibility(r, snap), list.Now)
	}
	if err != nil {
		return nil, err
	}
	list.Incidents = slices.DeleteFunc(list.Incidents, func(i job.Incident) bool { return !matches(&i) })
	return list, nil
}

func incidentVisibility(r *service.Request, snap *state.Snapshot) service.Visibility {
	for _, category := range []string{"jobs", "nodes", "events"} {
		if r.IsPrivate(snap, category) {
			return r.Visibility(snap, category)
		}
	}
	return service.Visibility{}
}

// NewIncidentFilter returns a function that reports whether an incident matches q and is visible to the
// caller.
func NewIncidentFilter(r *service.Request, snap *state.Snapshot, q *api.IncidentQuery) (func(*job.Incident) bool, error) {
	names, err := hostlist.Expand(q.Nodes)
	if err != nil {
		return nil, api.Invalid(fmt.Sprintf("invalid node list %q: %v", q.Nodes, err))
	}
	nodes := setof.List(names)
	visibility := incidentVisibility(r, snap)
	return func(i *job.Incident) bool {
		isOfJob := q.Job.ID == 0 || refersTo(&q.Job, i.Job, i.ArrayID, i.Task)
		isByUser := q.User == "" || q.User == i.User || q.User == strconv.FormatUint(uint64(i.UID), 10)
		isOnNode := q.Nodes == "" || nodes[i.Node] || slices.ContainsFunc(i.OtherNodes, func(name string) bool { return nodes[name] })
		return isOfJob && isByUser && isOnNode && i.DetectedAt >= q.Since && visibility.CanSeeJobOf(i.UID, i.User, i.Account)
	}, nil
}

// refersTo reports whether ref names the given job, or the array that contains it.
func refersTo(ref *api.JobRef, id, array job.ID, task uint32) bool {
	if ref.HasTask {
		return array == ref.ID && task == ref.Task
	}
	return id == ref.ID || array == ref.ID
}

// AllIncidents returns the incidents of all users in the order of detection.
func AllIncidents(ctx context.Context, ledger service.Ledger, snap *state.Snapshot) ([]job.Incident, error) {
	return loadIncidents(ctx, ledger, snap, 0, func(*job.Incident) bool { return true })
}

// loadIncidents returns the latest revision of each incident that is open or has changed since the
// given time, if keep returns true for it. The result is in the order of detection.
func loadIncidents(ctx context.Context, ledger service.Ledger, snap *state.Snapshot, since job.Time, keep func(*job.Incident) bool) ([]job.Incident, error) {
	// A job ID can recur after a restore, so the time is part of the key.
	type key struct {
		job      job.ID
		number   uint32
		detected job.Time
	}
	latest := map[key]job.Incident{}
	add := func(i *job.Incident) bool {
		k := key{i.Job, i.Number, i.DetectedAt}
		if keep(i) && i.Revision >= latest[k].Revision {
			latest[k] = *i
		}
		return true
	}
	if err := ledger.Incidents(ctx, since, add); err != nil {
		return nil, err
	}
	for j := range snap.JobsWithIncidents() {
		current := j.CurrentIncidents()
		for i := range current {
			add(&current[i])
		}
	}
	return slices.SortedFunc(maps.Values(latest), CompareIncidents), nil
}

// CompareIncidents orders incidents by their detection. No two are equal.
func CompareIncidents(a, b job.Incident) int {
	return cmp.Or(cmp.Compare(a.DetectedAt, b.DetectedAt), cmp.Compare(a.Job, b.Job), cmp.Compare(a.Number, b.Number))
}

// describeJob returns the incidents and uptimes of the job or array tasks that ref names.
func describeJob(ctx context.Context, ledger service.Ledger, snap *state.Snapshot, ref *api.JobRef, visibility service.Visibility, now job.Time) ([]job.Incident, []api.Uptime, error) {
	timelines, err := loadTimelines(ctx, ledger, snap, []job.ID{ref.ID}, now, func(j *job.Job) bool {
		return refersTo(ref, j.ID, j.Array.JobID, j.Array.Task) && visibility.CanSeeJob(j)
	})
	if err != nil {
		return nil, nil, err
	}
	incidents, err := loadIncidents(ctx, ledger, snap, 0, func(i *job.Incident) bool {
		return refersTo(ref, i.Job, i.ArrayID, i.Task) && visibility.CanSeeJobOf(i.UID, i.User, i.Account)
	})
	if err != nil {
		return nil, nil, err
	}
	if len(timelines) == 0 && len(incidents) == 0 {
		return nil, nil, api.Errorf(api.ErrNotFound, "job %d was not found, or has no such task", ref.ID)
	}
	uptimes := timelines.measure(incidents, now)
	uptimes = slices.DeleteFunc(uptimes, func(u api.Uptime) bool { return u.ArrayID != 0 && !ref.HasTask && u.Incidents == 0 })
	return incidents, uptimes, nil
}
