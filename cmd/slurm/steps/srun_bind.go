package steps

import "muster/slurm/opt"

// bindHelp returns the text for --cpu-bind=help or --mem-bind=help, or "" if neither was given.
func bindHelp(stepOpts *opt.StepOptions) string {
	switch {
	case stepOpts.CPUBind != nil && stepOpts.CPUBind.Kind == "help":
		return `--cpu-bind=TYPE[,TYPE...]: bind each task to CPUs of the step
    quiet, verbose      do not report, or report, each task's binding
    none                do not bind: tasks may use all CPUs of the step
    threads, cores, sockets, ldoms
                        bind to as many whole units of this kind as the task needs
    rank_ldom           bind to a NUMA node chosen by the task's rank on its node
    map_cpu:N,N,...     bind each task to one CPU from the list, reused cyclically
    mask_cpu:M,M,...    bind each task to the CPUs of a hexadecimal mask
    map_ldom:N,..., mask_ldom:M,...
                        like map_cpu and mask_cpu, but with NUMA nodes
`
	case stepOpts.MemBind != nil && stepOpts.MemBind.Kind == "help":
		return `--mem-bind=TYPE[,TYPE...]: bind each task's memory to NUMA nodes
    quiet, verbose      do not report, or report, each task's binding
    none, local         use memory near the CPU that first touches it
    rank                use the NUMA node chosen by the task's rank on its node
    map_mem:N,N,...     use one NUMA node from the list, reused cyclically
    mask_mem:M,M,...    use the NUMA nodes of a hexadecimal mask
    prefer              fall back to other NUMA nodes when those are full
`
	}
	return ""
}
