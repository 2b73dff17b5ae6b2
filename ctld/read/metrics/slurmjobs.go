package metrics

import (
	"context"
	"maps"
	"slices"

	dto "github.com/prometheus/client_model/go"

	"muster/ctld/read/readmodel"
	"muster/gres"
	"muster/job"
	"muster/state"
)

// jobTotals sums up a set of job records as Slurm's metrics do.
type jobTotals struct {
	all        float64 // includes finished jobs that are still in memory
	unfinished float64 // includes completing jobs
	byState    [job.OutOfMemory + 1]float64
	held       float64
	poweringUp float64              // wait for nodes to power up
	flags      map[job.Flag]float64 // records by their complete set of flags

	cpus, gpus, memoryMB float64
	nodes                map[job.NodeID]bool

	// The largest node counts that pending jobs request.
	minNodes, maxNodes             uint32
	minNodesNoHold, maxNodesNoHold uint32
}

func newJobTotals() *jobTotals {
	return &jobTotals{flags: map[job.Flag]float64{}, nodes: map[job.NodeID]bool{}}
}

func (t *jobTotals) add(snap *state.Snapshot, j *job.Job) {
	count := taskCount(j)
	t.all += count
	t.byState[j.State] += count
	if j.Flags != 0 {
		t.flags[j.Flags]++
	}
	if j.State == job.Pending || j.HoldsResources() {
		t.unfinished += count
	}
	switch {
	case j.State == job.Pending:
		t.addPending(j)
	case j.State.IsActive():
		t.addAllocation(j.Alloc.Charged())
		if len(readmodel.BootingNodes(snap, j)) > 0 {
			t.poweringUp++
		}
	}
}

func (t *jobTotals) addPending(j *job.Job) {
	minNodes := max(j.Request.Size.MinNodes, 1)
	maxNodes := max(j.Request.Size.MaxNodes, minNodes)
	t.minNodes = max(t.minNodes, minNodes)
	t.maxNodes = max(t.maxNodes, maxNodes)
	if j.Hold.IsHeld() {
		t.held += taskCount(j)
		return
	}
	t.minNodesNoHold = max(t.minNodesNoHold, minNodes)
	t.maxNodesNoHold = max(t.maxNodesNoHold, maxNodes)
}

func (t *jobTotals) addAllocation(a *job.Allocation) {
	t.cpus += float64(a.CPUs)
	t.memoryMB += float64(a.MemoryMB)
	for i := range a.Nodes {
		t.nodes[a.Nodes[i].Node] = true
		for _, g := range a.Nodes[i].GRES {
			if g.Name == gres.GPU {
				t.gpus += float64(g.Count)
			}
		}
	}
}

// jobGroups holds totals by name.
type jobGroups map[string]*jobTotals

func (g jobGroups) of(name string) *jobTotals {
	if g[name] == nil {
		g[name] = newJobTotals()
	}
	return g[name]
}

// jobSums holds the totals of all of Slurm's endpoints. It is immutable.
type jobSums struct {
	cluster                     *jobTotals
	partitions, users, accounts jobGroups
}

// sumJobs returns the sums that the endpoints share.
func (e *Exporter) sumJobs() *jobSums {
	snap := e.Core.Snapshot()
	return readmodel.Shared(e.Core, snap, func() *jobSums {
		s := &jobSums{cluster: newJobTotals(), partitions: jobGroups{}, users: jobGroups{}, accounts: jobGroups{}}
		for j := range snap.Jobs() {
			for _, totals := range [...]*jobTotals{s.cluster, s.partitions.of(partitionOf(j)), s.users.of(j.User()), s.accounts.of(j.Account)} {
				totals.add(snap, j)
			}
		}
		return s
	})
}

// inStates returns a function that counts the jobs in the states from first to last.
func inStates(first, last job.State) func(*jobTotals) float64 {
	return func(t *jobTotals) (count float64) {
		for _, n := range t.byState[first : last+1] {
			count += n
		}
		return count
	}
}

func inState(s job.State) func(*jobTotals) float64 { return inStates(s, s) }

// withFlag returns a function that counts the jobs that have a flag.
func withFlag(flag job.Flag) func(*jobTotals) float64 {
	return func(t *jobTotals) (count float64) {
		for flags, n := range t.flags {
			if flags&flag != 0 {
				count += n
			}
		}
		return count
	}
}

// slurmMetric is one of Slurm's gauges, computed from a T. The name lacks its prefix.
type slurmMetric[T any] struct {
	name  string
	help  string
	value func(*T) float64
}

// slurmRow is the input and the labels of one series of each slurmMetric.
type slurmRow[T any] struct {
	data   *T
	labels []*dto.LabelPair
}

func newRow[T any](data *T, labels ...*dto.LabelPair) slurmRow[T] {
	return slurmRow[T]{data: data, labels: labels}
}

// addSlurmMetrics adds a family for each of the metrics, with a series for each of the rows.
func addSlurmMetrics[T any](f *families, prefix string, metrics []slurmMetric[T], rows ...slurmRow[T]) {
	for _, m := range metrics {
		family := f.gauge(prefix+m.name, m.help)
		for _, row := range rows {
			family.add(m.value(row.data), row.labels...)
		}
	}
}

