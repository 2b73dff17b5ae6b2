# Functions for probe scripts; see probeSuite in probe.go.

# await COMMAND... repeats a command until it succeeds. After a minute it ends the probe.
await() {
	local deadline=$((SECONDS + 60))
	until "$@"; do
		if ((SECONDS > deadline)); then
			echo "timeout=$*"
			exit 1
		fi
		sleep 0.1
	done
}

# as_user COMMAND... runs a command as the test user, also in a probe that runs as root.
as_user() {
	if ((UID == 0)); then
		setpriv --reuid=1 --regid=1 --clear-groups "$@"
	else
		"$@"
	fi
}

# track JOB has a job canceled when the probe ends, and its ID masked in the output.
track() { echo "$1" >>"$probe_dir/.jobs"; }

# submit ARG... runs sbatch as the test user, tracks the job and prints its ID.
submit() {
	local id
	id=$(as_user sbatch --parsable "$@") || return
	track "$id"
	echo "$id"
}

# has_state JOB PATTERN succeeds if the state of the job matches an extended regular expression.
has_state() { [[ $(squeue -h -t all -o %T -j "$1") =~ ^($2)$ ]]; }

# await_state JOB PATTERN waits until has_state succeeds.
await_state() { await has_state "$@"; }

# await_end JOB waits until the job has ended and released its nodes.
await_end() { await_state "$1" 'COMPLETED|FAILED|CANCELLED|TIMEOUT|OUT_OF_MEMORY|NODE_FAIL|PREEMPTED'; }

# job_fields JOB NAME... prints the named fields of scontrol show job, up to the first space.
job_fields() {
	local record name
	record=$(scontrol --details show job "$1" | tr ' ' '\n')
	shift
	for name; do
		grep -m1 "^$name=" <<<"$record"
	done
	return 0
}

cancel_tracked() {
	if [[ -s $probe_dir/.jobs ]]; then
		scancel --quiet $(<"$probe_dir/.jobs") 2>/dev/null
	fi
}

probe_dir=$PWD
: >.jobs
chmod 666 .jobs
trap cancel_tracked EXIT
