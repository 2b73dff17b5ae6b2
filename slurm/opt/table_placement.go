package opt

import "muster/job"

// appendPlacementOptions appends the options that control where a job runs: partitions, nodes,
// features, topology and sharing.
func appendPlacementOptions(table []Option) []Option {
	return append(table,
		withValue("batch", 0, "FEATURES", "features of the node that runs the script; must be part of --constraint",
			stringSetter(func(o *Options) *string { return &o.batchFeatures }), "SBATCH_BATCH").only(Sbatch).
			differs("the script runs on the job's first node; sbatch warns if --constraint does not guarantee that this node has the features"),
		withValue("cluster", 0, "NAME", "same as --clusters",
			stringSetter(func(o *Options) *string { return &o.Job.Cluster })).aliasOf("clusters"),
		unsupported("cluster-constraint", 0, RequiredArg, "Muster has no cluster federation", "SBATCH_CLUSTER_CONSTRAINT"),
		flag("consolidate-segments", 0, "place all segments in one group of blocks, of the smallest size that can hold them",
			func(o *Options) { o.Job.Placement.ConsolidateSegments = true }, "SBATCH_CONSOLIDATE_SEGMENTS").perComponent(),
		withValue("constraint", 'C', "FEATURES", "use only nodes that have these features",
			setConstraint, "SBATCH_CONSTRAINT").perComponent(),
		withValue("delay-boot", 0, "MINUTES", "delay before rebooting nodes for the job (ignored)",
			setDelayBoot, "SBATCH_DELAY_BOOT").
			differs("ignored: nodes that must reboot for a job do so immediately"),
		withValue("distribution", 'm', "TYPE", "distribute tasks over nodes: block, cyclic, plane=SIZE or arbitrary",
			setDistribution, "SBATCH_DISTRIBUTION").perComponent(),
		withValue("exclude", 'x', "NODES", "do not use these nodes",
			stringSetter(excludeField)),
		withOptionalValue("exclusive", 0, "user|topo", "allocate whole nodes and do not share them with other jobs",
			setExclusive, "SBATCH_EXCLUSIVE").perComponent().
			differs("with =user, a job starts only on idle nodes or next to the same user's other =user jobs; "+
				"=mcs acts as =user, with a warning; =topo requires a partition with a topology"),
		ignored("mcs-label", RequiredArg, "Muster has no MCS labels", noVariables),
		withValue("nodefile", 'F', "FILE", "like --nodelist, but read the node names from a file",
			stringSetter(func(o *Options) *string { return &o.NodeFile }), "SLURM_HOSTFILE").perComponent(),
		withValue("nodelist", 'w', "NODES", "run on these nodes, e.g. n[1-4,7]",
			stringSetter(nodeListField)).perComponent(),
		flag("oversubscribe", 's', "allow the job to share its cores with other jobs",
			func(o *Options) { o.Job.Placement.Sharing = job.Oversubscribe }).perComponent(),
		withValue("partition", 'p', "LIST", "partition to run in, or a comma-separated list of alternatives",
			setPartition, "SBATCH_PARTITION").perComponent(),
		ignored("resv-ports", OptionalArg, "ports are reserved per step, with srun --resv-ports", parseJobPorts).
			only(Sbatch|Salloc).perComponent(),
		withValue("segment", 0, "SIZE", "allocate nodes in groups of this size, each within one topology block",
			setSegment, "SBATCH_SEGMENT_SIZE").perComponent(),
		flag("spread-job", 0, "spread the job over as many nodes as possible",
			func(o *Options) { o.Job.Placement.Spread = true }, "SBATCH_SPREAD_JOB").perComponent(),
		flag("spread-segments", 0, "place no two segments in the same block",
			func(o *Options) { o.Job.Placement.SpreadSegments = true }, "SBATCH_SPREAD_SEGMENTS").perComponent(),
		withValue("switches", 0, "COUNT[@TIME]", "use at most COUNT leaf switches, waiting up to TIME for such nodes",
			setSwitches, "SBATCH_REQ_SWITCH").perComponent(),
	)
}
