package opt

import (
	"sync"

	"muster/slurm"
)

// stepTable returns the long options of srun(1) and salloc(1) in Slurm 26.05 that sbatch does not
// have. It is built on first use. Callers must not modify it.
var stepTable = sync.OnceValue(func() []Option {
	return []Option{
		withValue("accel-bind", 0, "LETTERS", "g binds tasks to the closest GPUs, and v reports the binding",
			setAccelBind).only(Srun).perComponent().
			differs("n, for network interfaces, is ignored with a warning"),
		srunFlag("async", 0, "queue the step and return at once; the nodes write its output (see swait)",
			func(s *StepOptions) { s.Async = true }).
			differs("srun leaves a process on the host, and the step ends if that process exits; a queued step is listed by sacct but not by squeue"),
		withValue("auto-resume", 0, "0|1", "launch the step again after a node failure; 1 is --on-node-fail=restart-step",
			setAutoResume).only(Srun).extension(),
		withOptionalValue("bcast", 0, "PATH", "copy the executable to the nodes before running it",
			setBcast, "SLURM_BCAST").only(Srun),
		withValue("bcast-exclude", 0, "DIRS", "directories whose libraries --send-libs does not copy, or NONE",
			stringSetter(func(o *Options) *string { return &o.Step.BcastExclude })).only(Srun),
		flag("bell", 0, "ring the terminal bell when the allocation is granted",
			func(o *Options) { o.setBell(true) }, "SBATCH_BELL").only(Salloc),
		withOptionalValue("compress", 0, "TYPE", "compress the file sent by --bcast (ignored)",
			setCompress).only(Srun).
			differs("ignored: the file is sent uncompressed, with the same result"),
		withValue("cpu-bind", 0, "TYPE", "bind tasks to CPUs: none, threads, cores, sockets, map_cpu:LIST, mask_cpu:LIST, ...",
			setCPUBind, "SLURM_CPU_BIND").only(Srun).perComponent().
			differs("map_cpu and mask_cpu apply to every step, limited to the CPUs that the step has"),
		withValue("cpu_bind", 0, "TYPE", "same as --cpu-bind",
			setCPUBind).only(Srun).perComponent().aliasOf("cpu-bind"),
		unsupported("debugger-test", 0, NoArg, "Muster has no MPIR debugger interface").only(Srun),
		withValue("mem-bind", 0, "TYPE", "bind tasks to NUMA memory: [prefer,]local, rank, map_mem:LIST, mask_mem:LIST or none",
			setMemBind, "SLURM_MEM_BIND").only(Srun).perComponent(),
		srunFlag("disable-status", 'X', "act on the first SIGINT (Ctrl-C) instead of printing the task status",
			func(s *StepOptions) { s.DisableStatus = true }, "SLURM_DISABLE_STATUS"),
		srunFlag("external-launcher", 0, "create a step for an external task launcher, sharing all of the job's resources on its nodes",
			func(s *StepOptions) {
				s.ExternalLauncher = true
				s.CPUBind = &slurm.CPUBind{Kind: "none"}
				s.MemBind = &slurm.MemBind{Kind: "none"}
				s.Overlap = true
			}).ignoreValue(""),
		withValue("ignore-signals", 0, "LIST", "signals for srun to ignore",
			setIgnoreSignals).only(Srun),
		withValue("msg-timeout", 0, "SECONDS", "message timeout (ignored; a lost node is detected by its connection)",
			validateNumber("msg-timeout", 0, 1<<30), "SLURM_MSG_TIMEOUT").only(Srun),
		srunFlag("no-checkpoint-signal", 0, "keep the job's --checkpoint-signal from this step, such as a server that the trainer needs",
			func(s *StepOptions) { s.IsSpared = true }).extension(),
		srunFlag("quit-on-interrupt", 0, "terminate the step on the first SIGINT (Ctrl-C)",
			func(s *StepOptions) { s.QuitOnInterrupt = true }, "SLURM_QUIT_ON_INTERRUPT"),
		withValue("treewidth", 0, "COUNT", "fan-out of messages to the nodes",
			checkTreeWidth, "SLURM_TREE_WIDTH").only(Srun).differs("ignored with a warning: every node is contacted directly"),
		srunFlag("wait-for-children", 0, "consider a task finished only when all of its child processes have exited",
			func(s *StepOptions) { s.WaitChildren = true }),
		withValue("epilog", 0, "PROGRAM", "run this program on srun's host after the step",
			stepStringSetter(func(s *StepOptions) *string { return &s.Epilog }), "SLURM_EPILOG").only(Srun).
			differs("runs before srun releases an allocation that it created; in a heterogeneous step it runs once, for the first component"),
		srunFlag("exact", 0, "give the step only the CPUs that its tasks need",
			func(s *StepOptions) { s.Exact = true }, "SLURM_EXACT"),
		withValue("het-group", 0, "INDEXES", "components of the heterogeneous job to run in",
			stepStringSetter(func(s *StepOptions) *string { return &s.HetGroup }), "SLURM_HET_GROUP").only(Srun).perComponent(),
		withOptionalValue("immediate", 'I', "SECONDS", "exit if the resources are not available within this time (default 1)",
			setImmediate, "SBATCH_IMMEDIATE").only(Srun | Salloc),
		srunFlag("interactive", 0, "run one task on the job's first node without holding any resources, as salloc does for its shell",
			func(s *StepOptions) { s.Interactive = true }),
		withValue("jobid", 0, "ID", "run in this existing allocation",
			stepStringSetter(func(s *StepOptions) *string { return &s.JobID })).only(Srun | Salloc),
		withOptionalValue("kill-command", 'K', "SIGNAL", "signal the command if its allocation is revoked (default TERM)",
			setKillCommand, "SBATCH_KILL_CMD").only(Salloc),
		withOptionalValue("kill-on-bad-exit", 'K', "0|1", "terminate the step if any task fails",
			setKillOnBadExit, "SLURM_KILL_BAD_EXIT").only(Srun),
		srunFlag("label", 'l', "prefix each output line with its task number",
			func(s *StepOptions) { s.Label = true }, "SLURM_LABELIO"),
		withValue("mpi", 0, "TYPE", "MPI launch interface: pmi2 (MPICH), pmix (Open MPI) or none; list prints the types",
			setMPI, "SLURM_MPI_TYPE").only(Srun).
			differs("with pmi2 too, a task that fails inside an MPI program terminates the step; pmix does not support MPI_Comm_spawn, for which use mpirun in an allocation; pmix_vN means pmix"),
		srunFlag("multi-prog", 0, "treat the argument as a file that assigns a program to each task",
			func(s *StepOptions) { s.MultiProg = true }, "SLURM_MULTI_PROG"),
		unsupported("no-allocate", 'Z', NoArg, "every step must run in a job allocation").only(Srun),
		flag("no-bell", 0, "never ring the terminal bell",
			func(o *Options) { o.setBell(false) }, "SBATCH_NO_BELL").only(Salloc),
		flag("no-shell", 0, "exit once the allocation is granted, and leave it in place",
			func(o *Options) { o.Step.NoShell = true }, "SBATCH_NO_SHELL").only(Salloc),
		srunFlag("overlap", 0, "allow the step to share resources with the job's other steps",
			func(s *StepOptions) { s.Overlap = true }, "SLURM_OVERLAP").ignoreValue(""), // --overlap=force is an older spelling
		withValue("pack-group", 0, "INDEXES", "same as --het-group",
			stepStringSetter(func(s *StepOptions) *string { return &s.HetGroup })).only(Srun).perComponent().aliasOf("het-group"),
		srunFlag("preserve-env", 'E', "pass SLURM_NNODES, SLURM_NTASKS and SLURM_TASKS_PER_NODE to the tasks unchanged",
			func(s *StepOptions) { s.PreserveEnv = true }, "SLURM_PRESERVE_ENV"),
		withValue("prolog", 0, "PROGRAM", "run this program on srun's host before the step",
			stepStringSetter(func(s *StepOptions) *string { return &s.Prolog }), "SLURM_PROLOG").only(Srun).
			differs("if it fails, the step ends with exit code 1 before any task starts; in a heterogeneous step it runs once, for the first component"),
		withOptionalValue("pty", 0, "", "run task 0 in a pseudo terminal",
			setPTY).only(Srun),
		withValue("relative", 'r', "INDEX", "start the step at this node of the allocation, counting from 0",
			setRelative).only(Srun).perComponent(),
		withOptionalValue("resv-ports", 0, "COUNT", "reserve network ports for the step and list them in SLURM_STEP_RESV_PORTS",
			setPorts).only(Srun).perComponent().
			differs("only steps that request ports get any, and always as a single range"),
		withOptionalValue("send-libs", 0, "yes|no", "with --bcast, also copy the executable's shared libraries",
			setSendLibs).only(Srun),
		withValue("slurmd-debug", 0, "LEVEL", "log level of the node daemon (ignored; only root may give another level than error)",
			setSlurmdDebug).only(Srun),
		withValue("task-epilog", 0, "PROGRAM", "run this program as the user after each task",
			stepStringSetter(func(s *StepOptions) *string { return &s.TaskEpilog }), "SLURM_TASK_EPILOG").only(Srun),
		withValue("task-prolog", 0, "PROGRAM", "run this program as the user before each task",
			stepStringSetter(func(s *StepOptions) *string { return &s.TaskProlog }), "SLURM_TASK_PROLOG").only(Srun),
		withValue("threads", 'T', "COUNT", "number of threads for launching tasks (ignored)",
			validateNumber("threads", 1, 1<<16), "SLURM_THREADS").only(Srun),
		srunFlag("unbuffered", 'u', "forward output as soon as it is written, without line buffering",
			func(s *StepOptions) { s.Unbuffered = true }, "SLURM_UNBUFFEREDIO"),
		withValue("wait", 'W', "SECONDS", "kill the remaining tasks this long after the first task exits; 0 waits forever",
			setWait, "SLURM_WAIT").only(Srun),
		srunFlag("whole", 0, "give the step all of the job's CPUs on its nodes (the default without --exact or -c)",
			func(s *StepOptions) { s.Whole = true }),
		withOptionalValue("x11", 0, "all|first|last", "let tasks on all nodes (the default), the first or the last use this X11 display",
			setX11).only(Srun | Salloc).
			differs("each step has its own display, which goes to the display of its srun and closes with the step"),
	}
})

// srunFlag defines an option without a value that only srun has.
func srunFlag(name string, short byte, help string, set func(*StepOptions), env ...string) Option {
	return flag(name, short, help, func(o *Options) { set(&o.Step) }, env...).only(Srun)
}
