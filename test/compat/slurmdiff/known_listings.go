package slurmdiff

// listingDifferences returns the known differences of the listing suite.
func listingDifferences() []knownDifference {
	const (
		badArgumentReason = "Muster rejects a malformed argument, number or format letter; Slurm ignores it or reads it as another."
		wordingReason     = "The message is worded differently; the exit code is the same."
		placementReason   = "The output depends on which nodes the jobs ran on."
	)
	return []knownDifference{
		{where: "code|stdout|stderr", key: `(squeue|sinfo) .*%(12)?0.*|(squeue|sinfo) -S '?(\?|bogus).*|sinfo extra|squeue extra|squeue .*'name:-10\|'`, reason: badArgumentReason},
		{where: "code|stderr", key: `scancel (1_|99999999999|@0@\.77|--signal=99 999999)`, reason: badArgumentReason},
		{where: "code|stderr", key: `scontrol show (hostnames( 'n\[3-1\]')?|node 'n\[1-')|scontrol write batch_script 999999`, reason: badArgumentReason},
		{where: "code|stdout|stderr", key: `sacct .*(jobname%0|%abc|state%\.5).*`, reason: badArgumentReason},
		{where: "stdout", key: `(sinfo) .*(%(\d+|\.\d+)?n|NodeHost).*`, want: "(?s).*vm.*|.*vm.*", reason: "The test clusters run several nodes on one host, whose name differs."},
		{where: "stdout|stderr", key: `sinfo .*GresFrag.*`, reason: "The field exists only in Muster."},
		{where: "stdout|stderr", key: `sinfo .*-O.*Priority.*`, reason: "sinfo(1) documents the field, but Slurm 26.05.3 does not implement it."},
		{where: "code|stderr", key: `scontrol update job=@5@ priority=99`, want: "1|(Changes to job priority are not persistent|Access/permission denied).*", reason: "In Muster, a priority that the job's owner lowers stays lowered; in Slurm the change is temporary, and scontrol says so."},
		{where: "stdout", key: `sinfo -O (features_act|State\w+)`, anyOrder: true, reason: "The order of lines that the sort order does not distinguish is unspecified."},
		{where: "stdout", key: `sacct .*(NodeList).*`, want: `[a-z0-9 |\n]*`, got: `[a-z0-9 |\n]*`, reason: placementReason},
		{where: "stdout", key: `sacct .*-N n1 .*`, extraLines: "done|bad", reason: placementReason},
		{where: "stdout", key: `sacct .*Comment.*`, want: `[a-z0-9 |\n]*`, got: `[a-z0-9 |\n]*\bfirst\b[a-z0-9 |\n]*`, reason: "Muster always stores a job's comment in accounting; Slurm does so only if configured to."},
		{where: "stdout", key: `sacct .*`, extraText: `license/foo=1,`, reason: "Muster records every license among a job's TRES; Slurm records only those in `AccountingStorageTRES`."},
		{where: "stdout", key: `sacct .*(AssocID|QOSRAW).*`, reason: "Muster derives these IDs from the association and QOS names."},
		{where: "stdout", key: `sacct .*(Ave|Max|Min|TRESUsage).*`, want: "(?s)(run1|run2|done|bad|batch|energy=0|[|\n])*", reason: "Muster measures the usage of short jobs; the recorded Slurm cluster did not."},
		{where: "stdout", key: `sacct -X .*-S now-1hours .*`, extraLines: `held|beg(in|\+)|arr(ay|\+)|dep(ends|\+)|gpus|gone|<J([4-79]|12)>`, reason: "Muster also lists jobs that are pending or were canceled before they could start: the record exists as soon as the job is submitted."},
		{where: "stdout", key: `sinfo (-N|.* -N|-O State).*|squeue (-j|--nohead)`, anyOrder: true, reason: "The order of lines that sort equally is unspecified, and in Slurm varies between calls."},
		{where: "stdout", key: `sacct .*Flags.*`, want: "[^C]*(SchedBackfill|SchedMain),Star.*", got: "[^C]*SchedMain,Star.*", reason: "The flags name the scheduler (main or backfill) that happened to start the job."},
		{where: "stdout", key: `sacct .*PlannedCPURAW.*`, want: `\s*([a-z0-9]+[ |]*\d*[ |]*\d*[ |]*\n\s*)*`, got: `\s*([a-z0-9]+[ |]*\d*[ |]*\d*[ |]*\n\s*)*`, reason: "The value depends on how long the job was pending."},
		{where: "stdout", key: `squeue .*%12L.*`, want: `TIME_LEFT[^a-z]*(<span>|[^a-z])*`, got: `TIME_LEFT[^a-z]*(<span>|[^a-z])*`, reason: "The value depends on when the command runs."},
		{where: "stdout", key: `sacct -X -n -I 4 .*`, reason: "In Muster, `-I 4` selects the jobs that have four CPUs."},
		{where: "code|stderr", key: `sacct .*-q nosuch .*`, reason: "In Muster, an unknown QOS matches no jobs instead of being an error."},
		{where: "stderr", key: `scontrol (notify|reboot|reconfigure|shutdown|setdebug|token|listjobs).*`, want: ".+", got: "scontrol: .*", reason: wordingReason},
		{where: "stderr", key: `scontrol (top 999999|delete partition=debug|update job=@0@ numnodes=2)`, reason: wordingReason},
		{where: "stdout", key: `sstat -e`, reason: "Muster does not list the `Pids` field."},
	}
}
