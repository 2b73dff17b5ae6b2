#include <mpi.h>
#include <stdio.h>
#include <unistd.h>
int main(int argc, char **argv) {
	int rank, size, token = 0, all[64], to[64], from[64];
	MPI_Init(&argc, &argv);
	MPI_Comm_rank(MPI_COMM_WORLD, &rank);
	MPI_Comm_size(MPI_COMM_WORLD, &size);
	if (argc > 1 && argv[1][0] == 's') {
		MPI_Comm others;
		MPI_Comm_spawn(argv[0], MPI_ARGV_NULL, 1, MPI_INFO_NULL, 0, MPI_COMM_WORLD, &others, MPI_ERRCODES_IGNORE);
	}
	if (argc > 1) MPI_Barrier(MPI_COMM_WORLD); /* libraries print errors if a rank exits during connection setup */
	if (argc > 1 && argv[1][0] == 'c') { /* one rank crashes, and the others do not notice */
		if (rank == 0) _exit(7);
		sleep(600);
	}
	if (argc > 1 && rank == size - 1) MPI_Abort(MPI_COMM_WORLD, 3); /* the other ranks are waiting for this one */
	if (rank == 0) {
		token = 1;
		if (size > 1) { MPI_Send(&token, 1, MPI_INT, 1, 0, MPI_COMM_WORLD);
		MPI_Recv(&token, 1, MPI_INT, size - 1, 0, MPI_COMM_WORLD, MPI_STATUS_IGNORE); }
	} else {
		MPI_Recv(&token, 1, MPI_INT, rank - 1, 0, MPI_COMM_WORLD, MPI_STATUS_IGNORE);
		token += rank + 1;
		MPI_Send(&token, 1, MPI_INT, (rank + 1) % size, 0, MPI_COMM_WORLD);
	}
	MPI_Allgather(&rank, 1, MPI_INT, all, 1, MPI_INT, MPI_COMM_WORLD);
	int sum = 0;
	for (int i = 0; i < size; i++) sum += all[i];
	for (int i = 0; i < size; i++) to[i] = rank * size + i;
	MPI_Alltoall(to, 1, MPI_INT, from, 1, MPI_INT, MPI_COMM_WORLD);
	for (int i = 0; i < size; i++) if (from[i] != i * size + rank) sum = -1;
	printf("rank %d of %d ring %d sum %d\n", rank, size, token, sum);
	MPI_Finalize();
	return 0;
}
