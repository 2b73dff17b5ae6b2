package dataparser

import (
	"cmp"
	"slices"
	"strings"

	"muster/api"
)

// configKeys lists the keys of scontrol show config --json in Slurm's order. A suffix gives the
// value's type: # is an integer, ? a boolean, * a list of strings and ! an optional number; no
// suffix means a string. Parameters without a Muster equivalent get the value that Slurm shows
// when they are unset.
const configKeys = `
AccountingStorageTRES* AccountingStorageBackupHost AccountingStorageEnforce* AccountingStorageExternalHost
AccountingStorageHost AccountingStorageParameters* AccountingStoragePort# AccountingStorageType
AcctGatherEnergyType* AcctGatherProfileType AcctGatherInterconnectType AcctGatherFilesystemType
AcctGatherNodeFreq# ConfFlags* AuthAltTypes* AuthInfo AuthAltParameters AuthType BatchStartTimeout#
BurstBufferType BcastExclude* BcastParameters* CertgenParameters* CertgenType CertmgrParameters CertmgrType
CliFilterParameters* CliFilterPlugins* ClusterName CommunicationParameters* CompleteWait#
CommunicationParametersFlags* AccountingStoreFlags* SlurmdParametersFlags* controllers* CpuFreqDef
CpuFreqGovernors* CredType DataParserParameters DebugFlags* DefMemPerCPU! DependencyParameters* EioTimeout#
EnforcePartLimits* Epilog* EpilogMsgTime# EpilogSlurmctld* EpilogTimeout! FederationParameters* FirstJobId#
FairShareDampeningFactor# GetNameInfoCacheTimeout# GresTypes* GroupUpdateTime# GroupUpdateForce? GpuFreqDef
HashPlugin HealthCheckInterval# HealthCheckNodeState* HealthCheckProgram HealthCheckTimeout# HttpParserType
HostUnreachRetryCount# InactiveLimit# InteractiveStepOptions JobAcctGatherFrequency* JobAcctGatherType
JobAcctGatherParams* JobAcctOomKill? JobCompHost JobCompLoc JobCompParams JobCompPort# JobCompType JobCompUser
JobDefaults* JobFileAppend? JobRequeue? JobSubmitPlugins* KeepaliveInterval# KeepaliveProbes# KeepaliveTime#
KillOnBadExit? KillWait# LaunchParameters* Licenses* LicenseParameters* LogTimeFormat MailDomain MailProg
MaxArraySize# MaxBatchRequeue# MaxDBDMsgs# MaxJobCount# MaxJobId# MaxMemPerCPU! MaxNodeCount# MaxStepCount#
MaxTasksPerNode# MCSPlugin MCSParameters* MetricsAuthUsers* MetricsParameters* MetricsType MinJobAge#
MpiDefault MpiParams* MessageTimeout# NamespaceType NodeFeaturesPlugins* OverTimeLimit# PluginDir
PlugStackConfig PreemptExemptTime! PreemptMode* PreemptParameters* PreemptType PrEpParameters PrEpPlugins*
PriorityDecayHalfLife PriorityCalcPeriod PriorityFavorSmall? PriorityFlags* PriorityMaxAge PriorityParameters
PriorityUsageResetPeriod PriorityType PriorityWeightAge# PriorityWeightAssoc# PriorityWeightFairshare#
PriorityWeightJobSize# PriorityWeightPartition# PriorityWeightQOS# PriorityWeightTRES PrivateData*
ProctrackType Prolog* PrologSlurmctld* PrologTimeout! PropagatePrioProcess PrologFlags*
PropagateResourceLimits* PropagateResourceLimitsExcept* RebootProgram ReconfigFlags* RequeueExit*
RequeueExitHold* ResumeFailProgram ResumeProgram ResumeRate# ResumeTimeout# ResvEpilog ResvOverRun# ResvProlog
ReturnToService SlurmSchedLogFile SlurmSchedLogLevel# SchedulerParameters* SchedulerTimeSlice# SchedulerType
ScronParameters* SelectType SelectTypeParameters* PrioritySiteFactorPlugin PrioritySiteFactorParameters
SlurmUserId# SlurmUser SlurmdUserId# SlurmdUser SlurmctldAddr SlurmctldDebug SlurmctldHttpAuthParams*
SlurmctldLogFile SlurmctldPidFile SlurmctldPort# SlurmctldPortCount# SlurmctldPrimaryOffProg
SlurmctldPrimaryOnProg SlurmctldSyslogDebug SlurmctldTimeout# SlurmctldParameters* SlurmdDebug
SlurmdHttpAuthParams* SlurmdLogFile SlurmdParameters* SlurmdPidFile SlurmdPort# SlurmdSpoolDir
SlurmdSyslogDebug SlurmdTimeout# SrunEpilog SrunPortRange! SrunProlog StateSaveLocation SuspendExcNodes*
SuspendExcParts* SuspendExcStates* SuspendProgram SuspendRate# SuspendTime! SuspendTimeout# SwitchType
SwitchParameters* TaskEpilog TaskPlugin* TaskPluginParam* TaskProlog TLSParameters* TLSType TCPTimeout# TmpFS
TopologyParam* TopologyPlugin TreeWidth# UnkillableStepProgram UnkillableStepTimeout# UrlParserType
VSizeFactor# WaitTime# X11Parameters*
`

// WriteConfig writes the configuration in the format of scontrol show config --json.
func WriteConfig(w *Writer, c *api.ConfigReply) {
	values := make(map[string]api.ConfigPair, len(c.Pairs))
	var controllers []api.ConfigPair
	for _, p := range c.Pairs {
		name := strings.ToLower(cmp.Or(p.Parameter, p.Key))
		if p.Parameter == "SlurmctldHost" && len(p.Items) == 2 {
			controllers = append(controllers, p)
		}
		p.Items = slices.Concat(values[name].Items, p.Items)
		values[name] = p
	}
	w.Map("slurm_conf", func() {
		for key := range strings.FieldsSeq(configKeys) {
			name := strings.TrimRight(key, "#?*!")
			if name == "controllers" {
				writeRecords(w, name, controllers, writeControllerHost)
				continue
			}
			writeSetting(w, name, key[len(name):], values[strings.ToLower(name)])
		}
	})
	w.Map("slurm_conf_meta", func() {
		w.Int("LastUpdate", c.Now.Unix())
		writeSetting(w, "BOOT_TIME", "#", values["boot_time"])
		w.Number("ClusterId", false, false, 0)
		w.Int("HashValue", 0)
		writeSetting(w, "NEXT_JOB_ID", "!", values["next_job_id"])
		writeSetting(w, "SLURM_CONF", "", values["slurm_conf"])
		w.String("SLURM_VERSION", api.SlurmVersion)
	})
}

// writeSetting writes one parameter. kind is its suffix in configKeys.
func writeSetting(w *Writer, name, kind string, p api.ConfigPair) {
	switch {
	case name == "SrunPortRange":
		w.Map(name, func() {
			w.Int("minimum", 0)
			w.Int("maximum", 0)
			w.Bool("set", false)
		})
	case kind == "#":
		w.Int(name, p.Number)
	case kind == "?":
		w.Bool(name, p.Number != 0)
	case kind == "*":
		w.Strings(name, p.Items)
	case kind == "!":
		w.Number(name, p.HasNumber, p.Unlimited, p.Number)
	default:
		w.String(name, strings.Join(p.Items, ","))
	}
}

// writeControllerHost writes a SlurmctldHost, whose items are its name and address.
func writeControllerHost(w *Writer, p *api.ConfigPair) {
	w.String("address", p.Items[1])
	w.String("machine", p.Items[0])
}
