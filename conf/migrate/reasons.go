package migrate

import "strings"

// skipReason explains why a parameter has no equivalent.
type skipReason struct {
	text string
	lost bool // behavior changes, unless the parameter's value disabled the feature
}

// skipReasons returns the reason for every slurm.conf(5) parameter without a converter, including
// obsolete ones, by lowercase name.
func skipReasons() map[string]skipReason {
	out := map[string]skipReason{}
	for _, g := range []struct {
		names, reason string
		lost          bool
	}{
		{"AuthType AuthInfo AuthAltTypes AuthAltParameters CredType CryptoType JobCredentialPrivateKey JobCredentialPublicCertificate HashPlugin TLSType TLSParameters CertgenType CertgenParameters CertmgrType CertmgrParameters",
			"not needed: hosts authenticate with certificates, which also sign tokens (docs/admin/installation.md)", false},
		{"AccountingStorageType AccountingStorageHost AccountingStorageBackupHost AccountingStoragePort AccountingStorageUser AccountingStoragePass AccountingStorageParameters AccountingStoreFlags AccountingStoreJobComment TrackWCKey MaxDBDMsgs DefaultStorageType DefaultStorageHost DefaultStoragePort DefaultStorageUser DefaultStoragePass DefaultStorageLoc",
			"not needed: accounting is built into the controllers and records everything; import history with muster import (docs/admin/reports.md)", false},
		{"SlurmctldLogFile SlurmctldDebug SlurmctldSyslogDebug SlurmdLogFile SlurmdDebug SlurmdSyslogDebug SlurmSchedLogFile SlurmSchedLogLevel DebugFlags LogTimeFormat",
			"not needed: daemons log to standard error; set the level with --log", false},
		{"StateSaveLocation SlurmdSpoolDir SlurmctldPidFile SlurmdPidFile PluginDir",
			"not needed: each daemon keeps all its files in its data_dir", false},
		{"ProctrackType TaskPlugin TaskAffinity SwitchType JobAcctGatherType SchedulerType SchedulerPort SchedulerRootFilter LaunchType CoreSpecPlugin CacheGroups CheckpointType JobCheckpointDir FastSchedule VSizeFactor UrlParserType HttpParserType DataParserParameters GresTypes RoutePlugin TreeWidth SlurmdUser AllowSpecResourcesUsage MaxNodeCount FirstJobId MaxJobId GroupUpdateForce GroupUpdateTime GetEnvTimeout KeepAliveTime MessageTimeout TCPTimeout EioTimeout EpilogMsgTime MaxStepCount MaxTasksPerNode CommunicationParameters SbcastParameters BcastParameters BcastExclude SlurmctldTimeout ReconfigFlags SrunPortRange PropagatePrioProcess",
			"not configurable in Muster; no setting needed", false},
		{"SchedulerParameters DependencyParameters",
			"the scheduler always considers the whole queue and is configured in [policy]; for kill_invalid_depend use the job option --kill-on-invalid-dep, for enable_user_top use [priority] user_top", true},
		{"SchedulerTimeSlice",
			"gang scheduling is not supported", false},
		{"AcctGatherNodeFreq AcctGatherEnergyType AcctGatherFilesystemType AcctGatherInfinibandType AcctGatherInterconnectType AcctGatherProfileType ExtSensorsType ExtSensorsFreq JobAcctGatherParams",
			"nodes read their CPUs' energy counters, file systems and networks are not measured, and memory is limited to the requested amount", true},
		{"JobSubmitPlugins CliFilterPlugins CliFilterParameters",
			"rewrite the plugin as [[rule]] tables or a job submit script in [submit] (docs/admin/job-submit-policy.md)", true},
		{"PlugStackConfig",
			"SPANK plugins are not supported; the options of pyxis are built in (docs/admin/containers.md)", true},
		{"SuspendProgram SuspendTime SuspendRate SuspendTimeout SuspendExcNodes SuspendExcParts SuspendExcStates ResumeProgram ResumeRate ResumeFailProgram PowerParameters PowerPlugin PowerAction",
			"power saving is not supported", true},
		{"PrEpPlugins PrEpParameters SlurmctldPrimaryOnProg SlurmctldPrimaryOffProg ResvProlog ResvEpilog",
			"controllers do not run such programs; use the prologs and epilogs in [programs]", true},
		{"PrologTimeout EpilogTimeout",
			"[programs] prolog_epilog_timeout applies to both", true},
		{"SallocDefaultCommand",
			"set use_interactive_step and interactive_step_options in [programs] instead", true},
		{"UsePAM",
			"jobs do not open PAM sessions; set limits with [policy] propagate_except or a task prolog", true},
		{"TmpFS",
			"use [scratch] to give each job a directory on a local disk", true},
		{"JobCompType JobCompLoc JobCompHost JobCompPort JobCompUser JobCompPass JobCompParams JobCompPassScript",
			"use [policy] completion_file or completion_program, which receive JSON lines (docs/admin/reports.md)", true},
		{"GpuFreqDef CpuFreqDef CpuFreqGovernors",
			"Muster does not change CPU or GPU frequencies", true},
		{"JobContainerType NamespaceType",
			"covered by [scratch], which is imported from job_container.conf", false},
		{"TopologyParam",
			"topology use is controlled by --switches and each partition's topology key", true},
		{"BurstBufferType BurstBufferParameters",
			"use --stage-in and --stage-out ([scratch])", true},
		{"MetricsType",
			"controllers serve Slurm's metrics by default, on port 6820 (docs/admin/monitoring.md)", false},
		{"MetricsParameters MetricsAuthUsers",
			"use [policy] http_trusted_networks and http_ignore_private_data (docs/admin/monitoring.md)", true},
		{"MCSPlugin MCSParameters",
			"MCS labels are not supported", true},
		{"FederationParameters AccountingStorageExternalHost",
			"multi-cluster operation is not supported", true},
		{"AccountingStorageLoc CompleteWait InactiveLimit X11Parameters JobFileAppend MaxBatchRequeue ResvOverRun ScronParameters LicenseParameters NodeFeaturesPlugins PriorityParameters PrioritySiteFactorPlugin PrioritySiteFactorParameters SlurmctldAddr SlurmctldHttpAuthParameters SlurmdHttpAuthParameters SwitchParameters TmpFS UsePAM JobDefaults",
			"not supported", true},
	} {
		for name := range strings.FieldsSeq(g.names) {
			out[strings.ToLower(name)] = skipReason{g.reason, g.lost}
		}
	}
	return out
}
