package metrics

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	dto "github.com/prometheus/client_model/go"

	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/health"
	"muster/job"
	"muster/partition"
	"muster/state"
)

const bytesPerMB = 1 << 20

// gatherNative returns the muster_* metrics and those of the Go runtime.
func (e *Exporter) gatherNative(ctx context.Context) ([]*dto.MetricFamily, error) {
	var f families
	e.collectController(&f, e.Core.Snapshot())
	collectExpiries(&f, e.Expiries(), e.Core.Now())
	free, total, err := e.DiskSpace()
	if err != nil {
		return nil, err
	}
	f.gauge("muster_data_free_bytes", "Free space on the file system of this controller's data directory.").add(float64(free))
	f.gauge("muster_data_size_bytes", "Size of the file system of this controller's data directory.").add(float64(total))
	return e.gatherCluster(ctx, &f)
}

// gatherCluster adds the gauges of the cluster to f, and returns them with the recorder's metrics.
func (e *Exporter) gatherCluster(ctx context.Context, f *families) ([]*dto.MetricFamily, error) {
	live := e.Live(ctx)
	snap := e.Recorder.jobs.advance(e.Core.Snapshot)
	jobs := readmodel.CountJobs(e.Core, snap)
	collectJobs(f, snap, jobs)
	collectQueue(f, snap, jobs, e.Core.Now())
	nodes := e.sumNodes(snap, live)
	collectNodes(f, nodes)
	collectGPUs(f, readmodel.SharedGPUCounts(e.Core, snap))
	collectGPUUses(f, live)
	collectHealth(f, snap, nodes)
	collectRepairs(f, nodes)
	collectRecoveries(f, jobs)
	collectBackups(f, snap.Backups(), e.Core.Now())
	collectLive(f, live)
	collectIdleTimes(f, live)
	recorded, err := e.Recorder.registry.Gather()
	return append(f.list, recorded...), err
}

func (e *Exporter) collectController(f *families, snap *state.Snapshot) {
	raft := e.Store.RaftStatus()
	members, voters := e.Store.Members(), 0
	for _, m := range members {
		if m.Votes {
			voters++
		}
	}
	first, next := snap.OutboxRange()
	f.gauge("muster_controller_state", "1 for the current state of this controller, as in muster controllers list.").
		add(1, label("state", string(e.State())))
	f.gauge("muster_gateway_missing", "1 while there are services, but no gateway is connected.").
		add(boolValue(snap.LacksGateway()))
	f.gauge("muster_leading", "1 if this controller is the leader, otherwise 0.").
		add(boolValue(e.Store.LeaderTerm() != 0))
	f.gauge("muster_raft_has_leader", "1 if this controller knows a leader, otherwise 0.").
		add(boolValue(e.Store.Leader() != ""))
	f.gauge("muster_raft_term", "Current Raft term. It rises with every election.").
		add(float64(raft.Term))
	f.gauge("muster_raft_commit_index", "Last Raft index that this controller knows to be committed.").
		add(float64(raft.CommitIndex))
	f.gauge("muster_raft_members", "Controllers, with or without a vote.").
		add(float64(len(members)))
	f.gauge("muster_raft_voters", "Voting controllers.").
		add(float64(voters))
	f.gauge("muster_index", "Raft index of this controller's state.").
		add(float64(snap.Index()))
	f.gauge("muster_held", "1 while writes are suspended because the controllers' states have diverged.").
		add(boolValue(e.Store.WritesBlocked()))
	f.gauge("muster_state_age_seconds", "Upper bound on how far this controller's state lags behind the leader's.").
		add(float64(e.StalenessMS()) / 1000)
	f.gauge("muster_job_records", "Job records in memory.").
		add(float64(snap.JobCount()))
	f.gauge("muster_outbox", "Records not yet written to the ledger of every controller.").
		add(float64(next - first))
	f.gauge("muster_ledger_missing", "Records that this controller's ledger has yet to fetch from other controllers.").
		add(float64(e.Ledger.Missing(snap)))
	f.gauge("muster_calls_in_flight", "Client RPCs in progress, excluding long polls such as sbatch --wait.").
		add(float64(e.Recorder.callsInFlight.Load()))

	offset := f.gauge("muster_clock_offset_seconds", "How far the wall clock of a voting controller is ahead of state time.")
	offsets := e.Store.ClockOffsets()
	for _, name := range slices.Sorted(maps.Keys(offsets)) {
		offset.add(offsets[name].Seconds(), label("controller", name))
	}
}

