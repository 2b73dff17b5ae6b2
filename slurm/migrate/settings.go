package migrate

import (
	"slices"
	"strings"

	"muster/slurm/slurmconf"
)

// settingRules returns the rules for the slurm.conf parameters that have an equivalent.
func settingRules() []rule {
	return []rule{
		// importControllers and importCluster
		{"SlurmctldHost ControlMachine ControlAddr BackupController BackupAddr SlurmctldPort", skip},
		{"SlurmdPort MaxNodeCount TopologyPlugin GresTypes DisableRootJobs", skip},
		// importPrograms
		{"Prolog Epilog PrologSlurmctld EpilogSlurmctld PrologEpilogTimeout PrologTimeout EpilogTimeout RebootProgram JobCompLoc", skip},
		// importPower
		{"SuspendProgram ResumeProgram ResumeFailProgram SuspendTime SuspendTimeout ResumeTimeout SuspendRate ResumeRate", skip},
		{"SuspendExcNodes SuspendExcParts SuspendExcStates PowerAction", skip},
		// importCompanionFiles
		{"TaskPlugin MemLimitEnforce NamespaceType JobContainerType PlugStackConfig PrivateData", skip},

		{"ClusterName", asString("", "name")},
		{"SlurmUser", convertSlurmUser},
		{"Licenses", convertLicenses},
		{"FastSchedule", convertFastSchedule},
		{"ProctrackType", convertProctrackType},
		{"ReturnToService", convertReturnToService},

		{"KillWait", asSeconds("timers", "kill_wait")},
		{"WaitTime", asSeconds("timers", "wait_time")},
		{"MinJobAge", asSeconds("timers", "min_job_age")},
		{"UnkillableStepTimeout", asSeconds("timers", "unkillable_step_timeout")},
		{"OverTimeLimit", convertOverTimeLimit},
		{"SlurmdTimeout", convertNodeTimeout},
		{"JobAcctGatherFrequency", convertGatherFrequency},

		{"TaskProlog", asProgram("task_prolog")},
		{"TaskEpilog", asProgram("task_epilog")},
		{"SrunProlog", asProgram("srun_prolog")},
		{"SrunEpilog", asProgram("srun_epilog")},
		{"UnkillableStepProgram", asProgram("unkillable_step_program")},
		{"HealthCheckProgram", asProgram("health_check")},
		{"HealthCheckInterval", asSeconds("programs", "health_check_interval")},
		{"HealthCheckTimeout", asSeconds("programs", "health_check_timeout")},
		{"HealthCheckNodeState", convertHealthCheckNodeState},
		{"InteractiveStepOptions", asString("programs", "interactive_step_options")},
		{"MpiDefault", byPlugin([]rule{{"openmpi", skip}, {"pmi2 pmix*", convertMPIDefault}})},
		{"JobCompType", convertJobCompType},
		{"MailProg", convertMailProg},
		{"MailDomain", asString("policy", "mail_domain")},

		{"FirstJobId", asInt("limits", "first_job_id")},
		{"MaxArraySize", convertMaxArraySize},
		{"MaxJobCount", asInt("limits", "max_jobs")},

		{"DefCpuPerGPU", asInt("policy", "def_cpu_per_gpu")},
		{"DefMemPerGPU", asInt("policy", "def_mem_per_gpu")},
		{"DefMemPerCPU", asInt("policy", "def_mem_per_cpu")},
		{"DefMemPerNode", asInt("policy", "def_mem_per_node")},
		{"MaxMemPerCPU", asInt("policy", "max_mem_per_cpu")},
		{"MaxMemPerNode", asInt("policy", "max_mem_per_node")},
		{"EnforcePartLimits", convertEnforcePartLimits},
		{"AccountingStorageEnforce", convertEnforce},
		{"JobRequeue", asBool("policy", "requeue")},
		{"RequeueExit", asString("policy", "requeue_exit")},
		{"RequeueExitHold", asString("policy", "requeue_exit_hold")},
		{"JobFileAppend", convertFileAppend},
		{"KillOnBadExit", asBool("policy", "kill_on_bad_exit")},
		{"PropagateResourceLimits PropagateResourceLimitsExcept", convertPropagateLimits},
		{"SelectType", byPlugin([]rule{{"cons_tres cons_res linear", skip}})},
		{"SwitchType", byPlugin([]rule{
			{"nvidia_imex", unneeded("GPU jobs get IMEX channels on every node whose driver has them (docs/admin/nvlink-domains.md)")},
			{"hpe_slingshot", changed("there is no Slingshot plugin; set up VNIs in a prolog")},
		})},
		{"SelectTypeParameters", convertSelectParameters},
		{"PreemptType", byPlugin([]rule{{"qos partition_prio", convertPreemptType}})},
		{"PreemptMode", convertPreemptMode},
		{"PreemptExemptTime", asDuration("policy", "preempt_exempt_time", 1, "0s")},

		{"PriorityType", byPlugin([]rule{{"basic", setting("priority", "multifactor", "false")}, {"multifactor", skip}})},
		{"PriorityWeightAge", asInt("priority", "age")},
		{"PriorityWeightAssoc", asInt("priority", "association")},
		{"PriorityWeightFairshare", asInt("priority", "fair_share")},
		{"PriorityWeightJobSize", asInt("priority", "job_size")},
		{"PriorityWeightPartition", asInt("priority", "partition")},
		{"PriorityWeightQOS", asInt("priority", "qos")},
		{"PriorityWeightTRES", convertPriorityWeightTRES},
		{"PriorityMaxAge", asDuration("priority", "max_age", 60, forever)},
		{"PriorityDecayHalfLife", asDuration("priority", "half_life", 60, "0s")},
		{"PriorityCalcPeriod", asDuration("priority", "calc_period", 60, forever)},
		{"PriorityFavorSmall", asBool("priority", "favor_small")},
		{"PriorityUsageResetPeriod", asString("priority", "usage_reset")},
		{"FairShareDampeningFactor", asInt("priority", "fair_share_damping")},

		{"AccountingStorageTRES", eachItem(accountingTRESRules())},
		{"CommunicationParameters", eachItem(communicationRules())},
		{"DependencyParameters", eachItem(dependencyRules())},
		{"JobAcctGatherParams", eachItem(gatherRules())},
		{"LaunchParameters", eachItem(launchRules())},
		{"MetricsParameters", eachItem(metricsRules())},
		{"MpiParams", eachItem(mpiRules())},
		{"PreemptParameters", eachItem(preemptRules())},
		{"PriorityFlags", eachItem(priorityFlagRules())},
		{"PrologFlags", eachItem(prologFlagRules())},
		{"SchedulerParameters", eachItem(schedulerRules())},
		{"SlurmctldParameters", eachItem(slurmctldRules())},
		{"SlurmdParameters", eachItem(slurmdRules())},
		{"SwitchParameters", eachItem(switchRules())},
		{"TaskPluginParam", eachItem(taskPluginRules())},
	}
}

