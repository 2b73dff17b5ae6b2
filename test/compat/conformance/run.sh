#!/bin/sh
# Runs the black-box conformance suite on a temporary cluster. It needs an otherwise
# idle host, and root because the suite runs commands as the users alice and bob.
#
#   BIN  directory of the binaries (set by make conformance)
#
# Arguments are passed to the suite, for example: --only 'ARR*' -j 2
set -eu
here=$(cd "$(dirname "$0")" && pwd)
: "${BIN:?BIN is not set; run make conformance}"

if [ "$(id -u)" != 0 ]; then
	echo "conformance: must be run as root" >&2
	exit 1
fi
for user in alice bob; do
	id "$user" >/dev/null 2>&1 || useradd --create-home --shell /bin/bash "$user"
done

dir=$(mktemp -d /tmp/muster-conformance.XXXXXX)
chmod 755 "$dir"
# Copy the binaries so that other users can run them and a concurrent build cannot change them.
cp -a "$BIN" "$dir/bin"
chmod 755 "$dir/bin"
finish() {
	code=$?
	trap - EXIT INT TERM
	"$dir/bin/muster" dev down --dir "$dir/c" || code=1
	if [ "$code" = 0 ]; then rm -rf "$dir"; else echo "conformance: logs are in $dir" >&2; fi
	exit "$code"
}
trap finish EXIT INT TERM

"$dir/bin/muster" dev up --dir "$dir/c" --defaults slurm --conf "$here/cluster.toml"
eval "$("$dir/bin/muster" dev env --dir "$dir/c")"
# The suite expects alice in phys and bob in bio.
"$dir/bin/sacctmgr" -i -Q add account phys bio
"$dir/bin/sacctmgr" -i -Q add user alice account=phys
"$dir/bin/sacctmgr" -i -Q add user bob account=bio
"$here/suite.py" --bin "$dir/bin" "$@"
