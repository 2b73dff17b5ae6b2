#!/bin/sh
# Runs test/bench on a temporary Slurm cluster with one node of 256 declared CPUs. It uses the
# slurmctld on PATH, or else Debian's, and needs root and munged.
#
# Slurm is tuned as its High Throughput Computing Administration Guide advises, and has no accounting
# database. It confines jobs with cgroups, as Muster does. It has one node, because several on
# one host need a build with --enable-multiple-slurmd.
#
# Arguments are passed to test/bench, for example: -jobs 10000
set -eu
here=$(cd "$(dirname "$0")" && pwd)
PATH=$PATH:/usr/sbin
if [ "$(id -u)" != 0 ] || ! command -v slurmctld >/dev/null || ! command -v munged >/dev/null; then
	echo "$0: needs root, Slurm and MUNGE; on Debian, install slurmctld, slurmd, slurm-client and munge" >&2
	exit 1
fi
prefix=$(dirname "$(dirname "$(command -v slurmctld)")")

dir=$(mktemp -d /tmp/slurm-bench.XXXXXX)
chmod 755 "$dir"
pids=
finish() {
	code=$?
	trap - EXIT INT TERM
	[ "$code" = 0 ] || tail -n 20 "$dir"/*.log >&2 || true
	kill $pids || true
	wait
	find /sys/fs/cgroup -depth -type d -path '*/slurm_bench*' -delete || true
	rm -rf "$dir"
	exit "$code"
}
trap finish EXIT INT TERM
(cd "$here/../.." && "${GO:-go}" build -o "$dir/bench" ./test/bench)

# Muster's commands have the same names, and may come first on PATH.
export PATH="$prefix/bin:$prefix/sbin:$PATH" SLURM_CONF="$dir/slurm.conf"
backfill_depth=1000
port=$(shuf -i 20000-30000 -n 1)
cat >"$SLURM_CONF" <<END
ClusterName=bench
SlurmctldHost=$(hostname -s)(127.0.0.1)
SlurmctldPort=$port
SlurmUser=root
AuthInfo=socket=$dir/munge
StateSaveLocation=$dir/state
SlurmdSpoolDir=$dir/spool
SlurmctldPidFile=$dir/slurmctld.pid
SlurmdPidFile=$dir/slurmd.pid
SlurmdParameters=config_overrides
ProctrackType=proctrack/cgroup
TaskPlugin=task/cgroup
MpiDefault=none
SelectType=select/cons_tres
SelectTypeParameters=CR_Core_Memory
DefMemPerCPU=500
SchedulerParameters=defer,sched_min_interval=100000,sched_interval=1,batch_sched_delay=0,default_queue_depth=10000,bf_interval=1,bf_max_job_test=$backfill_depth,bf_continue
PriorityType=priority/basic
JobAcctGatherType=jobacct_gather/none
MinJobAge=2
MaxJobCount=300000
MaxArraySize=200001
MessageTimeout=60
SlurmctldDebug=error
SlurmdDebug=error
NodeName=bench CPUs=256 RealMemory=256000 NodeAddr=127.0.0.1 Port=$((port + 1))
PartitionName=main Nodes=ALL Default=YES
END
plugin=autodetect
[ ! -d /sys/fs/cgroup/memory ] || plugin=cgroup/v1 # which Slurm does not detect on a host that mounts both
printf '%s\n' CgroupPlugin=$plugin ConstrainDevices=yes ConstrainRAMSpace=yes ConstrainSwapSpace=yes >"$dir/cgroup.conf"
mkdir "$dir/state" "$dir/spool"
(umask 077 && head -c 128 /dev/urandom >"$dir/munge.key")

start() {
	"$@" >"$dir/$1.log" 2>&1 &
	pids="$! $pids"
}
wait_for() {
	timeout 60 sh -c "until $1; do sleep 0.2; done" 2>/dev/null || { echo "$0: timed out waiting for $1" >&2 && exit 1; }
}
start munged --foreground --force --num-threads=4 --key-file="$dir/munge.key" --socket="$dir/munge" --pid-file="$dir/munge.pid" --seed-file="$dir/munge.seed"
munged=$!
wait_for "test -S $dir/munge"
start slurmctld -D
start slurmd -D -N bench
wait_for 'sinfo -h -o %T | grep -qx idle'

echo "$(sinfo --version), load before: $(cut -d' ' -f1-3 /proc/loadavg)"
"$dir/bench" -backfill-depth "$backfill_depth" -programs "$prefix/sbin" -pids "munged:$munged" "$@"
