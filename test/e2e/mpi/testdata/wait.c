/* Prints a line once it has started, and exits when the given file appears. */
#include <mpi.h>
#include <stdio.h>
#include <unistd.h>

int main(int argc, char **argv)
{
	int rank, one = 1, all;

	MPI_Init(&argc, &argv);
	MPI_Comm_rank(MPI_COMM_WORLD, &rank);
	MPI_Allreduce(&one, &all, 1, MPI_INT, MPI_SUM, MPI_COMM_WORLD); /* connects the ranks */
	if (rank == 0) {
		puts("up");
		fflush(stdout);
	}
	while (access(argv[1], F_OK) != 0)
		usleep(10000);
	MPI_Allreduce(&one, &all, 1, MPI_INT, MPI_SUM, MPI_COMM_WORLD);
	MPI_Finalize();
	if (rank == 0)
		printf("%d\n", all);
	return 0;
}
