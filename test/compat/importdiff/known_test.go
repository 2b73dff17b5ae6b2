package importdiff

import (
	"regexp"
	"slices"
	"strings"

	"muster/slurm/migrate"
)

// spellings maps a field to the pattern of the parts that do not affect its meaning.
var spellings = map[string]*regexp.Regexp{
	"config.DefMemPerCPU":          regexp.MustCompile(`^0$`),
	"config.DefMemPerNode":         regexp.MustCompile(`UNLIMITED`),
	"config.Licenses":              regexp.MustCompile(`:1\b`),
	"config.TaskPluginParam":       regexp.MustCompile(` type`),
	"node.Gres":                    regexp.MustCompile(`^gpu:0$|^\(null\)$|:1\b`),
	"node.Reason":                  regexp.MustCompile(` \[.*\]$`), // user and time
	"partition.DefMemPerCPU":       regexp.MustCompile(`UNLIMITED`),
	"partition.DefMemPerNode":      regexp.MustCompile(`UNLIMITED`),
	"partition.TRESBillingWeights": regexp.MustCompile(`\.0\b`),

	// Slurm lists only the GRES in AccountingStorageTRES, and derives billing from the partitions.
	"node.CfgTRES":   regexp.MustCompile(`,(billing|gres/[^=]+)=[^,]+`),
	"partition.TRES": regexp.MustCompile(`,(billing|gres/[^=]+)=[^,]+`),

	"config.AccountingStorageTRES": regexp.MustCompile(`,(gres|license)/[^,]+`), // Muster tracks all of them
}

// normalize returns the value of a field in a form that is equal for equivalent spellings.
func normalize(field, value string) string {
	if pattern := spellings[field]; pattern != nil {
		value = pattern.ReplaceAllString(value, "")
	}
	if field == "partition.TRESBillingWeights" || field == "config.SuspendExcStates" {
		return strings.ToLower(value)
	}
	return value
}

// knownDifference is a deliberate difference between Slurm and the imported cluster.
type knownDifference struct {
	fields string                 // separated by spaces
	when   func(*difference) bool // nil means always
	reason string
}

func (k knownDifference) covers(d *difference) bool {
	return slices.Contains(strings.Fields(k.fields), d.field) && (k.when == nil || k.when(d))
}

// reported returns a condition that holds if the import reports a behavior change that contains
// the text, ignoring case.
func reported(text string) func(*difference) bool {
	return func(d *difference) bool {
		return slices.ContainsFunc(d.notes, func(n migrate.Note) bool {
			return n.Kind.IsChange() && strings.Contains(strings.ToLower(n.Parameter+": "+n.Reason), strings.ToLower(text))
		})
	}
}

func slurmShows(values ...string) func(*difference) bool {
	return func(d *difference) bool { return slices.Contains(values, d.slurm) }
}

func slurmConfigHas(field, text string) func(*difference) bool {
	return func(d *difference) bool { return strings.Contains(d.slurmConfig[field], text) }
}

// configFields prefixes each name with "config.".
func configFields(names string) string {
	return "config." + strings.Join(strings.Fields(names), " config.")
}

func knownDifferences() []knownDifference {
	return slices.Concat(knownConfigDifferences(), knownNodeDifferences(), knownPartitionDifferences())
}

func knownConfigDifferences() []knownDifference {
	return []knownDifference{
		{configFields(`AccountingStorageBackupHost AccountingStorageHost AccountingStoragePort AccountingStorageType AccountingStoreFlags
			AcctGatherEnergyType AuthType BOOT_TIME CpuFreqGovernors CredType EioTimeout EpilogMsgTime GroupUpdateTime HASH_VAL HashPlugin
			JobAcctGatherType JobCompHost JobCompParams JobCompPass JobCompPort JobCompUser LogTimeFormat MULTIPLE_SLURMD MaxBatchRequeue
			MaxDBDMsgs MaxJobId MessageTimeout PluginDir PrEpPlugins PrologFlags SLURM_CONF SignalChildrenProcesses
			SlurmctldHost[0] SlurmctldPidFile SlurmctldPort SlurmctldTimeout SlurmdPidFile SlurmdPort SlurmdSpoolDir StateSaveLocation
			TCPTimeout TLSType TaskPlugin`), nil, "describes the running daemons and their plugins; the generator does not vary it"},
		{"config.MusterDefaults config.MusterParameters", func(d *difference) bool { return d.muster == "slurm" || d.muster == "order=slurm" },
			"Slurm has no such parameters, and an import must choose its behavior"},
		{"config.BatchStartTimeout", nil, "Muster does not time out launches"},
		{"config.DisableRootJobs", nil, "imported as a key of each partition"},
		{"config.GresTypes", nil, "Muster lists the resources that nodes have"},
		{"config.HealthCheckTimeout", slurmShows("0 sec"), "Slurm shows 0 for its default of 60 seconds"},
		{"config.PrologEpilogTimeout", slurmShows("65534"), "no timeout is imported as one year"},
		{"config.ResumeTimeout", slurmShows("60 sec"), "without power saving it applies only to reboots, for which Muster's default is longer"},
		{"config.ReturnToService", reported("ReturnToService"), "nodes always return when they register"},
		{"config.SelectType config.SelectTypeParameters", slurmConfigHas("SelectType", "linear"), "imported as exclusive partitions"},
		{"config.SelectTypeParameters", func(d *difference) bool { return d.slurm == d.muster+",CR_LLN" }, "imported as lln on each partition"},
		{configFields(`FairShareDampeningFactor PriorityCalcPeriod PriorityDecayHalfLife PriorityFavorSmall PriorityFlags PriorityMaxAge
			PriorityUsageResetPeriod PriorityWeightAge PriorityWeightAssoc PriorityWeightFairShare PriorityWeightJobSize
			PriorityWeightPartition PriorityWeightQOS PriorityWeightTRES`), slurmConfigHas("PriorityType", "basic"), "Slurm omits them with priority/basic"},
	}
}

