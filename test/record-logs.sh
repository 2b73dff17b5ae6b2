#!/bin/sh
# Records the Raft logs of the unit tests in test/testdata/recorded, and fails if their replay covers too little
# of the state machine. Run it with make record-logs.
set -eu
cd "$(dirname "$0")/.."
min_percent=85

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
export MUSTER_ENTRY_LOGS="$dir/logs"
mkdir "$MUSTER_ENTRY_LOGS"

# Handlers and leader tasks build the commands that a real cluster applies.
"$GO" test -vet=off -count=1 -short -skip '^(TestRecordedLogs|TestDeterminism)' ./state ./ctld/service ./ctld/handler/... ./ctld/leader/...
"$GO" test -vet=off -count=1 -run '^TestRecordedLogs' -coverprofile "$dir/cover" ./state
awk -v min="$min_percent" '
	NR > 1 && !/_gen\.go:/ { all += $2; if ($3 > 0) covered += $2 }
	END {
		printf "the logs run %.1f%% of the handwritten statements of state; %d%% are required\n", 100 * covered / all, min
		exit 100 * covered < min * all
	}' "$dir/cover"
