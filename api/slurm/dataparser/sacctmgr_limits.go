package dataparser

import (
	"strings"

	"muster/api/slurm"
)

func (b *AccountingTables) writeAssociation(w *Writer, r record) {
	shares := r["share"]
	if shares == "parent" {
		shares = "2147483647"
	}
	isDefault := func(w *Writer, key string) { w.Bool(key, r["user"] != "" && r["defaccount"] == r["account"]) }
	leaves := []leaf{
		{"accounting", listValue(nil)},
		{"account", stringValue(r["account"])},
		{"cluster", stringValue(r["cluster"])},
		{"comment", stringValue(r["comment"])},
		{"default/qos", stringValue(r["defaultqos"])},
		{"flags", listValue(nil)},
		{"max/jobs/per/count", countValue(r["grpjobs"])},
		{"max/jobs/per/accruing", countValue(r["grpjobsaccrue"])},
		{"max/jobs/per/submitted", countValue(r["grpsubmit"])},
		{"max/tres/total", b.tresValue(r["grptres"])},
		{"max/tres/group/minutes", b.tresValue(r["grptresmins"])},
		{"max/tres/group/active", b.tresValue(r["grptresrunmins"])},
		{"max/tres/minutes/total", listValue(nil)},
		{"max/per/account/wall_clock", durationValue(r["grpwall"], 60)},
		{"id", func(w *Writer, key string) {
			w.Int(key, slurm.AssociationID(r["account"], r["user"], r["partition"]))
		}},
		{"is_default", isDefault},
		{"lineage", stringValue(r["lineage"])},
		{"max/jobs/active", countValue(r["maxjobs"])},
		{"max/jobs/accruing", countValue(r["maxjobsaccrue"])},
		{"max/jobs/total", countValue(r["maxsubmit"])},
		{"max/tres/minutes/per/job", b.tresValue(r["maxtresmins"])},
		{"max/tres/per/job", b.tresValue(r["maxtres"])},
		{"max/tres/per/node", b.tresValue(r["maxtrespernode"])},
		{"max/jobs/per/wall_clock", durationValue(r["maxwall"], 60)},
		{"min/priority_threshold", countValue(r["minprio"])},
		{"parent_account", stringValue(r["parentname"])},
		{"partition", stringValue(r["partition"])},
		{"priority", countValue(r["priority"])},
		{"qos", listValue(splitList(r["qos"]))},
		{"shares_raw", func(w *Writer, key string) { w.Int(key, parseIntOrZero(shares)) }},
		{"user", stringValue(r["user"])},
	}
	// Slurm's schema has no such key, so it appears only where a guarantee is set.
	if guarantee := r["guaranteedtres"]; guarantee != "" {
		leaves = append(leaves, leaf{"guaranteed_tres", b.tresValue(guarantee)})
	}
	writeLeaves(w, leaves)
}

func (b *AccountingTables) writeQOS(w *Writer, r record) {
	writeLeaves(w, []leaf{
		{"description", stringValue(r["description"])},
		{"flags", listValue(qosFlagNames(r["flags"]))},
		{"id", func(w *Writer, key string) { w.Int(key, slurm.QOSID(r["name"])) }},
		{"limits/grace_time", func(w *Writer, key string) { w.Int(key, parseSeconds(r["gracetime"])) }},
		{"limits/max/active_jobs/accruing", countValue(r["grpjobsaccrue"])},
		{"limits/max/active_jobs/count", countValue(r["grpjobs"])},
		{"limits/max/jobs/count", countValue(r["grpsubmit"])},
		{"limits/max/tres/total", b.tresValue(r["grptres"])},
		{"limits/max/tres/minutes/total", b.tresValue(r["grptresmins"])},
		{"limits/max/tres/minutes/per/qos", b.tresValue(r["grptresrunmins"])},
		{"name", stringValue(r["name"])},
		{"limits/max/wall_clock/per/qos", durationValue(r["grpwall"], 60)},
		{"limits/factor", floatValue(r["limitfactor"])},
		{"limits/max/jobs/active_jobs/per/account", countValue(r["maxjobspa"])},
		{"limits/max/jobs/active_jobs/per/user", countValue(r["maxjobspu"])},
		{"limits/max/accruing/per/account", countValue(r["maxjobsaccruepa"])},
		{"limits/max/accruing/per/user", countValue(r["maxjobsaccruepu"])},
		{"limits/max/jobs/per/account", countValue(r["maxsubmitpa"])},
		{"limits/max/jobs/per/user", countValue(r["maxsubmitpu"])},
		{"limits/max/tres/minutes/per/job", b.tresValue(r["maxtresmins"])},
		{"limits/max/tres/per/account", b.tresValue(r["maxtrespa"])},
		{"limits/max/tres/per/job", b.tresValue(r["maxtres"])},
		{"limits/max/tres/per/node", b.tresValue(r["maxtrespernode"])},
		{"limits/max/tres/per/user", b.tresValue(r["maxtrespu"])},
		{"limits/max/tres/minutes/per/account", b.tresValue(r["maxtresrunminspa"])},
		{"limits/max/tres/minutes/per/user", b.tresValue(r["maxtresrunminspu"])},
		{"limits/max/wall_clock/per/job", durationValue(r["maxwall"], 60)},
		{"limits/min/priority_threshold", countValue(r["minprio"])},
		{"limits/min/tres/per/job", b.tresValue(r["mintres"])},
		{"preempt/list", listValue(splitList(r["preempt"]))},
		{"preempt/mode", listValue(PreemptModes(r["preemptmode"]))},
		{"preempt/exempt_time", durationValue(r["preemptexempttime"], 1)},
		{"priority", countValue(r["priority"])},
		{"usage_factor", floatValue(r["usagefactor"])},
		{"usage_threshold", floatValue(r["usagethreshold"])},
	})
}

// PreemptModes converts the PreemptMode of a QOS, as sacctmgr shows it, to its names in Slurm's JSON, which
// has none for the modifiers "within" and "priority".
func PreemptModes(shown string) []string {
	for _, mode := range splitList(strings.ToUpper(shown)) {
		switch mode {
		case "SUSPEND", "REQUEUE", "CANCEL":
			return []string{mode}
		}
	}
	return []string{"DISABLED"}
}

// qosFlagNames converts a comma-separated list of QOS flags to their names in Slurm's JSON.
func qosFlagNames(shown string) []string {
	names := map[string]string{
		"DenyOnLimit": "DENY_LIMIT", "EnforceUsageThreshold": "ENFORCE_USAGE_THRESHOLD", "PartitionMinNodes": "PARTITION_MINIMUM_NODE",
		"PartitionMaxNodes": "PARTITION_MAXIMUM_NODE", "PartitionTimeLimit": "PARTITION_TIME_LIMIT", "RequiresReservation": "REQUIRED_RESERVATION",
		"OverPartQOS": "OVERRIDE_PARTITION_QOS", "NoReserve": "NO_RESERVE", "NoDecay": "NO_DECAY", "UsageFactorSafe": "USAGE_FACTOR_SAFE", "Relative": "RELATIVE",
	}
	out := splitList(shown)
	for i := range out {
		out[i] = names[out[i]]
	}
	return out
}
