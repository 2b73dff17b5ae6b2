package opt

// lifeOptions adds the options on whose, when, and what becomes of it.
func lifeOptions(table []Option) []Option {
	return append(table,
		req("account", 'A', "account to charge", text(func(o *Options) *string { return &o.Job.Account }), "SBATCH_ACCOUNT"),
		idle("acctg-freq", RequiredArg, "the sampling interval is set in the cluster file", samplingFrequency, "SBATCH_ACCTG_FREQ").each(),
		req("array", 'a', "index list of a job array: 0-9, 1,3,5-7, 0-100:10, 0-15%4",
			text(func(o *Options) *string { return &o.Array }), "SBATCH_ARRAY_INX").only(Sbatch),
		req("begin", 'b', "not before this time: now+1hour, 16:00, 2030-01-20T12:34", setBegin),
		req("comment", 0, "comment", text(func(o *Options) *string { return &o.Job.Comment })),
		req("deadline", 0, "cancel the job if it can't end before this time", setDeadline),
		req("dependency", 'd', "start after others: afterok:ID, afterany:ID, singleton, …", text(func(o *Options) *string { return &o.Dependency })),
		no("external", 0, NoArg, "there are no external jobs here").only(Sbatch).each(),
		req("extra", 0, "text that site tools may use", text(func(o *Options) *string { return &o.Job.Extra })),
		req("gid", 0, "submit with this group (root only)", text(func(o *Options) *string { return &o.Client.Group })).only(Sbatch).root(),
		flag("hold", 'H', "submit the job held", func(o *Options) { o.Hold = true }),
		req("job-name", 'J', "name of the job", text(func(o *Options) *string { return &o.Job.Name }), "SBATCH_JOB_NAME"),
		req("kill-on-invalid-dep", 0, "yes: cancel a job whose dependency can't be satisfied", setKillOnDep).only(Sbatch),
		req("mail-type", 0, "events to send mail for", setMailType).each().but("there are no burst buffers", "STAGE_OUT"),
		req("mail-user", 0, "who gets the mail", setMailUser).each(),
		opt("nice", 0, "lower the priority by 100 or by the value", setNice),
		opt("no-kill", 'k', "go on when a node is lost", setNoKill, "SBATCH_NO_KILL"),
		flag("no-requeue", 0, "never run the job again", func(o *Options) { o.setRequeue(false) }, "SBATCH_NO_REQUEUE").only(Sbatch),
		opt("oom-kill-step", 0, "1: end the whole step when a task runs out of memory; 0: the other tasks go on", setKillStep).
			differs("the step ends when a task dies for lack of memory, not when a task survives such a death of its child"),
		req("priority", 0, "fixed priority (operators only)", setPriority),
		req("profile", 0, "what to keep of the use over time: none, as always", setProfile, "SBATCH_PROFILE").differs("profiles are not kept: others than none are warned of and without effect"),
		req("qos", 'q', "quality of service", text(func(o *Options) *string { return &o.Job.QOS }), "SBATCH_QOS"),
		opt("requeue", 0, "run the job again after a failure of its node", setRequeue, "SBATCH_REQUEUE").only(Sbatch).but("use --requeue", "expedite"),
		req("signal", 0, "signal before the end: [{R|B}:]signal[@seconds]", setSignal, "SBATCH_SIGNAL"),
		req("stage-in", 0, "copy into the job's own directory before it begins: PLACE,…", setStageIn).only(Sbatch).differs("Muster's own, where Slurm has burst buffers").own(),
		req("stage-out", 0, "copy from the job's own directory when it has ended: NAME[:PLACE],…", setStageOut).only(Sbatch).differs("Muster's own, where Slurm has burst buffers").own(),
		flag("stepmgr", 0, "steps are managed by the nodes of the job, as always", func(*Options) {}),
		req("time", 't', "time limit", setTime, "SBATCH_TIMELIMIT"),
		req("time-min", 0, "least time limit that will do", setTimeMin),
		req("uid", 0, "submit as this user (root only)", text(func(o *Options) *string { return &o.Client.User })).only(Sbatch).root().
			differs("the user's rights count in partitions, not root's"),
		req("wckey", 0, "workload key", text(func(o *Options) *string { return &o.Job.WCKey }), "SBATCH_WCKEY"),
	)
}
