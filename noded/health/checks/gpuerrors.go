package checks

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"muster/gres/gpumon"
	"muster/health"
	"muster/noded/health/checks/report"
	"muster/noded/health/checks/xid"
	"muster/noded/telemetry"
)

const (
	// duplicateWindow is how far apart two origins may report the same error.
	duplicateWindow = 5 * time.Second
	// maxUnknownCodes bounds the error codes outside any catalog that one GPU can report between
	// resets. Further codes are reported as code 0.
	maxUnknownCodes = 4
)

// origin identifies the source that reported a GPU error.
type origin uint8

const (
	fromKernel origin = iota
	fromOffBusMessage
	fromMonitor
)

// gpuErrors reports the errors and resets of GPUs. The driver announces an Xid both in the kernel's
// log and to the GPU monitor, and gpuErrors reports only the first. It is safe for concurrent use.
type gpuErrors struct {
	reporter *report.Reporter

	mu           sync.Mutex
	recent       map[health.Key]recentError
	unknownCodes map[string][]uint32 // by device
}

type recentError struct {
	finding health.Finding
	origin  origin
	at      time.Time
	cleared bool // a reset has been reported since
}

func newGPUErrors(reporter *report.Reporter) *gpuErrors {
	return &gpuErrors{reporter: reporter, recent: map[health.Key]recentError{}, unknownCodes: map[string][]uint32{}}
}

// add reports an error or a reset of a GPU, unless another origin has just reported it.
func (g *gpuErrors) add(o report.Occurrence, from origin) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(g.recent, func(_ health.Key, e recentError) bool { return now.Sub(e.at) > duplicateWindow })
	if o.Reset {
		g.noteReset(o.Finding.Device)
		g.reporter.Add(o)
		return
	}
	first, seen := g.recent[o.Finding.Key()]
	isDuplicate := seen && first.origin != from && o.Finding.Severity <= first.finding.Severity
	switch {
	case isDuplicate && !first.cleared:
		if o.Cursor != 0 {
			g.reporter.SetCursor(o.Cursor)
		}
		return
	case isDuplicate && from == fromMonitor:
		// A reset shows up only in the next sample, so the kernel's message can overtake it. The
		// monitor's output has the true order: the error came after the reset, and is still present.
		o.Finding = first.finding
		from = first.origin
	}
	g.recent[o.Finding.Key()] = recentError{finding: o.Finding, origin: from, at: now}
	g.reporter.Add(o)
}

func (g *gpuErrors) noteReset(device string) {
	delete(g.unknownCodes, device)
	for key, e := range g.recent {
		if key.Device == device {
			e.cleared = true
			g.recent[key] = e
		}
	}
}

// addMonitorEvent reports an event of the GPU monitor.
func (g *gpuErrors) addMonitorEvent(gpu *telemetry.GPU, event gpumon.Event) {
	f := classifyVendorEvent(event)
	if event.Xid != 0 {
		f = xid.Classify(event.Xid, "")
		f.Evidence = cmp.Or(event.Text, "reported by the GPU monitor")
	}
	if !xid.IsKnown(event.Xid) && !g.admitCode(gpu.Name, f.ErrorCode) {
		f.ErrorCode = 0
	}
	g.add(report.Occurrence{Finding: onGPU(gpu, f)}, fromMonitor)
}

// admitCode reports whether an error code outside any catalog may have a condition of its own.
func (g *gpuErrors) admitCode(device string, code uint32) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	codes := g.unknownCodes[device]
	if slices.Contains(codes, code) {
		return true
	}
	if len(codes) == maxUnknownCodes {
		return false
	}
	g.unknownCodes[device] = append(codes, code)
	return true
}

// classifyVendorEvent returns the finding for an event that is not an Xid. An event without a valid
// severity is only recorded.
func classifyVendorEvent(event gpumon.Event) health.Finding {
	f := health.Finding{
		Check:     health.CheckGPUError,
		ErrorCode: event.Code,
		Severity:  info,
		Summary:   fmt.Sprintf("GPU error %d", event.Code),
		Evidence:  event.Text,
	}
	if event.Text != "" {
		f.Summary += fmt.Sprintf(": %.80s", event.Text)
	}
	for _, severity := range health.Severities() {
		if event.Severity == severity.String() {
			f.Severity = severity
		}
	}
	return f
}

// onGPU returns f as a finding of the given GPU.
func onGPU(gpu *telemetry.GPU, f health.Finding) health.Finding {
	f.Device = gpu.Name
	f.GRES = gpu.GRES
	f.Indexes = gpu.Indexes
	f.Serial = cmp.Or(gpu.Sample.Serial, gpu.Sample.UUID)
	return f
}
