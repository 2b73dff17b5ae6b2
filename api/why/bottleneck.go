package why

import (
	"cmp"
	"fmt"
	"slices"

	"muster/api"
	"muster/internal/hostlist"
	"muster/job"
)

// Thresholds of findBottleneck. All but the first are percentages.
const (
	// minMeasuredSeconds is a minute, less one sample.
	minMeasuredSeconds = 55
	// busyGPUs is the utilization from which GPUs are not underused.
	busyGPUs      = 70
	saturatedCPUs = 90
	fullMemory    = 95
	// The shares of the time from which a stall or a throttle matters.
	memoryStall = 10
	ioStall     = 20
	blocked     = 75
	throttled   = 50
)

// bottleneck is what keeps a job from using its GPUs fully.
type bottleneck struct {
	cause, title string
	clause       string // completes "Job 7 is running, but"
	isLikely     bool
	evidence     []string
	nextSteps    []string
}

// findBottleneck returns the likely reason why a job underuses its GPUs, or nil if it does not or they have not
// been measured for a minute. The result is advice; nothing acts on it.
func findBottleneck(u *api.WhyUsage) *bottleneck {
	nodes := selectNodes(nodesOf(u), func(n *api.NodeActivity) bool { return n.Usage.GPUSeconds >= minMeasuredSeconds })
	slices.SortStableFunc(nodes, func(a, b *api.NodeActivity) int { return cmp.Compare(gpuPercent(a), gpuPercent(b)) })
	if b := cmp.Or(findThrottling(nodes), findStraggler(u)); b != nil || len(nodes) == 0 {
		return b
	}
	// If some GPUs work and others never do, the shortage of anything else does not explain that.
	if u.Load.Idle > 0 && u.Load.Idle < u.Load.Measured {
		return unusedGPUs(u)
	}
	if b := findOddNode(nodes); b != nil {
		return b
	}
	percent := mean(nodes, gpuPercent)
	if percent >= busyGPUs {
		return nil
	}
	b := findShortage(nodes)
	switch {
	case b != nil && u.Load.Idle > 0:
		unused := unusedGPUs(u)
		b.clause = unused.clause + ", probably because " + b.clause
		b.nextSteps = append(b.nextSteps, unused.nextSteps[0])
	case b != nil:
		b.clause = fmt.Sprintf("its GPUs are only %d%% busy, probably because %s", percent, b.clause)
	case u.Load.Idle > 0:
		b = unusedGPUs(u)
	default:
		b = &bottleneck{
			cause: "gpus_underused", title: "GPUs underused",
			clause:    fmt.Sprintf("its GPUs are only %d%% busy, for an unknown reason", percent),
			evidence:  []string{"Its CPUs, memory and I/O show no shortage."},
			nextSteps: []string{"Look for a single-threaded data loader, small batches or waits for the network. muster why --stacks shows what its processes are doing."},
		}
	}
	return b
}

func findThrottling(nodes []*api.NodeActivity) *bottleneck {
	share := func(n *api.NodeActivity) uint32 { return n.Usage.Throttled }
	slow := selectNodes(nodes, func(n *api.NodeActivity) bool { return share(n) >= throttled && gpuPercent(n) > 0 })
	if len(slow) == 0 {
		return nil
	}
	return &bottleneck{
		cause: "gpus_throttled", title: "GPUs throttled",
		clause:    "its GPUs on " + namesOf(slow) + " are throttled",
		evidence:  []string{fmt.Sprintf("The hardware lowered their clocks, for heat or power, during %d%% of the last minute.", mean(slow, share))},
		nextSteps: []string{"Tell an administrator. To avoid the nodes, submit with --exclude=" + namesOf(slow) + "."},
	}
}

func findStraggler(u *api.WhyUsage) *bottleneck {
	if u.Stragglers == "" {
		return nil
	}
	return &bottleneck{
		cause: "slow_node", title: "Slow node",
		clause:    "it is slower on " + u.Stragglers + " than on its other nodes",
		evidence:  []string{"The comparison of its nodes' GPU clocks and step times has reported that; muster incidents has the measurements."},
		nextSteps: []string{"Tell an administrator. If the node is drained, a job with --checkpoint-signal leaves it."},
	}
}

func unusedGPUs(u *api.WhyUsage) *bottleneck {
	idle := u.Idle
	if idle.Count < u.Load.Idle { // a node with an older release only says that they are idle
		idle = job.IdleGPUs{Count: u.Load.Idle, ShortestSeconds: job.GPUIdleTime / 1000, LongestSeconds: job.GPUIdleTime / 1000}
	}
	return &bottleneck{
		cause: "gpus_unused", title: "Unused GPUs",
		clause:   "it " + idle.Describe(u.GPUs),
		evidence: []string{"The unused GPUs are on " + u.IdleNodes + "; muster top --idle lists them."},
		nextSteps: []string{
			"Check that the program uses all GPUs in CUDA_VISIBLE_DEVICES, for example with one process for each.",
			"If it needs fewer GPUs, request fewer.",
		},
	}
}

