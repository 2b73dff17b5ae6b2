#!/bin/sh
# Usage: test/with-bin.sh DIR [NAME=VALUE...] COMMAND...
#
# Runs a command with MUSTER_BIN set to the programs in DIR, an absolute path. As root, tests also run
# them as other users. If those cannot reach DIR, as under /root, the command gets a temporary copy.
set -eu

bin=$1
shift

is_reachable() {
	dir=$1
	while [ "$dir" != / ]; do
		[ -n "$(find -H "$dir" -maxdepth 0 -perm -o=x)" ] || return 1
		dir=$(dirname "$dir")
	done
}

if [ "$(id -u)" != 0 ] || is_reachable "$bin"; then
	exec env MUSTER_BIN="$bin" "$@"
fi

copy=$(mktemp -d -t muster-bin-XXXXXX)
trap 'rm -rf "$copy"' EXIT
trap 'exit 130' HUP INT TERM
cp -a "$bin/." "$copy"
chmod -R a+rX "$copy"
env MUSTER_BIN="$copy" "$@"
