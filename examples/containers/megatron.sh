#!/bin/bash
#SBATCH -J megatron-gpt
#SBATCH -N 2
#SBATCH --ntasks-per-node=2
#SBATCH --gpus-per-node=2
#SBATCH -t 4:00:00
#SBATCH --dependency=singleton
#SBATCH -o megatron-%j.out

# A named container is created once on each node, prepared by one step and used by the next.
set -eux
: "${IMAGE:?set IMAGE to the container image}"

DIR=$(pwd)
NAME="megatron_${SLURM_JOB_ID}"
MOUNTS="$DIR:$DIR,$DIR/data:/data"
mkdir -p "$DIR/logs"

srun --ntasks="$SLURM_JOB_NUM_NODES" --ntasks-per-node=1 --container-image="$IMAGE" --container-name="$NAME" true

srun --ntasks="$SLURM_JOB_NUM_NODES" --ntasks-per-node=1 --container-name="$NAME" --container-remap-root \
	bash -c 'echo "installed on $SLURMD_NODENAME" > /opt/extensions'

run_cmd="test -s /opt/extensions && python -u /opt/train.py --tensor-model-parallel-size 2 --data-path /data"
srun -l --mpi=pmix \
	--container-name="$NAME" \
	--container-mounts="$MOUNTS" \
	--no-container-mount-home \
	--output="$DIR/logs/%x_%j.log" sh -c "$run_cmd"
