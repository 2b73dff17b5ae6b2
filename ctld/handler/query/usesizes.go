package query

import (
	"cmp"
	"context"
	"slices"

	"muster/accounting/rollup"
	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// sizesOf adds up by their CPUs what the jobs in u used that are chosen. The sums tell apart all but
// jobs and nodes that are named; for these the records are read.
func sizesOf(ctx context.Context, core service.Core, snap *state.Snapshot, u *rollup.Use, sees *sight, only *api.UseOnly) ([]api.UseSize, error) {
	if len(only.Jobs)+len(only.Nodes) > 0 {
		var err error
		if u, err = useOfNamed(ctx, core, snap, u.Blank(), only); err != nil {
			return nil, err
		}
	}
	sums := map[api.UseSize]*api.UseSize{}
	for k, s := range u.Sums {
		ran := s.Begun + s.Before
		if ran == 0 || !sees.use(k.Account, k.User) || !chosen(only.Partitions, k.Partition) || !chosen(only.GIDs, k.GID) {
			continue
		}
		of := api.UseSize{Account: k.Account, User: k.User, WCKey: k.WCKey, CPUs: k.CPUs}
		if sums[of] == nil {
			sum := of
			sums[of] = &sum
		}
		held, _ := s.Held.Get(only.Resource)
		sums[of].Held += held
		sums[of].Jobs += ran
	}
	out := make([]api.UseSize, 0, len(sums))
	for _, sum := range sums {
		out = append(out, *sum)
	}
	slices.SortFunc(out, func(a, b api.UseSize) int {
		return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.User, b.User), cmp.Compare(a.WCKey, b.WCKey), cmp.Compare(a.CPUs, b.CPUs))
	})
	return out, nil
}

// chosen tells whether a list has something; one that is empty has all.
func chosen[T comparable](list []T, what T) bool {
	return len(list) == 0 || slices.Contains(list, what)
}

// useOfNamed adds to u what the jobs used that are named, or were on nodes that are. Jobs that run come
// from the root, which is older than the records: one that ended meanwhile is in both, and counts as ended.
func useOfNamed(ctx context.Context, core service.Core, snap *state.Snapshot, u *rollup.Use, only *api.UseOnly) (*rollup.Use, error) {
	now := core.Now().Unix()
	running := map[uint64]*job.Job{}
	for j := range snap.Holding() {
		running[j.SLUID] = j
	}
	take := func(j *job.Job) bool {
		if r := running[j.SLUID]; r != nil && r.Attempt == j.Attempt && j.Flags&job.Resizing == 0 {
			delete(running, j.SLUID)
		}
		if isNamed(j, only) {
			u.Count(j, now)
		}
		return ctx.Err() == nil
	}
	var err error
	if len(only.Jobs) > 0 {
		err = recordsOf(ctx, core.Ledger(), snap, only.Jobs, take)
	} else {
		err = core.Ledger().On(ctx, only.Nodes, job.Time(u.Begin*1000), job.Time(u.To*1000), func(_ uint64, j *job.Job) bool { return take(j) })
	}
	for _, j := range running {
		if isNamed(j, only) {
			u.Count(j, now)
		}
	}
	return u, cmp.Or(err, ctx.Err())
}

// isNamed tells whether a job held something, is one of the jobs and was on one of the nodes.
func isNamed(j *job.Job, only *api.UseOnly) bool {
	if j.Alloc == nil || len(only.Jobs) > 0 && !slices.ContainsFunc(only.Jobs, func(r api.JobRef) bool { return r.ID == j.ID || r.ID == j.Array.JobID || r.ID == j.Het.Leader }) {
		return false
	}
	return len(only.Nodes) == 0 || slices.ContainsFunc(j.Alloc.Nodes, func(s job.Share) bool { return slices.Contains(only.Nodes, s.Name) })
}