// collectExpiries summarizes a sorted list by kind. It names no host or token, because scrapers are not authenticated.
func collectExpiries(f *families, list []api.Expiry, now job.Time) {
	first := f.gauge("muster_credential_expiry_timestamp_seconds", "When the first certificate or token of a kind expires.")
	expiring := f.gauge("muster_credentials_expiring", "Certificates and tokens that are due for renewal.")
	due := map[api.ExpiryKind]float64{}
	for _, e := range list {
		if _, seen := due[e.Kind]; !seen {
			first.add(float64(e.Validity.Until.Std().Unix()), label("kind", string(e.Kind)))
		}
		due[e.Kind] += boolValue(e.Validity.IsRenewalDue(now))
	}
	for _, kind := range slices.Sorted(maps.Keys(due)) {
		expiring.add(due[kind], label("kind", string(kind)))
	}
}

// collectBackups adds the age of the last backup. It has no series while the cluster does not record backups.
func collectBackups(f *families, backups state.Backups, now job.Time) {
	age := f.gauge("muster_backup_age_seconds", "Time since the last backup or, without one, since the cluster began to record backups.")
	if backups.Since != 0 {
		age.add(max(0, now.Sub(backups.Since).Seconds()))
	}
}

// jobStates lists the values of the state label of muster_jobs.
var jobStates = []string{"pending", "running", "suspended", "completing"}

// jobStateLabel returns one of jobStates.
func jobStateLabel(k *readmodel.JobGroupKey) string {
	switch {
	case k.IsCompleting:
		return "completing"
	case k.State == job.Pending:
		return "pending"
	case k.State == job.Suspended:
		return "suspended"
	}
	return "running"
}

func taskCount(j *job.Job) float64 { return float64(j.TaskCount()) }

// partitionOf returns the partition in which a job runs or, until then, the first one it requests.
func partitionOf(j *job.Job) string {
	if j.State != job.Pending && j.Alloc != nil {
		return j.Alloc.Partition
	}
	if len(j.Request.Partitions) == 0 {
		return ""
	}
	return j.Request.Partitions[0]
}

func collectJobs(f *families, snap *state.Snapshot, census *readmodel.JobCensus) {
	type key struct{ partition, state string }
	byState := map[string]float64{}
	byPartition := map[key]float64{}
	for k, group := range census.Groups {
		name := jobStateLabel(&k)
		first, _, _ := strings.Cut(k.Partitions, ",")
		byState[name] += float64(group.Jobs)
		byPartition[key{first, name}] += float64(group.Jobs)
	}
	jobs := f.gauge("muster_jobs", "Unfinished jobs. Each array task counts as a job.")
	partitionJobs := f.gauge("muster_partition_jobs", "Unfinished jobs of a partition.")
	for _, name := range jobStates {
		jobs.add(byState[name], label("state", name))
		for p := range snap.Partitions() {
			partitionJobs.add(byPartition[key{p.Name, name}], label("partition", p.Name), label("state", name))
		}
	}
}

