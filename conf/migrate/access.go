package migrate

import (
	"regexp"
	"strings"

	"muster/conf/slurmconf"
)

// importAccess turns off the features that Slurm does not offer with this configuration. It must run
// after importCompanionFiles, which detects pyxis.
func (m *migration) importAccess() {
	if p := m.slurm.Get("ScronParameters"); !hasItem(p, "enable") {
		m.disableFeature(p, "scrontab", "scrontab")
	}
	if p := m.slurm.Get("PrologFlags"); !hasItem(p, "X11") {
		m.disableFeature(p, "x11", "--x11")
	}
	if p := m.slurm.Get("AuthAltTypes"); !hasItem(p, "auth/jwt") {
		m.disableFeature(p, "user_tokens", "scontrol token and the web interface")
	}
	oci, _ := m.readText("oci.conf") // an unreadable file leaves containers off
	if !m.hasPyxis && len(contentLines(oci)) == 0 {
		m.disableFeature(slurmconf.Param{File: m.slurm.Path}, "containers", "containers")
	}
	m.importMetricsAccess()
	m.guardSubmitPlugin()
}

// disableFeature sets a key of [access] to false and tells the administrator how to undo that.
func (m *migration) disableFeature(cause slurmconf.Param, key, feature string) {
	m.section("access").setBool(key, false)
	m.noteCarried(cause, "as in Slurm, users cannot use "+feature+"; to change that, remove "+key+" from [access]")
}

// importMetricsAccess keeps metrics only if Slurm serves them without authentication.
func (m *migration) importMetricsAccess() {
	plugin := m.slurm.Get("MetricsType")
	authUsers := m.slurm.Get("MetricsAuthUsers")
	switch {
	case isNone(plugin.Value) || hasItem(m.slurm.Get("CommunicationParameters"), "disable_http"):
		m.section("access").setBool("metrics", false)
		m.noteCarried(plugin, "as in Slurm, no metrics are served; to monitor the cluster with Prometheus, remove metrics from [access]")
	case authUsers.Value != "":
		m.section("access").setBool("metrics", false)
		m.noteLost(authUsers, "metrics are off, because Muster cannot authenticate scrapes; restrict the ports, then remove metrics from [access] (docs/admin/monitoring.md)")
	default:
		m.noteLost(plugin, "controllers serve metrics on their http_port, and nodes serve GPU and job metrics on port 6821 (docs/admin/monitoring.md)")
	}
}

// luaRejectionRE matches the usual ways in which a job_submit.lua rejects a job.
var luaRejectionRE = regexp.MustCompile(`\b(ERROR|FAILURE|ESLURM_\w+)\b|\breturn\s+-?[1-9]`)

// guardSubmitPlugin adds a rule that refuses every job if Slurm runs a job_submit.lua that can reject
// jobs. Muster cannot run the script, so it would otherwise admit the jobs that the site forbids.
func (m *migration) guardSubmitPlugin() {
	const script = "job_submit.lua"
	if !strings.Contains(m.slurm.Get("JobSubmitPlugins").Value, "lua") {
		return
	}
	text, err := m.readText(script)
	if err == nil && !luaRejectionRE.MatchString(text) {
		return
	}
	rule := m.addTable("rule")
	rule.setString("name", "unconverted-job-submit-lua")
	rule.setString("refuse", "the site's job_submit.lua has not been converted; an administrator must do so and remove this rule from cluster.toml")
	m.noteLost(m.wholeFile(script), "the script can reject jobs, so ALL JOBS ARE REFUSED until you replace the [[rule]] unconverted-job-submit-lua with your policy (docs/admin/job-submit-policy.md)")
}
