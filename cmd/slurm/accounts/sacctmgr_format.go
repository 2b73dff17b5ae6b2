package accounts

import (
	"slices"
	"strconv"
	"strings"

	"muster/cmd/slurm/cli"
)

// formatField is a column that format= of "sacctmgr show" can select. A name selects the first
// field in formatFields that it matches, as in sacctmgr(1) of Slurm 26.05.
type formatField struct {
	header string
	width  int
	names  string // space-separated NAME/N, where N is the shortest abbreviation
}

func formatFields() []formatField {
	return []formatField{
		{"Account", 10, "account/3 acct/4"}, {"ActionRaw", 10, "actionraw/7"}, {"Action", 20, "action/4"}, {"Actor", 10, "actor/4"}, {"Admin", 9, "adminlevel/2"}, {"Allowed", 8, "allowed/2"}, {"Assocs", 10, "associations/2"},
		{"Class", 9, "classification/3"}, {"Cluster Nodes", 20, "clusternodes/8"}, {"Cluster", 10, "clusters/2"}, {"Coord Accounts", 20, "coordinators/3"}, {"Comment", 20, "comment/3"},
		{"ControlHost", 15, "controlhost/8"}, {"ControlPort", 12, "controlport/8"}, {"Count", 6, "count/3"},
		{"# Allowed", 10, "countallowed/6"}, {"# Used", 10, "countused/6"}, {"CPU Cnt", 7, "cpucount/2"},
		{"Def Acct", 10, "defaultaccount/8 defaccount/10"}, {"Def QOS", 9, "defaultqos/8"}, {"Def WCKey", 10, "defaultwckey/8 defwckey/8"}, {"Descr", 20, "description/3"},
		{"Duration", 13, "duration/2"}, {"EventRaw", 8, "eventraw/6"}, {"Event", 7, "event/2"}, {"Extra", 20, "extra/2"}, {"Features", 20, "features/3"}, {"Federation", 10, "federation/3"}, {"FedState", 12, "fedstate/4"}, {"FedStateRaw", 11, "fedstateraw/9"},
		{"Flags", 20, "flags/2"}, {"GraceTime", 10, "gracetime/3"},
		{"GrpCPUs", 8, "grpcpus/6"}, {"GrpCPUMins", 11, "grpcpumins/7"}, {"GrpCPURunMins", 13, "grpcpurunmins/7"}, {"GrpTRES", 13, "grptres/7"},
		{"GrpTRESMins", 13, "grptresmins/7"}, {"GrpTRESRunMins", 13, "grptresrunmins/7"}, {"GrpJobs", 7, "grpjobs/4"}, {"GrpJobsAccrue", 13, "grpjobsaccrue/8"},
		{"GrpMem", 7, "grpmemory/4"}, {"GrpNodes", 8, "grpnodes/4"}, {"GrpSubmit", 9, "grpsubmitjobs/4"}, {"GrpWall", 11, "grpwall/4"}, {"GuaranteedTRES", 20, "guaranteedtres/4"},
		{"BudgetHours", 20, "budgethours/3"}, {"BudgetPeriod", 12, "budgetperiod/7"}, {"Groups", 20, "groups/3"},
		{"ID", 6, "id/2"}, {"Info", 20, "info/3"}, {"InstanceId", 20, "instanceid/9"}, {"InstanceType", 20, "instancetype/9"}, {"Lineage", -20, "lineage/1"},
		{"MaxCPUMins", 11, "maxcpuminsperjob/7"}, {"MaxCPUs", 8, "maxcpusperjob/7"}, {"MaxCPUsPU", 9, "maxcpusperuser/11 maxcpuspu/9"},
		{"MaxTRES", 13, "maxtres/7 maxtrespj/9 maxtresperjob/11"}, {"MaxTRESPerNode", 14, "maxtrespernode/11 maxtrespn/9"}, {"MaxTRESMins", 13, "maxtresminsperjob/8 maxtresminspj/13"},
		{"MaxTRESRunMinsPA", 16, "maxtresrunminsperaccount/18 maxtresrunminsperacct/18 maxtresrunminspa/15"}, {"MaxTRESRunMinsPU", 16, "maxtresrunminsperuser/8 maxtresrunminspu/8"},
		{"MaxTRESPA", 13, "maxtresperaccount/11 maxtresperacct/11 maxtrespa/9"}, {"MaxTRESPU", 13, "maxtresperuser/11 maxtrespu/9"},
		{"MaxJobs", 7, "maxjobs/4"}, {"MaxJobsAccrue", 13, "maxjobsaccrue/8"}, {"MaxJobsAccruePA", 15, "maxjobsaccrueperaccount/17 maxjobsaccrueperacct/17 maxjobsaccruepa/15"},
		{"MaxJobsAccruePU", 15, "maxjobsaccrueperuser/17 maxjobsaccruepu/15"}, {"MaxJobsPA", 9, "maxjobsperaccount/11 maxjobsperacct/11 maxjobspa/9"}, {"MaxJobsPU", 9, "maxjobsperuser/11 maxjobspu/9"},
		{"MaxNodes", 8, "maxnodesperjob/4"}, {"MaxNodesPU", 10, "maxnodesperuser/12 maxnodespu/10"}, {"MinPrioThres", 12, "minpriothreshold/4"},
		{"MaxSubmit", 9, "maxsubmitjobs/4"}, {"MaxSubmitPA", 11, "maxsubmitjobsperaccount/17 maxsubmitjobsperacct/17 maxsubmitjobspa/15 maxsubmitpa/11"},
		{"MaxSubmitPU", 11, "maxsubmitjobsperuser/10 maxsubmitjobspu/10 maxsubmitpu/6"}, {"MaxWall", 11, "maxwalldurationperjob/4"}, {"MinCPUs", 8, "mincpusperjob/7"}, {"MinTRES", 13, "mintresperjob/7"},
		{"Name", 10, "name/2"}, {"NodeCount", 9, "nodecount/5"}, {"NodeInx", 9, "nodeinx/5"}, {"NodeName", -15, "nodenames/5"}, {"Org", 20, "organization/1"}, {"ParentID", 8, "parentid/7"}, {"ParentName", 10, "parentname/7"}, {"Partition", 10, "partition/4"},
		{"PreemptMode", 11, "preemptmode/8"}, {"Preempt", 10, "preempt/7"}, {"PreemptExemptTime", 19, "preemptexempttime/8"}, {"Priority", 10, "priority/3"}, {"Problem", 40, "problem/1"},
		{"QOS", 20, "qoslevel/3"}, {"QOS_RAW", 10, "qosrawlevel/4"}, {"Reason", 30, "reason/1"}, {"RPC", 5, "rpc/1"}, {"Server", 10, "server/3"}, {"ServerType", 10, "servertype/7"}, {"Share", 9, "share/1 fairshare/2"},
		{"StateRaw", 8, "stateraw/6"}, {"State", 6, "state/1"}, {"Time", 19, "timestamp/2"}, {"TimeEligible", 19, "timeeligible/6 eligible/2"}, {"TimeEnd", 19, "timeend/6 end/2"}, {"TimeStart", 19, "timestart/7 start/3"}, {"TimeSubmit", 19, "timesubmit/6 submit/2"}, {"TRES", 20, "tres/2"}, {"Type", 8, "type/2"},
		{"UnusedWall", 10, "unusedwall/2"}, {"UsageFactor", 11, "usagefactor/6"}, {"UsageThres", 10, "usagethreshold/6"}, {"LimitFactor", 11, "limitfactor/6"},
		{"Allocated", 9, "allocated/7"}, {"LastConsumed", 12, "lastconsumed/8"}, {"User", 10, "user/1"}, {"WCKeys", 20, "wckeys/2"}, {"Where", 20, "where/2"},
	}
}

