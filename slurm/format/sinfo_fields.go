package format

import (
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/job"
	"muster/slurm"
)

// nodeField is an output field of sinfo.
type nodeField = Field[NodeGroup]

// nodeFormatter appends the value of one sinfo field.
type nodeFormatter = func(dst []byte, x *Context, g *NodeGroup) []byte

// nodeAddress returns a node's address, which defaults to its name.
func nodeAddress(n *api.NodeRecord) string {
	if n.Address == "" {
		return n.Name
	}
	return n.Address
}

// partitionField returns a formatter for a property of the row's partition, printing n/a if it has
// none.
func partitionField(put func(dst []byte, p *api.PartitionRecord) []byte) nodeFormatter {
	return func(dst []byte, _ *Context, g *NodeGroup) []byte {
		if g.Part == nil {
			return append(dst, "n/a"...)
		}
		return put(dst, g.Part)
	}
}

// firstNodeField returns a formatter for a string of the row's first node, printing fallback if it
// is empty.
func firstNodeField(fallback string, get func(*api.NodeRecord) string) nodeFormatter {
	return func(dst []byte, _ *Context, g *NodeGroup) []byte {
		if len(g.Nodes) == 0 {
			return append(dst, fallback...)
		}
		return appendOr(dst, get(g.Nodes[0]), fallback)
	}
}

// sizeField returns a formatter for the smallest value among the row's nodes, followed by + if
// they differ.
func sizeField(get func(*api.NodeRecord) uint64) nodeFormatter {
	return func(dst []byte, _ *Context, g *NodeGroup) []byte {
		low, high := g.Range(get)
		dst = strconv.AppendUint(dst, low, 10)
		if low != high {
			dst = append(dst, '+')
		}
		return dst
	}
}

// NodeFields returns all output fields of sinfo.
func NodeFields() []nodeField {
	return append(append(nodeSizeFields(), partitionFields()...), nodeTextFields()...)
}

// nodeSizeFields returns the numeric sinfo fields for nodes.
func nodeSizeFields() []nodeField {
	cores := func(n *api.NodeRecord) uint64 { return uint64(n.Shape.CoresPerSocket) }
	sockets := func(n *api.NodeRecord) uint64 { return uint64(n.Shape.Sockets) }
	threads := func(n *api.NodeRecord) uint64 { return uint64(n.Shape.ThreadsPerCore) }
	return []nodeField{
		{Name: "AllocMem", Header: "ALLOCMEM", Text: func(dst []byte, _ *Context, g *NodeGroup) []byte {
			if len(g.Nodes) == 0 {
				return append(dst, '0')
			}
			return strconv.AppendUint(dst, g.Nodes[len(g.Nodes)-1].Used.MemoryMB, 10)
		}},
		{Name: "Cores", Letter: 'Y', Header: "CORES", Text: sizeField(cores)},
		{Name: "CPUs", Letter: 'c', Header: "CPUS", Text: sizeField(func(n *api.NodeRecord) uint64 { return uint64(n.Shape.CPUs) })},
		{Name: "CPUsLoad", Letter: 'O', Header: "CPU_LOAD", Text: appendLoad},
		{Name: "CPUsState", Letter: 'C', Header: "CPUS(A/I/O/T)", Text: appendCPUsState},
		{Name: "Disk", Letter: 'd', Header: "TMP_DISK", Text: sizeField(func(n *api.NodeRecord) uint64 { return n.Shape.TmpDiskMB })},
		{Name: "FreeMem", Letter: 'e', Header: "FREE_MEM", Text: appendFreeMemory},
		{Name: "Memory", Letter: 'm', Header: "MEMORY", Text: sizeField(func(n *api.NodeRecord) uint64 { return n.Shape.MemoryMB })},
		{Name: "NodeAI", Letter: 'A', Header: "NODES(A/I)", Text: func(dst []byte, _ *Context, g *NodeGroup) []byte {
			c := Count(g)
			return appendSlashed(dst, c.Allocated, c.Idle)
		}},
		{Name: "NodeAIOT", Letter: 'F', Header: "NODES(A/I/O/T)", Text: func(dst []byte, _ *Context, g *NodeGroup) []byte {
			c := Count(g)
			return appendSlashed(dst, c.Allocated, c.Idle, c.Other, uint64(len(g.Nodes)))
		}},
		{Name: "Nodes", Letter: 'D', Header: "NODES", Text: func(dst []byte, _ *Context, g *NodeGroup) []byte {
			return strconv.AppendInt(dst, int64(len(g.Nodes)), 10)
		}},
		{Name: "Port", Header: "PORT", Text: sizeField(func(n *api.NodeRecord) uint64 { return uint64(n.Port) })},
		{Name: "Sockets", Letter: 'X', Header: "SOCKETS", Text: sizeField(sockets)},
		{Name: "SocketCoreThread", Letter: 'z', Header: "S:C:T", Text: func(dst []byte, x *Context, g *NodeGroup) []byte {
			dst = append(sizeField(sockets)(dst, x, g), ':')
			dst = append(sizeField(cores)(dst, x, g), ':')
			return sizeField(threads)(dst, x, g)
		}},
		{Name: "Threads", Letter: 'Z', Header: "THREADS", Text: sizeField(threads)},
		{Name: "Weight", Letter: 'w', Header: "WEIGHT", Text: sizeField(func(n *api.NodeRecord) uint64 { return uint64(n.Weight) })},
	}
}

