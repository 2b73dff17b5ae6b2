#!/bin/bash
# TensorBoard for the logs in a directory
#SBATCH --time=8:00:00
#SBATCH --mem=2G
#SBATCH --expose=/data/environment

if ! command -v tensorboard >/dev/null; then
	echo "tensorboard: command not found; install it with 'pip install tensorboard', and put it on your PATH" >&2
	exit 127
fi
# TensorBoard runs without a password, so it listens where no other user can connect. Its command fails to format the
# address of a Unix socket, so this runs it through its own interpreter, with a placeholder.
read -r line <"$(command -v tensorboard)"
[[ $line == '#!'*python* ]] || line='#!python3'
read -ra python <<<"${line:2}"
launcher='
import sys
sys.path = [p for p in sys.path if p]  # like the command, import nothing from the working directory
from tensorboard import main, program
program.WerkzeugServer.get_url = lambda server: "http://unix-socket:0/"
main.run_main()'
# TensorBoard writes to a predictable name in TMPDIR, where another user could put a link. The socket's directory is private.
export TMPDIR=${MUSTER_HTTP_SOCKET%/*}
# The fast loader would serve the logs to all users of the node, on a port.
exec "${python[@]}" -c "$launcher" --logdir="${1:-.}" --host="unix://${MUSTER_HTTP_SOCKET:?the job needs --expose}" --port=0 \
	--load_fast=false "${@:2}"
