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
private=$(mktemp -d /tmp/jupyter.XXXXXX) || exit
trap 'rm -rf "$private"' EXIT
# These settings are in a file so that arguments can override them.
echo '
import os
from jupyter_server.serverapp import ServerApp

# Stop a kernel that has been idle for two hours and has no browser, and end after an hour without kernels, terminals or requests.
c.MappingKernelManager.cull_idle_timeout = 7200
c.ServerApp.shutdown_no_activity_timeout = 3600

# Jobs that are submitted from a notebook must not inherit this directory. On their nodes, another user could create it.
private = os.path.dirname(__file__)
os.environ["JUPYTER_CONFIG_PATH"] = os.environ["JUPYTER_CONFIG_PATH"].replace(private, "").rstrip(":")
ServerApp.instance().runtime_dir = private
' >"$private/jupyter_server_config.py"
export JUPYTER_CONFIG_PATH=${JUPYTER_CONFIG_PATH:+$JUPYTER_CONFIG_PATH:}$private
# JupyterLab runs npm, which would load code from /tmp/node-compile-cache, which any user can create.
export NODE_DISABLE_COMPILE_CACHE=1
# JupyterLab gives its token to the browser, so a page in a browser on this node could use a port.
jupyter-lab --no-browser --allow-root --sock="${MUSTER_HTTP_SOCKET:?the job needs --expose}" --KernelManager.transport=ipc \
	--ServerApp.allow_remote_access=True --ServerApp.trust_xheaders=True "$@"
