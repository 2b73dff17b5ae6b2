package format

import (
	"cmp"
	"strings"
	"time"

	"muster/api"
	"muster/job"
	"muster/partition"
	"muster/slurm"
)

// AppendNode appends one node in the format of scontrol show node.
func AppendNode(dst []byte, x *Context, n *api.NodeRecord, oneLine, details bool) []byte {
	w := newRecordWriter(dst, oneLine)
	s := &n.Shape
	load, free := "N/A", "N/A"
	if n.HasLive {
		load = string(appendHundredths(nil, uint64(n.Load)))
		free = decimal(n.FreeMemory)
	} else if n.Flags&api.NodeOff != 0 {
		load = "0.00"
	}
	w.pair("NodeName", n.Name)
	if n.Arch != "" {
		w.add("Arch", n.Arch)
	}
	if n.CPUBind != "" {
		w.add("CpuBind", n.CPUBind)
	}
	w.add("CoresPerSocket", decimal(s.CoresPerSocket)+" ")
	w.newLine("CPUAlloc", decimal(n.Used.CPUs)).add("CPUEfctv", decimal(s.EffectiveCPUs())).add("CPUTot", decimal(s.CPUs)).add("CPULoad", load)
	w.newLine("AvailableFeatures", orNull(strings.Join(n.Features, ",")))
	w.newLine("ActiveFeatures", orNull(strings.Join(ActiveFeatures(n), ",")))
	w.newLine("Gres", orNull(NodeGRES(n)))
	if details || n.GRESDrain != "" {
		w.newLine("GresDrain", NodeGRESDrain(n))
	}
	if details && len(n.GRES) > 0 {
		w.newLine("GresUsed", NodeGRESUsed(n))
	}
	host := cmp.Or(n.HostName, n.Name)
	w.newLine("NodeAddr", cmp.Or(n.Address, host)).add("NodeHostName", host)
	if n.Port != 0 {
		w.add("Port", decimal(n.Port))
	}
	if n.Version != "" {
		w.add("Version", n.Version)
	}
	if n.OS != "" {
		w.newLine("OS", n.OS)
	}
	w.newLine("RealMemory", decimal(s.MemoryMB)).add("AllocMem", decimal(n.Used.MemoryMB)).add("FreeMem", free).
		add("Sockets", decimal(s.Sockets)).add("Boards", decimal(max(s.Boards, 1)))
	if s.CoreSpec != 0 {
		w.newLine("CoreSpecCount", decimal(s.CoreSpec))
	}
	if s.MemSpecMB != 0 {
		w.newLine("MemSpecLimit", decimal(s.MemSpecMB))
	}
	if s.RestrictedCoresPerGPU != 0 {
		w.newLine("RestrictedCoresPerGPU", decimal(s.RestrictedCoresPerGPU)+"("+n.Restricted+")")
	}
	owner := "N/A"
	if n.Owner != "" {
		owner = n.Owner + "(" + decimal(n.OwnerUID) + ")"
	}
	w.newLine("State", strings.Join(NodeStateNameList(n.Base, n.Flags), "+")).add("ThreadsPerCore", decimal(s.ThreadsPerCore)).add("TmpDisk", decimal(s.TmpDiskMB)).
		add("Weight", decimal(n.Weight)).add("Owner", owner).add("MCS_label", "N/A")
	if len(n.Partitions) > 0 {
		w.newLine("Partitions", strings.Join(n.Partitions, ",")+" ")
	}
	w.newLine("BootTime", formatTime(x, n.BootTime, "None")).add("SlurmdStartTime", formatTime(x, n.Started, "None"))
	w.newLine("LastBusyTime", formatTime(x, n.LastBusy, "Unknown")).add("ResumeAfterTime", "None").add("SuspendTime", formatPowerTime(&n.SuspendTime))
	all := job.Resources{CPUs: s.EffectiveCPUs(), MemoryMB: s.MemoryMB, Billing: uint64(s.CPUs), GRES: n.GRES}
	used := n.Used
	used.Billing = 0
	w.newLine("CfgTRES", string(slurm.AppendTRES(nil, &all, x.Unit)))
	w.newLine("AllocTRES", string(slurm.AppendTRES(nil, &used, x.Unit)))
	w.newLine("CurrentWatts", "0").add("AveWatts", "0")
	writeNodeNotes(w, x, n)
	return w.end()
}