func appendSlashed(dst []byte, n ...uint64) []byte {
	for i, v := range n {
		if i > 0 {
			dst = append(dst, '/')
		}
		dst = strconv.AppendUint(dst, v, 10)
	}
	return dst
}

// Counts holds the numbers of nodes and CPUs in a NodeGroup, by state.
type Counts struct {
	Allocated, Idle, Other             uint64 // nodes
	CPUs, IdleCPUs, OtherCPUs, AllCPUs uint64
}

// Count returns the numbers of nodes and CPUs in g, by state.
func Count(g *NodeGroup) (c Counts) {
	for _, n := range g.Nodes {
		unavailable := n.Flags&api.NodeDrain != 0 || n.Base == api.NodeDown
		switch {
		case n.Base == api.NodeAllocated || n.Base == api.NodeMixed || n.Flags&api.NodeCompleting != 0:
			c.Allocated++
		case unavailable:
			c.Other++
		default:
			c.Idle++
		}
		used := uint64(n.Used.CPUs)
		all := uint64(n.Shape.CPUs)
		c.CPUs += used
		c.AllCPUs += all
		if unavailable {
			c.OtherCPUs += all - min(used, all)
		} else {
			c.IdleCPUs += all - min(used, all)
		}
	}
	return c
}

// appendCPUsState appends the allocated, idle, other and total CPU counts.
func appendCPUsState(dst []byte, _ *Context, g *NodeGroup) []byte {
	c := Count(g)
	return appendSlashed(dst, c.CPUs, c.IdleCPUs, c.OtherCPUs, c.AllCPUs)
}

func appendLoad(dst []byte, _ *Context, g *NodeGroup) []byte {
	lacksLoad := func(n *api.NodeRecord) bool { return !n.HasLive && n.Flags&api.NodeOff == 0 }
	if len(g.Nodes) == 0 || slices.ContainsFunc(g.Nodes, lacksLoad) {
		return append(dst, "N/A"...)
	}
	low, high := g.Range(func(n *api.NodeRecord) uint64 { return uint64(n.Load) })
	dst = appendHundredths(dst, low)
	if low != high {
		dst = appendHundredths(append(dst, '-'), high)
	}
	return dst
}

func appendFreeMemory(dst []byte, _ *Context, g *NodeGroup) []byte {
	if !hasLiveStatus(g) {
		return append(dst, "N/A"...)
	}
	low, high := g.Range(func(n *api.NodeRecord) uint64 { return n.FreeMemory })
	dst = strconv.AppendUint(dst, low, 10)
	if low != high {
		dst = strconv.AppendUint(append(dst, '-'), high, 10)
	}
	return dst
}

