package query

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/internal/setof"
	"muster/job"
	"muster/state"
)

// usageBySize groups the usage of the selected jobs by CPU count. The rollups in u suffice unless
// the filter names jobs or nodes, in which case job records are read.
func usageBySize(ctx context.Context, core service.Core, snap *state.Snapshot, u *rollup.Report, vis service.Visibility, only *api.UsageFilter) ([]api.UsageBySize, error) {
	if len(only.Jobs)+len(only.Nodes) > 0 {
		var err error
		if u, err = addSelectedJobs(ctx, core, snap, u.CloneEmpty(), only); err != nil {
			return nil, err
		}
	}
	sums := map[api.UsageBySize]*api.UsageBySize{}
	partitions, gids := setof.List(only.Partitions), setof.List(only.GIDs)
	for k, s := range u.Totals {
		ran := s.Started + s.AlreadyRunning
		selected := setof.EmptyOrContains(partitions, k.Partition) && setof.EmptyOrContains(gids, k.GID)
		if ran == 0 || !selected || !vis.CanSeeUsage(k.Account, k.User) {
			continue
		}
		key := api.UsageBySize{Account: k.Account, User: k.User, WCKey: k.WCKey, CPUs: k.CPUs}
		if sums[key] == nil {
			sum := key
			sums[key] = &sum
		}
		held, _ := s.Allocated.Get(only.Resource)
		sums[key].Allocated += held
		sums[key].Jobs += ran
	}
	out := make([]api.UsageBySize, 0, len(sums))
	for _, sum := range sums {
		out = append(out, *sum)
	}
	slices.SortFunc(out, func(a, b api.UsageBySize) int {
		return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.User, b.User), cmp.Compare(a.WCKey, b.WCKey), cmp.Compare(a.CPUs, b.CPUs))
	})
	return out, nil
}

// addSelectedJobs adds to u the usage of the jobs that match the filter's job IDs and nodes.
func addSelectedJobs(ctx context.Context, core service.Core, snap *state.Snapshot, u *rollup.Report, only *api.UsageFilter) (*rollup.Report, error) {
	ids, nodes := map[job.ID]bool{}, setof.List(only.Nodes)
	for _, ref := range only.Jobs {
		ids[ref.ID] = true
	}
	scan := accounting.Scan{From: job.Time(u.Begin * 1000), To: job.Time(u.To * 1000), Hints: accounting.Hints{Nodes: only.Nodes}}
	if len(only.Jobs) > 0 {
		scan.IDs = maps.Clone(ids)
		err := readmodel.LedgerRecords(ctx, core.Ledger(), snap, only.Jobs, func(j *job.Job) bool {
			scan.IDs[cmp.Or(j.Array.JobID, j.ID)] = true // adds the components of heterogeneous jobs
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	add := func(j *job.Job) bool {
		if isSelected(j, ids, nodes) {
			u.AddJobTotals(j, j.Period(core.Now()))
		}
		return true
	}
	for j := range snap.UnrecordedJobs() {
		add(j)
	}
	return u, core.Ledger().Scan(ctx, snap, scan, add)
}

// isSelected reports whether a job had an allocation and matches the filter's job IDs and nodes.
func isSelected(j *job.Job, ids map[job.ID]bool, nodes map[string]bool) bool {
	isNamed := setof.EmptyOrContains(ids, j.ID) || ids[j.Array.JobID] || ids[j.Het.Leader]
	if j.Alloc == nil || !isNamed {
		return false
	}
	return len(nodes) == 0 || slices.ContainsFunc(j.Alloc.Nodes, func(s job.Share) bool { return nodes[s.Name] })
}
