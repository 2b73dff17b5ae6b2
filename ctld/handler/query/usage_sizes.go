package query

import (
	"cmp"
	"context"
	"slices"

	"muster/accounting/rollup"
	"muster/api"
	"muster/ctld/readmodel"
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
// Running jobs come from the snapshot, which is older than the ledger. A job that ended in between
// is in both and is counted once, as finished.
func addSelectedJobs(ctx context.Context, core service.Core, snap *state.Snapshot, u *rollup.Report, only *api.UsageFilter) (*rollup.Report, error) {
	now := core.Now().Unix()
	running := map[uint64]*job.Job{}
	for j := range snap.AllocatedJobs() {
		running[j.SLUID] = j
	}
	ids, nodes := map[job.ID]bool{}, setof.List(only.Nodes)
	for _, ref := range only.Jobs {
		ids[ref.ID] = true
	}
	visit := func(j *job.Job) bool {
		if r := running[j.SLUID]; r != nil && r.Attempt.Number == j.Attempt.Number && j.Flags&job.Resizing == 0 {
			delete(running, j.SLUID)
		}
		if isSelected(j, ids, nodes) {
			u.AddJobTotals(j, now)
		}
		return ctx.Err() == nil
	}
	var err error
	if len(only.Jobs) > 0 {
		err = readmodel.LedgerRecords(ctx, core.Ledger(), snap, only.Jobs, visit)
	} else {
		err = core.Ledger().JobsOnNodes(ctx, only.Nodes, job.Time(u.Begin*1000), job.Time(u.To*1000), func(_ uint64, j *job.Job) bool { return visit(j) })
	}
	for _, j := range running {
		if isSelected(j, ids, nodes) {
			u.AddJobTotals(j, now)
		}
	}
	return u, cmp.Or(err, ctx.Err())
}

// isSelected reports whether a job had an allocation and matches the filter's job IDs and nodes.
func isSelected(j *job.Job, ids map[job.ID]bool, nodes map[string]bool) bool {
	isNamed := setof.EmptyOrContains(ids, j.ID) || ids[j.Array.JobID] || ids[j.Het.Leader]
	if j.Alloc == nil || !isNamed {
		return false
	}
	return len(nodes) == 0 || slices.ContainsFunc(j.Alloc.Nodes, func(s job.Share) bool { return nodes[s.Name] })
}
