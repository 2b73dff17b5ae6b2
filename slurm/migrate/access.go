package migrate

import (
	"regexp"
	"slices"
	"strings"

	"muster/conf/scriptfile"
	"muster/slurm/slurmconf"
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
	if p := m.slurm.Get("SwitchType"); !strings.HasSuffix(p.Value, "nvidia_imex") && hasItem(m.slurm.Get("GresTypes"), "gpu") {
		m.section("gres").setInt("imex_channel_count", 0)
		m.noteCarried(p, "as in Slurm, jobs get no IMEX channels of their own; to change that, remove imex_channel_count from [gres]")
	}
	m.importMetricsAccess()
	m.importSubmitScript()
}

// disableFeature sets a key of [access] to false and tells the administrator how to undo that.
func (m *migration) disableFeature(cause slurmconf.Param, key, feature string) {
	m.section("access").setBool(key, false)
	m.noteCarried(cause, "as in Slurm, users cannot use "+feature+"; to change that, remove "+key+" from [access]")
}

// importMetricsAccess keeps metrics only if Slurm serves them without authentication.
func (m *migration) importMetricsAccess() {
	plugin := m.slurm.Get("MetricsType")
	// Either parameter makes slurmctld authenticate scrapes (read_config.c, metrics_auth).
	restriction := m.slurm.Get("MetricsAuthUsers")
	if restriction.Value == "" && !hasItem(m.slurm.Get("MetricsParameters"), "ignore_private_data") {
		restriction = m.slurm.Get("PrivateData")
	}
	switch {
	case isNone(plugin.Value) || hasItem(m.slurm.Get("CommunicationParameters"), "disable_http"):
		m.section("access").setBool("metrics", false)
		m.noteCarried(plugin, "as in Slurm, no metrics are served; to monitor the cluster with Prometheus, remove metrics from [access]")
	case !isNone(restriction.Value):
		m.section("access").setBool("metrics", false)
		m.noteLost(restriction, "metrics are off, because Slurm authenticates scrapes and Muster cannot; restrict the ports, then remove metrics from [access] (docs/admin/monitoring.md)")
	default:
		m.noteLost(plugin, "controllers serve metrics on their http_port, and nodes serve GPU and job metrics on port 6821 (docs/admin/monitoring.md)")
	}
}

var (
	luaCommentRE = regexp.MustCompile(`(?m)^\s*--.*$`)
	// luaHostUseRE matches a call that uses a file or a program of the host, with its first argument.
	luaHostUseRE = regexp.MustCompile(`\b(?:require|dofile|loadfile|io\.open|io\.lines|io\.popen|os\.execute)\s*(?:\([^,)\n]+\)?|"[^"\n]*"|'[^'\n]*')`)
)

// importSubmitScript copies job_submit.lua into the cluster file, if Slurm runs it.
func (m *migration) importSubmitScript() {
	const script = "job_submit.lua"
	plugins := m.slurm.Get("JobSubmitPlugins")
	if !strings.Contains(plugins.Value, "lua") {
		return
	}
	file := m.wholeFile(script)
	text, err := m.readText(script)
	if err != nil || text == "" {
		m.noteAccess(plugins.WithValue("lua"), "job_submit.lua is missing or unreadable, so no policy applies; set script in [submit] (docs/admin/job-submit-policy.md)")
		return
	}
	m.section("submit").set("program", scriptfile.Literal(text))
	m.noteCarried(file, "the script is now program in [submit]; the controllers need Lua, and interpreter selects its version (docs/admin/job-submit-policy.md)")
	uses := luaHostUseRE.FindAllString(luaCommentRE.ReplaceAllString(text, ""), -1)
	if len(uses) > 0 {
		m.noteLost(file, "the script runs as user muster-policy; give that user, on every controller, what it loads or runs: "+
			strings.Join(slices.Compact(slices.Sorted(slices.Values(uses))), ", "))
	}
}
