package opt

// appendLifecycleOptions appends the options for a job's ownership and accounting, its timing,
// and what happens when it ends or fails.
func appendLifecycleOptions(table []Option) []Option {
	return append(table,
		ignored("acctg-freq", RequiredArg, "the sampling interval is set in cluster.toml",
			parseAcctgFreq, "SBATCH_ACCTG_FREQ").perComponent(),
		withValue("array", 'a', "INDEXES", "submit a job array, e.g. 0-9, 1,3,5-7, 0-100:10 (step), 0-15%4 (4 at a time)",
			stringSetter(func(o *Options) *string { return &o.Array }), "SBATCH_ARRAY_INX").only(Sbatch),
		withValue("begin", 'b', "TIME", "defer the job until this time, e.g. now+1hour, 16:00, 2030-01-20T12:34",
			setBegin),
		withValue("deadline", 0, "TIME", "cancel the job if it cannot finish by this time",
			setDeadline),
		withValue("dependency", 'd', "LIST", "wait for other jobs, e.g. afterok:ID, afterany:ID, singleton",
			stringSetter(func(o *Options) *string { return &o.Dependency })),
		unsupported("external", 0, NoArg, "Muster has no external jobs").only(Sbatch).perComponent(),
		withValue("gid", 0, "GROUP", "submit the job with this group (root only)",
			stringSetter(func(o *Options) *string { return &o.Client.Group })).only(Sbatch).rootOnly(),
		flag("hold", 'H', "submit the job in a held state; start it with scontrol release",
			func(o *Options) { o.Hold = true }),
		withValue("kill-on-invalid-dep", 0, "yes|no", "cancel the job if its dependency can never be satisfied",
			setKillOnInvalidDep).only(Sbatch),
		withValue("mail-type", 0, "LIST", "send email on these events, e.g. BEGIN, END, FAIL, REQUEUE, TIME_LIMIT, ALL",
			setMailType).perComponent().
			differs("STAGE_OUT sends no mail"),
		withOptionalValue("nice", 0, "ADJUSTMENT", "lower the job's priority by this amount (default 100)",
			setNice),
		withOptionalValue("no-kill", 'k', "off", "keep the job running if one of its nodes fails",
			setNoKill, "SBATCH_NO_KILL"),
		flag("no-requeue", 0, "never requeue the job",
			func(o *Options) { o.setRequeue(false) }, "SBATCH_NO_REQUEUE").only(Sbatch),
		withOptionalValue("oom-kill-step", 0, "0|1", "kill the whole step (1) or only the task (0) when a task runs out of memory",
			setOOMKillStep),
		withValue("priority", 0, "VALUE", "set a fixed priority for the job (operators only)",
			setPriority),
		withValue("profile", 0, "TYPE", "write the usage samples to slurm-JOB.profile-NODE.csv: all, energy, lustre, network, task or none",
			setProfile, "SBATCH_PROFILE").
			differs("writes a CSV file for each node instead of HDF5, with the same columns for every type; for whole jobs only"),
		withOptionalValue("requeue", 0, "expedite", "allow requeueing; with expedite, go to the head of the queue after a node failure",
			setRequeue, "SBATCH_REQUEUE").only(Sbatch).
			differs("with expedite, a script that fails on healthy nodes ends as FAILED instead of being requeued and held, "+
				"and an expedited job is PENDING, not EXPEDITING, and leads only its partition tier"),
		withValue("signal", 0, "SPEC", "send a signal before the time limit: [{R|B}:]SIGNAL[@SECONDS] (default 60 seconds)",
			setSignal, "SBATCH_SIGNAL"),
		flag("stepmgr", 0, "let the job's nodes manage its steps (always enabled)",
			func(*Options) {}),
		withValue("time", 't', "TIME", "time limit: MINUTES, HH:MM:SS, DAYS-HH[:MM[:SS]] or UNLIMITED",
			setTime, "SBATCH_TIMELIMIT"),
		withValue("time-min", 0, "TIME", "shortest acceptable time limit, if that lets the job start sooner",
			setTimeMin),
		withValue("uid", 0, "USER", "submit the job as this user (root only)",
			stringSetter(func(o *Options) *string { return &o.Client.User })).only(Sbatch).rootOnly().
			differs("partition access is checked with the user's permissions, not root's"),
	)
}
