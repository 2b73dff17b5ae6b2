package checks

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/procfs"

	"muster/gres/gpumon"
	"muster/health"
	"muster/internal/english"
)

const (
	// leftoverDelay is how long processes outside any job may use a GPU. It covers the end of a job.
	leftoverDelay = 10 * time.Second
	// releaseSlack is how long after a job's end a sample may still show its memory. Without it, each sample of a stream of
	// short jobs could look like use of an idle GPU.
	releaseSlack = 2 * time.Second
	// minComputeMemory is the memory from which a process that computes counts as use. That is more than a bare CUDA
	// context, which is all that a monitoring daemon or an MPS server holds.
	minComputeMemory = 1 << 30
	// Other memory counts from a quarter of the GPU's, and from minOtherMemory. Less may belong to a desktop or the driver.
	minOtherMemory = 2 << 30
	// userLookupTimeout bounds the wait for the directory, which delays the start of jobs.
	userLookupTimeout = 500 * time.Millisecond
	maxNamedProcesses = 3
	// mpsServer is the name of NVIDIA's MPS server, as the kernel truncates it.
	mpsServer = "nvidia-cuda-mps"
)

// probeLeftovers reports the GPUs that are used outside Muster for leftoverDelay.
func probeLeftovers(ctx context.Context, p *poll, cfg *Config) {
	findings, known := findLeftovers(ctx, cfg, true)
	if !known {
		p.keepAll()
	}
	for _, f := range findings {
		p.addAfter(leftoverDelay, f)
	}
}

// Leftovers returns a finding for each GPU that is used outside Muster right now. It does not report them. It disregards
// memory without a known process, which may be that of a job that has just ended.
func (m *Monitor) Leftovers(ctx context.Context) []health.Finding {
	findings, _ := findLeftovers(ctx, &m.cfg, false)
	return findings
}

// outsider is a running process that uses a GPU and belongs to no job.
type outsider struct {
	gpumon.Process
	name      string // untrusted
	uid       uint32
	container string // short ID; "" if it is in none
}

// findLeftovers looks for GPUs that are used outside Muster. known is false if the processes of the GPUs or of the jobs
// cannot be listed.
func findLeftovers(ctx context.Context, cfg *Config, countsUnnamed bool) (findings []health.Finding, known bool) {
	snapshot := cfg.Snapshot()
	if snapshot == nil || snapshot.MonitorError != "" {
		return nil, false
	}
	// The jobs are listed after the sample and before /proc is read, so a job that starts or ends meanwhile is no outsider.
	jobPIDs := sync.OnceValues(func() (map[int]bool, error) { return cfg.JobPIDs(ctx) })
	for i := range snapshot.GPUs {
		gpu := &snapshot.GPUs[i]
		if gpu.GRES == "" {
			continue
		}
		isHeld := cfg.WasHeldSince(gpu.Number, snapshot.GPUsAt.Add(-releaseSlack))
		var outsiders []outsider
		for _, p := range gpu.Sample.Processes {
			inJob, err := jobPIDs()
			if err != nil {
				return nil, false
			}
			if inJob[p.PID] {
				isHeld = true
			} else if o, ok := identify(cfg.HostRoot, p); ok {
				outsiders = append(outsiders, o)
			}
		}
		use := gpuUse{sample: &gpu.Sample, outsiders: outsiders, isHeld: isHeld, countsUnnamed: countsUnnamed}
		if users, isUsed := use.judge(); isUsed {
			f := gpuFinding(gpu, health.CheckLeftover, degraded, "used outside Muster")
			f.Evidence = describeOutsiders(ctx, cfg, users)
			findings = append(findings, f)
		}
	}
	return findings, true
}

