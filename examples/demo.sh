#!/bin/sh
# A tour of Muster on a temporary cluster on this machine. It prints each command with its output,
# and checks the outcome. Run it with `make demo`, as root or as an ordinary user.
set -eu

main() {
	chapter "1. Start three controllers and four nodes with simulated GPUs."
	show 'muster dev up --dir cluster --cpus 4 --mem 2000 --gres gpu:a100:2 > up.log'
	settings=$(muster dev env --dir cluster)
	eval "$settings"
	await "four idle nodes" 'sinfo -h -o "%D %T"' '^4 idle$'

	chapter "2. Submit a Slurm script."
	show 'sbatch --wait hello.sh'
	show 'cat slurm-1.out' '^Hello from n[1-4], with GPUs 0,1$'

	chapter "3. Break a GPU under a training job. It continues on its spare node, n4."
	show 'sbatch steps.sh'
	await "training to start" 'cat recovery.txt' '^step 1 ran on n\[1-3\]'
	show 'muster dev fault --dir cluster --node n2 xid --code 79'
	await "training to continue on the spare" 'cat recovery.txt' 'ran on n\[1,4,3\]'
	show "grep -E '^step|Xid|replaced' recovery.txt" 'failure of n2, replaced by n4'

	chapter "4. Kill the leading controller during the training. Nothing is lost."
	leader=$(scontrol ping | awk '/primary/ { print $3 }')
	show 'muster dev kill --dir cluster ctld/leader'
	await "$leader to lose the leadership" 'scontrol ping' "backup.* $leader is DOWN"
	show 'squeue --noheader --states=all --format="%i %9j %10T %N"' '^2 recovery +(RUNNING|COMPLET)'
	await "training to complete" 'sacct -X -n -j 2 -o State' COMPLETED
	show 'tail -n 1 recovery.txt' '^step 8 '
	# A step is repeated if the fault comes before it is saved.
	check "grep ^step recovery.txt | cut -d ' ' -f 2 | uniq | xargs" '^1 2 3 4 5 6 7 8$'
	# A RESIZING record appears if the job gets a new spare, such as the healthy GPU of n2.
	check 'sacct -X -D -n -j 1,2 -o JobID,State | grep -v RESIZING | xargs' '^1 COMPLETED 2 NODE_FAIL 2 COMPLETED$'

	chapter "5. Ask why a job failed."
	show 'sbatch --mem=100M hungry.py'
	await "job 3 to run out of memory" 'sacct -X -n -P -j 3 -o State' OUT_OF_MEMORY
	show 'muster why 3' 'ran out of memory.* 100 MiB'

	chapter "6. See who used what."
	show 'muster report --period yesterday..today usage' '^\(all\) .*[1-9]'
}

chapter() { printf '\n%s\n' "$1"; }

# show COMMAND [PATTERN] is like check, but prints the command and its output.
show() {
	printf '   $ %s\n' "$1"
	check "$@"
	[ -z "$output" ] || printf '%s\n' "$output" | sed 's/^./   &/'
}

# check COMMAND [PATTERN] fails unless the command succeeds and its output matches.
check() {
	run "$1" || fail "$1: exit status $?"
	matches "${2-}" || fail "$1: the output does not match '$2'"
}

# await EVENT COMMAND PATTERN repeats the command until its output matches.
await() {
	deadline=$(($(date +%s) + timeout))
	until run "$2" && matches "$3"; do
		[ "$(date +%s)" -lt "$deadline" ] || fail "waited $timeout s for $1; $2 printed:"
		sleep 0.1
	done
}

run() { output=$(eval "timeout --foreground --verbose $timeout $1" 2>&1); }

matches() { printf '%s\n' "$output" | grep -Eq "$1"; }

fail() {
	printf '\nerror: %s\n%s\n' "$1" "$output" >&2
	exit 1
}

# finish stops the cluster, and removes its files unless they may explain a failure.
finish() {
	status=$?
	trap '' HUP INT PIPE TERM
	if [ -e "$work/cluster/dev.json" ]; then
		muster dev down --dir "$work/cluster" || status=1
	fi
	case $status in
	0)
		rm -rf "$work"
		chapter "All checks passed, and the cluster is gone. To start one and explore it, run:"
		echo "   $(quote "$BIN/muster") dev up --dir \"\$(mktemp -d)\" --gres gpu:a100:2"
		;;
	130) rm -rf "$work" ;;
	*) echo "The demo failed. Its files and logs are in $work." >&2 ;;
	esac
	exit "$status"
}

quote() { env printf %q "$1"; }

timeout=60 # seconds for each command or event
examples=$(cd "$(dirname "$0")" && pwd)
PATH=${BIN:?is not set; run make demo}:$PATH

# Forget any cluster or job that this shell belongs to, and the user's default options.
for name in $(env | grep -Eo '^(MUSTER|SLURM|SBATCH|SRUN|SACCT|SCONTROL|SINFO|SQUEUE)_[A-Za-z0-9_]*'); do
	unset "$name"
done

work=$(mktemp -d -t muster-demo.XXXXXX)
trap finish EXIT
trap 'exit 130' HUP INT PIPE TERM
cp "$examples"/demo/* "$examples/recovery/steps.sh" "$work"
cd "$work"
main
