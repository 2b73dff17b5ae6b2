package opt

// noteStaging is the compatibility note of --stage-in and --stage-out.
const noteStaging = "a Muster extension that takes the place of Slurm's burst buffers"

// appendLifecycleOptions appends the options for a job's ownership and accounting, its timing,
// and what happens when it ends or fails.
func appendLifecycleOptions(table []Option) []Option {
	return append(table,
		withValue("account", 'A', "NAME", "charge the job's usage to this account",
			stringSetter(func(o *Options) *string { return &o.Job.Account }), "SBATCH_ACCOUNT"),
		ignored("acctg-freq", RequiredArg, "the sampling interval is set in cluster.toml",
			parseAcctgFreq, "SBATCH_ACCTG_FREQ").perComponent(),
		withValue("array", 'a', "INDEXES", "submit a job array, e.g. 0-9, 1,3,5-7, 0-100:10 (step), 0-15%4 (4 at a time)",
			stringSetter(func(o *Options) *string { return &o.Array }), "SBATCH_ARRAY_INX").only(Sbatch),
		withValue("begin", 'b', "TIME", "defer the job until this time, e.g. now+1hour, 16:00, 2030-01-20T12:34",
			setBegin),
		withValue("checkpoint-signal", 0, "SPEC", "warn before a time limit, preemption or drain, and resume the job if it exits with 75: {[B:]SIGNAL|none}[@SECONDS] (default 60 seconds)",
			setCheckpointSignal).only(Sbatch).extension().
			differs("a Muster extension; see [Checkpoints](../user/checkpoints.md)"),
		withValue("comment", 0, "TEXT", "attach a comment to the job",
			stringSetter(func(o *Options) *string { return &o.Job.Comment })),
		withValue("deadline", 0, "TIME", "cancel the job if it cannot finish by this time",
			setDeadline),
		withValue("dependency", 'd', "LIST", "wait for other jobs, e.g. afterok:ID, afterany:ID, singleton",
			stringSetter(func(o *Options) *string { return &o.Dependency })),
		unsupported("external", 0, NoArg, "Muster has no external jobs").only(Sbatch).perComponent(),
		withValue("extra", 0, "TEXT", "attach arbitrary text to the job for use by site tools",
			stringSetter(func(o *Options) *string { return &o.Job.Extra })),
		withValue("gid", 0, "GROUP", "submit the job with this group (root only)",
			stringSetter(func(o *Options) *string { return &o.Client.Group })).only(Sbatch).rootOnly(),
		withValue("hang-timeout", 0, "TIME", "recover the job if it shows no progress for this long, such as 90s or 10m",
			timeoutSetter("hang-timeout", func(o *Options) *uint32 { return &o.Job.Recovery.HangTimeout })).only(Sbatch).extension(),
		flag("hold", 'H', "submit the job in a held state; start it with scontrol release",
			func(o *Options) { o.Hold = true }),
		withValue("job-name", 'J', "NAME", "name of the job",
			stringSetter(func(o *Options) *string { return &o.Job.Name }), "SBATCH_JOB_NAME"),
		withValue("kill-on-invalid-dep", 0, "yes|no", "cancel the job if its dependency can never be satisfied",
			setKillOnInvalidDep).only(Sbatch),
		withValue("mail-type", 0, "LIST", "send email on these events, e.g. BEGIN, END, FAIL, REQUEUE, TIME_LIMIT, ALL",
			setMailType).perComponent().
			differs("STAGE_OUT sends no mail"),
		withValue("mail-user", 0, "ADDRESS", "recipient of the email requested with --mail-type",
			stringSetter(func(o *Options) *string { return &o.Job.Mail.User })).perComponent().
			differs("an entry that is not an address, such as `$USER@example.org`, is skipped with a warning; "+
				"if none is left, mail goes to the job's user"),
		withValue("max-restarts", 0, "N", "end the job at the next interruption after this many recoveries",
			setMaxRestarts, "SBATCH_MAX_RESTARTS").extension(),
		withOptionalValue("nice", 0, "ADJUSTMENT", "lower the job's priority by this amount (default 100)",
			setNice),
		withOptionalValue("no-kill", 'k', "off", "keep the job running if one of its nodes fails",
			setNoKill, "SBATCH_NO_KILL"),
		flag("no-requeue", 0, "never requeue the job",
			func(o *Options) { o.setRequeue(false) }, "SBATCH_NO_REQUEUE").only(Sbatch),
		withValue("on-node-fail", 0, "ACTION", "response to a node failure: requeue, restart-job, restart-step, continue or fail",
			setOnNodeFail, "SBATCH_ON_NODE_FAIL").extension(),
		withOptionalValue("oom-kill-step", 0, "0|1", "kill the whole step (1) or only the task (0) when a task runs out of memory",
			setOOMKillStep),
		withValue("priority", 0, "VALUE", "set a fixed priority for the job (operators only)",
			setPriority),
		withValue("profile", 0, "TYPE", "profiling data to collect; only none is implemented",
			setProfile, "SBATCH_PROFILE").
			differs("no profiling data is collected; values other than none are ignored with a warning"),
		withValue("progress", 0, "SIGN", "sign of progress for --hang-timeout: output (default), file:PATH or notify",
			setProgress).only(Sbatch).extension(),
		withValue("qos", 'q', "NAME", "run the job with this quality of service (QOS)",
			stringSetter(func(o *Options) *string { return &o.Job.QOS }), "SBATCH_QOS"),
		withOptionalValue("requeue", 0, "expedite", "allow requeueing; with expedite, go to the head of the queue after a node failure",
			setRequeue, "SBATCH_REQUEUE").only(Sbatch).
			differs("with expedite, a script that fails on healthy nodes ends as FAILED instead of being requeued and held, "+
				"and an expedited job is PENDING, not EXPEDITING, and leads only its partition tier"),
		withValue("signal", 0, "SPEC", "send a signal before the time limit: [{R|B}:]SIGNAL[@SECONDS] (default 60 seconds)",
			setSignal, "SBATCH_SIGNAL"),
		withValue("spare-nodes", 0, "N", "also allocate N idle nodes that replace failed nodes; implies a restart in place",
			setSpareNodes, "SBATCH_SPARE_NODES").extension(),
		withValue("spare-wait", 0, "TIME", "how long to wait for a replacement node before shrinking or requeueing, such as 90s or 10m",
			setSpareWait, "SBATCH_SPARE_WAIT").extension(),
		withValue("stage-in", 0, "LIST", "copy SOURCE,... into the job's scratch directory before the job starts",
			setStageIn).only(Sbatch).extension().
			differs(noteStaging),
		withValue("stage-out", 0, "LIST", "copy NAME[:DEST],... out of the job's scratch directory after the job ends",
			setStageOut).only(Sbatch).extension().
			differs(noteStaging),
		withValue("startup-timeout", 0, "TIME", "time allowed until the first progress (default 5 times --hang-timeout, at least 1m)",
			timeoutSetter("startup-timeout", func(o *Options) *uint32 { return &o.Job.Recovery.StartupTimeout })).only(Sbatch).extension(),
		flag("stepmgr", 0, "let the job's nodes manage its steps (always enabled)",
			func(*Options) {}),
		withValue("time", 't', "TIME", "time limit: MINUTES, HH:MM:SS, DAYS-HH[:MM[:SS]] or UNLIMITED",
			setTime, "SBATCH_TIMELIMIT"),
		withValue("time-min", 0, "TIME", "shortest acceptable time limit, if that lets the job start sooner",
			setTimeMin),
		withValue("uid", 0, "USER", "submit the job as this user (root only)",
			stringSetter(func(o *Options) *string { return &o.Client.User })).only(Sbatch).rootOnly().
			differs("partition access is checked with the user's permissions, not root's"),
		withValue("wckey", 0, "KEY", "workload characterization key to record for the job",
			stringSetter(func(o *Options) *string { return &o.Job.WCKey }), "SBATCH_WCKEY"),
	)
}
