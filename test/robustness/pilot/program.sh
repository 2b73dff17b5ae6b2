# The program of every job. The driver defines $dir, $name, the expected $state and the number of $nodes of the first
# component before this text. It follows it with the scripts of the job's table entries, which may replace the hooks, and
# with a call of main.
# The argument is the restart count of the job's script, which unlike that of a step counts only attempts.

task=${SLURM_ARRAY_TASK_ID:-0}
attempt=${1:-0}
component=0
step=$SLURM_STEP_ID
shards=${SLURM_SHARDS_ON_NODE:-0}
gpus=$SLURM_STEP_GPUS
if ((SLURM_STEP_ID < 0)); then
	step=batch
	gpus=$SLURM_JOB_GPUS
fi
groups=$(id -G)
mark=$dir/marks/$name.$task

# note appends to the proof; see check.ParseProof.
note() { echo "${EPOCHREALTIME/[.,]/} $name $task $attempt $step $SLURMD_NODENAME $$ $*" >>"$dir/proof"; }

# Hooks.
verify() { :; }                     # succeeds if the surroundings are right
work() { echo working; }            # runs twice a second
finish() { note finished; exit 0; } # runs once the driver lets the job end
on_warning() { note warned; exit 75; }

# has_own_channel succeeds if the job can open its IMEX channel and no other. The simulated ones have no driver.
opens() { LC_ALL=C cat "$1" 2>&1 | grep -q 'No such device'; }
has_own_channel() {
	[ -n "$MUSTER_IMEX_CHANNEL" ] || return 0
	for file in "${MUSTER_IMEX_CHANNEL%/*}"/*; do
		[ "$file" = "$MUSTER_IMEX_CHANNEL" ] || ! opens "$file" || return 1
	done
	opens "$MUSTER_IMEX_CHANNEL"
}

# sees_own_gpus succeeds if CUDA would find as many GPUs as the job has. No job has more than one shard.
sees_own_gpus() {
	local own=(${gpus//,/ }) visible=(${CUDA_VISIBLE_DEVICES//,/ })
	((${#visible[@]} == ${#own[@]} + shards))
}

main() {
	trap on_warning USR1
	note start "$component" "${SLURM_CPUS_ON_NODE:-0}" "$shards" "${gpus:--}" "${groups// /,}"
	: >"$mark.started"
	verify && sees_own_gpus && has_own_channel || note misplaced
	while sleep 0.5; do
		note beat
		work
		[ -e "$MUSTER_CHECKPOINT_FILE" ] && on_warning
		[ -e "$dir/gates/$name" ] && finish
	done
	exit 1 # a signal has ended sleep
}
