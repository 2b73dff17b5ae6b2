#!/bin/bash
#SBATCH --nodes=2
#SBATCH --job-name=fsdp
#SBATCH --gpus-per-node=2
#SBATCH --exclusive
#SBATCH --wait-all-nodes=1
#SBATCH --output=%x_%j.out

# One task for each node, which starts its own workers with torchrun. The image is usually a squashfs file
# on the shared file system.
set -ex
: "${IMAGE:=$PWD/pytorch.sqsh}"
: "${DATA_PATH:=$PWD/data}"
: "${FSX_MOUNT:=$DATA_PATH:/data}"

export FI_PROVIDER=efa
export NCCL_DEBUG=INFO

declare -a ARGS=(
	--container-image "$IMAGE"
	--container-mounts "$FSX_MOUNT"
	--container-name fsdp
	--no-container-mount-home
)

declare -a TORCHRUN_ARGS=(
	--nproc_per_node=2
	--nnodes="$SLURM_JOB_NUM_NODES"
	--rdzv_id="$SLURM_JOB_ID"
	--rdzv_backend=c10d
	--rdzv_endpoint="$(hostname)"
)

srun --auto-resume=1 -l --mpi=pmix --cpu-bind=none "${ARGS[@]}" torchrun "${TORCHRUN_ARGS[@]}" /opt/train.py --data /data
