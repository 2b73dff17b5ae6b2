package opt

// deviceOptions adds the options on devices, licences and what is bound to them.
func deviceOptions(table []Option) []Option {
	return append(table,
		no("bb", 0, RequiredArg, "there are no burst buffers here", "SBATCH_BURST_BUFFER").each(),
		no("bbf", 0, RequiredArg, "there are no burst buffers here").each(),
		idle("cpu-freq", RequiredArg, "processor frequencies are left to the node", cpuFrequency, "SBATCH_CPU_FREQ_REQ").each(),
		req("gpu-bind", 0, "how tasks are bound to GPUs", setGPUBind, "SBATCH_GPU_BIND").each(),
		idle("gpu-freq", RequiredArg, "GPU frequencies are left to the node", gpuFrequency, "SBATCH_GPU_FREQ").each(),
		req("gpus", 'G', "GPUs of the whole job: [type:]count", setGPUs, "SBATCH_GPUS").each().
			differs("a step that inherits it gets those of the GPUs that are on its nodes; Slurm refuses one on fewer nodes than its job"),
		req("gpus-per-node", 0, "GPUs of each node", setGPUsPerNode, "SBATCH_GPUS_PER_NODE").each(),
		req("gpus-per-socket", 0, "GPUs of each socket", setGPUsPerSocket, "SBATCH_GPUS_PER_SOCKET").each(),
		req("gpus-per-task", 0, "GPUs of each task", setGPUsPerTask, "SBATCH_GPUS_PER_TASK").each(),
		req("gres", 0, "generic resources of each node: name[:type][:count],…", setGres, "SBATCH_GRES").each(),
		req("gres-flags", 0, "disable-binding, enforce-binding, …", setGresFlags, "SBATCH_GRES_FLAGS").each().
			but("use multiple-tasks-per-sharing", "one-task-per-sharing").
			differs("enforce-binding holds for whole GPUs of one type, and adds no cores to a job that has fewer than its GPUs have sockets; multiple-tasks-per-sharing is what is always done"),
		req("licenses", 'L', "licences: name[:count],…", text(func(o *Options) *string { return &o.Job.Licenses })).each(),
		req("mem-bind", 0, "how the tasks of the job's steps are bound to memory", setMemBind, "SBATCH_MEM_BIND").only(Sbatch|Salloc).each().
			differs("for the steps of the job, not for its script"),
		idle("network", RequiredArg, "there is no switch plug-in", func(v string) ([]string, error) { return []string{"SLURM_NETWORK=" + v}, nil }, "SBATCH_NETWORK").each(),
		no("resources", 0, RequiredArg, "use --licenses").each(),
		req("tres-bind", 0, "how tasks are bound to GPUs: gres/gpu:TYPE", setTRESBind, "SBATCH_TRES_BIND").each().
			differs("for gres/gpu only, as --gpu-bind"),
		req("tres-per-task", 0, "resources of each task: cpu=2,gres/gpu=1", setTRESPerTask, "SBATCH_TRES_PER_TASK").each(),
	)
}
