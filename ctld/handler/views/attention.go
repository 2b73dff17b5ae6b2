package views

import (
	"slices"

	"muster/api"
	"muster/api/convert"
	"muster/api/pages"
	v1 "muster/api/v1"
	"muster/ctld/handler/reliability"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// maxAttentionRows bounds each list of a pages.Attention.
const maxAttentionRows = 4

func describeAttention(core service.Core, r *service.Request, snap *state.Snapshot, jobs *readmodel.JobCensus) (pages.Attention, error) {
	var a pages.Attention
	isVisible, err := reliability.NewIncidentFilter(r, snap, &api.IncidentQuery{})
	if err != nil {
		return a, err
	}
	visibility := r.Visibility(snap, "jobs")
	for _, id := range jobs.Recovering {
		j := visibility.Job(snap, id)
		if j == nil {
			continue
		}
		incidents := j.CurrentIncidents()
		at := slices.IndexFunc(incidents, func(i job.Incident) bool { return i.IsOpen() })
		if at < 0 || !isVisible(&incidents[at]) { // the census may be older than snap
			continue
		}
		a.InterruptedCount++
		if len(a.Interrupted) < maxAttentionRows {
			incident := convert.Incident(&incidents[at], max(core.Now(), snap.Now()))
			a.Interrupted = append(a.Interrupted, pages.InterruptedJob{Name: j.Request.Name, Incident: incident, Vacancies: listVacancies(j)})
		}
	}
	if r.IsPrivate(snap, "nodes") {
		return a, nil
	}
	down := readmodel.Shared(core, snap, func() downNodes { return findDownNodes(core, snap) })
	a.DownCount = len(down)
	a.Down = down[:min(len(down), maxAttentionRows)]
	if !snap.Rollout().HasEnded() {
		a.Rollout = describeRollout(snap, r, core.Now())
	}
	return a, nil
}

// listVacancies returns the failed nodes for which a job awaits replacements.
func listVacancies(j *job.Job) string {
	if j.Alloc == nil || !j.IsRecovering() {
		return ""
	}
	var names []string
	for _, at := range j.Alloc.Vacancies() {
		names = append(names, j.Alloc.Nodes[at].Name)
	}
	return hostlist.Compress(names)
}

// downNodes has a type of its own, which is its key in readmodel.Shared.
type downNodes []pages.DownNode

func findDownNodes(core service.Core, snap *state.Snapshot) (down downNodes) {
	records := readmodel.NewNodes(core, snap)
	for n := range snap.Nodes() {
		if status := records.Status(n); convert.NodeClass(status.Base, status.Flags) == v1.NodeDown {
			down = append(down, pages.DownNode{Name: n.Name, Responding: n.Flags&partition.NodeNotResponding == 0, Reason: status.Reason})
		}
	}
	return down
}
