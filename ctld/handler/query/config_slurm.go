package query

import (
	"net"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/ctld/service"
	"muster/partition"
	"muster/state"
)

// unset are settings of Slurm for things that Muster has no setting of, and that are not done:
// no program is called, no plugin loaded. Scripts read them to find out just that.
const unset = `
AccountingStorageExternalHost AccountingStorageParameters AcctGatherFilesystemType
AcctGatherInterconnectType AcctGatherProfileType AuthAltParameters AuthAltTypes AuthInfo BcastParameters
BurstBufferType CliFilterParameters CliFilterPlugins CommunicationParameters DebugFlags
DependencyParameters FederationParameters GpuFreqDef HealthCheckProgram JobDefaults LaunchParameters
LicenseParameters MCSParameters MCSPlugin MailDomain MetricsType NamespaceType NodeFeaturesPlugins
PlugStackConfig PreemptParameters PrEpParameters PriorityParameters PrioritySiteFactorParameters
PrioritySiteFactorPlugin PrologFlags ReconfigFlags RequeueExit RequeueExitHold ResumeFailProgram
ResumeProgram ResvEpilog ResvProlog SlurmctldParameters SlurmctldPrimaryOffProg SlurmctldPrimaryOnProg
SlurmdParameters CertgenParameters CertgenType CertmgrParameters CertmgrType DataParserParameters
HttpParserType JobAcctGatherParams MetricsAuthUsers MetricsParameters SlurmctldAddr SlurmctldHttpAuthParameters
SlurmctldLogFile SlurmctldSyslogDebug SlurmdHttpAuthParameters SlurmdLogFile SlurmdSyslogDebug SlurmSchedLogFile
TLSParameters UrlParserType SuspendExcNodes SuspendExcParts SuspendExcStates SuspendProgram SwitchParameters SwitchType
TaskPluginParam TopologyParam UnkillableStepProgram X11Parameters
`

// slurmSettings are the settings that Muster has no choice in, under Slurm's names.
func slurmSettings(core service.Core, c *partition.Cluster) []api.ConfigPair {
	pairs := []api.ConfigPair{
		{Key: "AccountingStoreFlags", Value: "job_comment,job_env,job_script"},
		{Key: "AcctGatherEnergyType", Value: "acct_gather_energy/rapl"},
		{Key: "AllowSpecResourcesUsage", Value: "no"},
		{Key: "AuthType", Value: "auth/muster"},
		{Key: "CpuFreqDef", Value: "Unknown"},
		{Key: "CredType", Value: "cred/muster"},
		{Key: "CompleteWait", Value: "0 sec"},
		{Key: "GroupUpdateForce", Value: "1"}, // groups are asked for with each job
		{Key: "GroupUpdateTime", Value: "0 sec"},
		{Key: "HealthCheckInterval", Value: "0 sec"},
		{Key: "HealthCheckNodeState", Value: "ANY"},
		{Key: "HealthCheckTimeout", Value: "0 sec"},
		{Key: "JobSubmitPlugins", Value: submitPlugin(c)},
		{Key: "LogTimeFormat", Value: "rfc5424_ms"},
		{Key: "MailProg", Value: orText(c.Policy.MailProg, "(null)")},
		{Key: "MaxStepCount", Value: strconv.Itoa(state.MaxSteps)},
		{Key: "MessageTimeout", Value: seconds(uint32(api.ReadTimeout / time.Second))},
		{Key: "MULTIPLE_SLURMD", Value: "yes"},
		{Key: "NEXT_JOB_ID", Value: core.Snapshot().NextJob().String()},
		{Key: "PropagatePrioProcess", Value: "0"},
		{Key: "ScronParameters", Value: "enable"},
		{Key: "SlurmdDebug", Value: "info"},
		{Key: "SlurmSchedLogLevel", Value: "0"},
		{Key: "SrunPortRange", Value: "0-0"},
		{Key: "SuspendTime", Value: "INFINITE"},
		{Key: "TLSType", Value: "tls/muster"},
		{Key: "TreeWidth", Value: "16"},
		{Key: "VSizeFactor", Value: "0 percent"},
	}
	for name := range strings.FieldsSeq(unset) {
		pairs = append(pairs, api.ConfigPair{Key: name, Value: "(null)"})
	}
	if all := core.Controllers(); len(all) > 0 { // they do the accounting, too
		host, port, _ := net.SplitHostPort(all[0].Address)
		backup := "(null)"
		if len(all) > 1 {
			backup, _, _ = net.SplitHostPort(all[1].Address)
		}
		pairs = append(pairs,
			api.ConfigPair{Key: "AccountingStorageHost", Value: host}, api.ConfigPair{Key: "AccountingStorageBackupHost", Value: backup},
			api.ConfigPair{Key: "AccountingStoragePort", Value: port}, api.ConfigPair{Key: "SlurmctldPort", Value: port})
	}
	return pairs
}

// submitPlugin names the site's own program over submitted jobs by its language, as Slurm does
// with lua.
func submitPlugin(c *partition.Cluster) string {
	if c.JobSubmit.Text == "" {
		return "(null)"
	}
	return "starlark"
}
