package opt

// noteNoSpecialization is the compatibility note of --core-spec and --thread-spec.
const noteNoSpecialization = "ignored with a warning, as in Slurm with AllowSpecResourcesUsage=no"

// appendSizeOptions appends the options that size a job: nodes, tasks, CPUs and memory.
func appendSizeOptions(table []Option) []Option {
	return append(table,
		withValue("core-spec", 'S', "COUNT", "cores per node to reserve for the system (ignored)",
			setCoreSpec, "SBATCH_CORE_SPEC").perComponent().
			differs(noteNoSpecialization),
		withValue("cpus-per-gpu", 0, "COUNT", "number of CPUs per allocated GPU",
			uint16Setter("cpus-per-gpu", func(o *Options) *uint16 { return &o.Job.GRES.CPUsPerGPU }), "SBATCH_CPUS_PER_GPU").perComponent(),
		withValue("extra-node-info", 'B', "S[:C[:T]]", "minimum sockets per node, cores per socket and threads per core",
			setNodeInfo).perComponent(),
		withValue("hint", 0, "LIST", "bind tasks for compute_bound, memory_bound, multithread or nomultithread work",
			setHint, "SLURM_HINT", "SBATCH_HINT").perComponent(),
		withValue("mem", 0, "SIZE", "memory per node, in MB or with a K, M, G or T suffix; 0 requests all of it",
			memorySetter("mem"), "SBATCH_MEM_PER_NODE"),
		withValue("mem-per-cpu", 0, "SIZE", "memory per allocated CPU",
			memorySetter("mem-per-cpu"), "SBATCH_MEM_PER_CPU").perComponent(),
		withValue("mem-per-gpu", 0, "SIZE", "memory per allocated GPU",
			memorySetter("mem-per-gpu"), "SBATCH_MEM_PER_GPU").perComponent(),
		ignored("mem-update", RequiredArg, "a running job keeps the memory that it requested", parseMemUpdate),
		withValue("nodes", 'N', "COUNT", "number of nodes: N, a range MIN-MAX, or a list of allowed counts",
			setNodes).perComponent(),
		withValue("ntasks", 'n', "COUNT", "number of tasks",
			setTasks).perComponent(),
		withValue("ntasks-per-tres", 0, "COUNT", "same as --ntasks-per-gpu",
			uint16Setter("ntasks-per-tres", func(o *Options) *uint16 { return &o.Job.Size.TasksPerGPU })).perComponent().
			aliasOf("ntasks-per-gpu"),
		withValue("tasks-per-node", 0, "COUNT", "same as --ntasks-per-node",
			uint16Setter("ntasks-per-node", func(o *Options) *uint16 { return &o.Job.Size.TasksPerNode })).perComponent().
			aliasOf("ntasks-per-node"),
		withValue("thread-spec", 0, "COUNT", "threads per node to reserve for the system (ignored)",
			setThreadSpec, "SBATCH_THREAD_SPEC").perComponent().
			differs(noteNoSpecialization),
		flag("use-min-nodes", 0, "prefer the smallest node count in the --nodes range",
			func(o *Options) { o.Job.Placement.UseMinNodes = true }, "SBATCH_USE_MIN_NODES").perComponent(),
	)
}