// matches reports whether a lower-case word names or abbreviates the field.
func (f *formatField) matches(word string) bool {
	return slices.ContainsFunc(strings.Fields(f.names), func(entry string) bool {
		name, minLen, _ := strings.Cut(entry, "/")
		n, _ := strconv.Atoi(minLen)
		return strings.HasPrefix(name, word) && len(word) >= min(n, len(name))
	})
}

// parseSacctmgrFormat returns the columns that format selects, in its order and with its widths.
// available lists the columns that the listing can fill; others stay empty, as in Slurm. In a tree
// listing, Account is left-aligned unless it has an explicit width.
func parseSacctmgrFormat(available []column, format string, tree bool) ([]column, error) {
	fields := formatFields()
	var out []column
	for _, word := range cli.SplitList(format) {
		name, width, hasWidth := strings.Cut(word, "%")
		at := slices.IndexFunc(fields, func(f formatField) bool { return f.matches(strings.ToLower(name)) })
		if at < 0 {
			return nil, unknownFieldError(name)
		}
		h := column{name: fields[at].header, width: fields[at].width}
		if k := slices.IndexFunc(available, func(x column) bool { return x.name == h.name || x.name == "WCKey" && h.name == "WCKeys" }); k >= 0 {
			h.field = available[k].field
		}
		switch {
		case hasWidth:
			if n, err := strconv.Atoi(width); err == nil && n != 0 { // otherwise keep the default width
				h.width = max(-maxColumnWidth, min(n, maxColumnWidth))
			}
		case tree && h.name == "Account":
			h.width = -20
		}
		out = append(out, h)
	}
	return out, nil
}
