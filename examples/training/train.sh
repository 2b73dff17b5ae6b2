#!/bin/bash
#SBATCH --job-name=training
#SBATCH --nodes=3
#SBATCH --ntasks-per-node=1
#SBATCH --time=5
#SBATCH --output=training.txt

# Start one launcher per node. They rendezvous at the first node, as torchrun expects.
MASTER_ADDR=$(scontrol show hostnames "$SLURM_JOB_NODELIST" | head -n 1)
# The node names of a development cluster may not resolve. Its nodes share one machine.
getent hosts "$MASTER_ADDR" > /dev/null || MASTER_ADDR=127.0.0.1
MASTER_PORT=$((20000 + SLURM_JOB_ID % 10000))
export MASTER_ADDR MASTER_PORT

# With PyTorch, use this instead of the srun line below:
#   srun torchrun --nnodes "$SLURM_NNODES" --nproc-per-node 1 --rdzv-backend c10d \
#       --rdzv-id "$SLURM_JOB_ID" --rdzv-endpoint "$MASTER_ADDR:$MASTER_PORT" train.py
srun --kill-on-bad-exit=1 python3 worker.py