// collectQueue adds the metrics of pending jobs.
func collectQueue(f *families, snap *state.Snapshot, census *readmodel.JobCensus, now job.Time) {
	type key struct {
		partition string
		reason    job.Reason
	}
	byReason := map[key]float64{}
	longest := map[string]time.Duration{}
	for k, group := range census.Groups {
		if k.State != job.Pending {
			continue
		}
		first, _, _ := strings.Cut(k.Partitions, ",")
		byReason[key{first, k.Reason}] += float64(group.Jobs)
		if group.OldestEligible != 0 {
			longest[first] = max(longest[first], now.Sub(group.OldestEligible))
		}
	}
	pending := f.gauge("muster_pending_jobs", "Pending jobs by the reason that squeue shows.")
	keys := slices.SortedFunc(maps.Keys(byReason), func(a, b key) int {
		return cmp.Or(cmp.Compare(a.partition, b.partition), cmp.Compare(a.reason, b.reason))
	})
	for _, k := range keys {
		pending.add(byReason[k], label("partition", k.partition), label("reason", k.reason.String()))
	}
	wait := f.gauge("muster_longest_wait_seconds", "Longest time that a pending job has been eligible to start.")
	for p := range snap.Partitions() {
		wait.add(longest[p.Name].Seconds(), label("partition", p.Name))
	}
}

// nodeStates lists the values of the state label of muster_nodes.
var nodeStates = []string{
	"idle", "mixed", "allocated", "powering_down", "powered_down", "powering_up",
	"down", "unresponsive", "unhealthy", "draining", "drained", "invalid", "maintenance", "future", "unknown",
}

// statusLabels are the labels of the nodes whose jobs do not affect the label.
var statusLabels = map[partition.NodeStatus]string{
	partition.StatusFuture:        "future",
	partition.StatusUnknown:       "unknown",
	partition.StatusRebooting:     "maintenance",
	partition.StatusDown:          "down",
	partition.StatusNotResponding: "unresponsive",
	partition.StatusInvalid:       "invalid",
	partition.StatusUnhealthy:     "unhealthy",
	partition.StatusMaintenance:   "maintenance",
	partition.StatusPoweringDown:  "powering_down",
	partition.StatusPoweringUp:    "powering_up",
	partition.StatusPoweredDown:   "powered_down",
}

// nodeStateLabel returns one of nodeStates. The first six are those of available nodes.
func nodeStateLabel(n *partition.Node, r *api.NodeRecord) string {
	switch status := n.Status(); {
	case status == partition.StatusDrained && r.Base == api.NodeIdle:
		return "drained"
	case status == partition.StatusDrained:
		return "draining"
	case status != partition.StatusInService:
		return statusLabels[status]
	case r.Base == api.NodeIdle:
		return "idle"
	case r.Base == api.NodeMixed:
		return "mixed"
	}
	return "allocated"
}

// capacity divides a resource of all nodes by its use.
type capacity struct {
	allocated, free, unavailable float64
}

// addNode adds one node's part. The unallocated part of an unavailable node is not free.
func (c *capacity) addNode(total, allocated float64, available bool) {
	c.allocated += min(allocated, total)
	rest := max(total-allocated, 0)
	if available {
		c.free += rest
	} else {
		c.unavailable += rest
	}
}

func (c *capacity) export(g gaugeFamily) {
	g.add(c.allocated, label("state", "allocated"))
	g.add(c.free, label("state", "free"))
	g.add(c.unavailable, label("state", "unavailable"))
}

func collectNodes(f *families, sums *nodeSums) {
	nodes := f.gauge("muster_nodes", "Nodes. Each is in exactly one state.")
	for _, name := range nodeStates {
		nodes.add(sums.byState[name], label("state", name))
	}
	unavailable := f.gauge("muster_node_unavailable", "1 for each node that accepts no new jobs.")
	for _, n := range sums.unavailable {
		unavailable.add(1, label("node", n.name), label("state", n.state))
	}
	sums.cpus.export(f.gauge("muster_cpus", "CPUs for jobs."))
	sums.memory.export(f.gauge("muster_memory_bytes", "Memory for jobs."))
}

func collectGPUs(f *families, gpus readmodel.GPUCounts) {
	f.gauge("muster_gpus", "GPUs: the sum of the allocated, free, reserved and unavailable ones.").
		add(gpus.Total)
	f.gauge("muster_gpus_allocated", "GPUs that jobs hold.").
		add(gpus.Allocated)
	f.gauge("muster_gpus_free", "GPUs that a new job can get.").
		add(gpus.Free)
	f.gauge("muster_gpus_reserved", "Unallocated GPUs that work, but are kept for a waiting job, a reservation or a spare pool.").
		add(gpus.Reserved)
	f.gauge("muster_gpus_unavailable", "Unallocated GPUs that are out of service or used outside Muster.").
		add(gpus.Unavailable - gpus.Reserved)
	f.gauge("muster_gpus_fragmented", "Free GPUs that the next job is expected to be unable to use, averaged over pending and running jobs.").
		add(gpus.Fragmented)
}

