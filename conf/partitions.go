package conf

import (
	"strings"

	"muster/internal/hostlist"
	"muster/internal/naming"
	"muster/job"
	"muster/partition"
)

// implicitPartitionName is the name of the partition that a file without any gets.
const implicitPartitionName = "main"

// buildPartitions adds the partitions.
func (b *builder) buildPartitions() {
	tables := b.schema.Partitions
	if len(tables) == 0 {
		tables = make([]partitionTable, 1)
		b.file.implicitPartition = b.decodeTable(tablePath("partition", 0), map[string]any{"name": implicitPartitionName}, &tables[0])
	}
	b.fitBillingWeights(len(tables))
	if len(tables) > partition.MaxPartitions {
		b.fail(tablePath("partition", partition.MaxPartitions), "%d partitions, want %d at most", len(tables), partition.MaxPartitions)
	}
	hasDefault := false
	implicitDefault := -1
	for i := range tables {
		p := &tables[i]
		path := tablePath("partition", i)
		if !b.checkPartitionName(path, p.Name) || !b.define(path, "partition", p.Name) {
			continue
		}
		built := b.buildPartition(path, p)
		if built.Default && hasDefault {
			b.fail(path+".default", "partition %s: another partition is already the default", p.Name)
		}
		hasDefault = hasDefault || built.Default
		if p.Default == nil && implicitDefault < 0 {
			implicitDefault = len(b.file.Cluster.Partitions)
		}
		b.file.Cluster.Partitions = append(b.file.Cluster.Partitions, built)
	}
	if !hasDefault && implicitDefault >= 0 {
		b.file.Cluster.Partitions[implicitDefault].Default = true
	}
	for i, p := range tables {
		if _, ok := b.definedAt["partition "+p.Alternate]; p.Alternate != "" && !ok {
			b.fail(tablePath("partition", i)+".alternate", "partition %s: alternate partition %s does not exist", p.Name, p.Alternate)
		}
	}
}

// checkPartitionName is like checkName, but also accepts the punctuation that Slurm sites use in
// partition names, as in gpu+ or phys:short.
func (b *builder) checkPartitionName(path, name string) bool {
	if name == "" {
		return b.checkName(path, "partition", name)
	}
	if !naming.FitsPartition(name) {
		b.fail(path, "partition name %s: want up to 64 letters, digits and characters of %s", describe(name), naming.PartitionPunctuation)
		return false
	}
	return true
}

