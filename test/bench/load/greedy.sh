#!/bin/sh
# Measures one user's sbatch latency, first alone and then while another user submits
# continuously over 500 connections. Run it as root through test/bench/run.sh:
#
#   go build -o /tmp/load ./test/bench/load
#   LOAD=/tmp/load USERS="alice bob" BENCH=$PWD/test/bench/load/greedy.sh make bench
set -eu
: "${LOAD:?LOAD is not set; set it to the test/bench/load binary}"
set -- ${USERS:?USERS is not set; set it to two users of this host}
time_sbatch() { "$LOAD" -as "$1" -sbatch -connections 1 -pause 30ms -for "$2" -programs /none; }

echo "$2 alone: $(time_sbatch "$2" 5s)"
"$LOAD" -as "$1" -connections 500 -patience 10s -for 22s -programs /none >"$BENCH_DIR/greedy" 2>&1 &
sleep 1
echo "$2 competing with $1: $(time_sbatch "$2" 20s)"
wait
echo "$1: $(cat "$BENCH_DIR/greedy")"