// findSetting returns the converter of a cluster-wide parameter, or nil if the name is unknown.
func findSetting(name string) converter {
	return findRule(slices.Concat(settingRules(), skipRules()), name)
}

// importSettings converts the cluster-wide parameters, including the defaults that differ from
// Muster's.
func (m *migration) importSettings() {
	m.section("policy").setBool("expedited_requeue", false)
	for i, p := range m.slurm.Settings {
		convert := findSetting(p.Name)
		switch {
		case convert == nil:
			m.noteUnknownSetting(p, m.slurm.Settings[:i])
		case p.Value != "":
			convert(m, p)
		}
	}
	for _, name := range []string{"MaxArraySize", "MaxJobCount", "ReturnToService", "SelectTypeParameters"} {
		if p := m.slurm.Get(name); !p.IsSet() {
			findSetting(name)(m, p)
		}
	}
	if p := m.slurm.Get("UnkillableStepTimeout"); !p.IsSet() && p.Value != "60" { // derived from MessageTimeout
		findSetting(p.Name)(m, p)
	}
}

// noteUnknownSetting reports a parameter without its value, which may be a secret. After a secret on
// the same line, even the name may be a part of that secret.
func (m *migration) noteUnknownSetting(p slurmconf.Param, earlier slurmconf.Line) {
	followsSecret := slices.ContainsFunc(earlier, func(other slurmconf.Param) bool {
		return other.File == p.File && other.Line == p.Line && strings.Contains(redact(other), hidden)
	})
	if followsSecret {
		p.Name = hidden
	}
	m.noteLost(p.WithValue(""), "not imported: not a parameter of Slurm 26.05; check its spelling")
}

// convertFileAppend keeps a site's explicit choice, also where that is Slurm's default.
func convertFileAppend(m *migration, p slurmconf.Param) {
	mode := "truncate"
	if n, _ := p.Uint(); p.Bool() || n > 0 {
		mode = "append"
	}
	m.trySet(p, "policy", "open_mode", stringLiteral(mode))
}
