#!/bin/bash
#SBATCH --job-name=recovery
#SBATCH --output=recovery.txt
#SBATCH --time=5
#SBATCH --nodes=3
#SBATCH --gpus-per-node=1
#SBATCH --on-node-fail=restart-job
#SBATCH --spare-nodes=1
set -e

# After a node failure, this script runs again and continues after the last saved step.
checkpoint=checkpoint.$SLURM_JOB_ID
saved=$(cat "$checkpoint" 2> /dev/null || echo 0)
echo "attempt ${SLURM_RESTART_COUNT:-0} starts after step $saved"

for step in $(seq $((saved + 1)) 8); do
	srun sleep 1 # stands in for a training step on all nodes
	echo "step $step ran on $SLURM_JOB_NODELIST"
	echo "$step" > "$checkpoint.tmp"
	mv "$checkpoint.tmp" "$checkpoint"
done
rm "$checkpoint"
