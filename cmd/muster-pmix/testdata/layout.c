/* Prints the program's size, the last rank's node, and a name that it publishes and looks up. */
#include <pmix.h>
#include <stdio.h>
#include <stdlib.h>

static void check(const char *what, pmix_status_t status)
{
	if (status != PMIX_SUCCESS) {
		fprintf(stderr, "%s: %s\n", what, PMIx_Error_string(status));
		exit(1);
	}
}

int main(void)
{
	pmix_proc_t proc;
	pmix_value_t *size, *node;
	pmix_info_t name = {.key = "service", .value = {.type = PMIX_STRING, .data.string = "here"}};
	pmix_pdata_t found = {.key = "service"};

	check("init", PMIx_Init(&proc, NULL, 0));
	proc.rank = PMIX_RANK_WILDCARD;
	check("size", PMIx_Get(&proc, PMIX_JOB_SIZE, NULL, 0, &size));
	proc.rank = size->data.uint32 - 1;
	check("node", PMIx_Get(&proc, PMIX_HOSTNAME, NULL, 0, &node));
	check("publish", PMIx_Publish(&name, 1));
	check("lookup", PMIx_Lookup(&found, 1, NULL, 0));
	printf("%u ranks, the last on %s, service is %s\n", size->data.uint32, node->data.string, found.value.data.string);
	check("finalize", PMIx_Finalize(NULL, 0));
	return 0;
}
