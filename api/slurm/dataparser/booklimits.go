package dataparser

import (
	"strings"

	"muster/api/slurm"
)

func (b *Book) association(w *Writer, r record) {
	shares := r["share"]
	if shares == "parent" {
		shares = "2147483647"
	}
	user := func(w *Writer, key string) { w.Bool(key, r["user"] != "" && r["defaccount"] == r["account"]) }
	writeLeaves(w, []leaf{
		{"accounting", list(nil)}, {"account", text(r["account"])}, {"cluster", text(r["cluster"])}, {"comment", text("")},
		{"default/qos", text(r["defaultqos"])}, {"flags", list(nil)},
		{"max/jobs/per/count", count(r["grpjobs"])}, {"max/jobs/per/accruing", count(r["grpjobsaccrue"])},
		{"max/jobs/per/submitted", count(r["grpsubmit"])}, {"max/tres/total", b.amounts(r["grptres"])},
		{"max/tres/group/minutes", b.amounts(r["grptresmins"])}, {"max/tres/group/active", b.amounts(r["grptresrunmins"])},
		{"max/tres/minutes/total", list(nil)}, {"max/per/account/wall_clock", lasting(r["grpwall"], 60)},
		{"id", func(w *Writer, key string) {
			w.Int(key, slurm.AssociationNumber(r["account"], r["user"], r["partition"]))
		}},
		{"is_default", user}, {"lineage", text(r["lineage"])},
		{"max/jobs/active", count(r["maxjobs"])}, {"max/jobs/accruing", count(r["maxjobsaccrue"])}, {"max/jobs/total", count(r["maxsubmit"])},
		{"max/tres/minutes/per/job", b.amounts(r["maxtresmins"])}, {"max/tres/per/job", b.amounts(r["maxtres"])},
		{"max/tres/per/node", b.amounts(r["maxtrespernode"])}, {"max/jobs/per/wall_clock", lasting(r["maxwall"], 60)},
		{"min/priority_threshold", count(r["minprio"])}, {"parent_account", text(r["parentname"])}, {"partition", text(r["partition"])},
		{"priority", count(r["priority"])}, {"qos", list(texts(r["qos"]))},
		{"shares_raw", func(w *Writer, key string) { w.Int(key, whole(shares)) }}, {"user", text(r["user"])},
	})
}

func (b *Book) qos(w *Writer, r record) {
	mode := strings.ToUpper(r["preemptmode"])
	if mode == "CLUSTER" || mode == "OFF" {
		mode = "DISABLED"
	}
	writeLeaves(w, []leaf{
		{"description", text(r["description"])}, {"flags", list(flagsOf(r["flags"]))},
		{"id", func(w *Writer, key string) { w.Int(key, slurm.QOSNumber(r["name"])) }},
		{"limits/grace_time", func(w *Writer, key string) { w.Int(key, seconds(r["gracetime"])) }},
		{"limits/max/active_jobs/accruing", count(r["grpjobsaccrue"])}, {"limits/max/active_jobs/count", count(r["grpjobs"])},
		{"limits/max/jobs/count", count(r["grpsubmit"])}, {"limits/max/tres/total", b.amounts(r["grptres"])},
		{"limits/max/tres/minutes/total", b.amounts(r["grptresmins"])}, {"limits/max/tres/minutes/per/qos", b.amounts(r["grptresrunmins"])},
		{"name", text(r["name"])}, {"limits/max/wall_clock/per/qos", lasting(r["grpwall"], 60)}, {"limits/factor", ratio(r["limitfactor"])},
		{"limits/max/jobs/active_jobs/per/account", count(r["maxjobspa"])}, {"limits/max/jobs/active_jobs/per/user", count(r["maxjobspu"])},
		{"limits/max/accruing/per/account", count(r["maxjobsaccruepa"])}, {"limits/max/accruing/per/user", count(r["maxjobsaccruepu"])},
		{"limits/max/jobs/per/account", count(r["maxsubmitpa"])}, {"limits/max/jobs/per/user", count(r["maxsubmitpu"])},
		{"limits/max/tres/minutes/per/job", b.amounts(r["maxtresmins"])}, {"limits/max/tres/per/account", b.amounts(r["maxtrespa"])},
		{"limits/max/tres/per/job", b.amounts(r["maxtres"])}, {"limits/max/tres/per/node", b.amounts(r["maxtrespernode"])},
		{"limits/max/tres/per/user", b.amounts(r["maxtrespu"])}, {"limits/max/tres/minutes/per/account", b.amounts(r["maxtresrunminspa"])},
		{"limits/max/tres/minutes/per/user", b.amounts(r["maxtresrunminspu"])}, {"limits/max/wall_clock/per/job", lasting(r["maxwall"], 60)},
		{"limits/min/priority_threshold", count(r["minprio"])}, {"limits/min/tres/per/job", b.amounts(r["mintres"])},
		{"preempt/list", list(texts(r["preempt"]))}, {"preempt/mode", list([]string{mode})}, {"preempt/exempt_time", lasting(r["preemptexempttime"], 1)},
		{"priority", count(r["priority"])}, {"usage_factor", ratio(r["usagefactor"])}, {"usage_threshold", ratio(r["usagethreshold"])},
	})
}

// flagsOf gives the flags of a QOS the names that Slurm has for them here.
func flagsOf(shown string) []string {
	names := map[string]string{
		"DenyOnLimit": "DENY_LIMIT", "EnforceUsageThreshold": "ENFORCE_USAGE_THRESHOLD", "PartitionMinNodes": "PARTITION_MINIMUM_NODE",
		"PartitionMaxNodes": "PARTITION_MAXIMUM_NODE", "PartitionTimeLimit": "PARTITION_TIME_LIMIT", "RequiresReservation": "REQUIRED_RESERVATION",
		"OverPartQOS": "OVERRIDE_PARTITION_QOS", "NoReserve": "NO_RESERVE", "NoDecay": "NO_DECAY", "UsageFactorSafe": "USAGE_FACTOR_SAFE", "Relative": "RELATIVE",
	}
	out := texts(shown)
	for i := range out {
		out[i] = names[out[i]]
	}
	return out
}
