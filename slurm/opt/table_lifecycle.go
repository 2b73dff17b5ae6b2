package opt

// noteStaging is the compatibility note of --stage-in and --stage-out.
const noteStaging = "a Muster extension that takes the place of Slurm's burst buffers"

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
		withValue("checkpoint-signal", 0, "SPEC", "warn before a time limit, preemption or drain, and resume the job if it exits with 75: {[B:]SIGNAL|none}[@SECONDS] (default 60 seconds)",
			setCheckpointSignal).only(Sbatch).extension().
			differs("a Muster extension; see [Fault-tolerant training](../user/fault-tolerant-training.md)"),
		flag("elastic", 0, "shrink and grow within --nodes=MIN-MAX while running, by a checkpoint warning and a restart in place",
			func(o *Options) { o.Job.Recovery.Elastic = true }, "SBATCH_ELASTIC").only(Sbatch).extension().
			differs("a Muster extension; see [Elastic training](../user/elastic.md)"),
		withValue("deadline", 0, "TIME", "cancel the job if it cannot finish by this time",
			setDeadline),
		withValue("dependency", 'd', "LIST", "wait for other jobs, e.g. afterok:ID, afterany:ID, singleton",
			stringSetter(func(o *Options) *string { return &o.Dependency })),
		unsupported("external", 0, NoArg, "Muster has no external jobs").only(Sbatch).perComponent(),
		withValue("gid", 0, "GROUP", "submit the job with this group (root only)",
			stringSetter(func(o *Options) *string { return &o.Client.Group })).only(Sbatch).rootOnly(),
		withOptionalValue("expose", 0, "PATH", "give the job a URL on the gateway; it must listen on $MUSTER_PORT, and is ready once PATH answers",
			setExpose).only(Sbatch).extension(),
		withValue("hang-timeout", 0, "TIME", "recover the job if it shows no progress for this long, such as 90s or 10m",
			timeoutSetter("hang-timeout", func(o *Options) *uint32 { return &o.Job.Recovery.HangTimeout })).only(Sbatch).extension(),
		flag("hold", 'H', "submit the job in a held state; start it with scontrol release",
			func(o *Options) { o.Hold = true }),
		withValue("kill-on-invalid-dep", 0, "yes|no", "cancel the job if its dependency can never be satisfied",
			setKillOnInvalidDep).only(Sbatch),
		withValue("mail-type", 0, "LIST", "send email on these events, e.g. BEGIN, END, FAIL, REQUEUE, TIME_LIMIT, ALL",
			setMailType).perComponent().
			differs("STAGE_OUT sends no mail"),
		withValue("max-restarts", 0, "N", "limit the restarts after crashes, hangs and time limits, and those after faults in a row",
			setMaxRestarts, "SBATCH_MAX_RESTARTS").extension(),
		withOptionalValue("nice", 0, "ADJUSTMENT", "lower the job's priority by this amount (default 100)",
			setNice),
		withOptionalValue("no-kill", 'k', "off", "keep the job running if one of its nodes fails",
			setNoKill, "SBATCH_NO_KILL"),
		flag("no-requeue", 0, "never requeue the job",
			func(o *Options) { o.setRequeue(false) }, "SBATCH_NO_REQUEUE").only(Sbatch),
		withValue("node-change-signal", 0, "[B:]SIGNAL", "with --on-node-fail=continue, signal the tasks, or with B: the script, when a node fails or is replaced (default WINCH to both)",
			setNodeChangeSignal, "SBATCH_NODE_CHANGE_SIGNAL").extension(),
		withValue("on-node-fail", 0, "ACTION", "response to a node failure: requeue, restart-job, restart-step, continue or fail",
			setOnNodeFail, "SBATCH_ON_NODE_FAIL").extension(),
		withOptionalValue("oom-kill-step", 0, "0|1", "kill the whole step (1) or only the task (0) when a task runs out of memory",
			setOOMKillStep),
		withValue("priority", 0, "VALUE", "set a fixed priority for the job (operators only)",
			setPriority),
		withValue("on-straggler", 0, "ACTION", "response to a persistently slow node: report (default) or ignore",
			setStragglerAction).only(Sbatch).extension(),
		withValue("profile", 0, "TYPE", "write the usage samples to slurm-JOB.profile-NODE.csv: all, energy, lustre, network, task or none",
			setProfile, "SBATCH_PROFILE").
			differs("writes a CSV file for each node instead of HDF5, with the same columns for every type; for whole jobs only"),
		withValue("progress", 0, "SIGN", "sign of progress for --hang-timeout: output (default), file:PATH or notify",
			setProgress).only(Sbatch).extension(),
		withOptionalValue("requeue", 0, "expedite", "allow requeueing; with expedite, go to the head of the queue after a node failure",
			setRequeue, "SBATCH_REQUEUE").only(Sbatch).
			differs("with expedite, a script that fails on healthy nodes ends as FAILED instead of being requeued and held, "+
				"and an expedited job is PENDING, not EXPEDITING, and leads only its partition tier"),
		flag("restart-on-failure", 0, "run the script again on the same nodes if it fails, within --max-restarts and unless it keeps failing early",
			func(o *Options) { o.Job.Recovery.RestartOnFailure = true }, "SBATCH_RESTART_ON_FAILURE").only(Sbatch).extension(),
		withValue("signal", 0, "SPEC", "send a signal before the time limit: [{R|B}:]SIGNAL[@SECONDS] (default 60 seconds)",
			setSignal, "SBATCH_SIGNAL"),
		withValue("spare-nodes", 0, "N", "also allocate N idle nodes, for each --segment, that replace failed nodes and are replenished; implies a restart in place",
			setSpareNodes, "SBATCH_SPARE_NODES").extension(),
		withValue("spare-wait", 0, "TIME", "how long to look for a replacement node before shrinking or requeueing, such as 90s or 10m",
			setSpareWait, "SBATCH_SPARE_WAIT").extension(),
		withValue("stage-in", 0, "LIST", "copy SOURCE,... (paths, s3://BUCKET/PREFIX or rclone remotes) into the job's scratch directory before its script starts",
			setStageIn).only(Sbatch).extension().
			differs(noteStaging),
		withValue("stage-in-cached", 0, "LIST", "like --stage-in, but keep a read-only copy of SOURCE[@VERSION],... on the nodes for later jobs",
			setStageInCached).only(Sbatch).extension().
			differs(noteStaging),
		withValue("stage-out", 0, "LIST", "copy NAME[:DEST],... out of the job's scratch directory after its script ends; DEST may be s3://BUCKET/PREFIX or an rclone remote",
			setStageOut).only(Sbatch).extension().
			differs(noteStaging),
		withValue("startup-timeout", 0, "TIME", "time after each start in which the job never counts as hung (default: until the first progress, up to 5 times --hang-timeout or 1m)",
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
	)
}
