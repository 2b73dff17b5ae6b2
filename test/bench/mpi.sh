#!/bin/sh
# Measures the startup time of an eight-rank MPI program under srun, inside an allocation.
# It prints the median and 95th percentile, in ms, of the whole srun and of the phases that
# testdata/begin.c times. It uses only Slurm commands, so it can also measure Slurm.
#
#   BENCH_BIN  directory of the commands (set by make bench)
#   RUNS       number of runs of each program (default 20)
#   NODES      number of nodes (default 4)
set -eu
export RUNS="${RUNS:-20}" NODES="${NODES:-4}"
here=$(cd "$(dirname "$0")" && pwd)
PATH=${BENCH_BIN:-/usr/bin}:$PATH
dir=$(mktemp -d /tmp/bench-mpi.XXXXXX)
trap 'rm -rf "$dir"' EXIT
chmod 755 "$dir"

# There are more ranks than CPUs, so ranks must yield while they wait. The nodes share
# one machine, which may have only a loopback interface.
export MPIR_CVAR_POLLS_BEFORE_YIELD=1 OMPI_MCA_mpi_yield_when_idle=1
export OMPI_MCA_pml=ob1 OMPI_MCA_btl=self,vader,tcp OMPI_MCA_btl_tcp_if_include=lo

cat > "$dir/runs" <<'END'
for run in $(seq "$RUNS"); do
	start=$(date +%s%N)
	phases=$(srun "$@") || exit 1
	echo "$(date +%s%N) $start $phases" | awk '{ printf "%.1f %s %s %s\n", ($1 - $2) / 1e6, $3, $4, $5 }'
done
END

# measure LABEL SRUN_ARGS... runs srun RUNS times and prints a line for each phase.
measure() {
	label=$1
	shift
	salloc -Q -N"$NODES" --ntasks-per-node=$((8 / NODES)) sh "$dir/runs" "$@" > "$dir/times" || { echo "$label failed to run"; return 0; }
	column=1
	for phase in srun MPI_Init "first sum" "first message"; do
		cut -d' ' -f$column "$dir/times" | grep . | sort -n | awk -v label="$label, $phase" \
			'{ v[NR] = $1 } END { if (NR) printf "%-28s %7.1f ms (%.1f)\n", label, v[int((NR + 1) / 2)], v[int(NR * .95 + .5)] }'
		column=$((column + 1))
	done
}

measure true true
for kind in "mpich pmi2" "openmpi pmix"; do
	set -- $kind
	command -v "mpicc.$1" > /dev/null || { echo "skipping $1: mpicc.$1 not found"; continue; }
	"mpicc.$1" -O2 -o "$dir/$1" "$here/testdata/begin.c"
	measure "$1" "--mpi=$2" "$dir/$1"
done
