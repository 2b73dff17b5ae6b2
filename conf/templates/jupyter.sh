#!/bin/bash
# JupyterLab notebooks
#SBATCH --time=8:00:00
#SBATCH --expose=/api

if ! command -v jupyter-lab >/dev/null; then
	echo "jupyter-lab: command not found; install it with 'pip install jupyterlab', and put it on your PATH" >&2
	exit 127
fi
# The gateway or muster open presents the secret.
export JUPYTER_TOKEN=$MUSTER_SECRET
# Over TCP, kernels would show their cells to all users of the node. Unix sockets need a short, private path.
JUPYTER_RUNTIME_DIR=$(mktemp -d /tmp/jupyter.XXXXXX) || exit
export JUPYTER_RUNTIME_DIR
trap 'rm -rf "$JUPYTER_RUNTIME_DIR"' EXIT
# Stop a kernel that has been idle for two hours and has no browser, and end after an hour without kernels, terminals or requests.
# These settings are in a file so that arguments can override them.
echo '{"MappingKernelManager": {"cull_idle_timeout": 7200}, "ServerApp": {"shutdown_no_activity_timeout": 3600}}' \
	>"$JUPYTER_RUNTIME_DIR/jupyter_server_config.json"
export JUPYTER_CONFIG_PATH=${JUPYTER_CONFIG_PATH:+$JUPYTER_CONFIG_PATH:}$JUPYTER_RUNTIME_DIR
jupyter-lab --no-browser --allow-root --ip=127.0.0.1 --port="$MUSTER_PORT" --KernelManager.transport=ipc \
	--ServerApp.port_retries=0 --ServerApp.allow_remote_access=True --ServerApp.trust_xheaders=True "$@"
