package query

import (
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/api/slurm"
	"muster/conf/settings"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// unsetParameters lists the Slurm parameters for programs and plugins that Muster does not have.
// They are shown as (null), because scripts read them to detect those features.
const unsetParameters = `
AccountingStorageExternalHost AccountingStorageParameters AcctGatherFilesystemType
AcctGatherInterconnectType AcctGatherProfileType AuthAltParameters AuthAltTypes AuthInfo BcastParameters
BurstBufferType CliFilterParameters CliFilterPlugins CommunicationParameters DebugFlags
FederationParameters GpuFreqDef
LicenseParameters MCSParameters MCSPlugin MetricsType NamespaceType NodeFeaturesPlugins
PlugStackConfig PrEpParameters PriorityParameters PrioritySiteFactorParameters
PrioritySiteFactorPlugin ReconfigFlags
ResvEpilog ResvProlog SlurmctldPrimaryOffProg SlurmctldPrimaryOnProg
SlurmdParameters CertgenParameters CertgenType CertmgrParameters CertmgrType DataParserParameters
HttpParserType JobAcctGatherParams MetricsAuthUsers MetricsParameters SlurmctldAddr SlurmctldHttpAuthParameters
SlurmctldLogFile SlurmctldSyslogDebug SlurmdHttpAuthParameters SlurmdLogFile SlurmdSyslogDebug SlurmSchedLogFile
TLSParameters UrlParserType SwitchParameters SwitchType
TopologyParam X11Parameters
`

// fixedParameters returns the Slurm parameters that mostly have no cluster.toml equivalent, with
// values that describe Muster's behavior.
func fixedParameters(core service.Core, c *settings.Cluster) []api.ConfigPair {
	pairs := []api.ConfigPair{
		{Key: "AccountingStoreFlags", Value: "job_comment,job_env,job_script"},
		{Key: "AcctGatherEnergyType", Value: "acct_gather_energy/rapl"},
		{Key: "AllowSpecResourcesUsage", Value: "no"},
		{Key: "AuthType", Value: "auth/muster"},
		{Key: "BcastExclude", Value: slurm.BcastExclude},
		{Key: "CpuFreqGovernors", Value: "(null)"},
		{Key: "CpuFreqDef", Value: "Unknown"},
		{Key: "CredType", Value: "cred/muster"},
		{Key: "CompleteWait", Value: "0 sec"},
		{Key: "GroupUpdateForce", Value: "1"}, // groups are looked up for each job
		{Key: "GroupUpdateTime", Value: "0 sec"},
		{Key: "InteractiveStepOptions", Value: c.Programs.InteractiveStepOptions},
		{Key: "JobSubmitPlugins", Value: submitPlugin(c)},
		{Key: "LaunchParameters", Value: launchParameters(c)},
		{Key: "LogTimeFormat", Value: "rfc5424_ms"},
		{Key: "MailDomain", Value: orDefault(c.Policy.MailDomain, "(null)")},
		{Key: "MailProg", Value: orDefault(c.Policy.MailProg, "(null)")},
		{Key: "MaxStepCount", Value: strconv.Itoa(state.MaxSteps)},
		{Key: "MaxTasksPerNode", Value: strconv.Itoa(job.MaxTasksPerNode)},
		{Key: "MessageTimeout", Value: formatSeconds(uint32(api.ReadTimeout / time.Second))},
		{Key: "MULTIPLE_SLURMD", Value: "yes"},
		{Key: "NEXT_JOB_ID", Value: core.Snapshot().NextJobID().String()},
		{Key: "PrologFlags", Value: nullIf(c.Access.NoX11, "X11")},
		{Key: "PropagatePrioProcess", Value: "0"},
		{Key: "ScronParameters", Value: nullIf(c.Access.NoScrontab, "enable")},
		{Key: "SLURM_CONF", Value: api.DefaultConf},
		{Key: "SlurmdDebug", Value: "info"},
		{Key: "SlurmSchedLogLevel", Value: "0"},
		{Key: "SrunPortRange", Value: "0-0"},
		{Key: "TLSType", Value: "tls/muster"},
		{Key: "TreeWidth", Value: "16"},
		{Key: "VSizeFactor", Value: "0 percent"},
	}
	for name := range strings.FieldsSeq(unsetParameters) {
		pairs = append(pairs, api.ConfigPair{Key: name, Value: "(null)"})
	}
	if all := leaderFirst(core.Controllers()); len(all) > 0 { // the controllers also do the accounting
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

// nullIf returns value, or Slurm's notation for an unset parameter if unset is true.
func nullIf(unset bool, value string) string {
	if unset {
		return "(null)"
	}
	return value
}

// launchParameters returns the value of LaunchParameters.
func launchParameters(c *settings.Cluster) string {
	if c.Programs.UseInteractiveStep {
		return "use_interactive_step"
	}
	return "(null)"
}

// submitPlugin returns JobSubmitPlugins: the language of the job submit script, like Slurm's
// "lua".
func submitPlugin(c *settings.Cluster) string {
	if c.JobSubmit.Source == "" {
		return "(null)"
	}
	return "starlark"
}

// leaderFirst returns the controllers in the order in which sacctmgr ping lists them.
func leaderFirst(all []service.Controller) []service.Controller {
	at := slices.IndexFunc(all, func(c service.Controller) bool { return c.Leader })
	if at <= 0 {
		return all
	}
	return slices.Concat(all[at:at+1], all[:at], all[at+1:])
}
