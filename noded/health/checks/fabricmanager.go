package checks

import (
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"muster/gres/gpumon"
	"muster/health"
	"muster/noded/health/checks/report"
	"muster/noded/host/hostio"
	"muster/noded/telemetry"
)

// fabricManagerName is nv-fabricmanager as the kernel shortens it.
const fabricManagerName = "nv-fabricmanage"

// maxSystemUID is the highest UID that a service has. Any user can give a process any name.
const maxSystemUID = 999

// Baselines of the fabric manager, which last for one boot.
const (
	managerSeenBaseline   = "fabric-manager-seen"
	managerJoinedBaseline = "fabric-manager-joined/" // the start of the process with which a GPU has registered, or 0
	managerResetsBaseline = "fabric-manager-resets/"
)

// fabricManagerProbe watches the service that runs the NVSwitches of an HGX board. The driver cannot tell: a GPU keeps the
// answer that it got when it registered, while NCCL already fails to set up multicast (NVIDIA/nccl#976 and #1488).
//
// It looks for the process, since the service may belong to systemd or to a driver container.
type fabricManagerProbe struct {
	host      hostio.Host
	manager   processStat // the zero value if none was found
	hasBridge *bool       // nil until hasSwitches has looked
}

// processStat is a part of /proc/PID/stat.
type processStat struct {
	pid, parent string
	start       uint64 // in clock ticks since boot
}

func (fp *fabricManagerProbe) run(p *poll, s *telemetry.Snapshot) {
	if s == nil || s.GPUsAt.IsZero() || s.MonitorError != "" {
		if s == nil || s.MonitorError != "" || slices.ContainsFunc(s.GPUs, func(gpu telemetry.GPU) bool { return gpu.HasMonitor() }) {
			p.keepAll()
		}
		return
	}
	var gpus []*telemetry.GPU
	isJoining := false
	for i := range s.GPUs {
		gpu := &s.GPUs[i]
		sample := &gpu.Sample
		if p.increase(managerResetsBaseline+gpu.Name, valueOf(sample.Resets)) > 0 || sample.Fabric == gpumon.FabricPending {
			p.reporter.SetBaseline(managerJoinedBaseline+gpu.Name, report.Baseline{PerBoot: true})
		}
		isOnBoard := sample.Fabric == gpumon.FabricReady && sample.Domain == ""
		switch {
		case gpu.GRES == "" || gpu.InMIGMode(): // MIG turns the links off
		case sample.Failure() != "" || sample.Unmonitored != "":
			p.keepDevice(gpu.Name)
		case sample.Fabric == gpumon.FabricPending, sample.Fabric == gpumon.FabricFailed: // probeFabric reports these
		case isOnBoard || (sample.Fabric != "" || len(sample.Links) > 0) && fp.hasSwitches():
			gpus = append(gpus, gpu)
			joined, _ := p.reporter.Baseline(managerJoinedBaseline + gpu.Name)
			isJoining = isJoining || sample.Fabric == gpumon.FabricReady && joined == 0
		}
	}
	if len(gpus) == 0 {
		return
	}
	// The process that was found before a GPU joined may be the one that forks the daemon and exits.
	if current, ok := fp.readManager(fp.manager.pid); !ok || current.start != fp.manager.start || isJoining {
		fp.manager = fp.findManager()
	}
	if fp.manager.pid != "" {
		p.reporter.SetBaseline(managerSeenBaseline, report.Baseline{PerBoot: true})
	}
	for _, gpu := range gpus {
		fp.judge(p, gpu)
	}
}

func (fp *fabricManagerProbe) judge(p *poll, gpu *telemetry.GPU) {
	isRegistered := gpu.Sample.Fabric == gpumon.FabricReady // an A100 does not register, and outlives a restart
	joined, _ := p.reporter.Baseline(managerJoinedBaseline + gpu.Name)
	switch {
	case fp.manager.pid == "":
		// Without switches, it runs on a switch tray or outside the virtual machine. A container hides it, and the kernel's threads.
		_, wasSeen := p.reporter.Baseline(managerSeenBaseline)
		if wasSeen || isRegistered && fp.hasSwitches() && fp.host.Text("proc/2/comm") == "kthreadd" {
			f := gpuFinding(gpu, health.CheckNVLinkFabric, degraded, "the fabric manager is not running")
			f.ErrorCode = health.CodeFabricRecovering // a reset is of no use before it is back
			f.Evidence = "there is no process nv-fabricmanager; start the service nvidia-fabricmanager"
			p.add(f)
		}
	case !isRegistered:
	case joined == 0:
		p.reporter.SetBaseline(managerJoinedBaseline+gpu.Name, report.Baseline{Value: fp.manager.start, PerBoot: true})
	case joined != fp.manager.start:
		f := gpuFinding(gpu, health.CheckNVLinkFabric, degraded, "the fabric manager was restarted")
		f.ErrorCode = health.CodeFabricNotJoined
		f.Evidence = "NCCL cannot use NVLink multicast until all GPUs have been reset or the node has rebooted"
		p.add(f)
	}
}

// hasSwitches reports whether this system drives NVSwitches, itself or through the bridge of a B200 or later board.
func (fp *fabricManagerProbe) hasSwitches() bool {
	isAddress := func(name string) bool { return strings.Contains(name, ":") }
	if slices.ContainsFunc(slices.Concat(fp.host.Names("sys/bus/pci/drivers/nvidia-nvswitch"), fp.host.Names("proc/driver/nvidia-nvswitch/devices")), isAddress) {
		return true
	}
	if fp.hasBridge == nil {
		fp.hasBridge = new(telemetry.HasNVSwitchBridge(fp.host))
	}
	return *fp.hasBridge
}

// findManager returns the oldest fabric manager that has not forked another, or the zero value.
func (fp *fabricManagerProbe) findManager() (oldest processStat) {
	var found []processStat
	for _, pid := range fp.host.Names("proc") {
		if stat, ok := fp.readManager(pid); ok {
			found = append(found, stat)
		}
	}
	for _, stat := range found {
		hasForked := slices.ContainsFunc(found, func(other processStat) bool { return other.parent == stat.pid })
		if !hasForked && (oldest.pid == "" || stat.start < oldest.start) {
			oldest = stat
		}
	}
	return oldest
}

// readManager reads a process, and returns false unless it is a running fabric manager.
func (fp *fabricManagerProbe) readManager(pid string) (processStat, bool) {
	const state, parent, start = 0, 1, 19 // the fields after the name in proc_pid_stat(5)
	if _, err := strconv.Atoi(pid); err != nil {
		return processStat{}, false
	}
	dir := "proc/" + pid
	rest, ok := strings.CutPrefix(fp.host.Text(dir+"/stat"), pid+" ("+fabricManagerName+") ")
	fields := strings.Fields(rest)
	if !ok || len(fields) <= start || fields[state] == "Z" {
		return processStat{}, false
	}
	_, ids, _ := strings.Cut(fp.host.Text(dir+"/status"), "\nUid:\t")
	realID, _, _ := strings.Cut(ids, "\t")
	if uid, err := strconv.Atoi(realID); err != nil || uid > maxSystemUID {
		return processStat{}, false
	}
	if program, err := fs.Stat(fp.host.FS, dir+"/exe"); err == nil && program.Mode()&fs.ModeSetuid != 0 { // run by a user, through a link
		return processStat{}, false
	}
	ticks, err := strconv.ParseUint(fields[start], 10, 64)
	return processStat{pid: pid, parent: fields[parent], start: ticks}, err == nil
}
