package readmodel

import (
	"slices"
	"strings"

	"muster/api"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
)

// Partition converts a partition to its API record. withNodeNames also lists its nodes
// individually.
func (n *Nodes) Partition(p *partition.Partition, withNodeNames bool) api.PartitionRecord {
	r := api.PartitionRecord{
		Name: p.Name, NodeSets: n.snap.Cluster().NodeSetsIn(p.NodeList), Default: p.Default, State: PartitionStateName(p.State),
		MaxTime: p.MaxTime, DefaultTime: p.DefaultTime, MaxNodes: p.MaxNodes, MinNodes: p.MinNodes,
		PriorityTier: p.PriorityTier, JobFactor: p.JobFactor, MaxCPUsNode: p.MaxCPUsPerNode,
		DefMemory: job.Memory{Per: p.DefMemory.Per, MB: p.DefMemory.MB}, MaxMemory: job.Memory{Per: p.MaxMemory.Per, MB: p.MaxMemory.MB},
		OverSubscribe: p.OverSubscribe, AllowAccounts: p.AllowAccounts, DenyAccounts: p.DenyAccounts,
		AllowGroups: p.AllowGroups, AllowQOS: p.AllowQOS, DenyQOS: p.DenyQOS, QOS: p.QOS,
		Hidden: p.Hidden, RootOnly: p.RootOnly, ReqResv: p.ReqResv, DisableRoot: p.DisableRoot, LLN: p.LLN,
		PreemptMode: n.preemptMode(p), GraceTime: p.GraceTime, Alternate: p.Alternate, Billing: partition.FormatBillingWeights(p.Billing),
		GPUDefaults: p.GPUDefaults, CPUBind: p.CPUBind, SpareNodes: p.SpareNodes, AllocNodes: p.AllocNodes,
		MaxCPUsSocket: p.MaxCPUsPerSocket, ExclusiveUser: p.ExclusiveUser, ZeroMaxTime: p.ZeroMaxTime, RequiresTime: p.RequiresTime,
	}
	r.Power = api.PartitionPower{
		Enabled:        n.snap.Cluster().Power.IsEnabled(),
		SuspendTime:    p.Power.SuspendTime,
		SuspendTimeout: p.Power.SuspendTimeout,
		ResumeTimeout:  p.Power.ResumeTimeout,
		DownOnIdle:     p.Power.DownOnIdle,
	}
	var spares []string
	list := make([]string, 0, len(p.Nodes))
	for _, id := range p.Nodes {
		node := n.snap.Node(id)
		if node == nil {
			continue
		}
		list = append(list, node.Name)
		if node.SparePool == p.Name && node.SpareState.IsReady() {
			spares = append(spares, node.Name)
		}
		r.Total.Nodes++
		r.Total.CPUs += node.Declared.CPUs
		r.Total.MemoryMB += node.Declared.MemoryMB
		for _, it := range Inventory(&node.GRES) {
			r.Total.GRES = r.Total.GRES.With(it.Name, it.Type, it.Count)
		}
	}
	r.Total.Billing = uint64(r.Total.CPUs)
	if withNodeNames {
		r.NodeNames = slices.Clone(list)
	}
	hostlist.Sort(list)
	r.Nodes = hostlist.Compress(list)
	hostlist.Sort(spares)
	r.SparePool = hostlist.Compress(spares)
	return r
}

// preemptMode returns the partition's preemption mode, or the cluster's if it has none.
func (n *Nodes) preemptMode(p *partition.Partition) string {
	if m, _ := partition.ParsePreemptMode(p.PreemptMode); m != partition.PreemptUnset {
		return strings.Join(preemptModeNames(m), ",")
	}
	return strings.Join(PreemptMode(&n.snap.Cluster().Policy), ",")
}

// PreemptMode returns the keywords of the cluster's PreemptMode in Slurm's order.
func PreemptMode(p *partition.Policy) []string {
	if p.Preempt.Type == "" {
		return []string{"OFF"}
	}
	var names []string
	if p.Preempt.Within {
		names = append(names, "WITHIN")
	}
	if p.Preempt.ByPriority {
		names = append(names, "PRIORITY")
	}
	return append(names, preemptModeNames(p.Preempt.Mode)...)
}

// preemptModeNames returns Slurm's keywords for a mode, where SUSPEND implies GANG.
func preemptModeNames(m partition.PreemptMode) []string {
	if m == partition.PreemptSuspend {
		return []string{"GANG", "SUSPEND"}
	}
	return []string{m.String()}
}

// PartitionStateName returns Slurm's name for a partition state.
func PartitionStateName(s partition.PartitionState) string {
	switch s {
	case partition.PartitionDown:
		return "DOWN"
	case partition.PartitionDrain:
		return "DRAIN"
	case partition.PartitionInactive:
		return "INACTIVE"
	}
	return "UP"
}
