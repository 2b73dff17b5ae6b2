// Usage: solver RANK FAULT. The given rank has the fault while the others wait for it.
#include <assert.h>
#include <mpi.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int main(int argc, char **argv) {
	int rank;
	MPI_Init(&argc, &argv);
	MPI_Comm_rank(MPI_COMM_WORLD, &rank);
	MPI_Barrier(MPI_COMM_WORLD);
	if (argc == 3 && rank == atoi(argv[1])) {
		const char *fault = argv[2];
		if (strcmp(fault, "abort") == 0) {
			fprintf(stderr, "negative density in cell 7\n");
			MPI_Abort(MPI_COMM_WORLD, 3);
		}
		if (strcmp(fault, "segv") == 0)
			*(volatile int *)NULL = 1;
		if (strcmp(fault, "send") == 0)
			MPI_Send(&rank, 1, MPI_INT, 99, 0, MPI_COMM_WORLD);
		assert(strcmp(fault, "assert") != 0);
		exit(strcmp(fault, "exit") == 0 ? 5 : 0);
	}
	MPI_Barrier(MPI_COMM_WORLD);
	return MPI_Finalize();
}
