// A stand-in for libnvidia-ml.so.1 with eight H100 GPUs, each with 18 NVLinks to switches.
//
// A line "INDEX XID" on standard input raises an Xid, and Xid 79 also makes the GPU lost. The GPU
// named by STANDIN_LOST is lost from the start. With -DOLD_DRIVER, newer functions are missing.
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

typedef unsigned int u32;
typedef unsigned long long u64;
enum { SUCCESS = 0, INVALID_ARGUMENT = 2, NOT_SUPPORTED = 3, TIMEOUT = 10, GPU_IS_LOST = 15, VERSION_MISMATCH = 25 };
enum { GPUS = 8, LINKS = 18 };

typedef struct { int index; _Atomic int lost; } gpu;
static gpu gpus[GPUS];

// QUERY defines nvmlDeviceGet<name>, which fails if the GPU is lost and otherwise runs body.
#define QUERY(name, body, ...) \
	int nvmlDeviceGet##name(gpu *g, __VA_ARGS__) { if (g->lost) return GPU_IS_LOST; body; return SUCCESS; }

int nvmlInit_v2(void) {
	const char *lost = getenv("STANDIN_LOST");
	for (int i = 0; i < GPUS; i++) {
		gpus[i].index = i;
		gpus[i].lost = lost && atoi(lost) == i;
	}
	return SUCCESS;
}

const char *nvmlErrorString(int error) { return error == GPU_IS_LOST ? "GPU is lost" : "error"; }
int nvmlDeviceGetCount_v2(u32 *count) { *count = GPUS; return SUCCESS; }
int nvmlDeviceGetHandleByIndex_v2(u32 i, gpu **g) { *g = &gpus[i]; return gpus[i].lost ? GPU_IS_LOST : SUCCESS; }

typedef struct { char legacy[16]; u32 domain, bus, device, id, subsystem; char text[32]; } pci;
typedef struct { u32 pid; u64 memory; u32 instance, compute; } process;

QUERY(PciInfo_v3, *p = ((pci){.bus = 0x10 * (g->index + 1)}), pci *p)
QUERY(UUID, snprintf(text, size, "GPU-%d", g->index), char *text, u32 size)
QUERY(Name, snprintf(text, size, "NVIDIA H100 80GB HBM3"), char *text, u32 size)
QUERY(MinorNumber, *v = g->index, u32 *v)
QUERY(UtilizationRates, v[0] = 90 + g->index; v[1] = 40, u32 *v)
QUERY(MemoryInfo, v[0] = 81ULL << 30; v[1] = 50ULL << 30; v[2] = 31ULL << 30, u64 *v)
QUERY(ComputeRunningProcesses_v3, *count = 1; p->pid = 4000 + g->index, u32 *count, process *p)
QUERY(Temperature, *v = 61, int sensor, u32 *v)
QUERY(TemperatureThreshold, *v = 89, int threshold, u32 *v)
QUERY(PowerUsage, *v = 650000, u32 *v)
QUERY(TotalEnergyConsumption, *v = 5000000000ULL, u64 *v)
QUERY(ClockInfo, *v = clock == 1 ? 1980 : 2619, int clock, u32 *v)
QUERY(CurrentClocksThrottleReasons, *v = 4, u64 *v)
QUERY(TotalEccErrors, *v = type == 0 ? 3 : 0, int type, int counter, u64 *v)
QUERY(CurrPcieLinkWidth, *v = 16, u32 *v)
QUERY(MaxPcieLinkWidth, *v = 16, u32 *v)
QUERY(PcieReplayCounter, *v = 2, u32 *v)
QUERY(CurrPcieLinkGeneration, *v = 5, u32 *v)
QUERY(MaxPcieLinkGeneration, *v = 5, u32 *v)
QUERY(PcieThroughput, *v = counter == 0 ? 1 : 2, int counter, u32 *v)
QUERY(Serial, snprintf(text, size, "1652923000001"), char *text, u32 size)
QUERY(VbiosVersion, snprintf(text, size, "96.00.74.00.01"), char *text, u32 size)
int nvmlSystemGetDriverVersion(char *text, u32 size) { snprintf(text, size, "570.86.15"); return SUCCESS; }