// hasLiveStatus reports whether g has nodes and all of them have reported their load.
func hasLiveStatus(g *NodeGroup) bool {
	for _, n := range g.Nodes {
		if !n.HasLive {
			return false
		}
	}
	return len(g.Nodes) > 0
}

// partitionFields returns the sinfo fields for partitions.
func partitionFields() []nodeField {
	share := partitionField(func(dst []byte, p *api.PartitionRecord) []byte { return appendOr(dst, p.OverSubscribe, "NO") })
	return []nodeField{
		{Name: "AllocNodes", Letter: 'S', Header: "ALLOCNODES", Text: partitionField(func(dst []byte, p *api.PartitionRecord) []byte { return appendOr(dst, p.AllocNodes, "all") })},
		{Name: "Available", Letter: 'a', Header: "AVAIL", Text: partitionField(func(dst []byte, p *api.PartitionRecord) []byte { return append(dst, PartitionState(p.State)...) })},
		{Name: "Cluster", Letter: 'V', Header: "CLUSTER", Text: func(dst []byte, _ *Context, _ *NodeGroup) []byte { return append(dst, "N/A"...) }},
		{Name: "DefaultTime", Letter: 'L', Header: "DEFAULTTIME", Text: partitionField(func(dst []byte, p *api.PartitionRecord) []byte {
			if p.RequiresTime {
				return append(dst, "0:00"...)
			}
			if p.DefaultTime == 0 {
				return append(dst, "n/a"...)
			}
			return appendTimeLimit(dst, p.DefaultTime)
		})},
		{Name: "Groups", Letter: 'g', Header: "GROUPS", Text: partitionField(func(dst []byte, p *api.PartitionRecord) []byte {
			return appendOr(dst, strings.Join(p.AllowGroups, ","), "all")
		})},
		{Name: "MaxCPUsPerNode", Letter: 'B', Header: "MAX_CPUS_PER_NODE", Text: partitionField(func(dst []byte, p *api.PartitionRecord) []byte {
			return append(dst, formatLimit(p.MaxCPUsNode)...)
		})},
		{Name: "OverSubscribe", Letter: 'h', Header: "OVERSUBSCRIBE", Text: share},
		{Name: "Share", Header: "OVERSUBSCRIBE", Hidden: true, Text: share},
		{Name: "Partition", Letter: 'P', Header: "PARTITION", KeepStar: true, Text: appendPartition},
		{Name: "PartitionName", Letter: 'R', Header: "PARTITION", Text: partitionField(func(dst []byte, p *api.PartitionRecord) []byte { return append(dst, p.Name...) })},
		{Name: "PreemptMode", Letter: 'M', Header: "PREEMPT_MODE", Text: partitionField(func(dst []byte, p *api.PartitionRecord) []byte {
			return appendOr(dst, strings.ToUpper(p.PreemptMode), "OFF")
		})},
		{Name: "PriorityJobFactor", Letter: 'I', Header: "PRIO_JOB_FACTOR", Text: partitionField(func(dst []byte, p *api.PartitionRecord) []byte { return appendUint(dst, p.JobFactor) })},
		{Name: "PriorityTier", Letter: 'p', Header: "PRIO_TIER", Text: partitionField(func(dst []byte, p *api.PartitionRecord) []byte { return appendUint(dst, p.PriorityTier) })},
		{Name: "Priority", Header: "PRIO_TIER", Hidden: true, Text: partitionField(func(dst []byte, p *api.PartitionRecord) []byte { return appendUint(dst, p.PriorityTier) })},
		{Name: "Root", Letter: 'r', Header: "ROOT", Text: partitionField(func(dst []byte, p *api.PartitionRecord) []byte { return append(dst, yesNoLower(p.RootOnly)...) })},
		{Name: "Size", Letter: 's', Header: "JOB_SIZE", Text: partitionField(appendJobSize)},
		{Name: "Time", Letter: 'l', Header: "TIMELIMIT", Text: partitionField(func(dst []byte, p *api.PartitionRecord) []byte {
			if p.ZeroMaxTime {
				return append(dst, "0:00"...)
			}
			return appendTimeLimit(dst, p.MaxTime)
		})},
	}
}

