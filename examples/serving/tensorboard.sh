#!/bin/bash
#SBATCH --job-name=tensorboard
#SBATCH --time=8:00:00
#SBATCH --mem=2G
#SBATCH --expose=/data/environment

# The fast loader would serve the logs to all users of the node, on a second port.
exec tensorboard --logdir="${1:?usage: sbatch tensorboard.sh LOGDIR}" --host=127.0.0.1 --port="$MUSTER_PORT" --load_fast=false