#ifndef OLD_DRIVER
typedef struct { char cluster[16]; u32 status, clique; unsigned char state; } fabric;
typedef struct { u32 id, scope; long long time, latency; u32 type, result; u64 value; } field;

static void fill(field *f) {
	f->type = 3; // unsigned long long
	f->result = SUCCESS;
	switch (f->id) {
	case 82: f->type = 1; f->value = 70; break; // memory temperature, an unsigned int
	case 138: case 139: f->value = 1024; break; // NVLink traffic in KiB
	case 161: case 162: case 163: f->value = f->scope == 5; break; // NVLink errors
	case 230: f->value = 0; break; // recovery action
	default: f->result = NOT_SUPPORTED;
	}
}

QUERY(FieldValues, for (int i = 0; i < count; i++) fill(&f[i]), int count, field *f)
QUERY(MemoryInfo_v2, v[1] = 81ULL << 30; v[2] = 1ULL << 30; v[3] = 50ULL << 30; v[4] = 30ULL << 30, u64 *v)
QUERY(CurrentClocksEventReasons, *v = 4, u64 *v)
QUERY(RemappedRows, *c = 1; *u = *pending = *failed = 0, u32 *c, u32 *u, u32 *pending, u32 *failed)
QUERY(NvLinkState, if (link >= LINKS) return INVALID_ARGUMENT; *v = 1, u32 link, int *v)
QUERY(NvLinkRemoteDeviceType, *v = 2, u32 link, int *v)
QUERY(GpuFabricInfo, *f = ((fabric){.state = 3}), fabric *f)
QUERY(SramEccErrorStatus, v[24] = g->index == 6, u32 *v)

// This driver knows version 2 of the structure, but not version 3.
typedef struct { u32 version; fabric info; u32 health; } fabric_v2;
QUERY(GpuFabricInfoV, if (f->version >> 24 != 2) return VERSION_MISMATCH;
	f->info = ((fabric){.cluster = {0xab, [15] = 1}, .clique = 7, .state = 3}); f->health = 0xaa, fabric_v2 *f)

typedef struct { u32 id, result; double value; char *names[3]; } metric;
typedef struct { u32 version, count; void *first, *second; metric metrics[]; } metrics;

int nvmlGpmQueryDeviceSupport(gpu *g, u32 *v) { v[1] = 1; return SUCCESS; }
int nvmlGpmSampleAlloc(void **sample) { *sample = malloc(1); return SUCCESS; }
int nvmlGpmSampleGet(gpu *g, void *sample) { return g->lost ? GPU_IS_LOST : SUCCESS; }

// The value of each metric is its ID.
int nvmlGpmMetricsGet(metrics *m) {
	for (u32 i = 0; i < m->count; i++) m->metrics[i] = (metric){.value = m->metrics[i].id};
	return SUCCESS;
}
#endif

typedef struct { gpu *device; u64 type, data; u32 instance, compute; } event;

int nvmlEventSetCreate(void **set) { *set = gpus; return SUCCESS; }
int nvmlDeviceRegisterEvents(gpu *g, u64 types, void *set) { return SUCCESS; }

int nvmlEventSetWait_v2(void *set, event *e, u32 timeout) {
	struct pollfd input = {.fd = 0, .events = POLLIN};
	int index, xid;
	if (poll(&input, 1, timeout) <= 0) return TIMEOUT;
	if (scanf("%d %d", &index, &xid) != 2) {
		poll(NULL, 0, timeout);
		return TIMEOUT;
	}
	if (xid == 79) gpus[index].lost = 1;
	*e = (event){.device = &gpus[index], .type = 8, .data = xid};
	return SUCCESS;
}
