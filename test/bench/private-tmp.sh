#!/bin/sh
# Measures what the jobs' private directories cost. A development cluster has none, so this runs one with and one
# without them alternately. It needs root.
#
#   private-tmp.sh [arguments of test/bench]
#
#   BIN     directory of the binaries (default bin)
#   ROUNDS  runs of each (default 5)
set -eu
here=$(cd "$(dirname "$0")" && pwd)
# As at a site, neither the cluster nor a path that the jobs refer to is below a private directory.
TMPDIR=$(mktemp -d /var/lib/muster-bench.XXXXXX)
trap 'rm -rf "$TMPDIR"' EXIT
trap 'exit 1' INT TERM
chmod 755 "$TMPDIR"
cp -a "${BIN:-$here/../../bin}" "$TMPDIR/bin"
export TMPDIR BIN="$TMPDIR/bin" BENCH_CPUS=64
cd "$TMPDIR"
set -- -workloads array -jobs 5000 -record "$TMPDIR/results" "$@"
for _ in $(seq "${ROUNDS:-5}"); do
	MUSTER_SHARE_TMP=false "$here/run.sh" -system private "$@"
	MUSTER_SHARE_TMP=true "$here/run.sh" -system shared "$@"
done
echo
cd "$here" && "${GO:-go}" run . -compare "$TMPDIR/results"
