#!/bin/bash
#SBATCH --job-name=nemo-pretrain
#SBATCH --nodes=2
#SBATCH --ntasks-per-node=2
#SBATCH --gpus-per-node=2
#SBATCH --time=04:00:00
#SBATCH --exclusive
#SBATCH --mem=0
#SBATCH --overcommit
#SBATCH --output=log-nemo_%j.out
#SBATCH --error=log-nemo_%j.err
#SBATCH --open-mode=append

# One task for each GPU. PyTorch finds its rank and the first node through variables that Muster sets in
# images that define PYTORCH_VERSION.
set -euo pipefail
: "${IMAGE:?set IMAGE to the container image}"

export TRANSFORMERS_OFFLINE=1
export NCCL_DEBUG=WARN
RESULTS=$PWD/results
mkdir -p "$RESULTS"

srun --output "$RESULTS/log-%j_${SLURM_RESTART_COUNT:-0}.out" \
	--container-image "$IMAGE" \
	--container-mounts "$PWD/data:/data:ro,$RESULTS:/results" \
	--container-workdir /results \
	--container-env=NCCL_DEBUG,TRANSFORMERS_OFFLINE \
	--no-container-mount-home \
	--mpi=pmix --wait=60 --kill-on-bad-exit=1 \
	bash -c "CUDA_DEVICE_MAX_CONNECTIONS=1 python -u /opt/train.py trainer.num_nodes=$SLURM_JOB_NUM_NODES data=/data"