// commonJobMetrics are reported for the cluster and for each partition, user and account.
var commonJobMetrics = []slurmMetric[jobTotals]{
	{"jobs_bootfail", "Jobs in state BOOT_FAIL.", inState(job.BootFail)},
	{"jobs_cancelled", "Jobs in state CANCELLED.", inState(job.Cancelled)},
	{"jobs_completed", "Jobs in state COMPLETED.", inState(job.Completed)},
	{"jobs_completing", "Jobs in state COMPLETING.", withFlag(job.Completing)},
	{"jobs_configuring", "Jobs in state CONFIGURING.", withFlag(job.Configuring)},
	{"jobs_cpus_alloc", "CPUs of running and suspended jobs.", func(t *jobTotals) float64 { return t.cpus }},
	{"jobs_deadline", "Jobs in state DEADLINE.", inState(job.Deadline)},
	{"jobs_failed", "Jobs in state FAILED.", inState(job.Failed)},
	{"jobs_finished", "Jobs that have ended.", inStates(job.Completed, job.OutOfMemory)},
	{"jobs_gpus_alloc", "GPUs of running and suspended jobs.", func(t *jobTotals) float64 { return t.gpus }},
	{"jobs_hold", "Pending jobs that are held.", func(t *jobTotals) float64 { return t.held }},
	{"jobs_memory_alloc", "Memory of running and suspended jobs, in MiB.", func(t *jobTotals) float64 { return t.memoryMB }},
	{"jobs_node_failed", "Jobs in state NODE_FAIL.", inState(job.NodeFail)},
	{"jobs_outofmemory", "Jobs in state OUT_OF_MEMORY.", inState(job.OutOfMemory)},
	{"jobs_pending", "Jobs in state PENDING.", inState(job.Pending)},
	{"jobs_powerup_node", "Jobs that wait for nodes to power up.", func(t *jobTotals) float64 { return t.poweringUp }},
	{"jobs_preempted", "Jobs in state PREEMPTED.", inState(job.Preempted)},
	{"jobs_requeued", "Jobs in state REQUEUED.", withFlag(job.Requeued)},
	{"jobs_resizing", "Jobs in state RESIZING.", withFlag(job.Resizing)},
	{"jobs_running", "Jobs in state RUNNING.", inState(job.Running)},
	{"jobs_signaling", "Jobs in state SIGNALING.", withFlag(job.Signaling)},
	{"jobs_stageout", "Jobs in state STAGE_OUT.", withFlag(job.StageOut)},
	{"jobs_started", "Jobs that are no longer pending.", inStates(job.Running, job.OutOfMemory)},
	{"jobs_suspended", "Jobs in state SUSPENDED.", inState(job.Suspended)},
	{"jobs_timeout", "Jobs in state TIMEOUT.", inState(job.Timeout)},
}

// jobMetrics are reported for the cluster and for each user and account.
var jobMetrics = slices.Concat(commonJobMetrics, []slurmMetric[jobTotals]{
	{"jobs", "Jobs in memory, including recently finished ones.", func(t *jobTotals) float64 { return t.all }},
	{"jobs_nodes_alloc", "Nodes of running and suspended jobs.", func(t *jobTotals) float64 { return float64(len(t.nodes)) }},
})

// partitionJobMetrics are reported for each partition.
var partitionJobMetrics = slices.Concat(commonJobMetrics, []slurmMetric[jobTotals]{
	{"jobs", "Unfinished jobs.", func(t *jobTotals) float64 { return t.unfinished }},
	{"jobs_max_job_nodes", "Largest maximum node count of a pending job.", func(t *jobTotals) float64 { return float64(t.maxNodes) }},
	{"jobs_max_job_nodes_nohold", "Largest maximum node count of a pending job that is not held.", func(t *jobTotals) float64 { return float64(t.maxNodesNoHold) }},
	{"jobs_min_job_nodes", "Largest minimum node count of a pending job.", func(t *jobTotals) float64 { return float64(t.minNodes) }},
	{"jobs_min_job_nodes_nohold", "Largest minimum node count of a pending job that is not held.", func(t *jobTotals) float64 { return float64(t.minNodesNoHold) }},
})

func (e *Exporter) collectSlurmJobs(_ context.Context, f *families) {
	addSlurmMetrics(f, "slurm_", jobMetrics, newRow(e.sumJobs().cluster))
}

func (e *Exporter) collectSlurmUsers(_ context.Context, f *families) {
	addGroups := func(prefix, labelName string, groups jobGroups) {
		var rows []slurmRow[jobTotals]
		for _, name := range slices.Sorted(maps.Keys(groups)) {
			rows = append(rows, newRow(groups[name], label(labelName, name)))
		}
		addSlurmMetrics(f, prefix, jobMetrics, rows...)
	}
	sums := e.sumJobs()
	addGroups("slurm_user_", "username", sums.users)
	addGroups("slurm_account_", "account", sums.accounts)
}
