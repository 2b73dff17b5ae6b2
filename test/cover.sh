#!/bin/sh
# Reports the statement coverage of the production code, including what the end-to-end tests reach
# in the real programs. Run it with `make cover`.
#
#   OUT  directory for the results: cover.out (a Go coverage profile) and cover.html
set -eu
cd "$(dirname "$0")/.."
: "${OUT:?OUT is not set; run make cover}"
GO=${GO:-go}

# Jobs and commands run as other users, who must reach the programs and write their counters.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"
mkdir -m 777 "$work/counters"

# An instrumented program finds its output directory in GOCOVERDIR, but many tests and jobs run
# with a scrubbed environment, or compare it with Slurm's. Compile the directory in instead.
emit=$($GO env GOROOT)/src/internal/coverage/cfile/emit.go
sed "s|goCoverDir = os.Getenv(\"GOCOVERDIR\")|goCoverDir = \"$work/counters\"|" "$emit" >"$work/emit.go"
if cmp -s "$emit" "$work/emit.go"; then
	echo "cover: $emit no longer reads GOCOVERDIR as expected; update test/cover.sh" >&2
	exit 1
fi
printf '{"Replace": {"%s": "%s"}}\n' "$emit" "$work/emit.go" >"$work/overlay.json"

production=$($GO list ./... | grep -v -e '^muster/test' -e '^muster/api/pb$' | paste -sd, -)
flags="-overlay=$work/overlay.json -coverpkg=$production"
GOFLAGS="${GOFLAGS:-} $flags" make -s build BIN="$work/bin"

status=0
# shellcheck disable=SC2086 # a list of flags
MUSTER_BIN="$work/bin" $GO tool gotestsum -- -vet=off -timeout 30m $flags ./... \
	-args -test.gocoverdir="$work/counters" || status=$?

mkdir -p "$OUT"
$GO tool covdata percent -i "$work/counters" -pkg "$production"
$GO tool covdata textfmt -i "$work/counters" -pkg "$production" -o "$OUT/cover.out"
$GO tool cover -html "$OUT/cover.out" -o "$OUT/cover.html"
$GO tool cover -func "$OUT/cover.out" | awk 'END { print "total: " $NF " of statements" }'
exit "$status"
