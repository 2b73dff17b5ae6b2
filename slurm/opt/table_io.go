package opt

// appendIOOptions appends the options for a job's files and environment, and those that control
// the submitting command itself.
func appendIOOptions(table []Option) []Option {
	return append(table,
		withValue("chdir", 'D', "DIR", "run the job in this working directory",
			setChdir),
		ignored("context", RequiredArg, "Muster does not set SELinux contexts", noVariables),
		withValue("error", 'e', "FILE", "write standard error to this file; accepts the same patterns as --output",
			setStderr, "SBATCH_ERROR").only(Sbatch|Srun),
		withValue("export", 0, "LIST", "environment variables to pass to the job: ALL, NONE, NIL or NAME[=VALUE],...",
			setExport, "SBATCH_EXPORT").only(Sbatch|Srun),
		withValue("export-file", 0, "FILE", "pass the NUL-separated NAME=VALUE entries in this file to the job",
			stringSetter(func(o *Options) *string { return &o.Client.ExportFile })).only(Sbatch),
		flag("get-user-env", 0, "start the job with the user's login environment",
			func(o *Options) { o.Job.Batch.GetUserEnv = true }, "SBATCH_GET_USER_ENV").only(Sbatch).
			ignoreValue("a timeout and login mode (`=10L`), which older Slurm versions accepted and 26.05 rejects, are accepted and ignored"),
		flag("help", 'h', "print this help and exit",
			func(o *Options) { o.Client.Help = true }).early(),
		flag("ignore-pbs", 0, "ignore #PBS and #BSUB directives in the script",
			func(o *Options) { o.Client.IgnorePBS = true }, "SBATCH_IGNORE_PBS").only(Sbatch),
		withValue("input", 'i', "FILE", "read standard input from this file",
			setStdin, "SBATCH_INPUT").only(Sbatch|Srun),
		withValue("open-mode", 0, "MODE", "open the output and error files in append or truncate mode",
			setOpenMode, "SBATCH_OPEN_MODE").only(Sbatch|Srun),
		withValue("output", 'o', "FILE", "write standard output to this file; %j is the job ID, %x its name, %a the array index",
			setStdout, "SBATCH_OUTPUT").only(Sbatch|Srun),
		flag("parsable", 0, "print only the job ID, for use in scripts",
			func(o *Options) { o.Client.Parsable = true }).only(Sbatch|Srun),
		withOptionalValue("propagate", 0, "LIMITS", "resource limits to pass to the job: ALL, NONE or a list such as CORE,STACK",
			setPropagate).only(Sbatch|Srun),
		flag("quiet", 'Q', "suppress informational messages",
			func(o *Options) { o.Client.Quiet = true }).early(),
		flag("test-only", 0, "validate the job and estimate its start time without submitting it",
			func(o *Options) { o.Client.TestOnly = true }).only(Sbatch|Srun),
		flag("usage", 0, "print a brief usage message and exit",
			func(o *Options) { o.Client.Usage = true }).early(),
		Option{
			Flag: Flag{Name: "verbose", Short: 'v', Help: "list the options in effect and print more messages; may be repeated"},
			Env:  []string{"SBATCH_DEBUG"}, For: allPrograms, Early: true, Set: setVerbose,
		},
		flag("version", 'V', "print the version and exit",
			func(o *Options) { o.Client.Version = true }).early(),
		flag("wait", 'W', "wait for the job to end and exit with its exit code",
			func(o *Options) { o.Client.Wait = true }, "SBATCH_WAIT").only(Sbatch),
		withValue("wait-all-nodes", 0, "0|1", "wait until all nodes are ready before starting (no effect)",
			checkWaitAll, "SBATCH_WAIT_ALL_NODES").only(Sbatch|Salloc).
			differs("no effect; the script starts when its own node is ready, and each step waits for its nodes"),
		withValue("wrap", 0, "COMMAND", "submit this shell command instead of a script",
			setWrap).only(Sbatch).early(),
	)
}
