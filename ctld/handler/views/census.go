package views

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"muster/api"
	"muster/api/convert"
	"muster/api/pages"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/health"
	"muster/job"
	"muster/state"
)

// nodeCensus holds the sums over all nodes. It is immutable.
type nodeCensus struct {
	load       pages.ClusterLoad
	overview   pages.NodeOverview
	partitions map[string]*pages.PartitionLoad
}

func newNodeCensus(core service.Core, snap *state.Snapshot) *nodeCensus {
	c := &nodeCensus{partitions: map[string]*pages.PartitionLoad{}}
	c.overview = pages.NodeOverview{States: map[string]int{}, BreakerOpen: snap.Breakers().AnyOpen()}
	c.overview.Conditions, c.overview.ConditionCount = worstConditions(snap, overviewConditions)
	for p := range snap.Partitions() {
		c.partitions[p.Name] = &pages.PartitionLoad{}
	}
	var gpus api.GPUTotals
	var cpuHundredths, silentGPUs uint64
	isReporting := false
	records, loads := readmodel.NewNodes(core, snap), readmodel.NewLoads(core, snap)
	for n := range snap.Nodes() {
		status := records.Status(n)
		load := loads.Node(n)
		c.overview.Total++
		c.overview.States[classifyNode(&status, &load)]++
		allocatedCPUs := min(status.Used.CPUs, load.CPUs)
		c.load.CPUs.Total += float64(load.CPUs)
		c.load.CPUs.Allocated += float64(allocatedCPUs)
		if !n.Available() {
			c.load.CPUs.Unavailable += float64(load.CPUs - allocatedCPUs)
		}
		gpus.Add(&load.GPUs)
		cpuHundredths += load.CPUHundredths
		isReporting = isReporting || load.Reporting
		if !load.Reporting {
			silentGPUs += load.GPUs.Allocated
		}
		for _, name := range status.Partitions {
			p := c.partitions[name]
			p.Nodes++
			p.GPUs += load.GPUs.Total
			p.AllocatedGPUs += load.GPUs.Allocated
			p.CPUs += uint64(load.CPUs)
			p.AllocatedCPUs += uint64(allocatedCPUs)
		}
	}
	isComplete := !loads.AwaitsNodes()
	if isReporting && isComplete {
		c.load.CPUs.Busy = new(float64(cpuHundredths) / 100)
	}
	counts := readmodel.SharedGPUCounts(core, snap)
	c.load.GPUs = pages.ResourceLoad{Total: counts.Total, Allocated: counts.Allocated}
	c.load.GPUTypes = convert.GPUCounts(counts.Types)
	for _, count := range c.load.GPUTypes {
		c.load.GPUs.Unavailable += count.OutOfService
	}
	if gpus.Load.Measured > 0 && isComplete {
		c.load.IdleGPUs = new(gpus.Load.Idle)
		c.load.SilentGPUs = silentGPUs
		c.load.GPUs.Busy = new(float64(gpus.Load.Busy))
	}
	if allocated := gpus.AllocatedLoad; allocated.Measured > 0 && isComplete {
		c.load.GPUUtilizationPercent = new(roundHundredths(float64(allocated.UtilizationSum) / float64(allocated.Measured)))
	}
	return c
}

// worstConditions returns the most serious open conditions, and the number of all.
func worstConditions(snap *state.Snapshot, limit int) (worst []pages.ConditionOverview, count int) {
	type nodeCondition struct {
		node      string
		condition *health.Condition
	}
	var all []nodeCondition
	for n := range snap.Nodes() {
		if n.Health == nil {
			continue
		}
		for i := range n.Health.Conditions {
			all = append(all, nodeCondition{n.Name, &n.Health.Conditions[i]})
		}
	}
	slices.SortStableFunc(all, func(a, b nodeCondition) int { return b.condition.Compare(a.condition) })
	worst = []pages.ConditionOverview{}
	for _, entry := range all[:min(limit, len(all))] {
		c := entry.condition
		worst = append(worst, pages.ConditionOverview{
			Node: entry.node, Summary: c.Finding.String(), Severity: c.Finding.Severity.String(), Blocks: c.Blocks(), Since: convert.Time(c.First),
		})
	}
	return worst, len(all)
}

func summarizeQueue(c *readmodel.JobCensus, visibility service.Visibility) pages.QueueOverview {
	queue := pages.QueueOverview{IsPartial: !visibility.SeesAll()}
	byReason := map[job.Reason]pages.QueueReason{}
	for key, group := range c.Groups {
		if !visibility.CanSeeJobOf(key.UID, "", key.Account) {
			continue
		}
		if key.State.IsActive() { // suspended jobs count as running, as in the list of jobs
			queue.Running += group.Jobs
		}
		if key.State != job.Pending {
			continue
		}
		queue.Pending += group.Jobs
		sum, ok := byReason[key.Reason]
		if !ok {
			sum = pages.QueueReason{Reason: key.Reason.String(), Text: describeReason(key.Reason)}
		}
		sum.Jobs += group.Jobs
		sum.GPUs += group.GPUs
		if !ok || group.OldestSubmit < convert.StateTime(sum.OldestSubmit) {
			sum.OldestSubmit = convert.Time(group.OldestSubmit)
		}
		byReason[key.Reason] = sum
	}
	queue.Reasons = slices.AppendSeq([]pages.QueueReason{}, maps.Values(byReason))
	slices.SortFunc(queue.Reasons, func(a, b pages.QueueReason) int {
		return cmp.Or(cmp.Compare(b.Jobs, a.Jobs), cmp.Compare(b.GPUs, a.GPUs), strings.Compare(a.Reason, b.Reason))
	})
	return queue
}

type jobCounts struct{ running, pending uint64 }

func countByPartition(c *readmodel.JobCensus, visibility service.Visibility) map[string]jobCounts {
	counts := map[string]jobCounts{}
	for key, group := range c.Groups {
		if !visibility.CanSeeJobOf(key.UID, "", key.Account) {
			continue
		}
		for name := range strings.SplitSeq(key.Partitions, ",") {
			sum := counts[name]
			if key.State == job.Pending {
				sum.pending += group.Jobs
			} else if key.State.IsActive() {
				sum.running += group.Jobs
			}
			counts[name] = sum
		}
	}
	return counts
}
