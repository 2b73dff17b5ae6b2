package migrate

import (
	"slices"

	"muster/conf"
	"muster/job"
	"muster/partition"
	"muster/slurm/slurmconf"
)

// noteBuiltIns reports the features that Muster enables although slurm.conf does not ask for them.
func (m *migration) noteBuiltIns() {
	file := slurmconf.Param{File: m.slurm.Path}
	m.noteLost(file, "Muster also checks the nodes' GPUs, network ports and file systems, and can drain and repair faulty nodes; to only record the findings, set dry_run in [health] (docs/admin/health.md)")
	m.noteLost(file, "a job fails if its working directory is missing, and root's jobs follow no symbolic link of another user")
	m.noteLost(file, "while a job holds a GPU, other users' logins cannot open it (docs/admin/accelerators.md)")
	m.noteLost(file, "a node that has lost the controllers freezes the jobs that can be requeued, without using up their time; while half of the nodes are silent, "+
		"a requeue waits for the node or for scontrol update State=FENCED (docs/admin/nodes.md)")
	m.noteLost(file, "scontrol reconfigure keeps the state that scontrol gave a partition, and refuses to drop other changes made with scontrol (docs/admin/configuration.md)")
	m.noteLost(file, "each job has its own /tmp, /var/tmp, /dev/shm and /run/lock, unless private in [scratch] lists other directories or none, and nodes keep the files that it leaves there for a day (docs/user/storage.md)")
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

// noteDormant reports the settings of the generated file that have no effect, and a limit that gains one.
func (m *migration) noteDormant(file *conf.File) {
	whole := slurmconf.Param{File: m.slurm.Path}
	for _, k := range file.Dormant {
		m.noteCarried(whole, k.String())
	}
	c := &file.Cluster
	if !slices.Contains(c.Policy.Enforce, "limits") {
		m.noteCarried(m.slurm.Get("AccountingStorageEnforce"), "as in Slurm, the limits of accounts, users and QOS, including the QOS of partitions, are not enforced; "+
			"muster doctor lists them, and enforce_defined = true in [policy] enforces them")
	}
	if slices.ContainsFunc(c.Partitions, func(p partition.Partition) bool {
		limit := c.Policy.MaxMemoryFor(&p)
		return limit.Per == job.MemoryPerCPU && limit.MB > 0
	}) {
		m.noteLost(whole, "MaxMemPerCPU also applies to --mem-per-gpu: a job that exceeds it gets more CPUs")
	}
}
