# Helpers shared by the check scripts. A script sets `example` to its own directory
# and sources this file, which copies the example to a new work directory and
# changes into it.

work=$(mktemp -d "$PWD/muster-example-$(basename "$example").XXXXXX")
cp "$example"/* "$work"/
cd "$work" || exit 1

# fail MESSAGE reports a failure and exits. The work directory is kept for debugging.
fail() {
	echo "FAIL $(basename "$example"): $*" >&2
	echo "     files are in $work" >&2
	exit 1
}

# skip MESSAGE exits successfully when this host lacks a program that the example needs.
skip() {
	echo "skip $(basename "$example"): $*"
	cd / && rm -rf "$work"
	exit 0
}

# passed MESSAGE reports success, removes the work directory and exits.
passed() {
	echo "ok   $(basename "$example"): $*"
	cd / && rm -rf "$work"
	exit 0
}

# submit ARGS... runs sbatch and prints the job ID.
submit() {
	id=$(sbatch --parsable "$@") || fail "sbatch $* failed"
	echo "${id%%;*}"
}

# states JOB prints the state of each accounting record of the job, one per line.
states() { sacct -X -n -P -o State -j "$1"; }

# await JOB SECONDS STATE waits until sacct shows the job, or every task of an array,
# as finished. It fails on timeout or if a final state is not STATE.
await() {
	tries=$(($2 * 4))
	while :; do
		seen=$(states "$1") || fail "sacct failed"
		case "$seen" in
		"" | *PENDING* | *RUNNING* | *COMPLETING* | *REQUEUED* | *SUSPENDED*) ;;
		*) break ;;
		esac
		tries=$((tries - 1))
		[ "$tries" -gt 0 ] || fail "job $1 is still '$seen' after $2 s"
		sleep 0.25
	done
	for s in $(echo "$seen" | cut -d' ' -f1); do
		[ "$s" = "$3" ] || fail "job $1 ended in state $s, want $3"
	done
}

# expect_equal LABEL GOT WANT fails unless GOT equals WANT.
expect_equal() { [ "$2" = "$3" ] || fail "$1 is '$2', want '$3'"; }
