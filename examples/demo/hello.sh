#!/bin/sh
#SBATCH --job-name=hello
#SBATCH --gpus-per-node=2
echo "Hello from $SLURMD_NODENAME, with GPUs $CUDA_VISIBLE_DEVICES"
