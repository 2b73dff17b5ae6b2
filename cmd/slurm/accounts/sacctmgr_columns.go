package accounts

// defaultColumns returns the default columns of "sacctmgr show" for an entity, in Slurm's order,
// or nil if the entity has no listing. A column without a field stands for something that Muster
// does not support and is always empty.
func defaultColumns(entity string) []column {
	switch entity {
	case "account":
		return []column{{"Account", 10, "account", "name"}, {"Descr", 20, "descr", "description"}, {"Org", 20, "org", "organization"}}
	case "association":
		return associationColumns()
	case "cluster":
		return []column{{"Cluster", 10, "cluster", "name"}, {"ControlHost", 15, "controlhost", ""}, {"ControlPort", 12, "controlport", ""}, {"RPC", 5, "", ""}, {"Share", 9, "share", "fairshare"},
			{"GrpJobs", 7, "", ""}, {"GrpTRES", 13, "", ""}, {"GrpSubmit", 9, "", ""}, {"MaxJobs", 7, "", ""}, {"MaxTRES", 13, "", ""}, {"MaxSubmit", 9, "", ""}, {"MaxWall", 11, "", ""},
			{"QOS", 20, "qos", ""}, {"Def QOS", 9, "defaultqos", ""}}
	case "event":
		return []column{{"Cluster", 10, "cluster", ""}, {"NodeName", -15, "nodename", "node"}, {"TimeStart", 19, "timestart", "start"}, {"TimeEnd", 19, "timeend", "end"}, {"State", 6, "state", ""}, {"Reason", 30, "reason", ""}, {"User", 10, "user", ""}}
	case "federation":
		return []column{{"Federation", 10, "", ""}, {"Cluster", 10, "", ""}, {"ID", 2, "", ""}, {"Features", 20, "", ""}, {"FedState", 12, "", ""}}
	case "instance":
		return []column{{"Cluster", 10, "", ""}, {"NodeName", -15, "", ""}, {"TimeStart", 19, "", ""}, {"TimeEnd", 19, "", ""}, {"InstanceId", 20, "", ""}, {"InstanceType", 20, "", ""}, {"Extra", 20, "", ""}}
	case "problem":
		return []column{{"Cluster", 10, "cluster", ""}, {"Account", 10, "account", ""}, {"User", 10, "user", ""}, {"Problem", 40, "problem", ""}}
	case "qos":
		return qosColumns()
	case "reservation":
		return []column{{"Cluster", 10, "cluster", ""}, {"Name", 15, "name", ""}, {"TRES", 30, "tres", ""}, {"TimeStart", 19, "timestart", "start"}, {"TimeEnd", 19, "timeend", "end"}, {"UnusedWall", 10, "unusedwall", "unused"}}
	case "resource":
		return []column{{"Name", 10, "name", ""}, {"Server", 10, "server", ""}, {"Type", 8, "type", ""}, {"Count", 6, "count", ""}, {"LastConsumed", 12, "lastconsumed", ""},
			{"Allocated", 9, "allocated", ""}, {"ServerType", 10, "servertype", ""}, {"Flags", 20, "flags", ""}}
	case "transaction":
		return []column{{"Time", 19, "time", "timestamp"}, {"Action", 20, "action", ""}, {"Actor", 10, "actor", ""}, {"Where", 20, "where", ""}, {"Info", 20, "info", ""}}
	case "tre":
		return []column{{"Type", 8, "type", ""}, {"Name", 15, "name", ""}, {"ID", 6, "id", ""}}
	case "user":
		return []column{{"User", 10, "user", "name"}, {"Def Acct", 10, "defaccount", "defaultaccount"}, {"Admin", 9, "adminlevel", ""}}
	case "wckey":
		return []column{{"WCKey", 10, "wckey", "name"}, {"Cluster", 10, "cluster", ""}, {"User", 10, "user", ""}}
	}
	return nil
}

func associationColumns() []column {
	return []column{
		{"Cluster", 10, "cluster", ""}, {"Account", 10, "account", ""}, {"User", 10, "user", ""}, {"Partition", 10, "partition", ""}, {"Share", 9, "share", "fairshare"},
		{"Priority", 10, "priority", ""}, {"GrpJobs", 7, "grpjobs", ""}, {"GrpTRES", 13, "grptres", ""}, {"GrpSubmit", 9, "grpsubmit", "grpsubmitjobs"}, {"GrpWall", 11, "grpwall", ""},
		{"GrpTRESMins", 13, "grptresmins", ""}, {"MaxJobs", 7, "maxjobs", ""}, {"MaxTRES", 13, "maxtres", "maxtresperjob maxtrespj"}, {"MaxTRESPerNode", 14, "maxtrespernode", "maxtrespn"}, {"MaxSubmit", 9, "maxsubmit", "maxsubmitjobs"},
		{"MaxWall", 11, "maxwall", "maxwalldurationperjob"}, {"MaxTRESMins", 13, "maxtresmins", "maxtresminsperjob maxtresminspj"}, {"QOS", 20, "qos", ""}, {"Def QOS", 9, "defaultqos", ""}, {"GrpTRESRunMins", 13, "grptresrunmins", ""},
	}
}

