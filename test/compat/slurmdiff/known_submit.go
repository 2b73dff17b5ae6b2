package slurmdiff

// Reasons shared by several known differences.
const (
	malformedValueReason = "Muster rejects a malformed value; Slurm ignores it or reads it as another value."
	outOfRangeReason     = "The value exceeds the range that Muster supports and is rejected; Slurm leaves the job pending forever."
	jobIDReason          = "The value contains the job ID, which differs between clusters."
)

// rejectedByMuster returns the known differences for cases that Slurm accepts and Muster rejects.
func rejectedByMuster(key, reason string) []knownDifference {
	return []knownDifference{
		{where: "code", key: key, want: "0", got: "1|255", reason: reason},
		{where: "stdout", key: key, want: "(Submitted batch job )?<ID>.*", got: "|255", reason: reason},
		{where: "stderr", key: key, want: "", got: ".*(error|fatal): .*", reason: reason},
	}
}

// triagedDifferences returns the differences that the generated cases uncovered and that were
// reviewed and accepted, including those of the listing and change suites.
func triagedDifferences() []knownDifference {
	var out []knownDifference
	for _, r := range [][2]string{
		{`sbatch .*--time(-min)?=(-5|2147483647|4294967294|99999999999)( .*)?`, "Muster rejects a time limit that is negative or too large; Slurm gives the job an unrelated limit."},
		{`sbatch --(begin|deadline)=now\+99999999999 .*`, outOfRangeReason},
		{`sbatch --(begin|deadline)=2035-02-30 .*`, "Muster rejects an impossible date; Slurm takes it for one in the next month."},
		{`sbatch '?--wckey=a[ ,]b'? .*`, "Muster applies one rule to all names, which excludes the separators of lists."},
		{`sbatch --signal=(-1|65|99|USR1@) .*`, "Muster rejects a signal that does not exist or lacks its lead time; in Slurm the job gets no warning before its time limit."},
		{`sbatch --priority=(|1\.5|abc|x+….*)( .*)?`, "Muster rejects a priority that is not an integer; Slurm reads most such values as 0, which holds the job."},
		{`sbatch --gpus-per-task=(abc|gpu|gpu:gpu:1|a100|a:b:c|1:|x+….*)( .*)?`, "Muster rejects a malformed GPU count; Slurm runs the job without GPUs."},
		{`sbatch --container= .*`, "Muster rejects an empty bundle path, so that the job cannot run on the host by mistake."},
		{`sbatch --nodes=(2m|99999999) .*`, outOfRangeReason},
		{`sbatch --extra-node-info=(65535|99999) .*`, outOfRangeReason},
		{`sbatch --mincpus=4 .*--mem-per-cpu=1G`, "Four CPUs with 1G each need more memory than any node has, so Muster rejects the job at submission."},
		{`sbatch .*--ntasks-per-g\S*[ =]\d+ .*|sbatch .*--ntasks-per-gpu=2`, "The task count does not correspond to a whole number of GPUs. Muster rejects the job; Slurm reports the problem and leaves it pending forever."},
	} {
		out = append(out, rejectedByMuster(r[0], r[1])...)
	}
	out = append(out, listingDifferences()...)
	out = append(out, changeDifferences()...)
	return append(out, []knownDifference{
		{where: "code|stdout|stderr", key: `sbatch --(mem|mem-per-[cg]pu|tmp)=(1GiB|1\.5G) .*`, reason: "Muster accepts a fraction and a binary unit."},
		{where: "code|stdout|stderr", key: `sbatch '--mail-type= END' .*`, reason: "Muster accepts spaces around the items of this list."},
		{where: "record:(Std(In|Out|Err)|WorkDir)", key: `sbatch '--(chdir|input|output|error)=~.*`, reason: "Muster expands `~`; Slurm takes it for the name of a directory."},
		{where: "code|stdout|stderr", key: `sbatch --acctg-freq=0 .*`, reason: "Muster samples usage at the interval set in cluster.toml, regardless of `--acctg-freq`."},
		{where: "code|stdout|stderr", key: `sbatch .*=6553[2-6] .*`, reason: "Slurm stores these counts in 16 bits and gives the five highest values special meanings."},
		{where: "code|stdout|stderr", options: []string{"resv-ports"}, want: "1||.*step management must be enabled.*", reason: "Muster accepts `--resv-ports` for a job, like Slurm with `enable_stepmgr`, and reserves ports per step."},
		{where: "record:Exclusive", options: []string{"exclusive"}, want: "MCS", got: "USER", reason: "Muster has no MCS labels, so `--exclusive=mcs` acts as `--exclusive=user`."},
		{where: "stderr", key: `sbatch '?--cluster=(ABC|a'.*b'|a"b') .*`, want: ".*No cluster.*", got: ".*No cluster.*", reason: "Both reject the job; Muster prints the unknown cluster's name as it was typed."},
		{where: "stderr", options: []string{"verbose"}, missingLines: `: (debug\d?:|Getting environment variables|Setting --cpu-bind=threads)`, reason: "With `--verbose`, Muster lists the options but omits Slurm's debug messages."},
		{where: "stderr", key: `.*--(gpus|gres)\S*[= ].*`, want: `.*(Requested node configuration|Invalid Trackable|option requires --sockets|Failed to validate job spec|parameter too long).*`,
			got: `sbatch: error: Invalid generic resource \(gres\) specification\n`, reason: "Both reject the job; Muster reports a malformed GRES list before checking the resources that it requests."},
		{where: "record:Std(Out|Err|In)", want: `DIR/0{3,}\d+`, got: `DIR/0{3,}\d+`, reason: jobIDReason},
		{where: "env:SLURM_JOB_?ID", key: "run: sbatch --array.*", want: `\d+`, got: `\d+`, reason: jobIDReason},
		{where: "record:Std(Out|Err|In)", key: `sbatch --(output|error|input)=(|%|trailing%|%u/%N) .*|sbatch --array= .*`, reason: "Muster keeps a `%` that starts no pattern, treats an empty file name as unset, and has no node name for `%N` until the job starts."},
		{where: "record:(Comment|Extra|ExcNodeList|Prefer|Features|JobName|TresBind|Network)", key: `sbatch --[a-z-]+= .*`, want: `( DelayBoot=\S+)?`, reason: "Muster treats an empty string as unset."},
		{where: "env:SLURM_(NTASKS|CPUS_PER_TASK|GPUS|ARRAY_TASK_ID|RESTART_COUNT)", key: "run: SLURM_.*", got: `\(not there\)`, reason: "Muster does not pass variables that describe the job in which sbatch runs on to the new job."},
		{where: "code|stdout|stderr", key: "run: SLURM_JWT=x .*", reason: "Muster identifies callers by their user ID on the host and ignores `SLURM_JWT`."},
		{where: "stderr", key: `sbatch --mem(-per-cpu|-per-gpu)?=9223372036854775807 .*`, reason: "Both reject the value; Muster does so while parsing the option, so the message or exit code differs."},
		{where: "code", key: `sbatch --(tmp=9223372036854775807|time-min=(-5|2147483647|4294967294|99999999999)) .*`, want: "1", got: "255", reason: "Both reject the value; Muster does so while parsing the option, so the message or exit code differs."},
		{where: "code|stdout|stderr", key: `sbatch .*--prefer=(fast&slow|slow).*|sbatch '--prefer=fast&slow' .*`, want: "1||.*Requested node configuration is not available.*", reason: "Muster ignores a `--prefer` that no node satisfies; Slurm rejects the job."},
		{where: "stderr", key: `.*(-M ?|--clusters[ =])conform.*`, want: "sbatch: error: Batch job submission failed: Invalid generic resource.*", got: ".*Invalid generic resource.*", reason: "With `-M`, Slurm leaves the GRES check to the controller. Muster's commands always perform it and name the conflicting options."},
		{where: "stderr", key: `sbatch .*--(tres-per-task|gpus-per-task)=.*`, want: ".*(Invalid generic resource|Invalid Trackable|Invalid --tres-per-task|parameter too long).*", got: ".*(Invalid generic resource|Invalid Trackable|Invalid --tres-per-task).*", reason: "Both reject the job, but report a different one of several errors first."},
		{where: "stderr", key: `sbatch --(partition|nodelist|extra-node-info)=.*`, want: ".*(parameter too long|Invalid node name|can not be satisfied).*", got: "sbatch: error: .*", reason: "Both reject the value; Muster does so while parsing the option, so the message or exit code differs."},
		{where: "stderr", key: `sbatch .*--thread-spec=2 .*-S2`, want: ".*mutually exclusive\n", got: ".*mutually exclusive\n", reason: "Both reject the job; Muster first prints a warning for each of the two options."},
		{where: "code|stdout|stderr", key: `sbatch --get-user-env=yes .*`, reason: "Muster accepts and ignores a value, for scripts written for older Slurm versions."},
		{where: "record:Features", options: []string{"delay-boot"}, want: `.* DelayBoot=\S+`, reason: "Muster does not store `--delay-boot`: nodes that must reboot for a job do so immediately."},

		{where: "record:QOS", key: "sbatch --qos=NORMAL .*", want: "NORMAL", got: "normal", reason: "Muster shows the QOS name as it is defined, not as it was typed."},
		{where: "record:Reason", want: "BeginTime", got: "PartitionNodeLimit|PartitionDown", reason: "Muster immediately shows why a job can never start; Slurm shows `BeginTime` until its scheduler has examined the job."},
		{where: "record:TresPer(Node|Job|Socket|Task)", key: `sbatch --(gpus(-per-node|-per-socket)?|gres|tres-per-task)=(0|1,2|gpu:1,|) .*`, reason: "Muster treats an empty or zero count as no request, and uses the last of several counts."},
		{where: "code|stderr", key: `.*--tres-b\S*[= ].*|SBATCH_TRES_BIND=.*`, want: "255|.*(error|fatal|failure): .*", got: "1|.*Invalid Trackable RESource.*", reason: "Both reject the job, but report a different one of several errors first."},
		{where: "record:(NumCPUs|NumTasks|ReqTRES|NumNodes)", key: `sbatch --nodes=(0-2|1,) .*`, reason: malformedValueReason},
		{where: "record:(MemPerTres|MinMemory(CPU|TRES))", key: `sbatch --mem-per-gpu=0G? .*`, reason: "Muster treats `--mem-per-gpu=0` as unset, so the default memory applies."},
		{where: "record:NumNodes", key: `sbatch .*--spread-j.*|sbatch '--prefer=fast\*2' .*`, want: "[1-4](-4)?", got: "[1-4](-4)?", reason: "Muster shows the minimum node count until a `--spread-job` job starts, and a count in `--prefer` does not raise it."},
		{where: "stderr", key: `sbatch .*--test-only.*`, want: `sbatch: Job <ID> to start at \S+ a using \d+ processors on nodes n\[1-4\] .*`, got: `sbatch: Job <ID> to start at \S+ a using \d+ processors on nodes n1 .*`, reason: "Muster's estimate uses the fewest nodes that suffice, as the real job would."},
		{where: "stderr", key: `sbatch --test-only .*--deadline=2036-01-01`, want: `sbatch: Job <ID> to start at \S+ a using 1 .*`, got: `sbatch: warning: .* is held .*\nsbatch: Job <ID> to start at \S+ a using 1 .*`, reason: "The estimated start depends on when the command runs, and Muster warns that the job is held."},
		{where: "env:SLURM_JOB_PARTITION", key: "run: sbatch -p debug,short .*", want: "debug", got: "short", reason: "Muster always tries the partition with the highest priority tier first; Slurm does so only for a job that has to wait."},
		{where: "code", key: `sbatch --mem(-per-cpu|-per-gpu)?=9223372036854775807 .*`, want: "1", got: "255", reason: "Both reject the value; Muster does so while parsing the option, so the message or exit code differs."},
	}...)
}
