/* Each rank fetches 2000 bytes from the next one, without a collective exchange of the data. */
#include <pmix.h>
#include <stdio.h>
#include <stdlib.h>
int main(void) {
	static char data[2000];
	pmix_proc_t self, next;
	pmix_value_t own = {.type = PMIX_BYTE_OBJECT, .data.bo = {data, sizeof data}}, *got;
	if (PMIx_Init(&self, NULL, 0)) return 1;
	data[0] = self.rank;
	if (PMIx_Put(PMIX_GLOBAL, "data", &own) || PMIx_Commit()) return 2;
	next = self;
	next.rank = (self.rank + 1) % atoi(getenv("SLURM_STEP_NUM_TASKS"));
	if (PMIx_Get(&next, "data", NULL, 0, &got) || got->data.bo.bytes[0] != (char)next.rank) return 3;
	puts("fetched");
	fflush(stdout);
	getchar(); /* the previous rank may not have asked yet */
	return PMIx_Finalize(NULL, 0) != PMIX_SUCCESS;
}
