package slurm

import (
	"cmp"
	"slices"
	"strings"

	"muster/slurm/field"
)

// Entity is the kind of object that scontrol update, create or delete acts on.
type Entity uint8

// Entities of scontrol update.
const (
	UpdateJob Entity = iota + 1
	UpdateNode
	UpdatePartition
	UpdateReservation
)

// updateField is one field of scontrol update.
type updateField struct {
	name    string
	minLen  int    // length of the shortest accepted abbreviation
	aliasOf string // the field that this one is an alias of; "" if none
	isTime  bool   // the value is a timestamp, which the client resolves
}

// updateFields lists each entity's fields in scontrol's lookup order. The order matters because an
// abbreviation selects the first match. Those of jobs are in package field, except for selectors and aliases.
var updateFields = [...][]updateField{
	UpdateJob: {
		{"JobId", 3, "", false},
		{"ReqProcs", 8, "NumTasks", false},
		{"ReqNodes", 8, "NumNodes", false},
		{"Name", 2, "JobName", false},
		{"Shared", 2, "OverSubscribe", false},
		{"NodeList", 8, "ReqNodeList", false},
		{"Gres", 2, "TresPerNode", false},
		{"EligibleTime", 2, "StartTime", true},
		{"NumSpares", 9, "SpareNodes", false},
		{"UserId", 3, "", false},
	},
	UpdateNode: {
		{"NodeName", 1, "", false},
		{"NodeAddr", 5, "", false},
		{"NodeHostname", 5, "", false},
		{"ActiveFeatures", 3, "", false},
		{"AvailableFeatures", 3, "Features", false},
		{"Features", 1, "", false},
		{"Comment", 3, "", false},
		{"Extra", 3, "", false},
		{"CpuBind", 7, "", false},
		{"Gres", 1, "", false},
		{"InstanceId", 9, "", false},
		{"InstanceType", 9, "", false},
		{"Weight", 1, "", false},
		{"Reason", 1, "", false},
		{"State", 1, "", false},
	},
	UpdatePartition: {
		{"PartitionName", 1, "", false},
		{"MaxTime", 4, "", false},
		{"DefaultTime", 8, "", false},
		{"MaxCPUsPerNode", 4, "", false},
		{"MaxCPUsPerSocket", 4, "", false},
		{"MaxNodes", 4, "", false},
		{"MinNodes", 2, "", false},
		{"Default", 7, "", false},
		{"DisableRootJobs", 1, "", false},
		{"Hidden", 1, "", false},
		{"LLN", 1, "", false},
		{"RootOnly", 3, "", false},
		{"ReqResv", 3, "", false},
		{"OverSubscribe", 5, "", false},
		{"Shared", 2, "OverSubscribe", false},
		{"PreemptMode", 3, "", false},
		{"Priority", 3, "", false},
		{"PriorityJobFactor", 9, "", false},
		{"PriorityTier", 9, "", false},
		{"State", 2, "", false},
		{"Nodes", 1, "", false},
		{"AllowGroups", 6, "", false},
		{"AllowAccounts", 6, "", false},
		{"AllowQos", 6, "", false},
		{"DenyAccounts", 5, "", false},
		{"DenyQos", 5, "", false},
		{"Alternate", 3, "", false},
		{"GraceTime", 5, "", false},
		{"DefMemPerCPU", 10, "", false},
		{"DefMemPerNode", 10, "", false},
		{"MaxMemPerCPU", 10, "", false},
		{"MaxMemPerNode", 10, "", false},
		{"QOS", 3, "", false},
		{"Exclusive", 9, "", false},
		{"ExclusiveUser", 10, "", false},
		{"TRESBillingWeights", 3, "", false},
		{"CpuBind", 7, "", false},
		{"JobDefaults", 4, "", false},
		{"PowerDownOnIdle", 3, "", false},
	},
	UpdateReservation: {
		{"ReservationName", 1, "", false},
		{"Accounts", 1, "", false},
		{"AllowedPartitions", 2, "", false},
		{"Groups", 1, "", false},
		{"QOS", 1, "", false},
		{"Comment", 3, "", false},
		{"Flags", 2, "", false},
		{"Users", 1, "", false},
		{"StartTime", 1, "", true},
		{"EndTime", 1, "", true},
		{"Duration", 1, "", false},
		{"NodeCnt", 5, "", false},
		{"NodeCount", 5, "NodeCnt", false},
		{"CoreCnt", 5, "", false},
		{"Nodes", 5, "", false},
		{"Features", 2, "", false},
		{"Licenses", 1, "", false},
		{"PartitionName", 1, "", false},
		{"Skip", 2, "", false},
		{"TRES", 1, "", false},
		{"TRESPerNode", 5, "", false},
		{"MaxStartDelay", 2, "", false},
	},
}

func updateFieldsOf(e Entity) []updateField {
	fields := slices.Clip(updateFields[e])
	for _, f := range field.All {
		if e == UpdateJob && f.Update != "" {
			fields = append(fields, updateField{name: f.Update, minLen: cmp.Or(f.Abbrev, len(f.Update)), isTime: f.Rules.Has(field.Timestamp)})
		}
	}
	return fields
}

// FindUpdateField returns the canonical name of an entity's field, given its name or an
// abbreviation in any case. isTime reports whether the field's value is a timestamp.
func FindUpdateField(e Entity, tag string) (name string, isTime, ok bool) {
	for _, f := range updateFieldsOf(e) {
		n := max(len(tag), f.minLen)
		if len(tag) >= f.minLen && n <= len(f.name) && strings.EqualFold(tag, f.name[:n]) {
			return cmp.Or(f.aliasOf, f.name), f.isTime, true
		}
	}
	return "", false, false
}
