//go:build pmix

#include <stdlib.h>
#include <string.h>

#include "_cgo_export.h"
#include "names.h"

// Keys that start with "pmix." are directives for the library. All others are names to publish.
static int is_directive(const pmix_info_t *info) { return strncmp(info->key, "pmix.", 5) == 0; }

static pmix_status_t publish(const pmix_proc_t *proc, const pmix_info_t info[], size_t count,
                             pmix_op_cbfunc_t done, void *object)
{
	musterName *names = calloc(count + 1, sizeof *names);
	size_t n = 0;
	int once = 0;

	for (size_t i = 0; i < count && names; i++) {
		const pmix_value_t *v = &info[i].value;
		if (strcmp(info[i].key, PMIX_PERSISTENCE) == 0)
			once = v->data.persist == PMIX_PERSIST_FIRST_READ;
		else if (!is_directive(&info[i]) && v->type == PMIX_STRING)
			names[n++] = (musterName){info[i].key, v->data.string, strlen(v->data.string), 1, 0};
		else if (!is_directive(&info[i]) && v->type == PMIX_BYTE_OBJECT)
			names[n++] = (musterName){info[i].key, v->data.bo.bytes, v->data.bo.size, 0, 0};
		else if (!is_directive(&info[i]))
			n = count + 1; // a value type that MPI does not use
		if (n > count)
			break;
	}
	// Report errors through the callback. The library drops a returned error, and the process would hang.
	if (!names || n > count)
		done(PMIX_ERR_NOT_SUPPORTED, object);
	else
		musterPublish(proc->rank, names, n, once, done, object);
	free(names);
	return PMIX_SUCCESS;
}

static size_t length(char **keys)
{
	size_t n = 0;
	while (keys && keys[n])
		n++;
	return n;
}

static pmix_status_t unpublish(const pmix_proc_t *proc, char **keys, const pmix_info_t info[], size_t count,
                               pmix_op_cbfunc_t done, void *object)
{
	(void)info, (void)count;
	musterUnpublish(proc->rank, keys, length(keys), done, object);
	return PMIX_SUCCESS;
}

static pmix_status_t lookup(const pmix_proc_t *proc, char **keys, const pmix_info_t info[], size_t count,
                            pmix_lookup_cbfunc_t done, void *object)
{
	int wait = 0;

	(void)proc;
	for (size_t i = 0; i < count; i++)
		wait = wait || strcmp(info[i].key, PMIX_WAIT) == 0;
	musterLookup(keys, length(keys), wait, done, object);
	return PMIX_SUCCESS;
}

// Connect and disconnect are plain barriers, because processes learn about each other at startup.
static pmix_status_t join(const pmix_proc_t procs[], size_t count, const pmix_info_t info[], size_t ninfo,
                          pmix_op_cbfunc_t done, void *object)
{
	(void)info, (void)ninfo;
	return musterConnect((pmix_proc_t *)procs, count, done, object);
}

void musterAddNameService(pmix_server_module_t *host)
{
	host->publish = publish;
	host->unpublish = unpublish;
	host->lookup = lookup;
	host->connect = join;
	host->disconnect = join;
}

void musterReplyLookup(pmix_lookup_cbfunc_t done, const char *space, musterName *names, size_t count, void *object)
{
	pmix_pdata_t *data = count ? calloc(count, sizeof *data) : NULL;

	if (!data) {
		done(count ? PMIX_ERR_NOMEM : PMIX_ERR_NOT_FOUND, NULL, 0, object);
		return;
	}
	for (size_t i = 0; i < count; i++) {
		pmix_value_t *v = &data[i].value;
		strncpy(data[i].proc.nspace, space, PMIX_MAX_NSLEN);
		data[i].proc.rank = names[i].rank;
		strncpy(data[i].key, names[i].key, PMIX_MAX_KEYLEN);
		v->type = names[i].text ? PMIX_STRING : PMIX_BYTE_OBJECT;
		if (names[i].text)
			v->data.string = (char *)names[i].data;
		else
			v->data.bo = (pmix_byte_object_t){.bytes = (char *)names[i].data, .size = names[i].size};
	}
	done(PMIX_SUCCESS, data, count, object); // copies the values
	free(data);
}
