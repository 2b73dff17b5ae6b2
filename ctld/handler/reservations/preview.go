package reservations

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"muster/api"
	"muster/api/convert"
	"muster/api/pages"
	"muster/ctld/leader/reservation"
	"muster/ctld/service"
	"muster/internal/english"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/sched/view"
	"muster/state"
)

const maxPreviewJobs = 5

// previewMaintenance checks the fields that are set by the rules of updateReservation. Unlike that, it goes on after a
// problem and explains it. Maintenance may overlap other reservations, so only jobs can be in the way.
func previewMaintenance(_ context.Context, core service.Core, r *service.Request, q *pages.MaintenanceQuery) (*pages.MaintenancePreview, error) {
	snap, now := core.Snapshot(), core.Now()
	if !r.IsOperator(snap) {
		return nil, api.Errorf(api.ErrDenied, "only operators and administrators may plan maintenance")
	}
	p := &pages.MaintenancePreview{}
	switch {
	case !isValidName(q.Name):
		p.NameProblem = fmt.Sprintf("A name has no spaces or commas, and at most %d bytes.", service.MaxTextLen)
	case snap.Reservation(q.Name) != nil:
		p.NameProblem = "Another reservation has this name."
	}
	start := convert.StateTime(q.StartTime)
	if !q.StartTime.IsZero() && start < now.Add(-maxStartInPast) {
		p.StartProblem = "The start is in the past. Choose the present or a later time."
	}
	if q.Nodes == "" {
		return p, nil
	}
	names, err := service.ResolveNodes(snap, q.Nodes)
	if refusal, ok := errors.AsType[*api.Error](err); ok {
		p.NodesProblem = fmt.Sprintf("The list is invalid: %s.", cmp.Or(refusal.Hint, refusal.Text))
		return p, nil
	} else if err != nil {
		return nil, err
	}
	hostlist.Sort(names)
	names = slices.Compact(names)
	p.Nodes = hostlist.Compress(names)
	p.NodeCount = len(names)
	if q.StartTime.IsZero() || p.StartProblem != "" {
		return p, nil
	}
	// The selector takes the jobs in a reservation of the same name for its own, and no real name has a space.
	selector := reservation.NewSelector(snap, now, &partition.Reservation{Name: "new maintenance", Start: start})
	busy := addObstacles(p, snap, selector, names)
	if p.JobCount > 0 && !q.IgnoreJobs {
		remedy := english.Choose(len(busy), "Choose another node", "Choose other nodes")
		if !p.FreeTime.IsZero() {
			remedy = "Start later"
		}
		p.JobsProblem = fmt.Sprintf("%s may still run on %s at the start. %s, or reserve despite running jobs.",
			english.Count(p.JobCount, "job"), hostlist.Compress(busy), remedy)
	}
	return p, nil
}

// addObstacles describes the jobs that are in the way on the named nodes, and returns the nodes that have any.
func addObstacles(p *pages.MaintenancePreview, snap *state.Snapshot, selector *reservation.Selector, names []string) (busy []string) {
	type obstacle struct {
		job   *job.Job
		nodes []string
		until job.Time
	}
	byJob := map[job.ID]obstacle{}
	for _, name := range names {
		for j, until := range selector.Obstacles(snap.NodeByName(name).ID) {
			byJob[j.ID] = obstacle{j, append(byJob[j.ID].nodes, name), max(byJob[j.ID].until, until)}
			busy = append(busy, name)
		}
	}
	p.JobCount = len(byJob)
	sorted := slices.SortedFunc(maps.Values(byJob), func(a, b obstacle) int {
		return cmp.Or(cmp.Compare(b.until, a.until), cmp.Compare(a.job.ID, b.job.ID))
	})
	for _, o := range sorted[:min(len(sorted), maxPreviewJobs)] {
		entry := pages.MaintenanceJob{JobID: uint32(o.job.ID), Name: o.job.Request.Name, User: o.job.Owner.User, Nodes: hostlist.Compress(o.nodes)}
		if o.until != view.Never {
			entry.EndTime = convert.Time(o.until)
		}
		p.Jobs = append(p.Jobs, entry)
	}
	if len(p.Jobs) > 0 {
		p.FreeTime = p.Jobs[0].EndTime
	}
	return slices.Compact(busy)
}