// collectLive adds the metrics that come from the leader's memory. They have no series if live is nil.
func collectLive(f *families, live *api.LiveMetrics) {
	measured := f.gauge("muster_gpus_measured", "GPUs with a recent utilization reading.")
	busy := f.gauge("muster_gpus_busy", "GPUs with a utilization above 0.")
	idle := f.gauge("muster_gpus_idle", "Allocated GPUs that their job has not used for a minute.")
	utilization := f.gauge("muster_gpus_utilization_ratio", "Mean utilization of the measured GPUs.")
	power := f.gauge("muster_gpus_power_watts", "Power draw of all GPUs.")
	cycle := f.gauge("muster_scheduler_last_cycle_seconds", "Duration of the leader's last full scheduling cycle.")
	if live == nil {
		return
	}
	measured.add(float64(live.GPUs.Measured))
	if live.GPUs.Measured > 0 {
		busy.add(float64(live.GPUs.Busy))
		idle.add(float64(live.GPUs.Idle))
		utilization.add(float64(live.GPUs.UtilizationSum) / 100 / float64(live.GPUs.Measured))
	}
	if live.GPUs.Watts > 0 {
		power.add(float64(live.GPUs.Watts))
	}
	cycle.add(float64(live.Stats.Cycles.Last) / 1e6)
}

func collectHealth(f *families, snap *state.Snapshot, nodes *nodeSums) {
	type key struct{ check, severity, action string }
	conditions := f.gauge("muster_health_conditions", "Open health conditions.")
	withheld := f.gauge("muster_health_conditions_withheld", "Open health conditions whose action is not carried out.")
	perNode := f.gauge("muster_node_condition", "1 for each open health condition of a node.")
	counts := map[key]float64{}
	byReason := map[health.Withheld]float64{}
	for _, n := range nodes.withHealth {
		for i := range n.Health.Conditions {
			c := &n.Health.Conditions[i]
			k := key{string(c.Finding.Check), c.Finding.Severity.String(), c.Action.String()}
			counts[k]++
			byReason[c.Withheld]++
			code := ""
			if c.Finding.ErrorCode != 0 {
				code = strconv.FormatUint(uint64(c.Finding.ErrorCode), 10)
			}
			perNode.add(1, label("node", n.Name), label("check", k.check), label("code", code),
				label("device", c.Finding.Device), label("serial", c.Finding.Serial),
				label("owner", c.Owner.String()), label("severity", k.severity), label("action", k.action))
		}
	}
	keys := slices.SortedFunc(maps.Keys(counts), func(a, b key) int {
		return cmp.Or(strings.Compare(a.check, b.check), strings.Compare(a.severity, b.severity), strings.Compare(a.action, b.action))
	})
	for _, k := range keys {
		conditions.add(counts[k], label("check", k.check), label("severity", k.severity), label("action", k.action))
	}
	for _, reason := range []health.Withheld{health.WithheldDryRun, health.WithheldBreaker, health.WithheldOverride} {
		withheld.add(byReason[reason], label("reason", reason.String()))
	}
	f.gauge("muster_health_breaker_open", "1 while the circuit breaker of any check withholds evictions and repairs.").
		add(boolValue(snap.Breakers().AnyOpen()))
}

func collectRepairs(f *families, nodes *nodeSums) {
	repairs := f.gauge("muster_node_repair", "1 for each unfinished repair of a node or device.")
	for _, n := range nodes.withHealth {
		for _, r := range n.Health.Repairs {
			if r.Phase != health.PhaseDone {
				repairs.add(1, label("node", n.Name), label("device", r.Device), label("phase", r.Phase.String()))
			}
		}
	}
}
