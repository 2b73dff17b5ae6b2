#!/bin/bash
# VS Code in the browser (code-server)
#SBATCH --time=8:00:00
#SBATCH --mem=2G
#SBATCH --expose=/healthz

if ! command -v code-server >/dev/null; then
	echo "code-server: command not found; install it with 'conda install -c conda-forge code-server', and put it on your PATH" >&2
	exit 127
fi
# code-server runs without a password, so the node must keep its other users away.
if [ "$MUSTER_PORT_PRIVATE" != 1 ]; then
	echo "error: other users of this node could connect to code-server; ask an administrator to run muster doctor" >&2
	exit 1
fi
exec code-server --auth none --bind-addr "127.0.0.1:$MUSTER_PORT" \
	--disable-telemetry --disable-update-check --ignore-last-opened "${@:-.}"
