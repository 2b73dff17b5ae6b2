package dataparser

import (
	"muster/accounting"
	"muster/api"
	"muster/partition"
	"muster/slurm"
)

func (b accountingWriter) writeAssociation(w *Writer, r *api.AssociationRecord) {
	var flags []string
	if r.Deleted {
		flags = []string{"DELETED"}
	}
	leaves := []leaf{
		{"accounting", listValue(nil)},
		{"account", stringValue(r.Account)},
		{"cluster", stringValue(b.list.Cluster)},
		{"comment", stringValue(r.Comment)},
		{"default/qos", stringValue(r.DefaultQOS)},
		{"flags", listValue(flags)},
		{"max/jobs/per/count", boundValue(r.Limits.GrpJobs)},
		{"max/jobs/per/accruing", boundValue(r.Limits.GrpJobsAccrue)},
		{"max/jobs/per/submitted", boundValue(r.Limits.GrpSubmit)},
		{"max/tres/total", b.tresValue(r.Limits.GrpTRES)},
		{"max/tres/group/minutes", b.tresValue(r.Limits.GrpTRESMins)},
		{"max/tres/group/active", b.tresValue(r.Limits.GrpTRESRunMins)},
		{"max/tres/minutes/total", listValue(nil)},
		{"max/per/account/wall_clock", boundValue(r.Limits.GrpWall)},
		{"id", intValue(slurm.AssociationID(r.Account, r.User, r.Partition))},
		{"is_default", func(w *Writer, key string) { w.Bool(key, r.IsDefault()) }},
		{"lineage", stringValue(r.Lineage)},
		{"max/jobs/active", boundValue(r.Limits.MaxJobs)},
		{"max/jobs/accruing", boundValue(r.Limits.MaxJobsAccrue)},
		{"max/jobs/total", boundValue(r.Limits.MaxSubmit)},
		{"max/tres/minutes/per/job", b.tresValue(r.Limits.MaxTRESMins)},
		{"max/tres/per/job", b.tresValue(r.Limits.MaxTRES)},
		{"max/tres/per/node", b.tresValue(r.Limits.MaxTRESPerNode)},
		{"max/jobs/per/wall_clock", boundValue(r.Limits.MaxWall)},
		{"min/priority_threshold", boundValue(r.Limits.MinPrio)},
		{"parent_account", stringValue(r.Parent)},
		{"partition", stringValue(r.Partition)},
		{"priority", boundValue(r.Priority)},
		{"qos", listValue(r.QOS)},
		{"shares_raw", intValue(int64(r.Shares))},
		{"user", stringValue(r.User)},
	}
	// Slurm's schema has no such key, so it appears only where a guarantee is set.
	if len(r.GuaranteedTRES) > 0 {
		leaves = append(leaves, leaf{"guaranteed_tres", b.tresValue(r.GuaranteedTRES)})
	}
	writeLeaves(w, leaves)
}