// PartitionState returns a partition's state as sinfo prints it, before any truncation to the
// column width.
func PartitionState(state string) string {
	return strings.ToLower(state)
}

// appendPartition appends a partition's name, followed by * for the default partition.
func appendPartition(dst []byte, _ *Context, g *NodeGroup) []byte {
	if g.Part == nil {
		return append(dst, "n/a"...)
	}
	dst = append(dst, g.Part.Name...)
	if g.Part.Default {
		dst = append(dst, '*')
	}
	return dst
}

// appendFrag appends the percentage of the row's free GPU capacity that the next job is expected
// to be unable to use. This field is a Muster extension.
func appendFrag(dst []byte, _ *Context, g *NodeGroup) []byte {
	var frag, free uint64
	for _, n := range g.Nodes {
		frag += n.FragGPU
		free += n.FreeGPU
	}
	if free == 0 {
		return append(dst, "n/a"...)
	}
	return append(appendUint(dst, (100*frag+free/2)/free), '%')
}

func appendJobSize(dst []byte, p *api.PartitionRecord) []byte {
	low := max(p.MinNodes, 1)
	dst = appendUint(dst, low)
	switch {
	case p.MaxNodes == nil:
		return append(dst, "-infinite"...)
	case *p.MaxNodes == low:
		return dst
	}
	return appendUint(append(dst, '-'), *p.MaxNodes)
}

func appendTimeLimit(dst []byte, m job.Minutes) []byte {
	if m == 0 || m == job.Unlimited {
		return append(dst, "infinite"...)
	}
	return slurm.AppendShortDuration(dst, int64(m)*60)
}

// nodeTextFields returns the textual sinfo fields for nodes.
func nodeTextFields() []nodeField {
	state := func(compact bool) nodeFormatter {
		return firstNodeField("n/a", func(n *api.NodeRecord) string { return NodeState(n.Base, n.Flags, compact) })
	}
	return []nodeField{
		{Name: "Comment", Header: "COMMENT", Text: firstNodeField(null, func(n *api.NodeRecord) string { return n.Comment })},
		{Name: "Extra", Header: "EXTRA", Text: firstNodeField(null, func(n *api.NodeRecord) string { return n.Extra })},
		{Name: "Features", Letter: 'f', Header: "AVAIL_FEATURES", Text: firstNodeField(null, func(n *api.NodeRecord) string { return strings.Join(n.Features, ",") })},
		{Name: "features_act", Letter: 'b', Header: "ACTIVE_FEATURES", Text: firstNodeField(null, func(n *api.NodeRecord) string { return strings.Join(ActiveFeatures(n), ",") })},
		{Name: "Gres", Letter: 'G', Header: "GRES", Text: firstNodeField(null, NodeGRES)},
		{Name: "GresFrag", Header: "GRES_FRAG", Text: appendFrag},
		{Name: "GresUsed", Header: "GRES_USED", Text: firstNodeField(null, NodeGRESUsed)},
		{Name: "NodeAddr", Letter: 'o', Header: "NODE_ADDR", Text: hostlistField(nodeAddress)},
		{Name: "NodeHost", Letter: 'n', Header: "HOSTNAMES", Text: hostlistField(func(n *api.NodeRecord) string {
			if n.HostName == "" {
				return n.Name
			}
			return n.HostName
		})},
		{Name: "NodeList", Letter: 'N', Header: "NODELIST", Overflow: true, Text: hostlistField(func(n *api.NodeRecord) string { return n.Name })},
		{Name: "Reason", Letter: 'E', Header: "REASON", Text: firstNodeField("none", func(n *api.NodeRecord) string { return n.Reason })},
		{Name: "Reservation", Letter: 'i', Header: "RESERVATION", Text: firstNodeField("", func(n *api.NodeRecord) string { return n.Reservation })},
		{Name: "StateCompact", Letter: 't', Header: "STATE", Text: state(true)},
		{Name: "StateComplete", Header: "STATECOMPLETE", Text: firstNodeField("n/a", func(n *api.NodeRecord) string {
			return strings.ToLower(strings.Join(NodeStateNameList(n.Base, n.Flags), "+"))
		})},
		{Name: "StateLong", Letter: 'T', Header: "STATE", Text: state(false)},
		{Name: "TimeStamp", Letter: 'H', Header: "TIMESTAMP", Text: func(dst []byte, x *Context, g *NodeGroup) []byte {
			if len(g.Nodes) == 0 || g.Nodes[0].Reason == "" {
				return append(dst, "Unknown"...)
			}
			if x.Times == nil { // called for grouping or sorting, not for display
				return strconv.AppendInt(dst, int64(g.Nodes[0].ReasonAt), 10)
			}
			return x.Times.Append(dst, g.Nodes[0].ReasonAt, "Unknown")
		}},
		{Name: "User", Letter: 'u', Header: "USER", Text: firstNodeField("Unknown", reasonUser)},
		{Name: "UserLong", Letter: 'U', Header: "USER", Text: firstNodeField("Unknown", func(n *api.NodeRecord) string {
			if n.Reason == "" || n.ReasonBy == "" {
				return "Unknown"
			}
			return n.ReasonBy + "(" + strconv.Itoa(int(n.ReasonUID)) + ")"
		})},
		{Name: "Version", Letter: 'v', Header: "VERSION", Text: firstNodeField("N/A", func(n *api.NodeRecord) string { return n.Version })},
	}
}

