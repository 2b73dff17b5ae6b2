/* A process that uses all of PMI-2 by the library libpmi2 and prints what it got. */
#include <slurm/pmi2.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static void check(const char *what, int rc)
{
	if (rc != PMI2_SUCCESS) {
		printf("%s: error %d\n", what, rc);
		exit(1);
	}
}

int main(int argc, char **argv)
{
	int spawned, size, rank, app, len, found, first = 1;
	char job[256], key[64], value[PMI2_MAX_VALLEN], sum[64], map[PMI2_MAX_ATTRVALUE], node[PMI2_MAX_ATTRVALUE], port[256];

	check("init", PMI2_Init(&spawned, &size, &rank, &app));
	check("job", PMI2_Job_GetId(job, sizeof job));
	check("mapping", PMI2_Info_GetJobAttr("PMI_process_mapping", map, sizeof map, &found));
	/* The first process of each node says so to the others there. */
	check("ranks", PMI2_Info_GetNodeAttr("none", node, sizeof node, &found, 0));
	if (argc > 1)
		first = atoi(argv[1]) == rank;
	snprintf(value, sizeof value, "made by %d;", rank);
	if (first)
		check("put attribute", PMI2_Info_PutNodeAttr("segment", value));
	check("get attribute", PMI2_Info_GetNodeAttr("segment", node, sizeof node, &found, 1));
	for (int round = 0; round < 3; round++) {
		snprintf(key, sizeof key, "%d-%d", round, rank);
		snprintf(value, sizeof value, "%d=%d;", round, rank * rank);
		check("put", PMI2_KVS_Put(key, value));
		check("fence", PMI2_KVS_Fence());
		snprintf(key, sizeof key, "%d-%d", round, (rank + 1) % size);
		check("get", PMI2_KVS_Get(NULL, PMI2_ID_NULL, key, sum, sizeof sum, &len));
	}
	/* Meet again and again until the first process sees a file. */
	for (int round = 3; getenv("UNTIL"); round++) {
		snprintf(key, sizeof key, "%d-%d", round, rank);
		check("put", PMI2_KVS_Put(key, access(getenv("UNTIL"), F_OK) ? "on" : "end"));
		check("fence", PMI2_KVS_Fence());
		snprintf(key, sizeof key, "%d-0", round);
		check("get", PMI2_KVS_Get(NULL, PMI2_ID_NULL, key, value, sizeof value, &len));
		if (rank == 0 && round % 100 == 3) {
			printf("met\n");
			fflush(stdout);
		}
		if (strcmp(value, "end") == 0)
			break;
	}
	if (rank == 0)
		check("publish", PMI2_Nameserv_publish("service", NULL, "port 7"));
	check("fence", PMI2_KVS_Fence());
	check("look up", PMI2_Nameserv_lookup("service", NULL, port, sizeof port));
	printf("rank %d of %d: next has %s node has %s map %s port %s\n", rank, size, sum, node, map, port);
	fflush(stdout);
	check("finalize", PMI2_Finalize());
	return 0;
}
