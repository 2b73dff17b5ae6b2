package checks

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/procfs"

	"muster/health"
	"muster/noded/host/hostio"
	"muster/noded/telemetry"
)

const (
	// leftoverDelay is how long a process outside any job may hold a GPU. It covers the end of a job.
	leftoverDelay = 10 * time.Second
	// firstUserID is the lowest UID of an ordinary user (UID_MIN in login.defs(5)). Services such as
	// nvidia-persistenced, DCGM and the display manager run under lower ones.
	firstUserID = 1000
)

// probeLeftovers reports the leftover processes that persist for leftoverDelay.
func probeLeftovers(ctx context.Context, p *poll, cfg *Config) {
	findings, known := findLeftovers(ctx, cfg)
	if !known {
		p.keepAll()
	}
	for _, f := range findings {
		p.addAfter(leftoverDelay, f)
	}
}

// Leftovers returns a finding for each GPU that a leftover process holds right now. It does not
// report them.
func (m *Monitor) Leftovers(ctx context.Context) []health.Finding {
	findings, _ := findLeftovers(ctx, &m.cfg)
	return findings
}

// findLeftovers looks for processes of ordinary users that hold a GPU and belong to no job. known is
// false if the processes of the GPUs or of the jobs cannot be listed.
func findLeftovers(ctx context.Context, cfg *Config) (findings []health.Finding, known bool) {
	snapshot := cfg.Snapshot()
	if snapshot == nil || snapshot.MonitorError != "" {
		return nil, false
	}
	jobPIDs := sync.OnceValues(func() (map[int]bool, error) { return cfg.JobPIDs(ctx) })
	for i := range snapshot.GPUs {
		gpu := &snapshot.GPUs[i]
		if gpu.GRES == "" || len(gpu.Sample.PIDs) == 0 {
			continue
		}
		inJob, err := jobPIDs()
		if err != nil {
			return nil, false
		}
		if evidence := describeLeftover(cfg.HostRoot, gpu, inJob); evidence != "" {
			f := gpuFinding(gpu, health.CheckLeftover, degraded, "a process outside any job holds the GPU")
			f.Evidence = evidence
			findings = append(findings, f)
		}
	}
	return findings, true
}

// describeLeftover describes the first leftover process on a GPU, or returns "" if there is none.
func describeLeftover(hostRoot string, gpu *telemetry.GPU, inJob map[int]bool) string {
	proc, err := procfs.NewFS(filepath.Join(hostRoot, "proc"))
	if err != nil {
		return ""
	}
	for _, pid := range gpu.Sample.PIDs {
		if inJob[pid] {
			continue
		}
		process, err := proc.Proc(pid)
		if err != nil {
			continue // it has exited
		}
		status, err := process.NewStatus()
		// An MPS server runs as its clients' user, and outlives them.
		if err == nil && status.UIDs[0] >= firstUserID && status.Name != "nvidia-cuda-mps" {
			return fmt.Sprintf("process %d (%s) of UID %d", pid, status.Name, status.UIDs[0])
		}
	}
	return ""
}

// probeEDAC checks the error counters of the host's memory controllers, which start at 0 with each
// boot.
func probeEDAC(p *poll, host hostio.Host) {
	const parent = "sys/devices/system/edac/mc"
	for _, name := range host.Names(parent) {
		if !strings.HasPrefix(name, "mc") {
			continue
		}
		dir := parent + "/" + name
		f := health.Finding{Check: health.CheckEDAC, Device: name}
		if count, ok := readCounter(host, dir+"/ce_count"); ok {
			f.ErrorCode = health.CodeCorrected
			f.Severity = info
			f.Summary = "corrected memory errors are rising"
			p.addIfRising(count, f)
		}
		if count, _ := readCounter(host, dir+"/ue_count"); count > 0 {
			f.ErrorCode = health.CodeUncorrected
			f.Severity = degraded
			f.NeedsReboot = true
			f.Summary = uncorrectableMemory
			f.Evidence = fmt.Sprintf("%d uncorrectable errors since boot", count)
			p.add(f)
		}
	}
}

// probeAER checks the counters of PCIe advanced error reporting. The kernel often recovers from a
// fatal error, so only a new one counts.
func probeAER(p *poll, host hostio.Host, snapshot *telemetry.Snapshot) {
	for _, name := range host.Names(pciDevices) {
		dir := pciDevices + "/" + name
		corrected, ok := readCounter(host, dir+"/aer_dev_correctable")
		if !ok {
			continue
		}
		f := health.Finding{Check: health.CheckPCIeErrors, Device: name}
		if gpu := gpuAt(snapshot, trimFunction(name)); gpu.GRES != "" {
			f = onGPU(gpu, f)
		}
		if strings.HasSuffix(name, ".0") { // the functions of a device share its link
			f.ErrorCode = health.CodeCorrected
			f.Severity = info
			f.Summary = "corrected PCIe errors are rising"
			p.addIfRising(corrected, f)
		}
		fatal, ok := readCounter(host, dir+"/aer_dev_fatal")
		if ok && p.increase("aer-fatal/"+name, fatal) > 0 {
			f.ErrorCode = health.CodeUncorrected
			f.Severity = degraded
			f.Summary = "fatal PCIe error"
			f.Evidence = fmt.Sprintf("%s has had %d fatal errors since boot", name, fatal)
			p.reporter.Emit(f)
		}
	}
}

// readCounter returns the last number in a sysfs file. In the files of AER, that is the total.
func readCounter(host hostio.Host, name string) (count uint64, ok bool) {
	text := host.Text(name)
	count, err := strconv.ParseUint(text[strings.LastIndexAny(text, " \n")+1:], 10, 64)
	return count, err == nil
}
