package query

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"

	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/internal/taskset"
	"muster/job"
	"muster/partition"
	"muster/slurm"
	"muster/state"
)

// ping replies with the list of controllers and their status.
func ping(_ context.Context, core service.Core, r *service.Request, _ *api.Empty) (*api.PingReply, error) {
	snap := core.Snapshot()
	r.Index = snap.Index()
	reply := api.PingReply{Cluster: snap.Cluster().Name, NoBackupSince: snap.Backups().Since, HasBackup: snap.Backups().IsTaken}
	if snap.LacksGateway() {
		gateway, err := url.Parse(snap.Cluster().Gateway.URL)
		if err != nil {
			return nil, err
		}
		reply.MissingGateway = strings.TrimPrefix(gateway.Hostname(), "*.")
	}
	for _, c := range core.Controllers() {
		if c.BrokenLink != nil {
			reply.BrokenLinks = append(reply.BrokenLinks, *c.BrokenLink)
		}
		reply.Controllers = append(reply.Controllers, api.ControllerRecord{
			Name: c.Name, Address: c.Address, Leader: c.Leader, Up: c.Up, Voter: c.Voter, Index: c.Index,
			ClockOffsetMS: c.ClockOffset.Milliseconds(), HasClockJump: c.HasClockJump, State: c.State,
			URL: service.DirectURL(&snap.Cluster().HTTP, c),
		})
	}
	return &reply, nil
}

// listPartitions serves scontrol show partition and topology.
func listPartitions(_ context.Context, core service.Core, r *service.Request, q *api.PartitionQuery) (*api.PartitionList, error) {
	snap := core.Snapshot()
	r.Index = snap.Index()
	if r.IsPrivate(snap, "partitions") {
		return nil, errPrivate()
	}
	if q.Topology {
		return &api.PartitionList{Cluster: snap.Cluster().Name, Topology: topologyUnits(snap.Topologies())}, nil
	}
	n := readmodel.NewNodes(core, snap)
	list := api.PartitionList{Cluster: snap.Cluster().Name}
	for p := range snap.Partitions() {
		if len(q.Names) == 0 || slices.Contains(q.Names, p.Name) {
			list.Partitions = append(list.Partitions, n.Partition(p, false))
		}
	}
	return &list, nil
}

// topologyUnits lists the switches and blocks of the given topologies.
func topologyUnits(topologies []*partition.Topology) []api.TopologyUnit {
	var out []api.TopologyUnit
	for _, t := range topologies {
		for _, u := range t.Units() {
			if u.Level > 0 { // a leaf's list is shared with the state and keeps the file's order
				hostlist.Sort(u.Nodes)
			}
			size := uint32(len(u.Nodes))
			if len(t.Sizes) > 0 {
				size = t.Sizes[u.Level]
			}
			out = append(out, api.TopologyUnit{
				Topology: t.Name, Name: u.Name, Block: t.Block, Level: uint32(u.Level),
				Nodes: hostlist.Compress(u.Nodes), Switches: hostlist.Compress(u.Children), Size: size,
			})
		}
	}
	return out
}

// reservedCoreIDs returns the core IDs to display for a reservation on a node. They follow the
// cores of earlier-listed reservations that overlap in time. Only the count is real: its jobs may
// get any cores.
func reservedCoreIDs(snap *state.Snapshot, res *partition.Reservation, id job.NodeID, count uint32) string {
	first := uint32(0)
	for other := range snap.Reservations() {
		if other.Name == res.Name {
			break
		}
		at := slices.Index(other.Nodes, id)
		if at >= 0 && at < len(other.Cores) && other.Overlaps(res.Start, res.End) {
			first += other.Cores[at]
		}
	}
	return slurm.FormatTasks(taskset.Range(int(first), int(first+count)))
}