// writeNodeNotes writes a node's comment, extra text, reason, instance, reservation and spare pool, if set.
func writeNodeNotes(w *recordWriter, x *Context, n *api.NodeRecord) {
	if n.Comment != "" {
		w.newLine("Comment", n.Comment)
	}
	if n.Extra != "" {
		w.newLine("Extra", n.Extra)
	}
	if n.Reason != "" {
		w.newLine("Reason", n.Reason+" ["+cmp.Or(n.ReasonBy, "root")+"@"+formatTime(x, n.ReasonAt, "Unknown")+"]")
	}
	switch {
	case n.InstanceID != "" && n.InstanceType != "":
		w.newLine("InstanceId", n.InstanceID).add("InstanceType", n.InstanceType)
	case n.InstanceID != "":
		w.newLine("InstanceId", n.InstanceID+" ")
	case n.InstanceType != "":
		w.newLine("InstanceType", n.InstanceType)
	}
	if n.Reservation != "" {
		w.newLine("ReservationName", n.Reservation)
	}
	if n.SparePool != "" {
		w.newLine("SparePool", n.SparePool).add("SpareState", n.SpareState)
	}
}

// AppendPartition appends one partition in the format of scontrol show partition.
func AppendPartition(dst []byte, x *Context, p *api.PartitionRecord, oneLine bool) []byte {
	w := newRecordWriter(dst, oneLine)
	w.pair("PartitionName", p.Name)
	w.newLine("AllowGroups", joinOrDefault(p.AllowGroups, "ALL"))
	if len(p.DenyAccounts) > 0 {
		w.add("DenyAccounts", strings.Join(p.DenyAccounts, ","))
	} else {
		w.add("AllowAccounts", joinOrDefault(p.AllowAccounts, "ALL"))
	}
	if len(p.DenyQOS) > 0 {
		w.add("DenyQos", strings.Join(p.DenyQOS, ","))
	} else {
		w.add("AllowQos", joinOrDefault(p.AllowQOS, "ALL"))
	}
	w.newLine("AllocNodes", cmp.Or(p.AllocNodes, "ALL")).add("Default", yesNo(p.Default))
	if p.CPUBind != "" {
		w.add("CpuBind", p.CPUBind+" ")
	}
	w.add("QoS", cmp.Or(p.QOS, "N/A"))
	if p.Alternate != "" {
		w.newLine("Alternate", p.Alternate)
	}
	def := "NONE"
	if p.DefaultTime != 0 || p.RequiresTime {
		def = string(slurm.AppendLimit(nil, p.DefaultTime))
	}
	maxTime := p.MaxTime
	if maxTime == 0 && !p.ZeroMaxTime {
		maxTime = job.Unlimited
	}
	exclusive, sharing := partition.Exclusivity(p.OverSubscribe, p.ExclusiveUser)
	w.newLine("DefaultTime", def).add("DisableRootJobs", yesNo(p.DisableRoot)).add("Exclusive", exclusive).
		add("GraceTime", decimal(p.GraceTime)).add("Hidden", yesNo(p.Hidden))
	w.newLine("MaxNodes", formatLimit(p.MaxNodes)).add("MaxTime", string(slurm.AppendLimit(nil, maxTime))).add("MinNodes", decimal(p.MinNodes)).add("LLN", yesNo(p.LLN)).
		add("MaxCPUsPerNode", formatLimit(p.MaxCPUsNode)).add("MaxCPUsPerSocket", formatLimit(p.MaxCPUsSocket))
	if p.NodeSets != "" {
		w.newLine("NodeSets", p.NodeSets)
	}
	w.newLine("Nodes", orNull(p.Nodes))
	w.newLine("PriorityJobFactor", decimal(p.JobFactor)).add("PriorityTier", decimal(p.PriorityTier)).add("RootOnly", yesNo(p.RootOnly)).add("ReqResv", yesNo(p.ReqResv)).
		add("OverSubscribe", sharing)
	w.newLine("OverTimeLimit", "NONE").add("PreemptMode", cmp.Or(strings.ToUpper(p.PreemptMode), "OFF"))
	w.newLine("State", p.State).add("TotalCPUs", decimal(p.Total.CPUs)).add("TotalNodes", decimal(p.Total.Nodes)).add("SelectTypeParameters", "NONE")
	w.newLine("JobDefaults", orNull(p.GPUDefaults.String()))
	defKey, defMem := memoryPair("DefMem", p.DefMemory)
	maxKey, maxMem := memoryPair("MaxMem", p.MaxMemory)
	w.newLine(defKey, defMem).add(maxKey, maxMem)
	w.newLine("TRES", orNull(string(slurm.AppendTRES(nil, &p.Total, x.Unit))))
	if p.Billing != "" {
		w.newLine("TRESBillingWeights", p.Billing)
	}
	if power := &p.Power; power.Enabled {
		w.newLine("ResumeTimeout", formatPowerTime(power.ResumeTimeout)).add("SuspendTimeout", formatPowerTime(power.SuspendTimeout)).
			add("SuspendTime", formatPowerTime(power.SuspendTime)).add("PowerDownOnIdle", yesNo(power.DownOnIdle))
	}
	if p.SpareNodes > 0 {
		w.newLine("SpareNodes", decimal(p.SpareNodes)).add("SpareNodeList", orNull(p.SparePool))
	}
	return w.end()
}

