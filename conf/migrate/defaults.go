package migrate

import (
	"strings"

	"muster/conf/slurmconf"
)

// noteBuiltIns reports the features that Muster enables although slurm.conf does not ask for them.
func (m *migration) noteBuiltIns() {
	file := slurmconf.Param{File: m.slurm.Path}
	m.noteLost(file, "Muster also checks the nodes' GPUs, network ports and file systems, and can drain and repair faulty nodes; to only record the findings, set dry_run in [health] (docs/admin/health.md)")
	if !hasItem(m.slurm.Get("CommunicationParameters"), "disable_http") {
		port := "6820"
		if m.controllerPort() == 6820 {
			port = "6822"
		}
		m.noteLost(file, "controllers (port "+port+") and nodes (port 6821) serve metrics without authentication; restrict these ports if needed (docs/admin/monitoring.md)")
	}
	var features []string
	if !hasItem(m.slurm.Get("ScronParameters"), "enable") {
		features = append(features, "scrontab")
	}
	if !hasItem(m.slurm.Get("PrologFlags"), "X11") {
		features = append(features, "--x11")
	}
	if !hasItem(m.slurm.Get("AuthAltTypes"), "auth/jwt") {
		features = append(features, "scontrol token", "the web interface")
	}
	if !m.hasPyxis {
		features = append(features, "--container-image")
	}
	if len(features) > 0 {
		m.noteLost(file, "these features are off in Slurm, but available to every user in Muster: "+strings.Join(features, ", "))
	}
}

// noteDefaults reports the other defaults of Slurm that Muster lacks or would not choose.
func (m *migration) noteDefaults() {
	if p := m.slurm.Get("AccountingStoreFlags"); !hasItem(p, "job_script") || !hasItem(p, "job_env") {
		m.noteLost(p, "accounting always records the scripts and environments of jobs")
	}
	for _, name := range []string{"MaxArraySize", "MaxJobCount"} {
		if p := m.slurm.Get(name); !p.IsSet() {
			m.noteCarried(p, "kept in [limits]; remove the key to get Muster's limit of a million")
		}
	}
}
