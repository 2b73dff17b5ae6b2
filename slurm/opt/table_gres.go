package opt

// reasonNoBurstBuffers explains why burst buffer options and values are rejected.
const reasonNoBurstBuffers = "Muster has no burst buffers"

// appendGRESOptions appends the options for GPUs, other GRES and licenses, and for binding tasks
// to hardware.
func appendGRESOptions(table []Option) []Option {
	return append(table,
		unsupported("bb", 0, RequiredArg, reasonNoBurstBuffers, "SBATCH_BURST_BUFFER").perComponent(),
		unsupported("bbf", 0, RequiredArg, reasonNoBurstBuffers).perComponent(),
		ignored("cpu-freq", RequiredArg, "Muster does not change CPU frequencies",
			parseCPUFreq, "SBATCH_CPU_FREQ_REQ").perComponent(),
		withValue("gpu-bind", 0, "TYPE", "bind tasks to GPUs: closest, none, single:N, per_task:N, map_gpu:LIST, ...",
			setGPUBind, "SBATCH_GPU_BIND").perComponent(),
		withValue("gpu-freq", 0, "SPEC", "GPU frequency to record for the job; it is not applied",
			setGPUFreq, "SBATCH_GPU_FREQ").perComponent().
			differs("only recorded, with a warning: "+reasonNoGPUFreq),
		withValue("gpus", 'G', "[TYPE:]COUNT", "total number of GPUs for the job",
			setGPUs, "SBATCH_GPUS").perComponent().
			differs("a step that inherits this option gets the job's GPUs on the step's nodes; "+
				"Slurm rejects such a step if it has fewer nodes than the job"),
		withValue("gpus-per-node", 0, "[TYPE:]COUNT", "number of GPUs per node",
			setGPUsPerNode, "SBATCH_GPUS_PER_NODE").perComponent(),
		withValue("gpus-per-socket", 0, "[TYPE:]COUNT", "number of GPUs per socket",
			setGPUsPerSocket, "SBATCH_GPUS_PER_SOCKET").perComponent(),
		withValue("gpus-per-task", 0, "[TYPE:]COUNT", "number of GPUs per task",
			setGPUsPerTask, "SBATCH_GPUS_PER_TASK").perComponent(),
		withValue("gres", 0, "LIST", "generic resources (GRES) per node: NAME[:TYPE][:COUNT],...",
			setGRES, "SBATCH_GRES").perComponent(),
		withValue("gres-flags", 0, "FLAGS", "control the binding of CPUs to GRES, e.g. enforce-binding or disable-binding",
			setGRESFlags, "SBATCH_GRES_FLAGS").perComponent().
			rejectValues("use multiple-tasks-per-sharing", "one-task-per-sharing").
			differs("enforce-binding applies to whole GPUs of a single type, and does not add cores to a job "+
				"that has fewer cores than its GPUs have sockets; multiple-tasks-per-sharing is always in effect"),
		withValue("mem-bind", 0, "TYPE", "bind the tasks of the job's steps to NUMA memory",
			setMemBind, "SBATCH_MEM_BIND").only(Sbatch|Salloc).perComponent().
			differs("applies to the job's steps, not to its batch script"),
		withValue("network", 0, "TYPE", "with unique-channel-per-segment, give each segment its own IMEX channel",
			setNetwork, "SBATCH_NETWORK").perComponent().
			differs("values other than unique-channel-per-segment are ignored with a warning"),
		unsupported("resources", 0, RequiredArg, "use --licenses").perComponent(),
		withValue("tres-bind", 0, "SPEC", "bind tasks to GPUs: gres/gpu:TYPE, with a TYPE as for --gpu-bind",
			setTRESBind, "SBATCH_TRES_BIND").perComponent().
			differs("equals --gpu-bind for gres/gpu; bindings of other GRES are ignored with a warning"),
		withValue("tres-per-task", 0, "LIST", "resources per task, e.g. cpu=2,gres/gpu=1,license/ansys=1",
			setTRESPerTask, "SBATCH_TRES_PER_TASK").perComponent(),
	)
}
