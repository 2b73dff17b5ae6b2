#!/bin/sh
# Times commands that read a queue of many pending jobs, and measures the CPU cost of a
# scheduling cycle with and without 20 clients that run squeue in a loop. Run it through
# test/bench/run.sh. The argument is the number of jobs (default 10000):
#
#   go build -o /tmp/load ./test/bench/load
#   LOAD=/tmp/load BENCH_CTLD=--web=127.0.0.1:0 BENCH=$PWD/test/bench/load/readers.sh make bench BENCH_FLAGS=10000
#
#   PROFILE       directory that receives ten-second profiles of the leader under read load
#   SECONDS_LONG  duration of each cycle measurement (default 10)
#   RUNS          number of runs of each timed command (default 9)
set -eu
: "${LOAD:?LOAD is not set; set it to the test/bench/load binary}"
jobs=${1:-10000}
duration=${SECONDS_LONG:-10}
runs=${RUNS:-9}
out=$(mktemp -d)
trap 'rm -rf "$out"' EXIT

# timed NAME COMMAND... runs the command RUNS times and prints the median and range.
timed() {
	name=$1
	shift
	for _ in $(seq "$runs"); do
		start=$(date +%s%N)
		"$@" >/dev/null
		echo $((($(date +%s%N) - start) / 1000))
	done | sort -n | awk -v name="$name" '{ t[NR] = $1 / 1000 } END { printf "%s: median %.1f ms, %.1f to %.1f ms\n", name, t[int((NR + 1) / 2)], t[1], t[NR] }'
}

piped() { squeue --json | cat; }

# leader prints the name of the current leader.
leader() { scontrol ping | sed -n "s/^Slurmctld(primary) at \([^ ]*\) is UP.*/\1/p"; }

# cycles prints the total number of scheduling cycles on all controllers and their CPU seconds.
cycles() {
	for log in "$BENCH_DIR"/log/c?.log; do
		curl -s "http://$(sed -n 's/.*serving HTTP.*address=\([0-9.:]*\).*/\1/p' "$log" | tail -1)/metrics"
	done | awk '/^muster_scheduler_cycle_seconds_count/ { n += $2 } /^muster_scheduler_cpu_seconds_total/ { s += $2 } END { printf "%d %.6f\n", n, s }'
}

# measure_cycles NAME prints the CPU time per cycle while about 20 jobs per second are submitted.
measure_cycles() {
	before=$(cycles)
	"$LOAD" -connections 1 -pause 50ms -hold=false -for "${duration}s" -programs /none >"$out/load"
	echo "$before $(cycles)" | awk -v name="$1" '{ printf "%s: %d cycles, %.3f ms CPU each\n", name, $3 - $1, ($4 - $2) * 1000 / ($3 - $1) }'
}

first=$(leader)
sbatch -Q -N4 --exclusive -t 1-0 -o /dev/null --wrap 'sleep 3600' # keeps all other jobs pending
"$LOAD" -jobs "$jobs" -connections 16 -hold=false -script 200 -environment 400 -programs /none
timed squeue squeue
timed "squeue --json into a file" squeue --json
timed "squeue --json into a pipe" piped
timed "squeue -t R" squeue -t R

measure_cycles "without readers"
for _ in $(seq 20); do
	nice -n 19 sh -c 'while [ ! -e "$1/stop" ] && squeue >/dev/null; do echo >>"$1/reads"; done' sh "$out" &
done
measure_cycles "with 20 readers"
if [ -n "${PROFILE:-}" ]; then
	pid=$(echo "$BENCH_PIDS" | tr , '\n' | sed -n "s/^ctld-$first://p")
	kill -USR2 "$pid"
	measure_cycles "with 20 readers and profiles"
	sleep 2
	find "$BENCH_DIR" -name '*.pprof' -exec cp {} "$PROFILE" \;
fi
: >"$out/stop"
wait
echo "squeue was run $(wc -l <"$out/reads") times by the readers"
measure_cycles "without readers again"
echo "leader: $first before, $(leader) after; leadership losses: $(cat "$BENCH_DIR"/log/c?.log | grep -c 'no longer the leader' || true)"

start=$(date +%s%N)
scancel -u "$(id -un)" -t PENDING
echo "scancel of all: $((($(date +%s%N) - start) / 1000000)) ms; then squeue shows $(squeue -h -t PD | wc -l) pending jobs"
