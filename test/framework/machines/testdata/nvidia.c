// A stand-in for libnvidia-ml.so.1 and libcuda.so.1. Like the real ones, it lists the GPUs in /proc/driver/nvidia whose
// device files the process may open, in the order of the bus. The files there other than version and information are
// our own, and the Go files describe them.
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

typedef unsigned int u32;
typedef unsigned long long u64;
enum { SUCCESS = 0, NOT_SUPPORTED = 3, NOT_FOUND = 6, INSUFFICIENT_SIZE = 7, DRIVER_NOT_LOADED = 9, TIMEOUT = 10, VERSION_MISMATCH = 18 };
enum { CUDA_NO_DEVICE = 100, CUDA_DRIVER_MISMATCH = 803 };

typedef struct { char model[96], uuid[96]; u32 domain, bus, device, minor, links, mig, slices, instance; } gpu;
static gpu gpus[64], slices[64][7];
static u32 count;

static int read_file(const char *path, char *text, size_t size) {
	int fd = open(path, O_RDONLY);
	ssize_t n = fd < 0 ? -1 : read(fd, text, size - 1);
	close(fd);
	text[n < 0 ? 0 : n] = 0;
	return n >= 0;
}

static int can_open(const char *format, u32 number) {
	char path[64];
	snprintf(path, sizeof path, format, number);
	return open(path, O_RDWR) < 0 && errno == ENXIO;
}

static int read_setting(gpu *g, const char *name, char *text, size_t size) {
	snprintf(text, size, "/proc/driver/nvidia/gpus/%04x:%02x:%02x.0/%s", g->domain, g->bus, g->device, name);
	return read_file(text, text, size);
}

static int has_setting(gpu *g, const char *name) {
	char text[1024];
	return read_setting(g, name, text, sizeof text);
}

enum { STATE, UTILIZATION, GENERATION, WIDTH }; // the numbers in the file power

// read_number stores one of the first four numbers of a file. It returns 0 if there is no such number.
static int read_number(gpu *g, const char *name, int position, u32 *v) {
	char text[1024];
	u32 n[4];
	read_setting(g, name, text, sizeof text);
	if (sscanf(text, "%u %u %u %u", n, n + 1, n + 2, n + 3) <= position) return 0;
	*v = n[position];
	return 1;
}

static void read_slices(gpu *g) {
	char text[1024], profile[16];
	u32 instance, capability;
	g->mig = read_setting(g, "mig", text, sizeof text);
	g->slices = 0;
	for (int at = 0, n; sscanf(text + at, "%u %u %15s%n", &instance, &capability, profile, &n) == 3; at += n) {
		if (!can_open("/dev/nvidia-caps/nvidia-cap%u", capability)) continue;
		gpu *s = &slices[g - gpus][g->slices++];
		s->instance = instance;
		snprintf(s->model, sizeof s->model, "%.64s MIG %s", g->model, profile);
		snprintf(s->uuid, sizeof s->uuid, "MIG-%u-%s", capability, profile);
	}
}

// From Hopper on, the mode can change while the library is open.
static int is_in_mig_mode(gpu *g) { return has_setting(g, "mig"); }

typedef struct { u32 pid; u64 memory; u32 instance, compute_instance; } process;

// Each line of the file processes is "PID MiB TYPE", and counts while that process exists. list_processes stores up to *n of
// those of a type, sets *n to their number, and returns the memory of all types.
static u64 list_processes(gpu *g, char type, u32 *n, process *list) {
	char text[4096], its_type;
	u32 room = *n, pid;
	u64 mebibytes, sum = 0;
	read_setting(g, "processes", text, sizeof text);
	*n = 0;
	for (int at = 0, length; sscanf(text + at, "%u %llu %c%n", &pid, &mebibytes, &its_type, &length) == 3; at += length) {
		if (kill(pid, 0) < 0 && errno == ESRCH) continue;
		sum += mebibytes << 20;
		if (its_type == type && (*n)++ < room) list[*n - 1] = (process){.pid = pid, .memory = mebibytes << 20};
	}
	return sum;
}

int nvmlInit_v2(void) {
	flock(open("/proc/driver/nvidia", O_RDONLY), LOCK_SH); // stands for the module's reference count
	char text[1024];
	if (!read_file("/proc/driver/nvidia/version", text, sizeof text)) return DRIVER_NOT_LOADED;
	if (!strstr(text, "570.86.15")) return VERSION_MISMATCH;
	glob_t found = {0};
	glob("/proc/driver/nvidia/gpus/*/information", 0, NULL, &found);
	count = 0;
	for (size_t i = 0; i < found.gl_pathc; i++) {
		gpu *g = &gpus[count];
		read_file(found.gl_pathv[i], text, sizeof text);
		sscanf(text, "Model: %95[^\n] GPU UUID: %95s Bus Location: %x:%x:%x.0 Device Minor: %u",
			g->model, g->uuid, &g->domain, &g->bus, &g->device, &g->minor);
		read_setting(g, "nvlinks", text, sizeof text);
		g->links = atoi(text);
		read_slices(g);
		count += can_open("/dev/nvidia%u", g->minor);
	}
	globfree(&found);
	return SUCCESS;
}

int nvmlShutdown(void) { return SUCCESS; }

const char *nvmlErrorString(int error) {
	return error == VERSION_MISMATCH ? "Driver/library version mismatch" : error == DRIVER_NOT_LOADED ? "Driver Not Loaded" : "Unknown Error";
}

