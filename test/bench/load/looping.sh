#!/bin/sh
# Measures one user's submit rate while the job submit script loops until its step limit
# for every job of another user, and then without that user. Pending jobs also slow down
# submission, so note that only the first run starts with an empty queue.
# Run it as root through test/bench/run.sh:
#
#   go build -o /tmp/load ./test/bench/load
#   LOAD=/tmp/load USERS="alice bob" BENCH=$PWD/test/bench/load/looping.sh make bench
#
#   SECONDS_LONG  duration of each run (default 20)
set -eu
: "${LOAD:?LOAD is not set; set it to the test/bench/load binary}"
duration=${SECONDS_LONG:-20}
set -- ${USERS:?USERS is not set; set it to two users of this host}
out=$(mktemp -d)
trap 'rm -rf "$out"' EXIT

"$BENCH_BIN/muster" conf history 1 >"$out/cluster.toml"
cat >>"$out/cluster.toml" <<END

[submit]
program = '''
def job(j):
    if j.user == "$2":
        while True:
            pass
'''
END
"$BENCH_BIN/muster" conf apply "$out/cluster.toml" >"$out/applied"

"$LOAD" -as "$2" -connections 1 -for "${duration}s" -programs /none >"$out/loops" 2>&1 &
echo "$1 competing with $2: $("$LOAD" -as "$1" -for "${duration}s" -programs /none)"
wait
echo "$2: $(cat "$out/loops")"
echo "$1 alone: $("$LOAD" -as "$1" -for "${duration}s" -programs /none)"
