package checks

import (
	"fmt"
	"strconv"
	"strings"

	"muster/health"
	"muster/noded/host/hostio"
	"muster/noded/telemetry"
)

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
