package views

import (
	"cmp"
	"context"
	"math"
	"slices"

	"muster/api"
	"muster/api/convert"
	"muster/api/pages"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/state"
)

// Lengths of the lists in an overview.
const (
	overviewConditions = 5
	overviewEvents     = 6
)

func overviewMethods() []service.Method {
	h := &overviewHandler{}
	return []service.Method{service.View(viewrpc.MethodOverview, h.getOverview), service.View(viewrpc.MethodLoad, h.getLoad)}
}

// overviewHandler shares the sums over all nodes between callers, and filters them for each.
type overviewHandler struct {
	nodes  service.PacedCache[struct{}, *nodeCensus]
	events notableEvents
}

func (h *overviewHandler) countNodes(core service.Core, snap *state.Snapshot) (*nodeCensus, error) {
	return h.nodes.Get(snap, struct{}{}, func() (*nodeCensus, error) { return newNodeCensus(core, snap), nil })
}

// getLoad serves the controllers that record the load history.
func (h *overviewHandler) getLoad(_ context.Context, core service.Core, r *service.Request, _ *struct{}) (*pages.ClusterLoad, error) {
	snap := core.Snapshot()
	if r.IsPrivate(snap, "nodes") {
		return nil, api.Errorf(api.ErrDenied, "nodes are private on this cluster (private_data)")
	}
	nodes, err := h.countNodes(core, snap)
	if err != nil {
		return nil, err
	}
	return &nodes.load, nil
}

func (h *overviewHandler) getOverview(_ context.Context, core service.Core, r *service.Request, q *pages.OverviewQuery) (*pages.Overview, error) {
	if !slices.Contains([]string{"", "gpu", "cpu"}, q.Resource) {
		return nil, api.Errorf(api.ErrInvalid, "unknown resource %.64q; want gpu or cpu", q.Resource)
	}
	snap := core.Snapshot()
	jobs := readmodel.CountJobs(core, snap)
	visibility := r.Visibility(snap, "jobs")
	overview := &pages.Overview{
		Time:       convert.Time(core.Now()),
		Queue:      summarizeQueue(jobs, visibility),
		Partitions: []pages.PartitionOverview{},
		OwnJobs:    summarizeOwnJobs(core, r, snap, jobs.Owners[r.Caller.UID]),
	}
	overview.Events, overview.HasMoreEvents = h.events.latest(core, r, q.AllEvents)
	var err error
	if overview.Attention, err = describeAttention(core, r, snap, jobs); err != nil {
		return nil, err
	}
	var partitionLoads map[string]*pages.PartitionLoad
	if !r.IsPrivate(snap, "nodes") {
		nodes, err := h.countNodes(core, snap)
		if err != nil {
			return nil, err
		}
		overview.Load = &nodes.load
		overview.Nodes = new(nodes.overview)
		drift := readmodel.SharedDrift(core, snap)
		overview.Nodes.DriftCount = len(drift)
		overview.Nodes.Drift = convert.HealthDrift(drift[:min(len(drift), overviewConditions)])
		overview.History = readLoadHistory(core, q, &nodes.load)
		partitionLoads = nodes.partitions
		overview.KeptGPUs = sharedKeptGPUs(core, snap).describe(snap, r)
	}
	if r.IsPrivate(snap, "partitions") {
		return overview, nil
	}
	counts := countByPartition(jobs, visibility)
	for p := range snap.Partitions() {
		if p.Hidden && !r.IsOperator(snap) {
			continue
		}
		overview.Partitions = append(overview.Partitions, pages.PartitionOverview{
			Name: p.Name, State: readmodel.PartitionStateName(p.State), Default: p.Default,
			Running: counts[p.Name].running, Pending: counts[p.Name].pending, Load: partitionLoads[p.Name],
		})
	}
	return overview, nil
}

func readLoadHistory(core service.Core, q *pages.OverviewQuery, load *pages.ClusterLoad) *pages.LoadHistory {
	if q.History <= 0 {
		return nil
	}
	resource := "cpu"
	if load.GPUs.Total > 0 {
		resource = "gpu"
	}
	return new(core.LoadHistory(cmp.Or(q.Resource, resource), q.History.Duration()))
}

// summarizeOwnJobs divides the list evenly between running and pending jobs, unless one kind has too few.
func summarizeOwnJobs(core service.Core, r *service.Request, snap *state.Snapshot, owned *readmodel.OwnerJobs) pages.OwnJobs {
	own := pages.OwnJobs{Jobs: []v1.JobSummary{}}
	if owned == nil {
		return own
	}
	own.Running = owned.Running
	own.Pending = owned.Pending
	running := min(len(owned.RunningIDs), max(readmodel.MaxOwnerJobs/2, readmodel.MaxOwnerJobs-len(owned.PendingIDs)))
	pending := min(len(owned.PendingIDs), readmodel.MaxOwnerJobs-running)
	summarizer := newJobSummarizer(core, r, snap)
	for _, id := range slices.Concat(owned.RunningIDs[:running], owned.PendingIDs[:pending]) {
		if j := snap.Job(id); j != nil && r.OwnsJob(j) {
			own.Jobs = append(own.Jobs, summarizer.summarize(j))
		}
	}
	return own
}

func roundHundredths(x float64) float64 { return math.Round(100*x) / 100 }
