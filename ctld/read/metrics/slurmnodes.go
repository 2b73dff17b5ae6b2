package metrics

import (
	"cmp"
	"context"
	"slices"

	"muster/api"
	"muster/gres"
)

// nodeTotals sums up a set of nodes as Slurm's metrics do.
type nodeTotals struct {
	states map[nodeState]float64

	cpus, cpusEffective, cpusAllocated                     float64
	gpus, gpusAllocated                                    float64
	memoryMB, memoryEffectiveMB, memoryAllocatedMB, freeMB float64
}

// nodeState is the state of a node as sinfo shows it.
type nodeState struct {
	base  api.NodeBase
	flags api.NodeFlag
}

func (s nodeState) isDraining() bool {
	return s.flags&api.NodeDrain != 0 && (s.base == api.NodeAllocated || s.base == api.NodeMixed)
}

func (s nodeState) isDrained() bool { return s.flags&api.NodeDrain != 0 && !s.isDraining() }

func newNodeTotals() *nodeTotals { return &nodeTotals{states: map[nodeState]float64{}} }

func (t *nodeTotals) add(r *api.NodeRecord) {
	t.states[nodeState{r.Base, r.Flags}]++
	t.cpus += float64(r.Shape.CPUs)
	t.cpusEffective += float64(r.Shape.EffectiveCPUs())
	t.cpusAllocated += float64(min(r.Used.CPUs, r.Shape.EffectiveCPUs()))
	t.gpus += float64(gres.Spec(r.GRES).Count(gres.GPU))
	t.gpusAllocated += float64(gres.Spec(r.GRESUsed.Counts).Count(gres.GPU))
	t.memoryMB += float64(r.Shape.MemoryMB)
	t.memoryEffectiveMB += float64(r.Shape.EffectiveMemoryMB())
	t.memoryAllocatedMB += float64(r.Used.MemoryMB)
	t.freeMB += float64(r.FreeMemory)
}

// nodesWhere returns a function that counts the nodes whose state matches.
func nodesWhere(match func(nodeState) bool) func(*nodeTotals) float64 {
	return func(t *nodeTotals) (count float64) {
		for s, n := range t.states {
			if match(s) {
				count += n
			}
		}
		return count
	}
}

func nodesIn(base api.NodeBase) func(*nodeTotals) float64 {
	return nodesWhere(func(s nodeState) bool { return s.base == base })
}

func nodesWith(flag api.NodeFlag) func(*nodeTotals) float64 {
	return nodesWhere(func(s nodeState) bool { return s.flags&flag != 0 })
}

// nodeMetrics are reported for each node. Slurm reports memory in MiB despite the names.
var nodeMetrics = []slurmMetric[nodeTotals]{
	{"cpus", "CPUs.", func(t *nodeTotals) float64 { return t.cpus }},
	{"cpus_alloc", "Allocated CPUs.", func(t *nodeTotals) float64 { return t.cpusAllocated }},
	{"cpus_effective", "CPUs not reserved for the system.", func(t *nodeTotals) float64 { return t.cpusEffective }},
	{"cpus_idle", "Unallocated CPUs.", func(t *nodeTotals) float64 { return t.cpusEffective - t.cpusAllocated }},
	{"gpus", "GPUs.", func(t *nodeTotals) float64 { return t.gpus }},
	{"gpus_alloc", "Allocated GPUs.", func(t *nodeTotals) float64 { return t.gpusAllocated }},
	{"memory_alloc_bytes", "Allocated memory, in MiB as in Slurm.", func(t *nodeTotals) float64 { return t.memoryAllocatedMB }},
	{"memory_bytes", "Memory, in MiB as in Slurm.", func(t *nodeTotals) float64 { return t.memoryMB }},
	{"memory_effective_bytes", "Memory not reserved for the system, in MiB as in Slurm.", func(t *nodeTotals) float64 { return t.memoryEffectiveMB }},
	{"memory_free_bytes", "Free memory that the node reports, in MiB as in Slurm.", func(t *nodeTotals) float64 { return t.freeMB }},
}