// listReservations serves scontrol show reservation and sinfo -T.
func listReservations(_ context.Context, core service.Core, r *service.Request, q *api.NameQuery) (*api.ReservationList, error) {
	snap := core.Snapshot()
	r.Index = snap.Index()
	list := api.ReservationList{Now: core.Now(), Cluster: snap.Cluster().Name}
	private := r.IsPrivate(snap, "reservations")
	for res := range snap.Reservations() {
		if private && !service.CanUseReservation(snap, r, res.Name) {
			continue
		}
		if len(q.Names) > 0 && !slices.Contains(q.Names, res.Name) {
			continue
		}
		res = res.At(core.Now())
		rec := api.ReservationRecord{
			Name: res.Name, Start: res.Start, End: res.End, Users: res.Users, Accounts: res.Accounts, MaxStartDelay: res.MaxStartDelay,
			Partition: res.Partition, Flags: res.Flags, Features: res.Features, Licenses: res.Licenses, Comment: res.Comment, Groups: res.Groups, QOS: res.QOS,
			AllowedPartitions: res.AllowedPartitions, PurgeSeconds: res.PurgeSeconds,
		}
		var names []string
		for i, id := range res.Nodes {
			if n := snap.Node(id); n != nil {
				names = append(names, n.Name)
				for _, g := range res.GRESOn(id) {
					rec.GRES = rec.GRES.With(g.Name, g.Type, g.Count)
				}
				if i < len(res.Cores) {
					rec.Parts = append(rec.Parts, api.NodeCores{Node: n.Name, Cores: reservedCoreIDs(snap, res, id, res.Cores[i])})
					rec.CPUs += res.Cores[i] * n.Declared.CPUsPerCore()
					continue
				}
				rec.CPUs += n.Declared.CPUs
				rec.Cores += uint32(n.Declared.Cores())
			}
		}
		hostlist.Sort(names)
		rec.NodeCount = uint32(len(names))
		rec.Nodes = hostlist.Compress(names)
		if res.CoreCount != 0 {
			rec.Cores = res.CoreCount
		}
		list.Reservations = append(list.Reservations, rec)
	}
	return &list, nil
}

// reservedLicenses returns how many licenses with the given name active reservations hold.
func reservedLicenses(snap *state.Snapshot, name string, now job.Time) (n uint32) {
	for r := range snap.Reservations() {
		for _, l := range r.Licenses {
			if l.Name == name && r.Active(now) {
				n += l.Count
			}
		}
	}
	return n
}

// listLicenses serves scontrol show licenses.
func listLicenses(_ context.Context, core service.Core, r *service.Request, q *api.NameQuery) (*api.LicenseList, error) {
	snap := core.Snapshot()
	r.Index = snap.Index()
	list := api.LicenseList{Cluster: snap.Cluster().Name}
	for _, l := range snap.Licenses() {
		if len(q.Names) == 0 || slices.Contains(q.Names, l.Name) {
			list.Licenses = append(list.Licenses, api.LicenseRecord{
				Name: l.Name, Total: l.Total, Used: snap.LicenseUse(l.Name), Reserved: reservedLicenses(snap, l.Name, core.Now()),
				Remote: snap.Registry().Resource(l.Name),
			})
		}
	}
	slices.SortFunc(list.Licenses, func(a, b api.LicenseRecord) int { return strings.Compare(a.Name, b.Name) })
	return &list, nil
}

// getScript returns a job's batch script or environment; see service.Access.
func getScript(ctx context.Context, core service.Core, r *service.Request, q *api.ScriptRequest) (*api.ScriptReply, error) {
	snap := core.Snapshot()
	r.Index = snap.Index()
	j, err := findScriptJob(ctx, core, snap, &q.Job)
	if err != nil {
		return nil, err
	}
	if !r.Visibility(snap, "jobs").CanSeeJob(j) {
		return nil, readmodel.ErrNoJob()
	}
	if !r.IsOwnerOrOperator(snap, j) {
		return nil, api.Reject(api.ErrDenied, api.CodeInvalidUser)
	}
	hash := j.Request.Batch.Script
	if q.Environment {
		hash = j.Request.Batch.Environment
		if r.AccessTo(snap, j.Owner.UID, j.Owner.User) < service.EnvironmentAccess {
			return nil, api.Denied("only the owner of a job and root may read its environment")
		}
		if !keepsEnvironment(snap, core.Now(), j) {
			return nil, api.Errorf(api.ErrNotFound, "job %d: the environment is no longer stored; see keep_environments in cluster.toml", j.ID)
		}
	}
	if hash == (job.Hash{}) {
		return nil, api.Reject(api.ErrNotFound, api.CodeNotSupported).WithPrefix("job script retrieval failed: ")
	}
	data, err := core.Blob(ctx, hash)
	if err != nil {
		return nil, api.Errorf(api.ErrNotFound, "job %d: the batch script is no longer stored", j.ID)
	}
	return &api.ScriptReply{Data: data}, nil
}

