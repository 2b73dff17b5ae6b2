#!/bin/bash
#SBATCH --job-name=editor
#SBATCH --time=8:00:00
#SBATCH --mem=2G
#SBATCH --expose=/healthz

# The node closes the port to other users, so the editor needs no password.
exec code-server --auth none --bind-addr "127.0.0.1:$MUSTER_PORT" --disable-telemetry --disable-update-check "${1:-.}"
