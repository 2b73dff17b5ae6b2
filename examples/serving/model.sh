#!/bin/bash
#SBATCH --time=1-00:00:00
#SBATCH --mem=2G

# The gateway presents the secret. An argument would show it in ps.
export LLAMA_API_KEY=$MUSTER_SECRET
exec llama-server --model "${MODEL:?set MODEL to a GGUF file}" --host 127.0.0.1 --port "$MUSTER_PORT" --threads "$SLURM_CPUS_ON_NODE"