func reasonUser(n *api.NodeRecord) string {
	if n.Reason == "" {
		return ""
	}
	return n.ReasonBy
}

// hostlistField returns a formatter that prints one name per node of the row as a hostlist.
func hostlistField(get func(*api.NodeRecord) string) nodeFormatter {
	return func(dst []byte, _ *Context, g *NodeGroup) []byte {
		names := make([]string, 0, len(g.Nodes))
		seen := map[string]bool{}
		for _, n := range g.Nodes {
			if name := get(n); !seen[name] && name != "" {
				seen[name] = true
				names = append(names, name)
			}
		}
		return append(dst, NodeNames(names)...)
	}
}

// ActiveFeatures returns a node's active features, which default to its available ones.
func ActiveFeatures(n *api.NodeRecord) []string {
	if len(n.Active) > 0 {
		return n.Active
	}
	return n.Features
}

// NodeGRES formats a node's GRES, such as gpu:a100:4,nic:2.
func NodeGRES(n *api.NodeRecord) string {
	var dst []byte
	for i, g := range n.GRES {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, g.Name...)
		if g.Type != "" {
			dst = append(append(dst, ':'), g.Type...)
		}
		if slices.Contains(n.NoConsume, g.Name) {
			dst = append(dst, ":no_consume"...)
		}
		dst = appendGRESCount(append(dst, ':'), g.Count)
	}
	return string(dst)
}

// appendGRESCount appends a count with the largest suffix, a power of 1024, that divides it.
func appendGRESCount(dst []byte, count uint64) []byte {
	suffix := ""
	for _, next := range []string{"K", "M", "G", "T"} {
		if count == 0 || count%1024 != 0 {
			break
		}
		count /= 1024
		suffix = next
	}
	return append(strconv.AppendUint(dst, count, 10), suffix...)
}

// NodeGRESUsed formats a node's allocated GRES with their indexes, such as gpu:a100:2(IDX:0,3).
func NodeGRESUsed(n *api.NodeRecord) string {
	var dst []byte
	for i, g := range n.GRES {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, g.Name...)
		if g.Type != "" {
			dst = append(append(dst, ':'), g.Type...)
		}
		var count uint64
		for _, u := range n.GRESUsed.Counts {
			if u.Name == g.Name && u.Type == g.Type {
				count = u.Count
			}
		}
		dst = strconv.AppendUint(append(dst, ':'), count, 10)
		if i < len(n.GRESUsed.Details) && n.GRESUsed.Details[i] != "" {
			dst = append(dst, "("+n.GRESUsed.Details[i]+")"...)
		}
	}
	return string(dst)
}