// gpuUse is what is known about the use of one GPU.
type gpuUse struct {
	sample    *gpumon.Sample
	outsiders []outsider // the processes on it that belong to no job
	isHeld    bool       // a job has the GPU
	// countsUnnamed makes memory without a known process count on an idle GPU. On a held one, that memory is taken to be the
	// job's, because NVML attributes neither managed memory nor that of MPS clients.
	countsUnnamed bool
}

// judge decides whether the GPU is substantially used outside Muster, and returns the processes to blame, which may be none.
//
// Examples, on an idle GPU with 80 GiB: a python process with 2 GiB is to blame. A display server with 300 MiB is no use.
// If 30 GiB are in use and only that display server is known, the GPU is used, but nobody is to blame.
func (u gpuUse) judge() (users []outsider, isUsed bool) {
	outsiders := slices.DeleteFunc(slices.Clone(u.outsiders), func(o outsider) bool { return u.isHeld && o.name == mpsServer })
	var named uint64
	for _, o := range outsiders {
		named += o.MemoryUsed
		if computes := !o.IsGraphics && o.MemoryUsed >= minComputeMemory; computes {
			users = append(users, o)
		}
	}
	if len(users) > 0 {
		return users, true
	}
	used := named
	// On a NUMA node, Linux keeps the pages of ended processes, and its own data, until a program needs the space.
	if u.countsUnnamed && !u.isHeld && !u.sample.IsNUMANode {
		used = max(named, valueOf(u.sample.MemoryUsed))
	}
	if isHarmless := used < max(valueOf(u.sample.MemoryTotal)/4, minOtherMemory); isHarmless {
		return nil, false
	}
	isMostlyUnnamed := named < used/2
	isBystander := func(o outsider) bool {
		isSmall := o.MemoryUsed < minComputeMemory
		isMeasured := o.MemoryUsed > 0
		return isSmall && (o.IsGraphics || isMeasured && isMostlyUnnamed)
	}
	return slices.DeleteFunc(outsiders, isBystander), true
}

// containerID matches the ID that Docker, Podman and containerd put in the name of a container's cgroup.
var containerID = regexp.MustCompile(`[/-]([0-9a-f]{12})[0-9a-f]{52}\b`)

// identify looks a process up. It fails for one that is exiting, is gone, or is in another PID namespace.
func identify(hostRoot string, p gpumon.Process) (o outsider, ok bool) {
	proc, err := procfs.NewFS(filepath.Join(hostRoot, "proc"))
	if err != nil {
		return o, false
	}
	process, err := proc.Proc(p.PID)
	if err != nil {
		return o, false
	}
	status, err := process.NewStatus()
	if err != nil || status.VmSize == 0 {
		return o, false
	}
	o = outsider{Process: p, name: status.Name, uid: uint32(status.UIDs[0])}
	groups, _ := process.Cgroups() // without them, the container is not named
	for _, group := range groups {
		if found := containerID.FindStringSubmatch(group.Path); found != nil {
			o.container = found[1]
		}
	}
	return o, true
}

// describeOutsiders returns a phrase such as `process 812 ("python") of alice`. It has no readings, because each change
// is replicated.
func describeOutsiders(ctx context.Context, cfg *Config, users []outsider) string {
	ctx, cancel := context.WithTimeout(ctx, userLookupTimeout)
	defer cancel()
	slices.SortFunc(users, func(a, b outsider) int { return cmp.Compare(a.PID, b.PID) })
	var parts []string
	for _, o := range users[:min(len(users), maxNamedProcesses)] {
		user, err := cfg.UserName(ctx, o.uid)
		if err != nil {
			user = fmt.Sprint("UID ", o.uid)
		}
		text := fmt.Sprintf("process %d (%q) of %s", o.PID, o.name, user)
		parts = append(parts, strings.TrimSuffix(text+" in container "+o.container, " in container "))
	}
	if more := len(users) - len(parts); more > 0 {
		parts = append(parts, fmt.Sprint(more, " more"))
	}
	return cmp.Or(english.List(parts), "processes that the node cannot name")
}
