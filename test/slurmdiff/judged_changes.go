package slurmdiff

// judgedChanges are differences of commands that change things.
func judgedChanges() []entry {
	const (
		moment  = "the moment"
		placing = "which of several free nodes"
		unread  = "a value that can't be read or means nothing is refused"
		wording = "said in our own words; the exit code is Slurm's"
	)
	return []entry{
		{where: "record:.*", key: `waiting: (root: )?scontrol release .*`, reason: "whether the job has started or ended when somebody looks"},
		{where: "record:(EligibleTime|StartTime|EndTime)", key: `waiting: .*StartTime=(tomorrow|now).*`, reason: moment},
		{where: "record:(StartTime|EndTime)", key: "waiting: scancel .*", want: "submit", got: "Unknown|submit", reason: "a job that was cancelled before it began has no start"},
		{where: "record:SecsPreSuspend", reason: moment},
		{where: "record:line0", key: "node: .*", want: `.*\*.*`, reason: "the recorded cluster was slow to answer"},
		{where: "stdout", key: "node: .*show node.*", reason: "tells of the machine and of the moment"},
		{where: "stderr", key: `waiting: .*jobname=base.*|waiting: scontrol (hold|release) jobname=base`, want: "Job has already finished.*", reason: "a name means the jobs that have not ended"},
		{where: "record:.*", key: `waiting: scontrol (release|hold) jobname=base`, reason: "whether the job has started or ended when somebody looks"},
		{where: "record:MinNodes", key: "partition: .*", want: "1|4294967295", got: "0|1", reason: "a new partition asks for no least number of nodes; a count that can't be read is refused"},
		{where: "stderr", key: "allocation: .*", want: `salloc: Granted job allocation <ID>\nsalloc: Nodes n\d are ready for job\nsalloc: Relinquishing job allocation <ID>\n.*`,
			got: `salloc: Granted job allocation <ID>\nsalloc: Nodes n(\d|\[\d-\d\]) are ready for job\nsalloc: Relinquishing job allocation <ID>\n`, reason: placing},
		{where: "stderr", key: "allocation: srun --test-only .*", want: `srun: Job <ID> to start at <now> a using \d+ processors on nodes n\S+ in partition debug\n`,
			got: `srun: Job <ID> to start at <now> a using \d+ processors on nodes n\S+ in partition debug\n`, reason: placing},
		{where: "code|stderr", key: `allocation: srun --test-only --wait-for-children true`, got: `0|srun: Job <ID> to start .*\n`, reason: "the recorded Slurm had no control groups, which it needs for this"},
		{where: "code|stderr", key: `allocation: .*--mail-user=a b.*`, reason: "an address with blanks would reach the mail program as several"},
		{where: "stderr", key: `allocation: salloc -I1 --time=0 true`, reason: "the partition does not allow a job without a limit: Slurm says that the allocation is granted and takes it back, here it is said that there is none at once"},
		{where: "code|stderr", key: `allocation: salloc -I1 --deadline=.*`, reason: "there an allocation with a deadline waits for the next cycle of the scheduler, which -I1 does not"},
		{where: "stderr", key: `allocation: salloc -I1 --(sockets-per-node=\d|threads-per-core=\d|partition=down) true`, want: `(?s).*salloc: Job allocation <ID> has been revoked\.\n.*`, reason: "no job is made of a request that cannot be met, so none is revoked"},
		{where: "code|stderr", key: `queue: scancel --sibling=x @0@`, reason: "there is no federation: refused by name"},
		{where: "record:(Duration|EndTime)", key: `new reservation: .*duration=0`, reason: "an unlimited reservation is one of a year, as scontrol(1) says"},
		{where: "code|stderr|record:Alternate", key: `partition: .*alternate=nosuch`, reason: "an alternate partition has to be there"},
		{where: "code", key: `partition: .*minnodes=x`, want: "0", got: "1", reason: "a count that cannot be read is refused"},
		{where: "stderr", key: `partition: root: scontrol create partition part2 nodes=n9`, reason: wording},
		{where: "record:line0", key: `node: .*nodename=n\[1-9\].*`, reason: "one name that is no node's refuses the whole, there it is done for those before it"},
		{where: "record:(EndTime|TimeLimit)", key: `running: .*endtime=now\+1hour`, want: `submit\+60m|01:00:00`, got: `submit\+61m|01:01:00`, reason: "a limit has whole minutes: the job gets at least until the time that was named"},
		{where: "code|stderr|record:Exclusive", key: `partition: .*exclusivetopo=yes`, reason: "no job has a part of the network for itself: refused by name"},
		{where: "code|stderr|record:(AllocNodes|CpuBind|JobDefaults|MaxCPUsPerSocket|OverTimeLimit)", key: `partition: .*(allocnodes|cpubind|jobdefaults|maxcpuspersocket|overtimelimit)=.*`,
			reason: "partitions have no setting of that kind: refused by name"},
		{where: "code|stderr|record:line0", key: `node: .*state=noresp`, reason: "a node that answers is not marked as one that does not"},
		{where: "code", key: `array: scancel .*\[1-6:2\].*`, reason: "a list of tasks may have a step"},
		{where: "code|stderr", key: `allocation: srun --test-only .*--slurmd-debug=.*`, reason: "it has no effect, whoever gives it"},
		{where: "record:line0", key: `node: .*nodename=n1 reason=test`, reason: "there the next registration of a node drops a reason without a state"},
		{where: "stderr", key: "array: .*", want: ".*(_parse_single_range|_1,3-4).*", reason: wording},
		{where: "record:(Comment|Extra|AdminComment|StdOut)", key: `waiting: .*(Comment|Extra|StdOut)=`, want: "", reason: "a text that is empty is none"},
		{where: "code|stderr|record:.*", key: `waiting: .*('ExcNodeList=n\[1-4\]'|'Features=fast&slow'|Gres=gpu:9|MinCPUsNode=9|NumNodes=9)`, reason: "what no node can meet is refused at once; Slurm lets the job wait for good"},
		{where: "record:(NumCPUs|NumNodes|NumTasks|MinCPUsNode|ReqTRES|TresPerTask)", key: `waiting: .*(NumCPUs|ReqProcs|CPUsPerTask|NumTasks)=\S+`, reason: "tasks, CPUs and memory of a job go together; Slurm changes one of them alone"},
		{where: "code|stderr|record:Features", key: `waiting: .*(DelayBoot|ClusterFeatures)=.*`, reason: "refused by name: nodes boot at once, and there is one cluster"},
		{where: "code|stderr|record:.*", key: `waiting: .*(EndTime=x|Nice=(x|2147483645)|NumNodes=(x|2-1)|Switches=x|SiteFactor=-5|MinCPUsNode=0|WorkDir=(nosuch)?|Partition=)`, reason: unread},
		{where: "record:TresPerNode", key: `waiting: .*Gres=`, want: "gres/", got: "", reason: "a job that asks for no devices has no such field"},
		{where: "code|stderr", key: `waiting: .*Gres=none`, reason: "means that none are asked for, as in sbatch"},
		{where: "stderr", key: `waiting: .*(ArrayTaskThrottle|Contiguous|CoreSpec|CPUsPerTask|Deadline|NumCPUs|NumTasks|OverSubscribe|Priority|ResetAccrueTime)=.*`, reason: wording},
		{where: "code|stderr|record:Dependency", key: `waiting: .*Dependency=(afterok:1|singleton)`, reason: "job 1 is there, and a dependency on nothing that runs is gone at once"},
		{where: "record:.*", key: `waiting: .*MinMemoryCPU=0`, reason: "no memory by CPU is none asked: Slurm takes it for that of a node"},
		{where: "record:EligibleTime", key: `waiting: .*StartTime=2020-01-01`, reason: "a held job is not eligible"},
		{where: "record:Partition", key: `waiting: .*Partition=debug,short`, reason: "shown in the order that was given"},
		{where: "record:TimeLimit", key: `waiting: scontrol update jobname=base timelimit=5`, reason: "whether the job before it has ended when somebody names both"},
		{where: "code|stdout|stderr|record:.*", key: `accounts: .*(adminlevel=(x|bogus)|maxtres=(bogus=4|cpu=x)|(maxjobs|maxwall|fairshare)=x|defaultqos=nosuch)`, reason: unread},
		{where: "code|stdout|stderr", key: `accounts: .*modify account t1 set parent=.*`, reason: "an account that would be below itself or below none is refused with an exit code"},
		{where: "code|stdout|stderr|record:.*", key: `accounts: .*delete account where parent=t1`, reason: "accounts are deleted by their names"},
		{where: "stderr", key: `accounts: sacctmgr -i (add account new|add qos new|delete user games)`, less: "message type: DBD_FINI", reason: "there is no daemon for accounting to which a connection could break off after a refusal"},
		{where: "stderr", key: `accounts: .*set defaultqos=q1`, want: `.*\n Error with request: This request would make it so .*`, got: `sacctmgr: error: .* may not use its default QOS q1; grant it first with qos\+=q1\n Error with request: This request would make it so .*`,
			reason: "refused with the same last line; before it stands what to do"},
		{where: "stdout|stderr|code", key: `waiting: scontrol (suspend 9999999|show step @0@|write batch_script)`, reason: wording},
	}
}
