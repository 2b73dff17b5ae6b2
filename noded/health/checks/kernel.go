package checks

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/health"
	"muster/internal/clock"
	"muster/noded/health/checks/kmsg"
	"muster/noded/health/checks/report"
	"muster/noded/telemetry"
)

// maxHistoryAge is the age up to which a message from before the start of the daemon counts even if its device
// seems to work.
const maxHistoryAge = 10 * time.Minute

// kernelLog turns the records of the kernel's log into events.
type kernelLog struct {
	cfg       *Config
	gpuErrors *gpuErrors
	firmware  firmwareRecords
	disks     *diskMap // nil if every disk counts

	next uint64 // sequence number of the first record that has not been handled
	live bool   // the records that existed at the start have been read
}

// follow reads the log until ctx is canceled. It calls caughtUp when it has read the existing
// records or cannot read any.
func (k *kernelLog) follow(ctx context.Context, caughtUp func()) {
	defer caughtUp()
	k.next = k.cfg.Reporter.Cursor()
	err := kmsg.Follow(ctx, filepath.Join(k.cfg.HostRoot, "dev/kmsg"), kmsg.Handler{
		Record: k.handleRecord,
		CaughtUp: func() {
			k.live = true
			k.cfg.Reporter.SetCursor(k.next)
			caughtUp()
		},
		Overrun: sync.OnceFunc(func() {
			k.cfg.Log.Warn("kernel messages were overwritten before they were read; consider a larger log_buf_len")
		}),
	})
	if err != nil {
		k.cfg.Log.Warn("cannot read the kernel log; its errors are not monitored", "err", err)
	}
}

func (k *kernelLog) handleRecord(record kmsg.Record) {
	m, ok := k.firmware.classify(record.Text) // also for a line that has been handled, since it explains later ones
	if record.Seq < k.next {
		return
	}
	k.next = record.Seq + 1
	if !ok {
		m, ok = classifyMessage(record.Text)
	}
	if !ok {
		return
	}
	if k.disks != nil {
		k.disks.excuse(&m.finding, k.cfg.Reporter.Config().Mounts)
	}
	o := report.Occurrence{Finding: m.finding, Reset: m.reset, Cursor: k.next}
	if !k.live {
		o.Age = max(0, time.Duration(clock.MonotonicMS())*time.Millisecond-record.SinceBoot)
	}
	if k.isHistory(&m, o.Age) {
		o.Finding.Severity = info
		o.Finding.NeedsReboot = false
		o.Finding.Summary += " (before the daemon started)"
	}
	snapshot := k.cfg.Snapshot()
	if snapshot != nil && slices.ContainsFunc(snapshot.ForeignGPUs, func(bus string) bool { return trimFunction(bus) == m.gpuBus }) {
		return
	}
	if m.gpuBus != "" {
		o.Finding = onGPU(gpuAt(snapshot, m.gpuBus), o.Finding)
	}
	if o.Finding.ConcernsAllGPUs() && snapshot != nil && len(snapshot.GPUs) > 0 {
		o.Finding.GRES = snapshot.GPUs[0].GRES // spares the jobs without GPUs
	}
	if m.gpuBus == "" {
		k.cfg.Reporter.Add(o)
		return
	}
	k.gpuErrors.add(o, m.origin)
}

// isHistory reports whether a message is from before the daemon's first start in this boot, and its fault appears
// to be over. NICs often log errors while they initialize, so their messages need not be old.
func (k *kernelLog) isHistory(m *kernelMessage, age time.Duration) bool {
	f := &m.finding
	start := k.cfg.Reporter.Start()
	switch {
	case k.live || start == report.Restart || m.reset:
		return false
	case f.Check == health.CheckGPURecovery && f.NeedsReboot: // the GPUs respond as if nothing were wrong
		return false
	case f.Check == health.CheckNIC:
		return nicWorks(k.cfg.HostRoot, f.Device)
	case age <= maxHistoryAge:
		return false
	case start == report.FirstStart && !f.NeedsReboot: // it may have been repaired since
		return true
	case m.gpuBus != "" || f.ConcernsAllGPUs():
		return gpusWork(k.cfg.Snapshot(), m.gpuBus)
	}
	return anyFileReads(filepath.Join(k.cfg.HostRoot, "sys/class/nvme", f.Device, "state"), "live")
}

// gpusWork reports whether the GPU at a PCI address responds or, if bus is "", whether all do. snapshot may be nil.
func gpusWork(snapshot *telemetry.Snapshot, bus string) bool {
	if snapshot == nil || snapshot.GPUsAt.IsZero() {
		return false
	}
	if bus != "" {
		sample := &gpuAt(snapshot, bus).Sample
		return sample.BusID != "" && sample.Failure() == ""
	}
	return !slices.ContainsFunc(snapshot.GPUs, func(gpu telemetry.GPU) bool { return gpu.Sample.Failure() != "" })
}

// nicWorks reports whether the NIC at a PCI address has a port that is up. If sysfs does not have that address, any
// RDMA port stands in for it.
func nicWorks(hostRoot, bus string) bool {
	const rdmaStates, active = "infiniband/*/ports/*/state", "4: ACTIVE"
	functions := filepath.Join(hostRoot, "sys/bus/pci/devices", bus+".*")
	if found, _ := filepath.Glob(functions); len(found) == 0 {
		return anyFileReads(filepath.Join(hostRoot, "sys/class", rdmaStates), active)
	}
	return anyFileReads(filepath.Join(functions, rdmaStates), active) || anyFileReads(filepath.Join(functions, "net/*/operstate"), "up")
}

// anyFileReads reports whether a file that matches a pattern consists of the given line.
func anyFileReads(pattern, line string) bool {
	paths, _ := filepath.Glob(pattern) // a malformed pattern matches nothing
	return slices.ContainsFunc(paths, func(path string) bool {
		data, err := os.ReadFile(path)
		return err == nil && strings.TrimSpace(string(data)) == line
	})
}

// gpuAt returns the GPU at a PCI address without a function. An unknown GPU is named after the
// address and provides no devices, so that its faults concern the whole node.
func gpuAt(snapshot *telemetry.Snapshot, bus string) *telemetry.GPU {
	if snapshot != nil {
		for i := range snapshot.GPUs {
			if trimFunction(snapshot.GPUs[i].Sample.BusID) == bus {
				return &snapshot.GPUs[i]
			}
		}
	}
	return &telemetry.GPU{Name: bus}
}