// findScriptJob looks up a job in the snapshot or, if it has been purged, in the ledger.
func findScriptJob(ctx context.Context, core service.Core, snap *state.Snapshot, ref *api.JobRef) (*job.Job, error) {
	if found := readmodel.NewJobs(core, snap, 0).Find(ref); len(found) > 0 {
		return found[0], nil
	}
	var last *job.Job
	err := readmodel.LedgerRecords(ctx, core.Ledger(), snap, []api.JobRef{*ref}, func(j *job.Job) bool {
		hasID := j.ID == ref.ID || j.Array.JobID == ref.ID
		if ref.SLUID != 0 {
			hasID = j.RecordSLUID() == ref.SLUID
		}
		if hasID && (!ref.HasTask || j.Array.Task == ref.Task) {
			last = j
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	if last == nil {
		return nil, readmodel.ErrNoJob()
	}
	return last, nil
}

// schedulerStats returns the figures of sdiag, except those of RPCs.
func schedulerStats(snap *state.Snapshot, c *service.Counters, now job.Time) api.StatsReply {
	reply := api.StatsReply{
		Now: now, Started: c.Since, LastCycle: c.LastCycle, Backfilled: c.Backfilled, Threads: c.Threads,
		Jobs: api.StatsJobs{Submitted: c.Submitted, Started: c.JobsStarted, Completed: c.Completed, Cancelled: c.Cancelled, Failed: c.Failed},
		Cycles: api.StatsCycles{
			Count: c.Cycles, Last: c.CyclesLastUS, Max: c.CyclesMaxUS, Sum: c.CyclesSumUS,
			QueueLen: c.QueueLen, LastDepth: c.LastDepth, DepthSum: c.DepthSum,
		},
	}
	reply.Jobs.Pending = uint64(snap.PendingCount())
	for range snap.AllocatedJobs() {
		reply.Jobs.Running++
	}
	return reply
}

// getStats serves sdiag.
func getStats(_ context.Context, core service.Core, r *service.Request, _ *api.Empty) (*api.StatsReply, error) {
	snap := core.Snapshot()
	r.Index = snap.Index()
	c := core.Counters()
	reply := schedulerStats(snap, &c, core.Now())
	for name, n := range c.Calls {
		reply.Calls = append(reply.Calls, api.StatsCall{Method: name, Count: n.Count, Sum: n.SumUS})
	}
	// The per-user counts show who is active, which either category is meant to hide.
	hidesUsers := r.IsPrivate(snap, "users") || r.IsPrivate(snap, "jobs")
	for uid, n := range c.Users {
		if hidesUsers && uid != r.Caller.UID {
			continue
		}
		reply.Users = append(reply.Users, api.StatsUser{UID: uid, User: n.User, Count: n.Count, Sum: n.SumUS})
	}
	slices.SortFunc(reply.Users, func(a, b api.StatsUser) int {
		if a.Count != b.Count {
			return cmp.Compare(b.Count, a.Count)
		}
		return cmp.Compare(a.UID, b.UID)
	})
	slices.SortFunc(reply.Calls, func(a, b api.StatsCall) int {
		if a.Count != b.Count {
			return int(int64(b.Count) - int64(a.Count))
		}
		return strings.Compare(a.Method, b.Method)
	})
	return &reply, nil
}