// formatPowerTime formats a power saving time or timeout. seconds is nil if the cluster's value
// applies.
func formatPowerTime(seconds *uint32) string {
	switch {
	case seconds == nil:
		return "GLOBAL"
	case *seconds == api.NeverSuspend:
		return "INFINITE"
	}
	return decimal(*seconds)
}

// memoryPair returns the key and value for a memory default or limit. The key gets the suffix
// PerCPU or PerNode.
func memoryPair(key string, m job.Memory) (string, string) {
	switch {
	case m.Per == job.MemoryPerCPU && m.MB != 0:
		return key + "PerCPU", decimal(m.MB)
	case m.MB == 0:
		return key + "PerNode", "UNLIMITED"
	}
	return key + "PerNode", decimal(m.MB)
}

// AppendReservation appends one reservation in the format of scontrol show reservation.
func AppendReservation(dst []byte, x *Context, r *api.ReservationRecord, oneLine bool) []byte {
	w := newRecordWriter(dst, oneLine)
	w.pair("ReservationName", r.Name).add("StartTime", formatTime(x, r.Start, "Unknown")).add("EndTime", formatTime(x, r.End, "Unknown")).
		add("Duration", string(slurm.AppendDuration(nil, int64(r.End.Sub(r.Start)/time.Second))))
	w.newLine("Nodes", orNull(r.Nodes)).add("NodeCnt", decimal(r.NodeCount)).add("CoreCnt", decimal(r.Cores)).add("Features", orNull(r.Features)).
		add("PartitionName", orNull(r.Partition)).add("Flags", partition.FormatReservationFlags(r.Flags, r.PurgeSeconds))
	for _, p := range r.Parts {
		w.newLine("  NodeName", p.Node).add("CoreIDs", p.Cores)
	}
	tres := job.Resources{CPUs: r.CPUs, GRES: r.GRES}
	w.newLine("TRES", orNull(string(slurm.AppendTRES(nil, &tres, x.Unit))))
	w.newLine("AllowedPartitions", joinOrDefault(r.AllowedPartitions, null)).add("QOS", joinOrDefault(r.QOS, null))
	w.newLine("Users", joinOrDefault(r.Users, null)).add("Groups", joinOrDefault(r.Groups, null)).add("Accounts", joinOrDefault(r.Accounts, null)).add("Licenses", orNull(Licenses(r.Licenses))).
		add("State", ReservationState(x, r)).add("BurstBuffer", null)
	delay := null
	if r.MaxStartDelay > 0 {
		delay = string(slurm.AppendDuration(nil, int64(r.MaxStartDelay)))
	}
	w.newLine("MaxStartDelay", delay)
	if r.Comment != "" {
		w.newLine("Comment", r.Comment)
	}
	return w.end()
}

// AppendLicense appends one license in the format of scontrol show licenses.
func AppendLicense(dst []byte, l *api.LicenseRecord, oneLine bool) []byte {
	line := "\n    "
	if oneLine {
		line = " "
	}
	w := &recordWriter{dst, line}
	w.pair("LicenseName", l.Name)
	w.newLine("Total", decimal(l.Total)).add("Used", decimal(l.Used)).add("Free", decimal(l.Total-min(l.Used, l.Total))).add("Reserved", decimal(l.Reserved))
	if r := l.Remote; r != nil {
		w.add("Remote", "yes")
		w.newLine("LastConsumed", decimal(r.LastConsumed)).add("LastDeficit", decimal(r.Deficit)).add("LastUpdate", time.Unix(r.UpdatedAt, 0).Format("2006-01-02T15:04:05"))
	} else {
		w.add("Remote", "no")
	}
	return append(w.dst, '\n')
}

// AppendConfig appends the configuration in the format of scontrol show config.
func AppendConfig(dst []byte, x *Context, c *api.ConfigReply) []byte {
	dst = append(dst, "Configuration data as of "...)
	dst = append(x.Times.Append(dst, x.Now, "Unknown"), '\n')
	for _, p := range c.Pairs {
		value := p.Value
		if p.Key == "BOOT_TIME" {
			value = formatTime(x, job.Time(p.Number*1000), "Unknown")
		}
		start := len(dst)
		dst = append(dst, p.Key...)
		if len(p.Key) < configKeyWidth {
			dst = fit(dst, start, configKeyWidth, false, false)
		}
		dst = append(append(append(dst, " = "...), value...), '\n')
	}
	return append(dst, '\n')
}

// configKeyWidth is the width of the parameter name column of scontrol show config.
const configKeyWidth = 23

// NodeGRESDrain returns a node's GresDrain: the devices that take no jobs, or "N/A".
func NodeGRESDrain(n *api.NodeRecord) string { return cmp.Or(n.GRESDrain, "N/A") }