// optionalColumns returns the columns that are shown only if format= names them.
func optionalColumns() []column {
	list := []column{{"NodeName", -15, "nodes", ""}, {"NodeCount", 9, "nodecount", ""}, {"ID", 6, "id", ""}, {"QOS_RAW", 10, "qosraw", ""}, {"Descr", 20, "description", ""}, {"Def WCKey", 10, "defwckey", "defaultwckey"}, {"TRES", 20, "tres", ""}, {"ParentName", 10, "parentname", ""}, {"LimitFactor", 11, "limitfactor", ""}, {"MinPrioThres", 12, "minprio", "minpriothreshold"},
		{"Comment", 20, "comment", ""}, {"Flags", 20, "flags", ""}, {"Duration", 13, "duration", ""}, {"Event", 7, "event", ""}, {"Class", 9, "classification", ""}, {"GrpJobsAccrue", 13, "grpjobsaccrue", ""}, {"MaxJobsAccrue", 13, "maxjobsaccrue", ""},
		{"MaxJobsAccruePA", 15, "maxjobsaccruepa", "maxjobsaccrueperaccount maxjobsaccrueperacct"}, {"MaxJobsAccruePU", 15, "maxjobsaccruepu", "maxjobsaccrueperuser"},
		{"BudgetHours", 20, "budgethours", ""}, {"BudgetPeriod", 12, "budgetperiod", ""}, {"Groups", 20, "groups", ""},
		{"GuaranteedTRES", 20, "guaranteedtres", ""}, {"Allowed", 8, "allowed", ""}}
	for _, s := range singleTRESColumns() {
		list = append(list, s.column)
	}
	return list
}

// userAssociationColumns returns the columns of "sacctmgr show user withassoc".
func userAssociationColumns() []column {
	return []column{
		{"User", 10, "user", "name"}, {"Def Acct", 10, "defaccount", "defaultaccount"}, {"Admin", 9, "adminlevel", ""}, {"Cluster", 10, "cluster", ""}, {"Account", 10, "account", ""},
		{"Partition", 10, "partition", ""}, {"Share", 9, "share", "fairshare"}, {"Priority", 10, "priority", ""}, {"MaxJobs", 7, "maxjobs", ""}, {"MaxNodes", 8, "maxnodes", ""}, {"MaxCPUs", 8, "maxcpus", ""},
		{"MaxSubmit", 9, "maxsubmit", ""}, {"MaxWall", 11, "maxwall", ""}, {"MaxCPUMins", 11, "maxcpumins", ""}, {"QOS", 20, "qos", ""}, {"Def QOS", 9, "defaultqos", ""},
	}
}

// accountAssociationColumns returns the columns of "sacctmgr show account withassoc".
func accountAssociationColumns() []column {
	return []column{
		{"Account", 10, "account", "name"}, {"Descr", 20, "descr", "description"}, {"Org", 20, "org", "organization"}, {"Cluster", 10, "cluster", ""}, {"ParentName", 10, "parentname", ""},
		{"User", 10, "user", ""}, {"Share", 9, "share", "fairshare"}, {"Priority", 10, "priority", ""}, {"GrpJobs", 7, "grpjobs", ""}, {"GrpNodes", 8, "grpnodes", ""}, {"GrpCPUs", 8, "grpcpus", ""},
		{"GrpMem", 7, "grpmem", ""}, {"GrpSubmit", 9, "grpsubmit", ""}, {"GrpWall", 11, "grpwall", ""}, {"GrpCPUMins", 11, "grpcpumins", ""}, {"MaxJobs", 7, "maxjobs", ""}, {"MaxNodes", 8, "maxnodes", ""},
		{"MaxCPUs", 8, "maxcpus", ""}, {"MaxSubmit", 9, "maxsubmit", ""}, {"MaxWall", 11, "maxwall", ""}, {"MaxCPUMins", 11, "maxcpumins", ""}, {"QOS", 20, "qos", ""}, {"Def QOS", 9, "defaultqos", ""},
	}
}

func qosColumns() []column {
	return []column{
		{"Name", 10, "name", ""}, {"Priority", 10, "priority", ""}, {"GraceTime", 10, "gracetime", ""}, {"Preempt", 10, "preempt", ""}, {"PreemptExemptTime", 19, "preemptexempttime", ""}, {"PreemptMode", 11, "preemptmode", ""},
		{"Flags", 40, "flags", ""}, {"UsageThres", 10, "usagethreshold", "usagethreshold"}, {"UsageFactor", 11, "usagefactor", ""}, {"GrpTRES", 13, "grptres", ""}, {"GrpTRESMins", 13, "grptresmins", ""}, {"GrpTRESRunMins", 13, "grptresrunmins", ""},
		{"GrpJobs", 7, "grpjobs", ""}, {"GrpSubmit", 9, "grpsubmit", "grpsubmitjobs"}, {"GrpWall", 11, "grpwall", ""}, {"MaxTRES", 13, "maxtres", "maxtresperjob maxtrespj"}, {"MaxTRESPerNode", 14, "maxtrespernode", "maxtrespn"},
		{"MaxTRESMins", 13, "maxtresmins", "maxtresminsperjob maxtresminspj"}, {"MaxWall", 11, "maxwall", "maxwalldurationperjob"}, {"MaxTRESPU", 13, "maxtrespu", "maxtresperuser"}, {"MaxJobsPU", 9, "maxjobspu", "maxjobsperuser"},
		{"MaxSubmitPU", 11, "maxsubmitpu", "maxsubmitjobsperuser"}, {"MaxTRESPA", 13, "maxtrespa", "maxtresperaccount"}, {"MaxTRESRunMinsPA", 22, "maxtresrunminspa", "maxtresrunminsperaccount"}, {"MaxTRESRunMinsPU", 22, "maxtresrunminspu", "maxtresrunminsperuser"},
		{"MaxJobsPA", 9, "maxjobspa", "maxjobsperaccount"}, {"MaxSubmitPA", 11, "maxsubmitpa", "maxsubmitjobsperaccount"}, {"MinTRES", 13, "mintres", "mintresperjob"},
	}
}
