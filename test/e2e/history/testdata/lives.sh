#!/bin/bash
# lives.sh COMPLETION_LOG leads jobs through the lives that Slurm has, and prints their records.
#
# slurm.txt is the output under Slurm 26.05.3 with the settings of cluster.toml, slurmdbd, the cgroup plugins,
# AccountingStorageTRES=license/lic and jobcomp/filetxt.
set -eu
export LC_ALL=C
submit() { id=$(sbatch --parsable -o /dev/null -t 10 -J "$@"); }
await() { until "$@"; do sleep 0.2; done; }
is_gone() { [ -z "$(squeue -h -j "$id")" ]; }
is_idle() { [ -z "$(squeue -h)" ]; }
# start submits a job whose first attempt waits for a file, and returns when that runs.
start() {
	submit "$@" --wrap "[ \${SLURM_RESTART_COUNT:-0} = 1 ] || { touch $1; until [ -e $1.end ]; do sleep 0.2; done; }"
	await test -e "$1"
}

submit requeue --wrap '[ ${SLURM_RESTART_COUNT:-0} = 2 ] || { scontrol requeue $SLURM_JOB_ID; sleep 99; }'
first=$id
submit requeue-exit --wrap '[ ${SLURM_RESTART_COUNT:-0} = 1 ] || exit 42'
submit shrink -N3 --wrap 'sleep 1; scontrol update job $SLURM_JOB_ID NodeList=$SLURMD_NODENAME'
submit license -L lic:2 --wrap 'exit 3'
submit signal --wrap 'kill -9 $$'
submit array -a 1-2 --wrap true
submit het -n1 : -J het -t 10 -n2 --wrap true
submit held -H --wrap true && scancel "$id"
start cancel && scancel "$id"
start suspend && scontrol suspend "$id" && scontrol resume "$id" && touch suspend.end
submit again --wrap true && await is_gone && scontrol requeue "$id"
submit exclusive -p excl --wrap true
await is_idle
start preempt -N3 --exclusive && submit urgent -p high --wrap true
await is_idle
start node && scontrol update node="$(squeue -h -j "$id" -o %N)" state=down reason=test
await is_idle

jobs=$(seq -s, "$first" "$id")
records() { sacct -XnP -j "$jobs" "$@" | sed 's/ by [0-9]*//'; }
is_logged() { [ "$(wc -l <"$1")" = "$(records -D -o End | grep -vc Unknown)" ] && ! records -o End | grep -q Unknown; }
await is_logged "$1"
by_name() { sort -s -t '|' -k1,1; }
echo '# sacct -D'
records -D -o JobName,State,ExitCode,Restarts,NNodes,AllocNodes,NCPUS,AllocTRES,ReqTRES,Exclusive | by_name
echo '# sacct'
records -o JobName,State | by_name
echo '# sacct --json'
sacct -D -j "$jobs" --json | python3 -c '
import json, sys
for j in json.load(sys.stdin)["jobs"]:
    code = j["exit_code"]
    print(j["name"], j["state"]["current"], j["restart_cnt"], j["allocation_nodes"], code["status"], code["return_code"]["number"],
          j["kill_request_user"] != "", [(t["type"], t["count"]) for t in j["tres"]["allocated"] if t["type"] != "energy"], sep="|")' | by_name
echo '# completion log'
sed -E -e 's/.* Name=(\S*) JobState=(\S*).* NodeCnt=(\S*).*/\1|\2|\3/' \
	-e 's/.*"name":"([^"]*)".*"state":"([^"]*)".*"node_cnt":([0-9]*).*/\1|\2|\3/' "$1" | by_name
