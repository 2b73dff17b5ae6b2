//go:build pmix

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "_cgo_export.h"

static pmix_status_t fence(const pmix_proc_t procs[], size_t count, const pmix_info_t info[], size_t ninfo,
                           char *data, size_t size, pmix_modex_cbfunc_t done, void *object)
{
	(void)info, (void)ninfo;
	return musterFence((pmix_proc_t *)procs, count, data, size, done, object);
}

static pmix_status_t get(const pmix_proc_t *proc, const pmix_info_t info[], size_t ninfo,
                         pmix_modex_cbfunc_t done, void *object)
{
	(void)info, (void)ninfo;
	return musterGet((pmix_proc_t *)proc, done, object);
}

static pmix_status_t abort_program(const pmix_proc_t *proc, void *client, int status, const char message[],
                         pmix_proc_t procs[], size_t count, pmix_op_cbfunc_t done, void *object)
{
	(void)client, (void)message, (void)procs, (void)count;
	return musterAbort((pmix_proc_t *)proc, status, done, object);
}

static pmix_status_t spawn(const pmix_proc_t *proc, const pmix_info_t info[], size_t ninfo,
                           const pmix_app_t apps[], size_t count, pmix_spawn_cbfunc_t done, void *object)
{
	(void)proc, (void)info, (void)ninfo, (void)apps, (void)count, (void)done, (void)object;
	fputs("muster-pmix: error: MPI_Comm_spawn is not supported: launch all processes with srun\n", stderr);
	return PMIX_ERR_NOT_SUPPORTED;
}

static pmix_status_t connected(const pmix_proc_t *proc, void *client, pmix_op_cbfunc_t done, void *object)
{
	(void)client, (void)done, (void)object;
	musterReportClient((pmix_proc_t *)proc, false);
	return PMIX_OPERATION_SUCCEEDED;
}

static pmix_status_t finalized(const pmix_proc_t *proc, void *client, pmix_op_cbfunc_t done, void *object)
{
	(void)client, (void)done, (void)object;
	musterReportClient((pmix_proc_t *)proc, true);
	return PMIX_OPERATION_SUCCEEDED;
}

// musterHost holds the host callbacks; musterAddNameService adds the rest. The library rejects
// other operations (PMIX_ERR_NOT_SUPPORTED) or handles them itself.
pmix_server_module_t musterHost = {
	.client_connected = connected, .client_finalized = finalized,
	.fence_nb = fence, .direct_modex = get, .abort = abort_program, .spawn = spawn,
};

void musterReplyModex(pmix_modex_cbfunc_t done, pmix_status_t status, void *data, size_t size, void *object)
{
	done(status, data, size, object, free, data);
}

void musterDone(pmix_op_cbfunc_t done, void *object)
{
	done(PMIX_SUCCESS, object);
}

static void found(pmix_status_t status, char *data, size_t size, void *object)
{
	musterModexReady(status, data, size, (uintptr_t)object);
}

pmix_status_t musterRequestModex(const pmix_proc_t *proc, uintptr_t object)
{
	return PMIx_server_dmodex_request(proc, found, (void *)object);
}
