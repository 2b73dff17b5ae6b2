package steps

import "muster/api/slurm/opt"

// bindHelp is what --cpu-bind=help and --mem-bind=help print; "" where neither is given.
func bindHelp(run *opt.StepOptions) string {
	switch {
	case run.CPUBind != nil && run.CPUBind.Kind == "help":
		return `--cpu-bind=WORD[,WORD...]: which CPUs of the step each task has
  quiet, verbose             each task says so or not
  none                       all
  threads, cores, sockets, ldoms
                             so many as it needs, whole ones of that kind
  rank_ldom                  those of a NUMA node, by its rank on the node
  map_cpu:N,N,...            one each, by number, in turns
  mask_cpu:M,M,...           those of a mask (hexadecimal)
  map_ldom:N,..., mask_ldom:M,...
                             the same with NUMA nodes
`
	case run.MemBind != nil && run.MemBind.Kind == "help":
		return `--mem-bind=WORD[,WORD...]: which NUMA nodes the memory of each task is on
  quiet, verbose             each task says so or not
  none, local                near the CPU that uses it first
  rank                       that of its rank on the node
  map_mem:N,N,...            one each, by number, in turns
  mask_mem:M,M,...           those of a mask (hexadecimal)
  prefer                     others, too, when those are full
`
	}
	return ""
}
