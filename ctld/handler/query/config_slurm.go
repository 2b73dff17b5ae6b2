package query

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/conf/settings"
	"muster/ctld/service"
	"muster/internal/nss"
	"muster/job"
	"muster/slurm"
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
TLSParameters UrlParserType
TopologyParam X11Parameters
`

// fixedParameters returns the Slurm parameters that mostly have no cluster.toml equivalent, with
// values that describe Muster's behavior.
func fixedParameters(core service.Core, c *settings.Cluster) []api.ConfigPair {
	usesIMEX := false
	for n := range core.Snapshot().Nodes() {
		usesIMEX = usesIMEX || n.IMEXChannels > 0 && c.Policy.GRES.IMEXChannels > 0
	}
	stored := []string{"job_comment", "job_env", "job_script"}
	if c.Access.KeepEnvironments == 0 {
		stored = []string{"job_comment", "job_script"}
	}
	pairs := []api.ConfigPair{
		textSetting("AccountingStoreFlags", stored...),
		textSetting("AcctGatherEnergyType", "acct_gather_energy/rapl"),
		yesNoSetting("AllowSpecResourcesUsage", false),
		textSetting("AuthType", "auth/muster"),
		textSetting("BcastExclude", slurm.BcastExclude()...),
		textSetting("CpuFreqGovernors"),
		textSetting("CpuFreqDef", "Unknown"),
		textSetting("CredType", "cred/muster"),
		secondsSetting("CompleteWait", 0),
		numberSetting("GroupUpdateForce", 1, ""),
		secondsSetting("GroupUpdateTime", uint32(nss.MembershipTTL.Seconds())),
		shownEmptyAs("", textSetting("InteractiveStepOptions", c.Programs.InteractiveStepOptions)),
		textSetting("JobSubmitPlugins", textIf(c.JobSubmit.Source != "", "lua")),
		textSetting("LaunchParameters", textIf(c.Programs.UseInteractiveStep, "use_interactive_step")),
		textSetting("LogTimeFormat", "rfc5424_ms"),
		textSetting("MailDomain", c.Mail.Domain),
		textSetting("MailProg", c.Mail.Program),
		numberSetting("MaxStepCount", state.MaxSteps, ""),
		numberSetting("MaxTasksPerNode", job.MaxTasksPerNode, ""),
		secondsSetting("MessageTimeout", uint32(api.ReadTimeout/time.Second)),
		yesNoSetting("MULTIPLE_SLURMD", true),
		numberSetting("NEXT_JOB_ID", core.Snapshot().NextJobID(), ""),
		textSetting("PrologFlags", textIf(!c.Access.NoX11, "X11")),
		textSetting("PropagatePrioProcess", "0"),
		textSetting("ScronParameters", textIf(!c.Access.NoScrontab, "enable")),
		textSetting("SLURM_CONF", api.DefaultConf),
		textSetting("SlurmdDebug", "info"),
		numberSetting("SlurmSchedLogLevel", 0, ""),
		textSetting("SrunPortRange", "0-0"),
		textSetting("SwitchParameters", textIf(usesIMEX, fmt.Sprint("imex_channel_count=", c.Policy.GRES.IMEXChannels))),
		textSetting("SwitchType", textIf(usesIMEX, "switch/nvidia_imex")),
		textSetting("TLSType", "tls/muster"),
		numberSetting("TreeWidth", 16, ""),
		numberSetting("VSizeFactor", 0, "percent"),
	}
	for name := range strings.FieldsSeq(unsetParameters) {
		pairs = append(pairs, textSetting(name))
	}
	if all := leaderFirst(core.Controllers()); len(all) > 0 { // the controllers also do the accounting
		host, port := splitAddress(all[0].Address)
		backup := ""
		if len(all) > 1 {
			backup, _ = splitAddress(all[1].Address)
		}
		pairs = append(pairs,
			textSetting("AccountingStorageHost", host), textSetting("AccountingStorageBackupHost", backup),
			numberSetting("AccountingStoragePort", port, ""), numberSetting("SlurmctldPort", port, ""))
	}
	return pairs
}

// leaderFirst returns the controllers in the order in which sacctmgr ping lists them.
func leaderFirst(all []service.Controller) []service.Controller {
	at := slices.IndexFunc(all, func(c service.Controller) bool { return c.Leader })
	if at <= 0 {
		return all
	}
	return slices.Concat(all[at:at+1], all[:at], all[at+1:])
}
