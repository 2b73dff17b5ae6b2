package opt

import (
	"slices"
	"strings"

	"muster/slurm"
)

// ApplyEnvironment sets options from their input environment variables (sbatch(1), INPUT
// ENVIRONMENT VARIABLES).
func (o *Options) ApplyEnvironment(lookup func(string) (string, bool)) error {
	o.arbitraryNodes, _ = lookup("SLURM_ARBITRARY_NODELIST")
	o.container.beginList()
	o.container.lookup = lookup
	for opt := range optionsFor(o.in.Program) {
		for _, name := range opt.Variables(o.in.Program) {
			value, ok := lookup(name)
			if !ok || opt.Arg == NoArg && !isEnvTrue(value) {
				continue
			}
			if opt.Name == "distribution" && value == "plane" {
				if size, ok := lookup("SLURM_DIST_PLANESIZE"); ok {
					value += "=" + size
				}
			}
			if opt.Name == "switches" { // only a count; the wait time has its own variable
				if _, err := parseNumber("switches", value, 0, 1<<31-1); err != nil {
					return err
				}
			}
			if err := o.apply(opt, value, FromEnvironment); err != nil {
				return withOrigin(err, name, "the value is from the variable "+name)
			}
		}
	}
	prefix := map[Program]string{Sbatch: "SBATCH_", Salloc: "SALLOC_", Srun: "SLURM_"}[o.in.Program]
	if wait, ok := lookup(prefix + "WAIT4SWITCH"); ok {
		o.setSwitchWait(wait)
	}
	return nil
}

// DisableFromEnvironment makes Apply skip the directives for options without a value that an input variable
// turns off, as SBATCH_OVERCOMMIT=0 does. Call it before applying the directives.
func (o *Options) DisableFromEnvironment(lookup func(string) (string, bool)) {
	for opt := range optionsFor(o.in.Program) {
		for _, name := range opt.Variables(o.in.Program) {
			if value, ok := lookup(name); ok && opt.Arg == NoArg && !isEnvTrue(value) {
				o.disabled = append(o.disabled, opt.Name)
			}
		}
	}
}

// isEnvTrue reports whether a variable's value enables an option that takes no value: it must be
// empty, "yes" or a nonzero number.
func isEnvTrue(value string) bool {
	if value == "" || strings.EqualFold(value, "yes") {
		return true
	}
	n, ok := slurm.ParseDigits(strings.TrimPrefix(value, "-"))
	return ok && n != 0
}

// srunVariables lists srun's input variables whose names do not follow from sbatch's (srun(1),
// INPUT ENVIRONMENT VARIABLES). They are set in batch scripts and by salloc.
var srunVariables = []struct{ option, name string }{
	{"ntasks", "SLURM_NPROCS"},
	{"ntasks", "SLURM_NTASKS"},
	{"nodes", "SLURM_JOB_NUM_NODES"},
	{"cpus-per-task", "SLURM_CPUS_PER_TASK"},
	{"ntasks-per-node", "SLURM_NTASKS_PER_NODE"},
	{"ntasks-per-gpu", "SLURM_NTASKS_PER_GPU"},
	{"ntasks-per-core", "SLURM_NTASKS_PER_CORE"},
	{"ntasks-per-socket", "SLURM_NTASKS_PER_SOCKET"},
	{"mem-per-cpu", "SLURM_MEM_PER_CPU"},
	{"export", "SLURM_EXPORT_ENV"},
	{"distribution", "SLURM_DISTRIBUTION"},
	{"input", "SLURM_STDINMODE"},
	{"output", "SLURM_STDOUTMODE"},
	{"error", "SLURM_STDERRMODE"},
	{"chdir", "SLURM_REMOTE_CWD"},
	{"chdir", "SLURM_WORKING_DIR"},
	{"cores-per-socket", "SLURM_NCORES_PER_SOCKET"},
	{"sockets-per-node", "SLURM_NSOCKETS_PER_NODE"},
	{"multi-prog", "SLURM_SRUN_MULTI"},
	{"external-launcher", "SLURM_EXTERNAL_LAUNCHER"},
	{"input", "SRUN_INPUT"},
	{"output", "SRUN_OUTPUT"},
	{"error", "SRUN_ERROR"},
	{"export", "SRUN_EXPORT_ENV"},
	{"dependency", "SLURM_DEPENDENCY"},
	{"segment", "SRUN_SEGMENT_SIZE"},
	{"gres", "SLURM_STEP_GRES"},
	{"container", "SRUN_CONTAINER"},
	{"container-id", "SRUN_CONTAINER_ID"},
	{"container-type", "SRUN_CONTAINER_TYPE"},
	{"resv-ports", "SLURM_RESV_PORTS"},
	{"compress", "SLURM_COMPRESS"},
	{"send-libs", "SLURM_SEND_LIBS"},
	{"bcast-exclude", "SLURM_BCAST_EXCLUDE"},
	{"oom-kill-step", "SLURM_OOM_KILL_STEP"},
	{"oom-kill-step", "SLURM_OOMKILLSTEP"},
}

// Variables returns the input environment variables that set the option for command p. A later one
// takes precedence.
func (o *Option) Variables(p Program) []string {
	if p == Sbatch {
		return o.Env
	}
	var out []string
	prefix := "SLURM_"
	if p == Salloc {
		prefix = "SALLOC_"
	}
	for _, name := range o.Env {
		rest, ok := strings.CutPrefix(name, "SBATCH_")
		switch {
		case p == Salloc && o.Name == "job-name": // salloc(1) has no variable for the job name
		case ok && p == Srun && slices.Contains([]string{"export", "input", "output", "error", "container", "container-id", "container-type"}, o.Name):
			// These have differently named variables in srunVariables.
		case o.Name == "snapshot": // a variable would also reach the steps of a job
		case ok:
			out = append(out, prefix+rest)
		default:
			out = append(out, name)
		}
	}
	if p == Srun {
		for _, v := range srunVariables {
			if v.option == o.Name {
				out = append(out, v.name)
			}
		}
	}
	return out
}
