package views

import (
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/api/convert"
	"muster/api/pages"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/ctld/handler/reliability"
	"muster/ctld/service"
	"muster/event"
	"muster/health"
	"muster/job"
	"muster/slurm"
	"muster/state"
)

const (
	defaultIncidentLimit = 50
	maxIncidentLimit     = 500
	// maxETTRJobs bounds the jobs whose records are read from the ledger for a summary.
	maxETTRJobs = 100
	// maxIncidentChanges bounds IncidentCondition.Changes.
	maxIncidentChanges = 20
	// conditionLookback is how long before an incident its condition may have been raised.
	conditionLookback = 24 * time.Hour
	// termStartSlack is how far apart a leader's first entry and the start of its watch over the nodes may be.
	termStartSlack = 5 * time.Second
)

// incidentViews serves the incident views from cached reads of the ledger. The caches hold the data of
// all users; the handlers apply private_data.
type incidentViews struct {
	incidents  service.PacedCache[struct{}, []job.Incident]
	uptimes    service.PacedCache[string, api.Uptime]            // by list of jobs
	conditions service.PacedCache[string, *v1.IncidentCondition] // by incident ID
}

func incidentMethods() []service.Method {
	v := &incidentViews{}
	return []service.Method{
		service.View(viewrpc.MethodIncidents, listIncidents),
		service.View(viewrpc.MethodIncidentTable, v.table),
		service.View(viewrpc.MethodIncident, v.describe),
	}
}

func parseIncidentFilter(filter *v1.IncidentFilter) (*api.IncidentQuery, error) {
	q := &api.IncidentQuery{Since: convert.StateTime(filter.Since), Nodes: filter.Nodes, User: filter.User}
	if filter.Job != "" {
		refs, err := slurm.ParseJobRefs(filter.Job)
		if err != nil || len(refs) != 1 || refs[0].ID == 0 || refs[0].HasStep || refs[0].HasHet {
			return nil, api.Errorf(api.ErrInvalid, "job %.64q: want a job ID such as 12, or an array task such as 12_3", filter.Job)
		}
		q.Job = refs[0]
	}
	return q, nil
}

// incidentCursor holds the time of detection, the job and the number of the last incident of the previous page.
const incidentCursor cursorFormat = "incident %d %d %d"

// listIncidents returns a page of what muster incidents --json prints.
func listIncidents(ctx context.Context, core service.Core, r *service.Request, query *viewrpc.IncidentQuery) (*v1.IncidentList, error) {
	limit, err := pageSize(query.Limit, defaultIncidentLimit, maxIncidentLimit)
	if err != nil {
		return nil, err
	}
	before := job.Incident{DetectedAt: math.MaxInt64}
	if err := incidentCursor.decode(query.Cursor, &before.DetectedAt, &before.Job, &before.Number); err != nil {
		return nil, err
	}
	q, err := parseIncidentFilter(&query.IncidentFilter)
	if err != nil {
		return nil, err
	}
	found, err := reliability.FindIncidents(ctx, core, r, q)
	if err != nil {
		return nil, err
	}
	end, _ := slices.BinarySearchFunc(found.Incidents, before, reliability.CompareIncidents)
	found.Incidents = lastItems(found.Incidents[:end], limit)
	list := convert.IncidentList(found)
	if end > limit {
		oldest := &found.Incidents[0]
		list.NextCursor = incidentCursor.encode(oldest.DetectedAt, oldest.Job, oldest.Number)
	}
	return list, nil
}

func (v *incidentViews) table(ctx context.Context, core service.Core, r *service.Request, query *pages.IncidentTableQuery) (*pages.IncidentTable, error) {
	limit, err := pageSize(query.Limit, defaultIncidentLimit, maxIncidentLimit)
	if err != nil {
		return nil, err
	}
	if query.Offset < 0 {
		return nil, api.Errorf(api.ErrInvalid, "offset must not be negative")
	}
	q, err := parseIncidentFilter(&query.IncidentFilter)
	if err != nil {
		return nil, err
	}
	snap := core.Snapshot()
	matches, err := v.find(ctx, core, r, snap, q)
	if err != nil {
		return nil, err
	}
	now := max(core.Now(), snap.Now())
	page := &pages.IncidentTable{Incidents: []v1.Incident{}, Total: len(matches), Summary: summarizeIncidents(matches, now)}
	rest := matches[min(query.Offset, len(matches)):]
	for _, i := range rest[:min(limit, len(rest))] {
		page.Incidents = append(page.Incidents, convert.Incident(i, now))
	}
	jobs := latestInterruptedJobs(matches)
	page.Summary.ETTRJobs = len(jobs)
	page.Summary.ETTRPercent, err = v.ettrPercent(ctx, core, snap, jobs)
	return page, err
}

