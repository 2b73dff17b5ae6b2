#!/bin/bash
# VS Code in the browser (code-server)
#SBATCH --time=8:00:00
#SBATCH --mem=2G
#SBATCH --expose=/healthz

if ! command -v code-server >/dev/null; then
	echo "code-server: command not found; install it with 'conda install -c conda-forge code-server', and put it on your PATH" >&2
	exit 127
fi
# End after two hours without a browser. Older releases ignore the variable, whereas they would refuse the option.
export CODE_SERVER_IDLE_TIMEOUT_SECONDS=${CODE_SERVER_IDLE_TIMEOUT_SECONDS-7200}
# npm and TypeScript would load code from /tmp/node-compile-cache, which any user can create.
export NODE_DISABLE_COMPILE_CACHE=1
# /proxy/PORT would show the page of whichever user has that port, with the editor's rights.
export CS_DISABLE_PROXY=${CS_DISABLE_PROXY-1}
# conda's build keeps extensions beside the program, and loads none if it cannot write there.
extensions=()
[ -w "$(dirname "$(command -v code-server)")" ] || extensions=(--extensions-dir "${XDG_DATA_HOME:-$HOME/.local/share}/code-server/extensions")
# code-server runs without a password, so it listens where no other user can connect.
exec code-server --auth none --socket "${MUSTER_HTTP_SOCKET:?the job needs --expose}" \
	--disable-telemetry --disable-update-check --ignore-last-opened "${extensions[@]}" "${@:-.}"