func (b accountingWriter) writeQOS(w *Writer, r *api.QOSRecord) {
	writeLeaves(w, []leaf{
		{"description", stringValue(r.Description)},
		{"flags", listValue(qosFlagNames(w.Version, r))},
		{"id", intValue(slurm.QOSID(r.Name))},
		{"limits/grace_time", intValue(int64(r.GraceTime))},
		{"limits/max/active_jobs/accruing", boundValue(r.Limits.GrpJobsAccrue)},
		{"limits/max/active_jobs/count", boundValue(r.Limits.GrpJobs)},
		{"limits/max/jobs/count", boundValue(r.Limits.GrpSubmit)},
		{"limits/max/tres/total", b.tresValue(r.Limits.GrpTRES)},
		{"limits/max/tres/minutes/total", b.tresValue(r.Limits.GrpTRESMins)},
		{"limits/max/tres/minutes/per/qos", b.tresValue(r.Limits.GrpTRESRunMins)},
		{"name", stringValue(r.Name)},
		{"limits/max/wall_clock/per/qos", boundValue(r.Limits.GrpWall)},
		{"limits/factor", decimalValue(slurm.FormatThousandths(r.LimitFactor))},
		{"limits/max/jobs/active_jobs/per/account", boundValue(r.PerAccount.Jobs)},
		{"limits/max/jobs/active_jobs/per/user", boundValue(r.PerUser.Jobs)},
		{"limits/max/accruing/per/account", boundValue(r.PerAccount.JobsAccrue)},
		{"limits/max/accruing/per/user", boundValue(r.PerUser.JobsAccrue)},
		{"limits/max/jobs/per/account", boundValue(r.PerAccount.Submit)},
		{"limits/max/jobs/per/user", boundValue(r.PerUser.Submit)},
		{"limits/max/tres/minutes/per/job", b.tresValue(r.Limits.MaxTRESMins)},
		{"limits/max/tres/per/account", b.tresValue(r.PerAccount.TRES)},
		{"limits/max/tres/per/job", b.tresValue(r.Limits.MaxTRES)},
		{"limits/max/tres/per/node", b.tresValue(r.Limits.MaxTRESPerNode)},
		{"limits/max/tres/per/user", b.tresValue(r.PerUser.TRES)},
		{"limits/max/tres/minutes/per/account", b.tresValue(r.PerAccount.TRESRunMins)},
		{"limits/max/tres/minutes/per/user", b.tresValue(r.PerUser.TRESRunMins)},
		{"limits/max/wall_clock/per/job", boundValue(r.Limits.MaxWall)},
		{"limits/min/priority_threshold", boundValue(r.Limits.MinPrio)},
		{"limits/min/tres/per/job", b.tresValue(r.MinTRES)},
		{"preempt/list", listValue(r.Preempt)},
		{"preempt/mode", listValue([]string{PreemptModeName(r.PreemptMode)})},
		{"preempt/exempt_time", boundValue(r.PreemptExemptTime)},
		{"priority", boundValue(accounting.AtMost(uint64(r.Priority)))},
		{"usage_factor", decimalValue(slurm.FormatUsageFactor(r.UsageFactor))},
		{"usage_threshold", decimalValue(slurm.FormatMillionths(r.UsageThreshold))},
	})
}

// PreemptModeName returns the name of a QOS's PreemptMode in Slurm's JSON.
func PreemptModeName(mode partition.PreemptMode) string {
	switch mode {
	case partition.PreemptSuspend, partition.PreemptRequeue, partition.PreemptCancel:
		return mode.String()
	}
	return "DISABLED"
}

// QOSFlagNames returns the name of each QOS flag in Slurm's JSON.
func QOSFlagNames() map[accounting.QOSFlags]string {
	return map[accounting.QOSFlags]string{
		accounting.DenyOnLimit: "DENY_LIMIT", accounting.EnforceUsageThreshold: "ENFORCE_USAGE_THRESHOLD",
		accounting.PartitionMinNodes: "PARTITION_MINIMUM_NODE", accounting.PartitionMaxNodes: "PARTITION_MAXIMUM_NODE",
		accounting.PartitionTimeLimit: "PARTITION_TIME_LIMIT", accounting.RequiresReservation: "REQUIRED_RESERVATION",
		accounting.OverPartQOS: "OVERRIDE_PARTITION_QOS", accounting.NoReserve: "NO_RESERVE", accounting.NoDecay: "NO_DECAY",
		accounting.UsageFactorSafe: "USAGE_FACTOR_SAFE", accounting.Relative: "RELATIVE",
	}
}

func qosFlagNames(version Version, q *api.QOSRecord) []string {
	names := QOSFlagNames()
	if q.Deleted && version >= V43 {
		return []string{"DELETED"}
	}
	var out []string
	for _, flag := range q.Flags.List() {
		out = append(out, names[flag])
	}
	return out
}