func (v *incidentViews) describe(ctx context.Context, core service.Core, r *service.Request, ref *viewrpc.IncidentRef) (*v1.IncidentDetail, error) {
	notFound := &api.Error{Kind: api.ErrNotFound, Text: fmt.Sprintf("incident %q was not found", ref.ID), Hint: "An incident is kept as long as the record of its job."}
	jobPart, _, _ := strings.Cut(ref.ID, "-")
	id, err := strconv.ParseUint(jobPart, 10, 32)
	if err != nil || id == 0 {
		return nil, notFound
	}
	snap := core.Snapshot()
	ofJob, err := v.find(ctx, core, r, snap, &api.IncidentQuery{Job: api.JobRef{ID: job.ID(id)}})
	if err != nil {
		return nil, err
	}
	// The query also matches the other tasks of an array with this ID.
	ofJob = slices.DeleteFunc(ofJob, func(i *job.Incident) bool { return i.Job != job.ID(id) })
	at := slices.IndexFunc(ofJob, func(i *job.Incident) bool { return convert.IncidentID(i) == ref.ID })
	if at < 0 {
		return nil, notFound
	}
	i := ofJob[at]
	detail := &v1.IncidentDetail{Incident: convert.Incident(i, max(core.Now(), snap.Now())), JobIncidentCount: len(ofJob)}
	detail.Leaderless = leaderlessBefore(snap.Events(0), i)
	if j := r.VisibleJob(snap, i.Job); j != nil {
		detail.JobName = j.Request.Name
	}
	detail.ETTRPercent, err = v.ettrPercent(ctx, core, snap, []job.ID{i.Job})
	if err != nil {
		return nil, err
	}
	if i.Cause == job.CauseHealthCheck && !r.HidesNodeHistory(snap) {
		detail.Condition, err = v.conditions.Get(snap, ref.ID, func() (*v1.IncidentCondition, error) {
			return loadIncidentCondition(ctx, core.Ledger(), i)
		})
	}
	if detail.Condition != nil && r.IsPrivate(snap, "jobs") {
		// As in muster health: a kernel message can name the process of another user.
		redacted := *detail.Condition
		redacted.Evidence = ""
		detail.Condition = &redacted
	}
	return detail, err
}

// leaderlessBefore returns the period without a leader at whose end an incident's node was already silent, or nil. A
// leader counts a node's silence from the start of its own term, so the incident's FaultAt is then no heartbeat.
func leaderlessBefore(events iter.Seq[*event.Event], i *job.Incident) *v1.LeaderlessPeriod {
	if i.Cause != job.CauseNotResponding && i.Cause != job.CauseReboot {
		return nil
	}
	for e := range events {
		if e.At > i.FaultAt.Add(termStartSlack) {
			break
		}
		if e.Controller != nil && e.At >= i.FaultAt.Add(-termStartSlack) {
			return &v1.LeaderlessPeriod{StartTime: convert.Time(e.Controller.Since), EndTime: convert.Time(e.At)}
		}
	}
	return nil
}

func (v *incidentViews) all(ctx context.Context, core service.Core, snap *state.Snapshot) ([]job.Incident, error) {
	return v.incidents.Get(snap, struct{}{}, func() ([]job.Incident, error) {
		return reliability.AllIncidents(ctx, core.Ledger(), snap)
	})
}

// find returns the incidents that match q and are visible to the caller, newest first.
func (v *incidentViews) find(ctx context.Context, core service.Core, r *service.Request, snap *state.Snapshot, q *api.IncidentQuery) ([]*job.Incident, error) {
	matches, err := reliability.NewIncidentFilter(r, snap, q)
	if err != nil {
		return nil, err
	}
	all, err := v.all(ctx, core, snap)
	if err != nil {
		return nil, err
	}
	var found []*job.Incident
	for k := len(all) - 1; k >= 0; k-- {
		if matches(&all[k]) {
			found = append(found, &all[k])
		}
	}
	return found, nil
}

