package slurmdiff

import (
	"fmt"
	"strings"
)

// jobStateFunctions are the shell functions of the jobstates suite. Its job ignores SIGTERM and
// runs until the file "stop" exists, so a terminated job stays COMPLETING for as long as needed.
const jobStateFunctions = `
name=${PWD##*/}
trap 'touch stop; cancel_tracked' EXIT
printf '%s\n' '#!/bin/sh' 'trap "" TERM' 'touch started' 'until [ -e stop ]; do sleep 0.3; done' >job.sh
queue() { job=$(submit -J $name -t 5 --requeue "$@" job.sh); }
launch() { queue "$@"; await test -e started; }
state() { squeue -h -t all -o %T -j $job | sort -u | xargs; }
settled() { [[ $(state) != *COMPLETING* ]]; }
settle() { settled || { touch stop; await settled; }; }
try() {
	local key=$1 message code
	shift
	message=$("$@" 2>&1)
	code=$?
	echo "$key=$code ${message//${job%_*}/JOB}"
}
report() {
	echo "$1.state=$(state)"
	scontrol show job $job | grep -oE '\b(Reason=.* Dependency|Priority=0|Restarts=[0-9]+)' | sed "s/ Dependency//; s/^/$1./"
}
`

// jobStateSetups maps a state to the script that puts $job into it.
func jobStateSetups() [][2]string {
	return [][2]string{
		{"requeuing", "launch; scontrol requeue $job"},
		{"requeuing held", "launch; scontrol requeuehold $job"},
		{"requeuing task", "launch -a 1; job=${job}_1; scontrol requeue $job"},
		// The second component has no processes, so it is soon pending again.
		{"requeuing heterogeneous", "launch -n1 : -J $name -n1; scontrol requeue $job; await eval '[[ $(state) = *PENDING ]]'"},
		{"pending", "queue --begin=now+1hour"},
		{"held", "queue --hold --begin=now+1hour"},
		{"running", "launch"},
		{"suspended", "launch; scontrol suspend $job"},
		{"completing", "launch; scancel $job"},
		{"ended", "touch stop; queue; await_end $job"},
	}
}

// jobStateCommands are the commands that may change a job's state. Each gets a job of its own.
func jobStateCommands() []string {
	return []string{
		"as_user scontrol hold $job", "scontrol hold $job", "scontrol uhold $job", "as_user scontrol release $job",
		"scontrol top $job", "scontrol suspend $job", "scontrol resume $job",
		"as_user scontrol requeue $job", "as_user scontrol requeuehold $job",
		"as_user scontrol requeuehold State=SpecialExit $job", "as_user scontrol requeue incomplete $job",
		"as_user scancel $job", "as_user scancel -n $name", "scancel -u daemon -p debug -n $name",
		"as_user scancel -t PENDING -n $name", "as_user scancel -t RUNNING -n $name", "as_user scancel -w n[1-4] -n $name",
	}
}

// jobStateQueries tries the filters of squeue and updates, which leave the job's
// state unchanged, and shows the result once the job has settled.
const jobStateQueries = `
for filter in "" -tPENDING -tRUNNING -tCOMPLETING -tCANCELLED -tREQUEUED -pdebug "-wn[1-4]"; do
	echo "squeue $filter=$(squeue -h -n $name $filter -o %T | sort -u)"
done
report before
gate=$(submit --hold --wrap true)
for field in TimeLimit=4 Comment=note JobName=renamed Nice=7 MinMemoryNode=50 StdOut=/dev/null Partition=debug \
	StartTime=now+2hours Dependency=afterok:$gate; do
	try "update ${field%%=*}" as_user scontrol update JobId=$job $field
done
echo "updated=$(squeue -h -t all -j $job -o '%j %l %k %y' | sort -u | sed s/$name/NAME/)"
settle
report after
scontrol show job $job | grep -oE '\b(JobName|TimeLimit|Comment|Nice|MinMemoryNode|Dependency)=[^ :]*' | sed s/$name/NAME/
`

