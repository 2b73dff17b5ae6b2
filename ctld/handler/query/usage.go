package query

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// maxReportLookahead is how far in the future a report period may end. Later end times are
// clamped, since there is no data for them.
const maxReportLookahead = 366 * 24 * time.Hour

// reportUsage serves sreport and muster report.
func reportUsage(ctx context.Context, core service.Core, r *service.Request, q *api.UsageQuery) (*api.UsageReply, error) {
	q.From = max(q.From, 0)
	q.To = min(q.To, core.Now()+job.Time(maxReportLookahead.Milliseconds()))
	if q.From >= q.To {
		return nil, api.Errorf(api.ErrInvalid, "the report period must start before it ends and at most a year from now")
	}
	u, err := core.Ledger().UsageRollup(ctx, q.From, q.To, rollup.AllLive)
	if err != nil {
		return nil, err
	}
	snap := core.Snapshot()
	r.Index = snap.Index()
	reply := api.UsageReply{
		Now: core.Now(), From: job.Time(u.Begin * 1000), To: job.Time(u.To * 1000),
		Cluster: snap.Cluster().Name, Zone: snap.Cluster().TimeZone, Accounts: accountTree(snap.Registry()),
	}
	reply.Tariffs = snap.Configuration().Tariffs
	vis := r.Visibility(snap, "usage")
	private := r.IsPrivate(snap, "reservations")
	reply.IsPartial = !vis.SeesAll()
	if q.RunningGPUs {
		reply.SilentJobs = addRunningGPUs(core, snap, u, vis)
	}
	if q.GPUTimes {
		if reply.GPUTimes, err = gpuTimes(core, r, snap, u); err != nil {
			return nil, err
		}
	}
	reply.Rows = usageRows(u, vis)
	for _, a := range snap.Registry().Assocs {
		if a.Partition != "" && vis.CanSeeUsage(a.Account, a.User) {
			reply.Partitioned = append(reply.Partitioned, api.UsagePartition{Account: a.Account, User: a.User, Partition: a.Partition})
		}
	}
	reply.Accounts = withDeletedAccounts(reply.Accounts, snap.Registry().Deleted, reply.Rows)
	if q.Sizes {
		if reply.Sizes, err = usageBySize(ctx, core, snap, u, vis, &q.Filter); err != nil {
			return nil, err
		}
	}
	for _, name := range u.Resources() {
		p := u.Utilization(name)
		reply.Utilization = append(reply.Utilization, api.Utilization{Resource: name, Allocated: p.Allocated, Down: p.Down, PlannedDown: p.PlannedDown,
			Idle: p.Idle, Planned: p.Planned, Reported: p.Reported, Overcommitted: p.Overcommitted, Spare: p.Spare})
	}
	if q.OmitEvents {
		return &reply, nil
	}
	reserved := &reservationUsage{core: core, snap: snap, now: reply.Now.Unix(), wholeHours: u.WholeHours, visibility: vis}
	for i := range u.Events {
		e := &u.Events[i]
		if e.To <= reply.From {
			continue // no usage data exists for that time
		}
		if e.Kind == accounting.Reserved && private && !service.CanUseReservation(snap, r, e.Name) {
			continue
		}
		event := api.UsageEvent{Kind: e.Kind.String(), Name: e.Name, Reason: e.Reason, By: e.User, From: e.From, To: e.To, Resources: toUseAmounts(e.TRES), Nodes: e.Nodes}
		if e.Kind == accounting.Reserved && q.Reserved {
			event.Resources = toUseAmounts(reservableTRES(e.TRES))
			if err := reserved.fill(ctx, &event); err != nil {
				return nil, err
			}
		}
		reply.Events = append(reply.Events, event)
	}
	return &reply, nil
}

// addRunningGPUs adds the GPU use of the jobs that hold nodes, and returns for how many of the visible ones it is
// incomplete.
func addRunningGPUs(core service.Core, snap *state.Snapshot, u *rollup.Report, vis service.Visibility) (silent uint32) {
	loads := readmodel.NewLoads(core, snap)
	for j := range snap.UnrecordedJobs() {
		if j.Times.Start.Unix() >= u.To {
			continue
		}
		usage, isComplete := loads.GPUUsage(j)
		u.AddGPUUsage(j, j.Period(core.Now()), usage)
		if !isComplete && vis.CanSeeUsage(j.Account, j.Owner.User) {
			silent++
		}
	}
	return silent
}

// usageRows returns the visible usage, merging the sums that differ only in group ID or job size.
func usageRows(u *rollup.Report, vis service.Visibility) []api.UsageRow {
	sums := map[rollup.Key]*rollup.Totals{}
	for k, s := range u.Totals {
		if !vis.CanSeeUsage(k.Account, k.User) {
			continue
		}
		k.GID = 0
		k.CPUs = 0
		if sums[k] == nil {
			sums[k] = &rollup.Totals{}
		}
		sums[k].Add(s)
	}
	var rows []api.UsageRow
	for _, k := range slices.SortedFunc(maps.Keys(sums), rollup.Key.Compare) {
		s := sums[k]
		rows = append(rows, api.UsageRow{Account: k.Account, User: k.User, Partition: k.Partition, QOS: k.QOS, WCKey: k.WCKey, Reservation: k.Reservation,
			Parents: k.Parents, Tariff: k.Tariff, Allocated: toUseAmounts(s.Allocated), Totals: api.UsageTotals(s.Finished), GPUs: api.UsageGPUs(s.GPUs)})
	}
	return rows
}

func toUseAmounts(l accounting.TRESList) []api.UsageAmount {
	out := make([]api.UsageAmount, len(l))
	for i, a := range l {
		out[i] = api.UsageAmount{Name: a.Name, Seconds: a.Count}
	}
	return out
}

// accountTree lists all accounts, each after its parent.
func accountTree(registry *accounting.Registry) []api.UsageAccount {
	var out []api.UsageAccount
	children := registry.Tree()
	var walk func(name, parent string)
	walk = func(name, parent string) {
		out = append(out, api.UsageAccount{Name: name, Parent: parent})
		for _, a := range children[name] {
			if a.User == "" {
				walk(a.Account, name)
			}
		}
	}
	if registry.Serial > 0 {
		walk(accounting.RootAccount, "")
	}
	return out
}

// withDeletedAccounts adds deleted accounts that have usage below their last parents, and unknown ones below root.
func withDeletedAccounts(tree []api.UsageAccount, deleted []*accounting.DeletedAccount, rows []api.UsageRow) []api.UsageAccount {
	known := map[string]bool{"": true} // jobs without an account
	for _, a := range tree {
		known[a.Name] = true
	}
	if !known[accounting.RootAccount] {
		return tree
	}
	parents := map[string]string{}
	for _, a := range deleted {
		parents[a.Name] = a.Parent
	}
	var add func(name string)
	add = func(name string) {
		if !known[name] {
			known[name] = true
			add(parents[name])
			tree = append(tree, api.UsageAccount{Name: name, Parent: cmp.Or(parents[name], accounting.RootAccount)})
		}
	}
	for i := range rows {
		add(rows[i].Account)
	}
	return tree
}