func knownNodeDifferences() []knownDifference {
	hasNoCoresForJobs := func(d *difference) bool {
		return d.slurmRecord["CoreSpecCount"] != "" && reported("no core for jobs")(d)
	}
	countsSockets := func(d *difference) bool {
		return d.slurmRecord["CPUTot"] == d.slurmRecord["Sockets"] && reported("CPUs counts whole sockets")(d)
	}
	return []knownDifference{
		{"node.CPULoad", nil, "unknown until the node registers"},
		{"node.NodeHostName", nil, "the node reports it when it registers"},
		{"node.CPUSpecList", func(d *difference) bool { return d.slurmRecord["CoreSpecCount"] != "" }, "Slurm lists the CPUs of the specialized cores"},
		{"node.Port", func(d *difference) bool { return d.slurm == "" && d.muster == d.slurmConfig["SlurmdPort"] }, "Slurm omits the default port"},
		{"node.State", func(d *difference) bool { return strings.Replace(d.slurm, "IDLE", "UNKNOWN", 1) == d.muster }, "a node is idle only once it has registered"},
		{"node.Reason", func(d *difference) bool {
			return d.muster == "" && slices.Contains([]string{"UNKNOWN", "IDLE", "IDLE+CLOUD+POWERED_DOWN"}, d.slurmRecord["State"])
		}, "a node in service has no reason"},
		{"node.Gres", slurmConfigHas("GresTypes", "(null)"), "a missing GresTypes is reported as a likely mistake, and the resources are kept"},
		{"node.CoreSpecCount node.CPUEfctv node.CfgTRES", hasNoCoresForJobs, "at least one core must remain for jobs"},
		{"node.CoresPerSocket node.ThreadsPerCore node.CPUEfctv node.CfgTRES", countsSockets, "a CPU is a core or a thread, never a socket"},
	}
}

func knownPartitionDifferences() []knownDifference {
	isExclusive := func(d *difference) bool {
		return d.muster == "NO" && (d.slurmRecord["Exclusive"] != "NO" || slurmConfigHas("SelectType", "linear")(d))
	}
	hasSpecializedCores := func(d *difference) bool {
		return !strings.HasPrefix(d.slurm, "cpu="+d.slurmRecord["TotalCPUs"]+",")
	}
	return []knownDifference{
		{"partition.Alternate", slurmShows("nowhere"), "the partition does not exist"},
		{"partition.CpuBind", reported("CpuBind="), "not supported"},
		{"partition.OverTimeLimit", reported("OverTimeLimit="), "not supported"},
		{"partition.Exclusive", func(d *difference) bool {
			return d.slurm == "TOPO" && d.muster == "NODE" && reported("--exclusive=topo")(d)
		}, "not supported"},
		{"partition.Exclusive", func(d *difference) bool { return d.muster == "NODE" && slurmConfigHas("SelectType", "linear")(d) }, "select/linear allocates whole nodes"},
		{"partition.OverSubscribe", isExclusive, "exclusive nodes cannot be oversubscribed"},
		{"partition.LLN", slurmConfigHas("SelectTypeParameters", "CR_LLN"), "the cluster's CR_LLN is imported on each partition"},
		{"partition.TRES", hasSpecializedCores, "Muster's total includes the specialized cores"},
	}
}
