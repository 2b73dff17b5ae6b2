#!/bin/sh
# Offers a cluster ten times the load it can accept, for a minute: three users submit over
# 640 connections, most of them from one user. Meanwhile a fourth user submits occasionally
# and sinfo is timed. Run it as root through test/bench/run.sh:
#
#   go build -o /tmp/load ./test/bench/load
#   LOAD=/tmp/load USERS="alice bob carol dave" BENCH=$PWD/test/bench/load/overload.sh make bench
#
#   SECONDS_LONG  duration (default 60)
set -eu
: "${LOAD:?LOAD is not set; set it to the test/bench/load binary}"
duration=${SECONDS_LONG:-60}
set -- ${USERS:?USERS is not set; set it to four users of this host}
out=$(mktemp -d)
trap 'rm -rf "$out"' EXIT

# resident LABEL prints the anonymous resident memory of each controller.
resident() {
	echo "$1: controller memory $(for p in $(echo "$BENCH_PIDS" | tr , '\n' | grep '^ctld' | cut -d: -f2); do
		awk '/RssAnon/ { printf "%d MB ", $2 / 1024 }' "/proc/$p/status"
	done)"
}

resident before
"$LOAD" -as "$1" -connections 500 -for "${duration}s" -patience 10s -programs /none >"$out/1" 2>&1 &
"$LOAD" -as "$2" -connections 70 -for "${duration}s" -patience 10s -programs /none >"$out/2" 2>&1 &
"$LOAD" -as "$3" -connections 70 -for "${duration}s" -patience 10s -programs /none >"$out/3" 2>&1 &
"$LOAD" -as "$4" -connections 1 -pause 100ms -for "${duration}s" -programs /none >"$out/4" 2>&1 &
end=$(($(date +%s) + duration))
while [ "$(date +%s)" -lt "$end" ]; do
	for _ in 1 2 3 4 5 6 7 8 9 10; do
		start=$(date +%s%N)
		sinfo -h -o '%T %D' >>"$out/nodes"
		echo $((($(date +%s%N) - start) / 1000)) >>"$out/reads"
		sleep 1
	done
	resident "after $((duration - end + $(date +%s))) s"
done
wait
for i in 1 2 3 4; do
	eval "echo \"\$$i: \$(cat \"\$out/$i\")\""
done
sort -n "$out/reads" | awk '{ t[NR] = $1 / 1000 } END { printf "sinfo, %d times: median %.1f ms, max %.1f ms\n", NR, t[int((NR + 1) / 2)], t[NR] }'
echo "node states reported by sinfo: $(sort "$out/nodes" | uniq -c | tr -s ' \n' ' ')"
