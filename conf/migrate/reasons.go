package migrate

import "strings"

// reason is why parameters have no counterpart.
type reason struct {
	why  string
	lost bool // something works otherwise, unless the value says that there was nothing
}

// reasons are those of all parameters of slurm.conf(5) for which there is no action, by their
// names in small letters. Those that Slurm has given up are among them.
func reasons() map[string]reason {
	out := map[string]reason{}
	for _, g := range []struct {
		names, why string
		lost       bool
	}{
		{"AuthType AuthInfo AuthAltTypes AuthAltParameters CredType CryptoType JobCredentialPrivateKey JobCredentialPublicCertificate HashPlugin TLSType TLSParameters CertgenType CertgenParameters CertmgrType CertmgrParameters",
			"hosts have certificates, and tokens are signed with them (docs/installing.md)", false},
		{"AccountingStorageType AccountingStorageHost AccountingStorageBackupHost AccountingStoragePort AccountingStorageUser AccountingStoragePass AccountingStorageParameters AccountingStorageTRES AccountingStoreFlags AccountingStoreJobComment TrackWCKey MaxDBDMsgs DefaultStorageType DefaultStorageHost DefaultStoragePort DefaultStorageUser DefaultStoragePass DefaultStorageLoc",
			"accounting is in the controllers and has all of it; history comes with muster import (docs/reports.md)", false},
		{"SlurmctldLogFile SlurmctldDebug SlurmctldSyslogDebug SlurmdLogFile SlurmdDebug SlurmdSyslogDebug SlurmSchedLogFile SlurmSchedLogLevel DebugFlags LogTimeFormat",
			"daemons log to standard error; --log has the level", false},
		{"StateSaveLocation SlurmdSpoolDir SlurmctldPidFile SlurmdPidFile PluginDir",
			"each daemon has a directory of its own (data_dir), and no other files", false},
		{"ProctrackType TaskPlugin TaskPluginParam TaskAffinity SwitchType JobAcctGatherType SchedulerType SchedulerPort SchedulerRootFilter LaunchType CoreSpecPlugin CacheGroups CheckpointType JobCheckpointDir FastSchedule VSizeFactor UrlParserType HttpParserType DataParserParameters GresTypes RoutePlugin TreeWidth SlurmdUser AllowSpecResourcesUsage MaxNodeCount FirstJobId MaxJobId GroupUpdateForce GroupUpdateTime GetEnvTimeout KeepAliveTime MessageTimeout TCPTimeout EioTimeout EpilogMsgTime MaxStepCount MaxTasksPerNode CommunicationParameters SbcastParameters BcastParameters BcastExclude SlurmctldTimeout ReconfigFlags SrunPortRange PropagatePrioProcess",
			"there is one way here, which needs no setting", false},
		{"SchedulerParameters DependencyParameters", "the planner looks at the whole queue and has other settings ([policy]); kill_invalid_depend is --kill-on-invalid-dep of a job, enable_user_top is user_top in [priority]", true},
		{"PreemptParameters", "no job is preempted for its licences (reclaim_licenses), and the choice of victims and their signals have no settings (docs/architecture/scheduler.md)", true},
		{"SchedulerTimeSlice", "jobs do not take turns on the same cores", false},
		{"AcctGatherNodeFreq AcctGatherEnergyType AcctGatherFilesystemType AcctGatherInfinibandType AcctGatherInterconnectType AcctGatherProfileType ExtSensorsType ExtSensorsFreq JobAcctGatherParams",
			"nodes read their processors' counters of energy, file systems and networks are not measured, and memory is held to what was asked for", true},
		{"JobSubmitPlugins CliFilterPlugins CliFilterParameters", "write its rules as [[rule]] or as a program in [submit] (docs/policy.md)", true},
		{"PlugStackConfig", "there are no SPANK plug-ins", true},
		{"HealthCheckProgram HealthCheckInterval HealthCheckNodeState HealthCheckTimeout", "have a timer of the node run the program; it drains the node with scontrol update", true},
		{"SuspendProgram SuspendTime SuspendRate SuspendTimeout SuspendExcNodes SuspendExcParts SuspendExcStates ResumeProgram ResumeRate ResumeFailProgram PowerParameters PowerPlugin PowerAction",
			"nodes are not switched on and off", true},
		{"PrologSlurmctld EpilogSlurmctld PrEpPlugins PrEpParameters SlurmctldPrimaryOnProg SlurmctldPrimaryOffProg ResvProlog ResvEpilog",
			"controllers run no programs around jobs: use prolog and epilog of the nodes", true},
		{"PrologTimeout EpilogTimeout", "time in [programs] holds for both", true},
		{"InteractiveStepOptions SallocDefaultCommand", "salloc runs the user's shell on its own host", true},
		{"UnkillableStepProgram UnkillableStepTimeout", "what a job has is given to others when its last process is gone, however long that takes", true},
		{"UsePAM", "jobs are no sessions of PAM; set limits with [policy] propagate_except or a task prolog", true},
		{"TmpFS", "[scratch] gives each job a directory on a local disk", true},
		{"JobCompType JobCompLoc JobCompHost JobCompPort JobCompUser JobCompPass JobCompParams JobCompPassScript", "completion_file and completion_program of [policy] get lines of JSON (docs/reports.md)", true},
		{"DefCPUPerGPU DefMemPerGPU GpuFreqDef CpuFreqDef CpuFreqGovernors", "jobs have to ask for it (--cpus-per-gpu, --mem-per-gpu)", true},
		{"KillOnBadExit WaitTime", "srun has to be told (--kill-on-bad-exit, --wait)", true},
		{"JobContainerType NamespaceType", "[scratch] has it, from job_container.conf", false},
		{"TopologyParam", "the network is used as --switches and the partitions say", true},
		{"BurstBufferType BurstBufferParameters", "use --stage-in and --stage-out ([scratch])", true},
		{"MCSPlugin MCSParameters", "there are no MCS labels", true},
		{"FederationParameters AccountingStorageExternalHost", "there is one cluster", true},
		{"AccountingStorageLoc CompleteWait InactiveLimit SlurmctldParameters LaunchParameters X11Parameters JobFileAppend MaxBatchRequeue RequeueExit RequeueExitHold ResvOverRun ScronParameters LicenseParameters NodeFeaturesPlugins PriorityParameters PrioritySiteFactorPlugin PrioritySiteFactorParameters SlurmctldAddr SlurmctldHttpAuthParameters SlurmdHttpAuthParameters SwitchParameters TmpFS UsePAM MetricsType MetricsParameters MetricsAuthUsers JobDefaults",
			"has no counterpart", true},
	} {
		for name := range strings.FieldsSeq(g.names) {
			out[strings.ToLower(name)] = reason{g.why, g.lost}
		}
	}
	return out
}