// ettrPercent returns the combined ETTR of the jobs, or nil if it is unknown.
func (v *incidentViews) ettrPercent(ctx context.Context, core service.Core, snap *state.Snapshot, jobs []job.ID) (*float64, error) {
	if len(jobs) == 0 {
		return nil, nil
	}
	all, err := v.all(ctx, core, snap)
	if err != nil {
		return nil, err
	}
	uptime, err := v.uptimes.Get(snap, fmt.Sprint(jobs), func() (api.Uptime, error) {
		return reliability.TotalUptime(ctx, core.Ledger(), snap, jobs, all, max(core.Now(), snap.Now()))
	})
	if ratio, ok := uptime.ETTR(); ok {
		return new(100 * ratio), nil
	}
	return nil, err
}

// latestInterruptedJobs returns the IDs of the first maxETTRJobs jobs in incidents, ascending.
func latestInterruptedJobs(incidents []*job.Incident) []job.ID {
	var jobs []job.ID
	for _, i := range incidents {
		if len(jobs) == maxETTRJobs {
			break
		}
		if !slices.Contains(jobs, i.Job) {
			jobs = append(jobs, i.Job)
		}
	}
	slices.Sort(jobs)
	return jobs
}

// summarizeIncidents returns the totals of incidents, which are ordered newest first.
func summarizeIncidents(incidents []*job.Incident, now job.Time) pages.IncidentSummary {
	var summary pages.IncidentSummary
	var recoveries []job.Time
	var lost job.Time
	// Nodes that fail together have overlapping incidents, and the job loses that time only once.
	countedUntil := map[job.ID]job.Time{}
	for _, i := range slices.Backward(incidents) {
		if i.IsOpen() {
			summary.Open++
		}
		if i.ResumedAt != 0 {
			recoveries = append(recoveries, i.ResumedAt-i.FaultAt)
		}
		from := max(i.FaultAt, countedUntil[i.Job])
		until := max(from, i.LostUntil(now))
		lost += until - from
		countedUntil[i.Job] = until
	}
	summary.Lost = convert.Milliseconds(lost)
	summary.Jobs = len(countedUntil)
	summary.Resumed = len(recoveries)
	if n := len(recoveries); n > 0 {
		slices.Sort(recoveries)
		summary.MedianRecovery = new(convert.Milliseconds((recoveries[(n-1)/2] + recoveries[n/2]) / 2))
	}
	return summary
}

// loadIncidentCondition returns the health condition that caused an incident, or nil if the ledger does
// not have it.
func loadIncidentCondition(ctx context.Context, ledger service.Ledger, i *job.Incident) (*v1.IncidentCondition, error) {
	var found *v1.IncidentCondition
	var key health.Key
	err := ledger.HealthHistory(ctx, i.FaultAt.Add(-conditionLookback), 0, func(_ uint64, t *health.Transition) bool {
		if t.Node != i.Node {
			return true
		}
		change := v1.IncidentChange{Time: convert.Time(t.At), Kind: t.Kind.String(), Detail: t.Detail}
		isReport := t.Kind == health.Raised || t.Kind == health.Updated
		if isReport && t.At <= i.DetectedAt && t.Condition != nil && t.Condition.Finding.String() == i.Evidence {
			finding := &t.Condition.Finding
			key = finding.Key()
			found = &v1.IncidentCondition{
				Check: string(finding.Check), Device: finding.Device, Severity: finding.Severity.String(),
				Action: t.Condition.Action.String(), Evidence: finding.Evidence, Changes: []v1.IncidentChange{change},
			}
			return true
		}
		isOfCondition := t.Condition != nil && t.Condition.Finding.Key() == key
		isOfOtherCondition := !isOfCondition && t.Kind == health.Cleared
		if found == nil || isReport || isOfOtherCondition || t.At < i.DetectedAt {
			return true
		}
		found.Changes = append(found.Changes, change)
		return t.Kind != health.Cleared && len(found.Changes) < maxIncidentChanges
	})
	return found, err
}