// commonNodeMetrics are reported for the cluster and for each partition.
var commonNodeMetrics = []slurmMetric[nodeTotals]{
	{"nodes", "Nodes.", nodesWhere(func(nodeState) bool { return true })},
	{"nodes_alloc", "Nodes in state ALLOCATED.", nodesIn(api.NodeAllocated)},
	{"nodes_cloud", "Nodes with the CLOUD flag.", nodesWith(api.NodeCloud)},
	{"nodes_down", "Nodes in state DOWN.", nodesIn(api.NodeDown)},
	{"nodes_drain", "Nodes with the DRAIN flag that are not draining.", nodesWhere(nodeState.isDrained)},
	{"nodes_drained", "Nodes with the DRAIN flag and no jobs.", nodesWhere(nodeState.isDrained)},
	{"nodes_draining", "Nodes with the DRAIN flag and jobs.", nodesWhere(nodeState.isDraining)},
	{"nodes_dyn_normal", "Nodes with the DYNAMIC_NORM flag.", nodesWith(api.NodeDynamic)},
	{"nodes_fail", "Nodes with the FAIL flag.", nodesWith(api.NodeFail)},
	{"nodes_future", "Nodes in state FUTURE.", nodesIn(api.NodeFuture)},
	{"nodes_idle", "Nodes in state IDLE.", nodesIn(api.NodeIdle)},
	{"nodes_invalid_reg", "Nodes with the INVALID_REG flag.", nodesWith(api.NodeInvalid)},
	{"nodes_maint", "Nodes with the MAINTENANCE flag.", nodesWith(api.NodeMaint)},
	{"nodes_mixed", "Nodes in state MIXED.", nodesIn(api.NodeMixed)},
	{"nodes_planned", "Nodes with the PLANNED flag.", nodesWith(api.NodePlanned)},
	{"nodes_power_down", "Nodes with the POWER_DOWN flag.", nodesWith(api.NodePowerDown)},
	{"nodes_power_up", "Nodes with the POWER_UP flag.", nodesWith(api.NodePowerUp)},
	{"nodes_powered_down", "Nodes with the POWERED_DOWN flag.", nodesWith(api.NodePoweredDown)},
	{"nodes_powering_up", "Nodes with the POWERING_UP flag.", nodesWith(api.NodePoweringUp)},
	{"nodes_reboot_issued", "Nodes with the REBOOT_ISSUED flag.", nodesWith(api.NodeRebootIssued)},
	{"nodes_resv", "Nodes with the RESERVED flag.", nodesWith(api.NodeReserved)},
	{"nodes_unknown", "Nodes in state UNKNOWN.", nodesIn(api.NodeUnknown)},
}

// clusterNodeMetrics are reported for the cluster.
var clusterNodeMetrics = slices.Concat(commonNodeMetrics, []slurmMetric[nodeTotals]{
	{"nodes_completing", "Nodes with the COMPLETING flag.", nodesWith(api.NodeCompleting)},
	{"nodes_noresp", "Nodes with the NOT_RESPONDING flag.", nodesWith(api.NodeNoResponse)},
	{"nodes_reboot_req", "Nodes with the REBOOT_REQUESTED flag.", nodesWith(api.NodeReboot)},
})

// partitionNodeMetrics are reported for each partition.
var partitionNodeMetrics = slices.Concat(commonNodeMetrics, []slurmMetric[nodeTotals]{
	{"nodes_cg", "Nodes with the COMPLETING flag.", nodesWith(api.NodeCompleting)},
	{"nodes_no_resp", "Nodes with the NOT_RESPONDING flag.", nodesWith(api.NodeNoResponse)},
	{"nodes_powering_down", "Nodes with the POWERING_DOWN flag.", nodesWith(api.NodePoweringDown)},
	{"nodes_reboot_requested", "Nodes with the REBOOT_REQUESTED flag.", nodesWith(api.NodeReboot)},
	{"cpus", "CPUs.", func(t *nodeTotals) float64 { return t.cpus }},
	{"gpus", "GPUs.", func(t *nodeTotals) float64 { return t.gpus }},
	{"nodes_cpus_alloc", "Allocated CPUs.", func(t *nodeTotals) float64 { return t.cpusAllocated }},
	{"nodes_cpus_efctv", "CPUs not reserved for the system.", func(t *nodeTotals) float64 { return t.cpusEffective }},
	{"nodes_cpus_idle", "Unallocated CPUs.", func(t *nodeTotals) float64 { return t.cpusEffective - t.cpusAllocated }},
	{"nodes_mem_alloc", "Allocated memory, in MiB.", func(t *nodeTotals) float64 { return t.memoryAllocatedMB }},
	{"nodes_mem_avail", "Memory not reserved for the system, in MiB.", func(t *nodeTotals) float64 { return t.memoryEffectiveMB }},
	{"nodes_mem_free", "Free memory that the nodes report, in MiB.", func(t *nodeTotals) float64 { return t.freeMB }},
	{"nodes_mem_tot", "Memory, in MiB.", func(t *nodeTotals) float64 { return t.memoryMB }},
})

func (e *Exporter) collectSlurmNodes(ctx context.Context, f *families) {
	sums := e.sumNodes(e.Core.Snapshot(), e.Live(ctx))
	addSlurmMetrics(f, "slurm_node_", nodeMetrics, sums.nodes...)
	addSlurmMetrics(f, "slurm_", clusterNodeMetrics, newRow(sums.cluster))
}

func (e *Exporter) collectSlurmPartitions(ctx context.Context, f *families) {
	snap := e.Core.Snapshot()
	jobs := e.sumJobs().partitions
	nodes := e.sumNodes(snap, e.Live(ctx)).partitions
	var jobRows []slurmRow[jobTotals]
	var nodeRows []slurmRow[nodeTotals]
	for p := range snap.Partitions() {
		jobRows = append(jobRows, newRow(cmp.Or(jobs[p.Name], newJobTotals()), label("partition", p.Name)))
		nodeRows = append(nodeRows, newRow(cmp.Or(nodes[p.Name], newNodeTotals()), label("partition", p.Name)))
	}
	addSlurmMetrics(f, "slurm_partition_", partitionJobMetrics, jobRows...)
	addSlurmMetrics(f, "slurm_partition_", partitionNodeMetrics, nodeRows...)
	f.gauge("slurm_partitions", "Partitions.").add(float64(len(nodeRows)))
}
