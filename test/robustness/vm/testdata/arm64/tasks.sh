#!/bin/sh
# Runs as root in a virtual machine. It starts a cluster, and runs an ordinary user's jobs and steps there.
set -eux
test "$(uname -m)" = aarch64
echo vm >/proc/sys/kernel/hostname
echo 127.0.0.1 localhost vm >/etc/hosts

trap 'tail -n 20 $(grep -rl --include="*log" "" /tmp/cluster)' EXIT
muster dev up --dir /tmp/cluster --controllers 1 --nodes 2
eval "$(muster dev env --dir /tmp/cluster)"
install -d -o nobody /tmp/work
cd /tmp/work
install -m 4755 /usr/bin/id setuid-id

as_user() { setpriv --reuid=nobody --regid=nogroup --clear-groups "$@"; }
has_fallen_back() { grep -rq --include='*log' 'launching without isolation' /tmp/cluster; }
run_jobs() {
	as_user sbatch --wait -N2 --mem=200M -o out --wrap 'test $SLURM_TASK_PID = $$ && srun printenv SLURMD_NODENAME | sort'
	test "$(paste -sd, out)" = n1,n2
	test "$(as_user srun --mem=100M id -u)" = 65534
	test "$(as_user srun --mem=100M ./setuid-id -u)" = 0
	test "$(as_user prlimit --nofile=99: srun --mem=100M sh -c 'ulimit -n')" = 99
	as_user srun --mem=100M grep /job_ /proc/self/cgroup
}

run_jobs
as_user srun --mem=100M strace -o trace true
grep 'exited with 0' trace
if has_fallen_back; then exit 1; fi

echo 3 >/proc/sys/kernel/yama/ptrace_scope
run_jobs
has_fallen_back
trap - EXIT
