/* Prints the startup times of an MPI program in ms: until MPI_Init returns, for the first
 * sum over all ranks, and for the first message round trip. */
#include <mpi.h>
#include <stdio.h>
#include <time.h>

static double now(void)
{
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return t.tv_sec * 1e3 + t.tv_nsec / 1e6;
}

int main(int argc, char **argv)
{
	int rank, size, one = 1, all;
	double at = now(), took[3], most[3];

	MPI_Init(&argc, &argv);
	took[0] = now() - at;
	MPI_Comm_rank(MPI_COMM_WORLD, &rank);
	MPI_Comm_size(MPI_COMM_WORLD, &size);
	at = now();
	MPI_Allreduce(&one, &all, 1, MPI_INT, MPI_SUM, MPI_COMM_WORLD);
	took[1] = now() - at;
	if (all != size)
		MPI_Abort(MPI_COMM_WORLD, 1);
	at = now();
	if (rank == 0) {
		MPI_Send(&one, 1, MPI_INT, size - 1, 0, MPI_COMM_WORLD);
		MPI_Recv(&one, 1, MPI_INT, size - 1, 0, MPI_COMM_WORLD, MPI_STATUS_IGNORE);
	} else if (rank == size - 1) {
		MPI_Recv(&one, 1, MPI_INT, 0, 0, MPI_COMM_WORLD, MPI_STATUS_IGNORE);
		MPI_Send(&one, 1, MPI_INT, 0, 0, MPI_COMM_WORLD);
	}
	took[2] = now() - at;
	MPI_Reduce(took, most, 3, MPI_DOUBLE, MPI_MAX, 0, MPI_COMM_WORLD);
	if (rank == 0)
		printf("%.1f %.1f %.1f\n", most[0], most[1], most[2]);
	MPI_Finalize();
	return 0;
}