// findOddNode looks for one node whose GPUs are much less busy than the others, which then wait for it in collective
// operations, or much busier, while the others wait without using theirs. nodes are sorted by utilization.
func findOddNode(nodes []*api.NodeActivity) *bottleneck {
	if len(nodes) < 2 {
		return nil
	}
	last := len(nodes) - 1
	standsOut := func(low, high *api.NodeActivity) bool {
		return gpuPercent(high) >= busyGPUs && 2*gpuPercent(low) <= gpuPercent(high)
	}
	var odd, others []*api.NodeActivity
	switch {
	case standsOut(nodes[0], nodes[1]):
		odd, others = nodes[:1], nodes[1:]
	case standsOut(nodes[last-1], nodes[last]) && findShortage(nodes[:last]) == nil:
		odd, others = nodes[last:], nodes[:last]
	default:
		return nil
	}
	name := odd[0].Node
	b := &bottleneck{
		cause: "slow_node", title: "Slow node", isLikely: true,
		clause:    "it is probably held up by " + name,
		evidence:  []string{fmt.Sprintf("GPU utilization was %d%% on %s and %d%% on its other nodes.", gpuPercent(odd[0]), name, mean(others, gpuPercent))},
		nextSteps: []string{"Check that its work is spread evenly. If it is, tell an administrator, and submit with --exclude=" + name + "."},
	}
	if local := findShortage(odd); local != nil {
		b.clause += ", where " + local.clause
		b.evidence = append(b.evidence, local.evidence...)
		b.nextSteps = append(local.nextSteps, b.nextSteps...)
	}
	return b
}

// findShortage returns what at least half of the nodes are short of, or nil. A lack of memory also causes I/O, and
// either may keep CPUs busy, which gives the order.
func findShortage(nodes []*api.NodeActivity) *bottleneck {
	most := func(isShort func(*api.NodeActivity) bool) []*api.NodeActivity {
		if short := selectNodes(nodes, isShort); 2*len(short) >= len(nodes) {
			return short
		}
		return nil
	}
	isFull := func(n *api.NodeActivity) bool {
		return n.MemoryMB > 0 && 100*uint64(n.Usage.MemoryMB) >= fullMemory*n.MemoryMB
	}
	if short := most(func(n *api.NodeActivity) bool { return n.Usage.MemoryStall >= memoryStall || isFull(n) }); short != nil {
		stall := mean(short, func(n *api.NodeActivity) uint32 { return n.Usage.MemoryStall })
		return &bottleneck{
			cause: "memory_pressure", title: "Short of memory", clause: "it is short of memory", isLikely: true,
			evidence:  []string{fmt.Sprintf("On %s it used %s, and waited for memory %d%% of the time.", namesOf(short), describeMemory(short), stall)},
			nextSteps: []string{"Request more memory with --mem, or use fewer data loader workers."},
		}
	}
	if short := most(func(n *api.NodeActivity) bool { return n.Usage.IOStall >= ioStall || n.Blocked >= blocked }); short != nil {
		stall := mean(short, func(n *api.NodeActivity) uint32 { return max(n.Usage.IOStall, n.Blocked) })
		return &bottleneck{
			cause: "io_pressure", title: "Waiting for I/O", clause: "it is waiting for I/O", isLikely: true,
			evidence:  []string{fmt.Sprintf("On %s, some of its processes waited for I/O %d%% of the time.", namesOf(short), stall)},
			nextSteps: []string{"Copy its data to the nodes' disks with --stage-in, or read fewer and larger files."},
		}
	}
	if short := most(func(n *api.NodeActivity) bool { return n.CPUs > 0 && n.Usage.CPUHundredths >= saturatedCPUs*n.CPUs }); short != nil {
		return &bottleneck{
			cause: "cpus_saturated", title: "CPUs saturated", clause: "its CPUs are saturated", isLikely: true,
			evidence:  []string{fmt.Sprintf("On %s it kept %s.", namesOf(short), describeCPUs(short))},
			nextSteps: []string{"Request more CPUs with --cpus-per-task or --cpus-per-gpu, and use them for loading data."},
		}
	}
	return nil
}

func gpuPercent(n *api.NodeActivity) uint32 { return min(n.Usage.GPUPercent, 100) }

func selectNodes(nodes []*api.NodeActivity, keep func(*api.NodeActivity) bool) []*api.NodeActivity {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *api.NodeActivity) bool { return !keep(n) })
}

// nodesOf returns the nodes that were asked.
func nodesOf(u *api.WhyUsage) (nodes []*api.NodeActivity) {
	for i := range u.Nodes {
		nodes = append(nodes, &u.Nodes[i])
	}
	return nodes
}

// mean returns the mean of a value over some nodes, or 0 if there are none.
func mean(nodes []*api.NodeActivity, value func(*api.NodeActivity) uint32) uint32 {
	var sum uint64
	for _, n := range nodes {
		sum += uint64(value(n))
	}
	return uint32(sum / uint64(max(len(nodes), 1)))
}

func namesOf(nodes []*api.NodeActivity) string {
	names := make([]string, len(nodes))
	for i, n := range nodes {
		names[i] = n.Node
	}
	hostlist.Sort(names)
	return hostlist.Compress(names)
}
