#!/bin/bash
#SBATCH --job-name=mpi
#SBATCH --nodes=2
#SBATCH --ntasks-per-node=2
#SBATCH --time=5
#SBATCH --output=mpi.txt

mpicc -O2 -o pi pi.c

# Ranks find each other through srun. Open MPI uses PMIx; MPICH and its derivatives
# (Intel MPI, MVAPICH) use PMI-2.
case $(mpicc -show) in
*openmpi*) srun --mpi=pmix ./pi ;;
*) srun --mpi=pmi2 ./pi ;;
esac

# The library's own launcher also works. It starts its daemons with srun:
#   mpirun ./pi
