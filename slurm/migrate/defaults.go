package migrate

import "muster/slurm/slurmconf"

// noteBuiltIns reports the features that Muster enables although slurm.conf does not ask for them.
func (m *migration) noteBuiltIns() {
	file := slurmconf.Param{File: m.slurm.Path}
	m.noteLost(file, "Muster also checks the nodes' GPUs, network ports and file systems, and can drain and repair faulty nodes; to only record the findings, set dry_run in [health] (docs/admin/health.md)")
	m.noteLost(file, "a job fails if its working directory is missing, and root's jobs follow no symbolic link of another user")
}

// noteDefaults reports the other defaults of Slurm that Muster lacks or would not choose.
func (m *migration) noteDefaults() {
	if p := m.slurm.Get("AccountingStoreFlags"); !hasItem(p, "job_script") || !hasItem(p, "job_env") {
		m.noteLost(p, "accounting records the scripts of jobs, and their environments for keep_environments in [access]")
	}
	if p := m.slurm.Get("JobFileAppend"); !p.IsSet() {
		m.noteLost(p, "the attempts, array tasks and steps of one submission append to a file that they share; for Slurm's truncation, set open_mode in [policy]")
	}
	for _, name := range []string{"MaxArraySize", "MaxJobCount"} {
		if p := m.slurm.Get(name); !p.IsSet() {
			m.noteCarried(p, "kept in [limits]; remove the key to get Muster's limit of a million")
		}
	}
}
