/* Computes pi by integrating 4 / (1 + x^2) over [0, 1]. Each rank sums part of the terms. */
#include <mpi.h>
#include <stdio.h>

int main(int argc, char **argv)
{
	int rank, size;
	long n = 20000000;
	double part = 0, pi = 0;

	MPI_Init(&argc, &argv);
	MPI_Comm_rank(MPI_COMM_WORLD, &rank);
	MPI_Comm_size(MPI_COMM_WORLD, &size);
	for (long i = rank; i < n; i += size) {
		double x = (i + 0.5) / n;
		part += 4 / (1 + x * x) / n;
	}
	MPI_Reduce(&part, &pi, 1, MPI_DOUBLE, MPI_SUM, 0, MPI_COMM_WORLD);
	if (rank == 0)
		printf("%d processes: pi is %.8f\n", size, pi);
	MPI_Finalize();
	return 0;
}
