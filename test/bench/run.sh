#!/bin/sh
# Runs a benchmark on a temporary cluster of three controllers and four nodes. Results are
# meaningful only on an idle host, so the load average is printed before and after.
#
#   BIN         directory of the binaries (set by make bench)
#   BENCH       program to run instead of test/bench. Its environment has:
#                 BENCH_BIN   directory of the commands
#                 BENCH_PIDS  the daemons, as name:pid,name:pid
#                 BENCH_DIR   the cluster directory
#   BENCH_CPUS  declared CPUs per node (default 8)
#   BENCH_CTLD  extra argument for the controllers
#
# Arguments are passed to the program, for example: -jobs 10000
set -eu
here=$(cd "$(dirname "$0")" && pwd)
: "${BIN:?BIN is not set; run make bench}"

dir=$(mktemp -d "${TMPDIR:-/tmp}/muster-bench.XXXXXX")
chmod 755 "$dir"
# Daemons are identified by executable path, so the cluster gets its own copy.
cp -a "$BIN" "$dir/bin"
finish() {
	code=$?
	trap - EXIT INT TERM
	"$dir/bin/muster" dev down --dir "$dir/c" || code=1
	rm -rf "$dir"
	exit "$code"
}
trap finish EXIT INT TERM

(cd "$here/../.." && "${GO:-go}" build -o "$dir/bench" ./test/bench)
"$dir/bin/muster" dev up --dir "$dir/c" --controllers 3 --nodes 4 --cpus "${BENCH_CPUS:-8}" ${BENCH_CTLD:+--ctld "$BENCH_CTLD"}
eval "$("$dir/bin/muster" dev env --dir "$dir/c")"
echo "host: $(nproc) CPUs, Linux $(uname -r), load before: $(cut -d' ' -f1-3 /proc/loadavg)"
if [ -z "${BENCH:-}" ]; then
	"$dir/bench" -programs "$dir/bin" "$@"
else
	BENCH_BIN=$dir/bin
	BENCH_PIDS=
	for exe in /proc/[0-9]*/exe; do
		pid=${exe#/proc/} pid=${pid%/exe}
		case $(readlink "$exe" || true) in
		"$dir/bin/muster-shepherd") BENCH_PIDS=$BENCH_PIDS,shepherd-$pid:$pid ;;
		"$dir/bin/musterd") BENCH_PIDS=$BENCH_PIDS,$(tr '\0' ' ' <"/proc/$pid/cmdline" | sed 's/^[^ ]* \([a-z]*\) --name \([^ ]*\) .*/\1-\2/'):$pid ;;
		esac
	done
	BENCH_PIDS=${BENCH_PIDS#,}
	BENCH_DIR=$dir/c
	export BENCH_BIN BENCH_PIDS BENCH_DIR
	"$BENCH" "$@"
fi
echo "load after: $(cut -d' ' -f1-3 /proc/loadavg)"
