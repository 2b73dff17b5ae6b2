package migrate

import "muster/slurm/slurmconf"

// skipRules returns the rules for the slurm.conf parameters that have no equivalent, including those
// that Slurm has removed.
func skipRules() []rule {
	const certificates = "hosts authenticate with the cluster's certificates"
	return []rule{
		{"AuthType CredType CryptoType JobCredentialPrivateKey JobCredentialPublicCertificate HashPlugin TLSType TLSParameters " +
			"CertgenType CertgenParameters CertmgrType CertmgrParameters", unneeded(certificates)},
		{"AuthInfo", eachItem([]rule{
			{"use_client_ids", changed(reasonNameService)},
			{"cred_expire", convertCredentialLifetime},
			{"*", unneeded(certificates)},
		})},
		{"AuthAltTypes", changed("Muster signs tokens with its own key, so REST clients need new tokens from scontrol token (docs/user/rest-api.md)")},
		{"AuthAltParameters SlurmctldHttpAuthParameters SlurmdHttpAuthParameters", eachItem([]rule{
			{"disable_token_creation", setting("access", "user_tokens", "false")},
			{"max_token_lifespan", func(m *migration, p slurmconf.Param) {
				asSeconds("access", "max_token_lifespan")(m, p.WithValue(itemValue(p)))
			}},
			{"jwks userclaimfield use_jwt_client_ids*", changed("to accept the tokens of an identity provider, set the oidc keys in [web] (docs/admin/web.md)")},
			{"jwt_key", unneeded("Muster signs tokens with its own key")},
		})},
		{"JobSubmitPlugins", byPlugin([]rule{
			{"lua", skip}, // importSubmitScript
			{"all_partitions partition defaults", changed("the plugin does not run; set the defaults of jobs in a [submit] script (docs/admin/job-submit-policy.md)")},
			{"logging", changed("the plugin does not run; submissions are recorded by accounting")},
			{"pbs", changed("the plugin does not run, so PBS options and variables are not translated")},
			{"require_timelimit", notEnforced("a job without --time is accepted; set default_time on the partitions")},
			{"*", notEnforced("the plugin does not run; rewrite its policy as [[rule]] tables or a [submit] script before users submit jobs (docs/admin/job-submit-policy.md)")},
		})},
		{"CliFilterPlugins", byPlugin([]rule{
			{"syslog", changed("commands do not log their options; sacct shows them as SubmitLine")},
			{"user_defaults", changed("~/.slurm/defaults is not read; users can set variables such as SBATCH_PARTITION instead")},
			{"*", notEnforced("the filter does not run; rewrite it as [[rule]] tables or a [submit] script (docs/admin/job-submit-policy.md)")},
		})},
		{"MCSPlugin MCSParameters", notEnforced("there are no MCS labels, so jobs with different labels can share a node; set oversubscribe = \"USER\" on the partitions")},
		{"MetricsType MetricsAuthUsers", skip}, // importMetricsAccess
		{"VSizeFactor", notEnforced("virtual memory is not limited")},
		{"UsePAM", notEnforced("jobs do not open PAM sessions, so PAM's limits and access rules do not apply; set limits in the systemd unit of noded and list them in propagate_except")},

		{"AccountingStorageType", byPlugin([]rule{
			{"*", noting(Carried, "accounting is built into the controllers; import accounts and history separately (docs/admin/migrating.md)")},
		})},
		{"AccountingStorageHost AccountingStorageBackupHost AccountingStoragePort AccountingStorageUser AccountingStoragePass AccountingStorageLoc " +
			"MaxDBDMsgs TrackWCKey AccountingStoreJobComment DefaultStorage*", unneeded("accounting is built into the controllers")},
		{"AccountingStorageParameters", eachItem([]rule{
			{"max_step_records", changed("all steps are recorded; keep_steps in [limits] purges old steps")},
			{"SSL_*", unneeded("accounting is built into the controllers")},
		})},
		{"AccountingStoreFlags", eachItem([]rule{
			{"job_comment job_extra job_script", unneeded("always recorded")},
			{"job_env", changed("environments are kept for keep_environments in [access], by default a week")},
			{"no_stdio", changed("the paths of a job's input and output are always recorded")},
		})},
		{"JobCompHost JobCompPort JobCompUser JobCompPass JobCompPassScript JobCompParams", unneeded("belongs to JobCompType")},
		{"JobAcctGatherType", unneeded("the usage of jobs is always measured")},
		{"AcctGatherEnergyType", byPlugin([]rule{
			{"rapl", unneeded(reasonBuiltIn)},
			{"*", changed("the energy of jobs covers only CPUs and memory, as measured by RAPL")},
		})},
		{"AcctGatherProfileType", changed("--profile writes CSV files beside a job's output (docs/user/gpus.md)")},
		{"AcctGatherFilesystemType AcctGatherInterconnectType AcctGatherInfinibandType",
			changed("the file system and network traffic of jobs is not recorded; the nodes' metrics have the traffic of network ports")},

		{"SchedulerType", byPlugin([]rule{
			{"backfill", unneeded(reasonBuiltIn)},
			{"*", changed("Muster always backfills, so a job can start before jobs of higher priority if it does not delay them")},
		})},
		{"TopologyParam", eachItem([]rule{
			{"RoutePart RouteTree", unneeded("nodes talk to the controllers directly")},
			{"TopoOptional", changed("the topology applies to all jobs, not only to those with --switches, so no job spans switches that have no common parent")},
			{"Dragonfly TopoMaxSizeUnroll", changed("the placement of jobs in a topology is not configurable")},
			{"SwitchAsNodeRank BlockAsNodeRank", unneeded("task ranks always follow the topology")},
		})},
		{"ScronParameters", convertScronParameters},
		{"BcastParameters SbcastParameters", eachItem([]rule{
			{"Compression", unneeded(reasonTuning)},
			{"DestDir send_libs Exclude", changed("there are no cluster-wide defaults for sbcast and srun --bcast; use their options")},
		})},
		{"BcastExclude", fixedAt("/lib,/usr/lib,/lib64,/usr/lib64", "Slurm's default list applies; use sbcast --exclude or srun --bcast-exclude")},
		{"PrEpPlugins", byPlugin([]rule{{"script", skip}, {"*", changed("the plugin does not run; use the prologs and epilogs in [programs]")}})},
		{"SlurmdUser", fixedAt("root", "noded runs as root, unless you change the user in its systemd unit")},
		{"TmpFS", fixedAt("/tmp", "nodes report the size of /tmp as TmpDisk; use [scratch] to give each job a directory on another disk")},
		{"MaxStepCount", fixedAt("40000", "a job can have 40,000 steps")},
		{"MaxTasksPerNode", fixedAt("512", "a step can have 512 tasks on a node")},
		{"MaxBatchRequeue", fixedAt("5", "a job is held after three failed launches or five node faults in a row")},
		{"MaxJobId", changed("job IDs keep increasing instead of wrapping around")},
		{"CompleteWait", changed("the scheduler does not wait for completing jobs")},
		{"InactiveLimit", changed("an allocation is not terminated because its srun or salloc stops responding; rely on time limits")},
		{"ResvOverRun", changed("a job ends when its reservation ends")},
		{"PropagatePrioProcess", changed("tasks run with the nice value of noded")},
		{"AllowSpecResourcesUsage", changed("jobs cannot use specialized cores, and --core-spec is ignored")},
		{"X11Parameters", changed("each step has its own authority file, which $XAUTHORITY names")},
		{"ReconfigFlags", changed("scontrol reconfigure reverts what scontrol changed in partitions; make lasting changes in cluster.toml")},
		{"SlurmctldAddr", changed("no virtual address is needed, because hosts try every controller; stop moving the address between controllers")},
		{"SlurmctldPrimaryOnProg SlurmctldPrimaryOffProg", changed("no program runs when the leader changes")},
		{"ResvProlog ResvEpilog", changed("no program runs when a reservation begins or ends")},
		{"SallocDefaultCommand", changed("set use_interactive_step and interactive_step_options in [programs] instead")},
		{"CpuFreqDef GpuFreqDef CpuFreqGovernors", changed(reasonFrequencies)},
		{"BurstBufferType BurstBufferParameters", changed("there are no burst buffers; use --stage-in and --stage-out (docs/user/storage.md)")},
		{"NodeFeaturesPlugins", changed("features are static, and nodes are never rebooted to change them; list them in [[node]]")},
		{"PrioritySiteFactorPlugin", changed("the plugin does not run; operators can set SiteFactor with scontrol update")},
		{"FederationParameters AccountingStorageExternalHost", changed("there is no multi-cluster operation")},
		{"LicenseParameters", changed("there are no remote licenses; define licenses with [[license]]")},
		{"DataParserParameters", changed("there is no cluster-wide default for --json and --yaml")},
		{"JobDefaults", changed("set def_cpu_per_gpu and def_mem_per_gpu in [policy] instead")},

		{"SlurmctldLogFile SlurmctldDebug SlurmctldSyslogDebug SlurmdLogFile SlurmdDebug SlurmdSyslogDebug SlurmSchedLogFile SlurmSchedLogLevel " +
			"DebugFlags LogTimeFormat", unneeded("daemons log to standard error, which systemd keeps in its journal")},
		{"StateSaveLocation SlurmdSpoolDir SlurmctldPidFile SlurmdPidFile", unneeded("each daemon keeps its files in its data_dir, on a local disk")},
		{"SlurmctldTimeout", unneeded("three or more controllers elect a new leader by themselves")},
		{"SrunPortRange", unneeded("srun does not listen on any port")},
		{"GroupUpdateForce GroupUpdateTime CacheGroups", unneeded("groups are looked up when they are used, and cached for a minute")},
		{"SchedulerTimeSlice CliFilterParameters PrEpParameters PriorityParameters PrioritySiteFactorParameters PluginDir",
			unneeded("configures Slurm's plugins")},
		{"MessageTimeout TCPTimeout EioTimeout EpilogMsgTime BatchStartTimeout KeepAliveTime TreeWidth RoutePlugin AcctGatherNodeFreq " +
			"HttpParserType UrlParserType", unneeded(reasonTuning)},
		{"SchedulerPort SchedulerRootFilter SchedulerAuth LaunchType CoreSpecPlugin CheckpointType JobCheckpointDir GetEnvTimeout TaskAffinity " +
			"ExtSensorsType ExtSensorsFreq PowerParameters PowerPlugin Layouts MsgAggregationParams ChosLoc DynAllocPort SlurmdPlugstack " +
			"SlurmctldPlugstack SlurmctldPlugstackParams HeartbeatInterval KillTree JobAcctType JobAcctLogFile JobAcctFrequency",
			unneeded("Slurm 26.05 no longer has this parameter")},
	}
}
