#!/bin/bash
# TensorBoard for the logs in a directory
#SBATCH --time=8:00:00
#SBATCH --mem=2G
#SBATCH --expose=/data/environment

if ! command -v tensorboard >/dev/null; then
	echo "tensorboard: command not found; install it with 'pip install tensorboard', and put it on your PATH" >&2
	exit 127
fi
# TensorBoard runs without a password, so the node must keep its other users away.
if [ "$MUSTER_PORT_PRIVATE" != 1 ]; then
	echo "error: other users of this node could connect to TensorBoard; ask an administrator to run muster doctor" >&2
	exit 1
fi
# The fast loader would serve the logs to all users of the node, on a second port.
exec tensorboard --logdir="${1:-.}" --host=127.0.0.1 --port="$MUSTER_PORT" --load_fast=false "${@:2}"
