#!/bin/sh
# Compares the build in BIN with Slurm or with another commit. The two run alternately, each time on
# a new cluster with 256 declared CPUs, because a host's speed drifts. All workloads run,
# unless -workloads names some.
#
#   compare.sh slurm|COMMIT [arguments of test/bench]
#
#   BIN     directory of the binaries (set by make)
#   ROUNDS  runs of each (default 3)
set -eu
here=$(cd "$(dirname "$0")" && pwd)
other=${1:?name slurm or a commit, as in: make bench-compare BASE=HEAD~1}
shift

if [ "$other" = slurm ]; then
	# Muster's jobs get private directories, as at a site. Nothing that they use may be below one.
	dir=$(mktemp -d /var/lib/muster-compare.XXXXXX)
	chmod 755 "$dir"
	export TMPDIR="$dir" MUSTER_SHARE_TMP=false
else
	dir=$(mktemp -d /tmp/muster-compare.XXXXXX)
fi
trap 'rm -rf "$dir"' EXIT
trap 'exit 1' INT TERM
if [ "$other" != slurm ]; then
	git -C "$here/../.." archive -o "$dir/source.tar" "$other"
	tar -x -f "$dir/source.tar" -C "$dir"
	make -s -C "$dir" build BIN=bin
fi

export BENCH_CPUS=64
set -- -workloads all "$@"
for _ in $(seq "${ROUNDS:-3}"); do
	"$here/run.sh" -record "$dir/results" -system Muster "$@"
	if [ "$other" = slurm ]; then
		"$here/slurm.sh" -record "$dir/results" -system Slurm "$@"
	else
		BIN=$dir/bin "$here/run.sh" -record "$dir/results" -system "commit $other" "$@"
	fi
done
echo
cd "$here" && "${GO:-go}" run . -compare "$dir/results"
