/* The last rank looks up the port of rank 0 by name and, given an argument, connects to it. */
#include <mpi.h>
#include <stdio.h>
#include <string.h>

int main(int argc, char **argv)
{
	int rank, size, together = 0;
	char port[MPI_MAX_PORT_NAME] = "somewhere", found[MPI_MAX_PORT_NAME] = "";
	MPI_Comm other, both;

	MPI_Init(&argc, &argv);
	MPI_Comm_rank(MPI_COMM_WORLD, &rank);
	MPI_Comm_size(MPI_COMM_WORLD, &size);
	if (rank == 0) {
		if (argc > 1)
			MPI_Open_port(MPI_INFO_NULL, port);
		MPI_Publish_name("service", MPI_INFO_NULL, port);
	}
	MPI_Barrier(MPI_COMM_WORLD);
	if (rank == size - 1)
		MPI_Lookup_name("service", MPI_INFO_NULL, found);
	if (argc > 1 && (rank == 0 || rank == size - 1)) {
		if (rank == 0)
			MPI_Comm_accept(port, MPI_INFO_NULL, 0, MPI_COMM_SELF, &other);
		else
			MPI_Comm_connect(found, MPI_INFO_NULL, 0, MPI_COMM_SELF, &other);
		MPI_Intercomm_merge(other, rank == 0, &both);
		MPI_Comm_size(both, &together);
		MPI_Comm_free(&both);
		MPI_Comm_disconnect(&other);
	}
	MPI_Bcast(port, sizeof port, MPI_CHAR, 0, MPI_COMM_WORLD);
	if (rank == size - 1)
		printf("%s %d\n", strcmp(port, found) == 0 ? "found" : "not found", together);
	MPI_Barrier(MPI_COMM_WORLD);
	if (rank == 0)
		MPI_Unpublish_name("service", MPI_INFO_NULL, port);
	MPI_Finalize();
	return 0;
}
