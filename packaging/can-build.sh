#!/bin/sh
# Usage: packaging/can-build.sh nvml|pmix
#
# Succeeds if this host has what it takes to build muster-nvml or muster-pmix. Otherwise it prints
# the reason in one line. It uses the same compiler and flags as cgo.
set -eu

oldest_pmix=4.1
cc=${CC:-$("${GO:-go}" env CC)}
pkg_config=${PKG_CONFIG:-pkg-config}
case $1 in
nvml) feature="monitoring NVIDIA GPUs" ;;
pmix) feature="srun --mpi=pmix" ;;
esac

needs() {
	echo "$feature needs $1"
	exit 1
}

# links HEADER EXPRESSION FLAGS builds a C program. On failure, it sets error to the first diagnostic.
links() {
	# shellcheck disable=SC2086 # the compiler and the flags are lists of words
	output=$(printf '#include <%s>\nint main(void) { return !%s; }\n' "$1" "$2" |
		LC_ALL=C $cc ${CGO_CPPFLAGS-} ${CGO_CFLAGS-} -o "$program" -x c - -x none $3 ${CGO_LDFLAGS-} 2>&1) && return
	error=$(echo "$output" | grep -E -m 1 'error|cannot|undefined' || echo "$output" | head -n 1)
	return 1
}

command -v "${cc%% *}" >/dev/null || needs "a C compiler, but $cc was not found"
program=$(mktemp)
trap 'rm -f "$program"' EXIT
links pthread.h 'pthread_self()' -pthread || needs "a C compiler with the C library's headers (libc6-dev): $error"
[ "$1" = pmix ] || exit 0

found=$($pkg_config --modversion pmix 2>/dev/null) || needs "pkg-config and PMIx $oldest_pmix or later (libpmix-dev)"
$pkg_config --atleast-version=$oldest_pmix pmix || needs "PMIx $oldest_pmix or later, but found $found"
flags=$($pkg_config --cflags --libs pmix 2>/dev/null) || needs "the packages that PMIx $found requires: run $pkg_config --cflags pmix"
links pmix_server.h 'PMIx_server_finalize()' "$flags" || needs "the headers and library of PMIx $found (libpmix-dev): $error"
