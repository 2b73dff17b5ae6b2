// Package mpi tests MPICH and Open MPI programs on a real cluster, launched by srun (PMI-2 and
// PMIx) and by mpirun. Tests are skipped if the library they need is not installed.
package mpi