int nvmlDeviceGetCount_v2(u32 *n) { *n = count; return SUCCESS; }
int nvmlDeviceGetHandleByIndex_v2(u32 i, gpu **g) { *g = &gpus[i]; return SUCCESS; }

#define QUERY(name, body, ...) int nvmlDeviceGet##name(gpu *g, __VA_ARGS__) { body; return SUCCESS; }

typedef struct { char legacy[16]; u32 domain, bus, device, id, subsystem; char text[32]; } pci;
QUERY(PciInfo_v3, *p = ((pci){.domain = g->domain, .bus = g->bus, .device = g->device}), pci *p)
QUERY(UUID, snprintf(text, size, "%s", g->uuid), char *text, u32 size)
QUERY(Name, snprintf(text, size, "%s", g->model), char *text, u32 size)
QUERY(MinorNumber, *v = g->minor, u32 *v)
QUERY(UtilizationRates, v[0] = v[1] = 0; read_number(g, "power", UTILIZATION, v), u32 *v)
QUERY(PerformanceState, if (!read_number(g, "power", STATE, v)) return NOT_SUPPORTED, u32 *v)
QUERY(CurrPcieLinkGeneration, if (!read_number(g, "power", GENERATION, v)) return NOT_SUPPORTED, u32 *v)
QUERY(CurrPcieLinkWidth, if (!read_number(g, "power", WIDTH, v)) return NOT_SUPPORTED, u32 *v)
QUERY(MaxPcieLinkGeneration, if (!has_setting(g, "power")) return NOT_SUPPORTED; *v = 4, u32 *v)
QUERY(MaxPcieLinkWidth, if (!has_setting(g, "power")) return NOT_SUPPORTED; *v = 16, u32 *v)
QUERY(DisplayActive, *v = has_setting(g, "display"), u32 *v)
QUERY(TotalEccErrors, u32 n; if (!read_number(g, "ecc", 0, &n)) return NOT_SUPPORTED; *v = is_uncorrected ? n : 0, int is_uncorrected, int counter, u64 *v)
QUERY(MemoryInfo, u32 n = 0; v[0] = 24ULL << 30; v[2] = list_processes(g, 0, &n, NULL); v[1] = v[0] - v[2], u64 *v)
QUERY(ComputeRunningProcesses_v3, u32 room = *n; list_processes(g, 'C', n, p); if (*n > room) return INSUFFICIENT_SIZE, u32 *n, process *p)
QUERY(GraphicsRunningProcesses_v3, u32 room = *n; list_processes(g, 'G', n, p); if (*n > room) return INSUFFICIENT_SIZE, u32 *n, process *p)
QUERY(Temperature, *v = 40, int sensor, u32 *v)
QUERY(NvLinkState, if (link >= g->links) return NOT_SUPPORTED; *up = !is_in_mig_mode(g), u32 link, u32 *up)
QUERY(NvLinkRemoteDeviceType, *v = 2 /* a switch */, u32 link, u32 *v)
typedef struct { char cluster[16]; u32 status, clique; unsigned char state; } fabric;
QUERY(GpuFabricInfo, *f = ((fabric){.state = has_setting(g, "fabric") ? 3 /* completed */ : 0}), fabric *f)
QUERY(MigMode, *current = *pending = is_in_mig_mode(g), u32 *current, u32 *pending)
QUERY(MaxMigDeviceCount, *v = 7, u32 *v)
QUERY(MigDeviceHandleByIndex, if (i >= g->slices) return NOT_FOUND; *s = &slices[g - gpus][i], u32 i, gpu **s)
QUERY(GpuInstanceId, *v = g->instance, u32 *v)

int nvmlEventSetCreate(void **set) { *set = gpus; return SUCCESS; }
int nvmlDeviceRegisterEvents(gpu *g, u64 types, void *set) { return SUCCESS; }
int nvmlEventSetWait_v2(void *set, void *event, u32 timeout) { usleep(timeout * 1000); return TIMEOUT; }

// The file mps starts with the UID of the server, and gets that of each client. Those of other users wait until the server ends.
static void connect_to_mps(void) {
	const char *file = "/proc/driver/nvidia/mps", *pipes = getenv("CUDA_MPS_PIPE_DIRECTORY");
	if (pipes && access(pipes, F_OK) < 0) return;
	int fd = open(file, O_WRONLY | O_APPEND);
	if (fd < 0) return;
	dprintf(fd, "%u\n", getuid());
	close(fd);
	char text[64];
	while (read_file(file, text, sizeof text) && atoi(text) != getuid()) usleep(100000);
}

int cuInit(u32 flags) {
	connect_to_mps();
	char text[64];
	int result = nvmlInit_v2(), planted = 0, seconds = 0;
	read_file("/proc/driver/nvidia/cuda", text, sizeof text);
	sscanf(text, "%d %d", &planted, &seconds);
	sleep(seconds);
	if (planted) return planted;
	if (mknod("/dev/nvidia-uvm", S_IFCHR, makedev(121, 0)) == 0) chmod("/dev/nvidia-uvm", 0666);
	return result == VERSION_MISMATCH ? CUDA_DRIVER_MISMATCH : result != SUCCESS || count == 0 ? CUDA_NO_DEVICE : SUCCESS;
}