func (b *builder) buildPartition(path string, p *partitionTable) partition.Partition {
	states := map[string]partition.PartitionState{
		"UP": partition.PartitionUp, "DOWN": partition.PartitionDown,
		"DRAIN": partition.PartitionDrain, "INACTIVE": partition.PartitionInactive,
	}
	if p.MaxNodes != nil && *p.MaxNodes > 0 && *p.MaxNodes < p.MinNodes {
		b.fail(path+".max_nodes", "partition %s: max_nodes %d is less than min_nodes %d", p.Name, *p.MaxNodes, p.MinNodes)
	}
	limit := job.Minutes(0)
	if p.DefaultTime != nil {
		limit = *p.DefaultTime
		if *p.DefaultTime > p.MaxTime && p.MaxTime > 0 {
			b.fail(path+".default_time", "partition %s: default_time is more than max_time", p.Name)
		}
	}
	fences := map[string]partition.Fence{"node_timeout": partition.FenceTimeout, "lease": partition.FenceLease, "proof": partition.FenceProof, "none": partition.FenceNone}
	return partition.Partition{
		Name:             p.Name,
		Fence:            fences[b.oneOf(path, "fence", p.Fence, "node_timeout", "lease", "proof", "none")],
		NodeList:         b.partitionNodes(path, p),
		Default:          p.Default != nil && *p.Default,
		State:            states[b.oneOf(path, "state", p.State, "UP", "DOWN", "DRAIN", "INACTIVE")],
		MaxTime:          p.MaxTime,
		ZeroMaxTime:      p.MaxTime == 0,
		DefaultTime:      limit,
		RequiresTime:     p.DefaultTime != nil && limit == 0,
		MaxNodes:         p.MaxNodes,
		MinNodes:         p.MinNodes,
		PriorityTier:     p.PriorityTier,
		JobFactor:        p.JobFactor,
		DefMemory:        b.memoryLimit(path, "def_mem", p.DefMemPerCPU, p.DefMemPerNode),
		MaxMemory:        b.maxMemory(path, p.MaxMemPerCPU, p.MaxMemPerNode),
		GPUDefaults:      job.GPUDefaults{CPUs: p.DefCPUPerGPU, MemoryMB: p.DefMemPerGPU},
		MaxCPUsPerNode:   p.MaxCPUsNode,
		MaxCPUsPerSocket: p.MaxCPUsSocket,
		ExclusiveUser:    strings.EqualFold(p.OverSubscribe, exclusiveUser),
		SpareNodes:       b.sparePoolSize(path, p),
		OverSubscribe:    b.overSubscribe(path, p.OverSubscribe),
		AllowAccounts:    p.AllowAccounts,
		DenyAccounts:     p.DenyAccounts,
		AllowGroups:      p.AllowGroups,
		AllowQOS:         p.AllowQOS,
		DenyQOS:          p.DenyQOS,
		AllocNodes:       hostlist.Compress(b.expand(path, "alloc_nodes", p.AllocNodes)),
		ReqResv:          p.ReqResv,
		Hidden:           p.Hidden,
		RootOnly:         p.RootOnly,
		DisableRoot:      p.DisableRoot,
		LLN:              p.LLN,
		Topology:         b.partitionTopology(path, p.Topology),
		PreemptMode:      b.preemptMode(path, p.PreemptMode),
		GraceTime:        p.GraceTime,
		Alternate:        p.Alternate,
		Power:            b.partitionPower(path, p),
		QOS:              p.QOS,
		Billing:          b.billingWeights(path, p.Billing),
	}
}

// exclusiveUser is the value of oversubscribe that stands for Slurm's Exclusive=USER.
const exclusiveUser = "USER"

// overSubscribe validates a partition's oversubscribe value and returns its canonical form.
func (b *builder) overSubscribe(path, value string) string {
	if strings.EqualFold(value, exclusiveUser) {
		return partition.OverSubscribeNo
	}
	canonical, ok := partition.ParseOverSubscribe(value)
	if !ok {
		b.fail(path+".oversubscribe", "oversubscribe: unknown value %s; want NO, YES:4, FORCE:4, EXCLUSIVE or USER", describe(value))
	}
	return canonical
}

// preemptMode validates a partition's preempt_mode. It returns "" if the key is unset.
func (b *builder) preemptMode(path, value string) string {
	if value == "" {
		return ""
	}
	return b.oneOf(path, "preempt_mode", value, "OFF", "CANCEL", "REQUEUE", "SUSPEND")
}

// billingWeights parses a partition's TRESBillingWeights.
func (b *builder) billingWeights(path string, list []string) []job.TRESWeight {
	var out []job.TRESWeight
	for _, text := range list {
		w, ok := partition.ParseBillingWeight(text)
		if !ok {
			b.fail(path+".tres_billing_weights", "tres_billing_weights: %s: want a name and a weight of at most three decimals, such as mem=0.25G", describe(text))
			continue
		}
		out = append(out, w)
	}
	return out
}

// sparePoolSize validates and returns a partition's spare_nodes.
func (b *builder) sparePoolSize(path string, p *partitionTable) uint32 {
	if p.SpareNodes == 0 {
		return 0
	}
	cluster := &b.file.Cluster
	selector, _ := cluster.NodeSelector(p.Nodes) // partitionNodes reports the error
	nodes := len(selector.Select(cluster.DeclaredNodes()))
	if selector.IsOpen() {
		nodes += cluster.NodeLimit() - len(cluster.Nodes)
	}
	if int(p.SpareNodes) >= nodes {
		b.fail(path+".spare_nodes", "partition %s: spare_nodes %d leaves none of its %d nodes for jobs; make the pool smaller", p.Name, p.SpareNodes, nodes)
	}
	return p.SpareNodes
}