// jobStatesSuite compares the effect of each command on a job in each state, and that of the exit
// codes in RequeueExit and RequeueExitHold. Slurm ran with KillWait=300, RequeueExit=99 and
// RequeueExitHold=90-92,98.
//
// Verifies: scontrol verb hold uhold release requeue requeuehold suspend resume
// Verifies: scontrol jobfield TimeLimit Comment JobName Nice MinMemoryNode Dependency
// Verifies: scancel option name state nodelist
// Verifies: squeue option states name nodelist
// Verifies: sbatch option requeue no-requeue hold begin
func jobStatesSuite() probeSuite {
	s := probeSuite{name: "jobstates", workers: 8, sample: 13, known: []knownDifference{
		{where: "record:update Nice", want: "0 ", got: "0 scontrol: warning: --nice has no effect here: .*", reason: "Muster warns about an option that has no effect."},
		{where: `record:after\.(Restarts|Priority|Reason)`, key: `.* requeuing.*: .*scancel .*`, want: "1|0|job_requeued_in_held_state", got: `0|None|\(not there\)`,
			reason: "A job that is canceled while it is being requeued never restarts, so Muster shows neither the restart nor the hold of `requeuehold`."},
		{where: `record:after\.(Restarts|Reason)`, key: `.* requeuing heterogeneous: .*scancel .*`, want: `1\n1|None\nNone`, got: `0\n1|None\nBeginTime`,
			reason: "If a heterogeneous job is canceled while it is being requeued, only the components that were already pending show the restart and keep their reason."},
		{where: `record:after\.Reason`, key: `.* requeuing held: scontrol hold \$job`, got: "JobHeldAdmin",
			reason: "When an administrator holds a job after `requeuehold`, Muster shows JobHeldAdmin; Slurm keeps the earlier reason."},
		{where: `record:(before|after)\.Reason`, key: `.* (requeuing heterogeneous: queries and updates|exit 99 -a 1)`, want: `None\nNone|NonZeroExitCode`,
			reason: "Muster shows BeginTime as soon as a requeued job is cleaned up; Slurm shows it when its scheduler next looks at the job."},
		{where: `stdout|record:(command|after\.(Priority|Reason))`, key: `.* suspended: .*(scancel |as_user scontrol (hold|release)).*`, want: `0|None|.*permission denied.*\n?`,
			reason: "Slurm gives a suspended job priority 0 and so treats it as held by an administrator. In Muster, its owner can hold and release it."},
	}}
	add := func(name string, lines ...string) {
		probe := newProbe(s.name, name, jobStateFunctions+strings.Join(lines, "\n"))
		probe.Root = true
		// scontrol top changes the nice values of the user's other pending jobs.
		probe.Exclusive = strings.Contains(name, "scontrol top")
		s.probes = append(s.probes, probe)
	}
	for _, setup := range jobStateSetups() {
		add(setup[0]+": queries and updates", setup[1], jobStateQueries)
		for _, command := range jobStateCommands() {
			lines := []string{setup[1], "try command " + command}
			if setup[0] != "suspended" { // such a job is killed at once, so it is COMPLETING only briefly
				lines = append(lines, "echo state=$(state)")
			}
			add(setup[0]+": "+command, append(lines, "settle", "report after")...)
		}
	}
	for _, verb := range []string{"requeue", "requeuehold"} {
		add("array: "+verb+" incomplete",
			`job=$(submit -a 1-3%1 --wrap '[ $SLURM_ARRAY_TASK_ID = 1 ] || { touch started; exec sleep 300; }')`,
			"await test -e started", "scontrol hold ${job}_3",
			"try command as_user scontrol "+verb+" incomplete $job", "await_state ${job}_2 PENDING",
			"squeue -h -r -t all -j $job -O ArrayTaskID:0,State:12,RestartCnt:4 | sort | sed 's/^/task=/'")
	}
	for _, c := range [][2]string{{"", "99"}, {"", "98"}, {"", "91"}, {"", "93"}, {"--no-requeue", "99"}, {"-a 1", "99"}} {
		add(strings.TrimSpace("exit "+c[1]+" "+c[0]),
			fmt.Sprintf("job=$(submit %s --wrap 'touch started; exit %s')", c[0], c[1]), "await test -e started",
			"await_state $job 'PENDING|SPECIAL_EXIT|FAILED'", "report after")
	}
	return s
}
