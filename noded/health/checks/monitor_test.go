package checks

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"muster/gres/gpumon"
	"muster/health"
	"muster/internal/clock"
	"muster/internal/panics"
	"muster/noded/health/checks/kmsg"
	"muster/noded/health/checks/report"
	"muster/noded/telemetry"
)

// host is a machine with two GPUs, an active and an uncabled InfiniBand port, and a Monitor whose
// time the test advances.
type host struct {
	*Monitor
	t        testing.TB
	root     string
	now      time.Time
	snapshot telemetry.Snapshot
	logs     bytes.Buffer
}

func newHost(t testing.TB) *host {
	h := &host{t: t, root: t.TempDir(), now: time.Now()}
	h.restoreHardware()
	h.open("boot-1")
	return h
}

func (h *host) restoreHardware() {
	h.snapshot = telemetry.Snapshot{Ports: []telemetry.Port{
		{Name: "mlx5_0/1", RDMA: true, Up: true, State: "ACTIVE", BitsPerSecond: 400e9, Errors: new(uint64), LinkDowns: new(uint64)},
		{Name: "mlx5_1/1", RDMA: true, State: "DOWN"},
		{Name: "eth0", Up: true, State: "up"},
	}}
	for i := range 2 {
		h.snapshot.GPUs = append(h.snapshot.GPUs, healthyGPU(i))
	}
}

func healthyGPU(i int) telemetry.GPU {
	return telemetry.GPU{
		Name: fmt.Sprint("gpu", i), GRES: "gpu", Indexes: []uint32{uint32(i)},
		Sample: gpumon.Sample{
			Index: i, BusID: fmt.Sprintf("0000:%02x:00.0", i+1), Resets: new(uint64),
			Temperature: new(uint64(60)), SlowdownTemperature: new(uint64(89)),
			Throttle:  []gpumon.ThrottleReason{gpumon.ThrottlePowerCap},
			PCIeWidth: new(uint64(16)), PCIeMaxWidth: new(uint64(16)), PCIeReplays: new(uint64), ECCUncorrected: new(uint64),
			Links: []gpumon.Link{{Index: 0, Up: true}, {Index: 1}},
		},
	}
}

func (h *host) open(bootID string) {
	log := slog.New(slog.NewTextHandler(&h.logs, nil))
	guard := panics.NewGuard(log)
	h.t.Cleanup(func() {
		if guard.Count() > 0 {
			h.t.Errorf("a check panicked:\n%s", &h.logs)
		}
	})
	h.Monitor = NewMonitor(Config{
		HostRoot:     h.root,
		Reporter:     report.Open(report.Config{Path: filepath.Join(h.root, "health.json"), BootID: bootID, LeaderNow: time.Now, Log: log}),
		Snapshot:     func() *telemetry.Snapshot { return &h.snapshot },
		JobPIDs:      func(context.Context) (map[int]bool, error) { return map[int]bool{100: true}, nil },
		WasHeldSince: func(int, time.Time) bool { return false },
		Log:          log,
		Panics:       guard,
	})
}

// restart saves the findings and starts a new daemon.
func (h *host) restart(bootID string) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	h.cfg.Reporter.Run(ctx, func(*health.Report) {})
	h.open(bootID)
}

func (h *host) configure(change func(*health.NodeConfig)) {
	config := h.cfg.Reporter.Config()
	change(&config)
	h.cfg.Reporter.Configure(config)
}

// sample publishes one snapshot per second.
func (h *host) sample(seconds int) {
	for range seconds {
		h.now = h.now.Add(time.Second)
		h.snapshot.At = h.now
		h.snapshot.PortsAt = h.now
		if h.snapshot.MonitorError == "" {
			h.snapshot.GPUsAt = h.now
		}
		h.HandleSnapshot(&h.snapshot)
	}
}

func (h *host) write(name, content string) {
	path := filepath.Join(h.root, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644)); err != nil {
		h.t.Fatal(err)
	}
}

// want checks the latest polled findings, each written as "CHECK DEVICE SEVERITY".
func (h *host) want(want ...string) {
	h.t.Helper()
	var got []string
	for _, name := range []string{"gpu-monitor", "gpus", "pci", "ports", "watchdog", "test"} {
		for _, f := range h.cfg.Reporter.Active(name) {
			got = append(got, fmt.Sprint(f.Check, " ", f.Device, " ", f.Severity))
			if f.Response().Text == "" {
				h.t.Errorf("the default policy has no row for %+v", f)
			}
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		h.t.Errorf("findings = %q, want %q", got, want)
	}
}

// wantEvents checks and acknowledges the new events, each written as "CHECK CODE DEVICE xCOUNT".
func (h *host) wantEvents(want ...string) {
	h.t.Helper()
	h.cfg.Reporter.TakeUnsent()
	r := h.cfg.Reporter.Report()
	h.cfg.Reporter.Acknowledge(r.Seq)
	var got []string
	for _, e := range r.Events {
		if e.Reset {
			got = append(got, "reset "+e.Finding.Device)
		} else {
			got = append(got, fmt.Sprintf("%s %d %s%v x%d", e.Finding.Check, e.Finding.ErrorCode, e.Finding.Device, e.Finding.Indexes, e.Count))
		}
	}
	if !slices.Equal(got, want) {
		h.t.Errorf("events = %q, want %q", got, want)
	}
}

func (h *host) newSource() *source { return &source{name: "test", reporter: h.cfg.Reporter} }

func TestMonitor_FindsPolledFaults(t *testing.T) {
	gpu := func(change func(*gpumon.Sample)) func(*telemetry.Snapshot) {
		return func(s *telemetry.Snapshot) { change(&s.GPUs[1].Sample) }
	}
	for _, tt := range []struct {
		name    string
		fault   func(*telemetry.Snapshot)
		samples int // until it is found
		want    []string
	}{
		{"monitor", func(s *telemetry.Snapshot) { s.MonitorError = "Driver Not Loaded" }, 1, []string{"gpu-monitor  degraded"}},
		{"lost", gpu(func(s *gpumon.Sample) { *s = gpumon.Sample{Lost: "lost"} }), 1, []string{"gpu-lost gpu1 broken"}},
		{"ecc", gpu(func(s *gpumon.Sample) { s.ECCUncorrected = new(uint64(1)) }), 1, []string{"ecc gpu1 broken"}},
		{"contained ecc", gpu(func(s *gpumon.Sample) {
			s.ECCUncorrected = new(uint64(1))
			s.RemapPending = true
		}), 1, []string{"ecc gpu1 degraded", "row-remap gpu1 degraded"}},
		{"remap failed", gpu(func(s *gpumon.Sample) { s.RemapFailed = true }), 1, []string{"row-remap gpu1 broken"}},
		{"page retirement", gpu(func(s *gpumon.Sample) { s.RetirementPending = true }), 1, []string{"row-remap gpu1 degraded"}},
		{"ecc on a retired page", gpu(func(s *gpumon.Sample) {
			s.ECCUncorrected = new(uint64(1))
			s.RetirementPending = true
		}), 1, []string{"ecc gpu1 broken", "row-remap gpu1 degraded"}},
		{"unrepairable", gpu(func(s *gpumon.Sample) { s.MemoryUnrepairable = true }), 1, []string{"row-remap gpu1 broken"}},
		{"hardware slowdown", gpu(func(s *gpumon.Sample) {
			s.Throttle[0], s.PerformanceState = gpumon.ThrottleHardware, new(uint64(2))
		}), 2, []string{"gpu-slowdown gpu1 degraded"}},
		{"temperature", gpu(func(s *gpumon.Sample) { *s.Temperature = 89 }), 2, []string{"thermal gpu1 degraded"}},
		{"throttle", gpu(func(s *gpumon.Sample) { s.Throttle[0] = gpumon.ThrottleThermal }), 2, []string{"thermal gpu1 degraded"}},
		{"mild throttle", gpu(func(s *gpumon.Sample) { s.Throttle[0] = gpumon.ThrottleSoftwareThermal }), 2, []string{"thermal gpu1 info"}},
		{"slow driver", gpu(func(s *gpumon.Sample) { *s = gpumon.Sample{Unresponsive: "busy"} }), 1, []string{"gpu-hang gpu1 degraded"}},
		{"brake", gpu(func(s *gpumon.Sample) { s.Throttle[0] = gpumon.ThrottlePowerBrake }), 2, []string{"gpu-slowdown gpu1 degraded"}},
		{"pcie", gpu(func(s *gpumon.Sample) { *s.PCIeWidth = 8 }), 2, []string{"pcie-degraded gpu1 degraded"}},
		{"nvlink", gpu(func(s *gpumon.Sample) { s.Links[0].Up = false }), 1, []string{"nvlink-down gpu1 broken"}},
		{"fabric", gpu(func(s *gpumon.Sample) { s.Fabric = gpumon.FabricFailed }), 1, []string{"nvlink-fabric gpu1 degraded"}},
		{"no fabric", gpu(func(s *gpumon.Sample) { s.Fabric = gpumon.FabricPending }), 1, []string{"nvlink-fabric gpu1 info"}},
		{"corrected", gpu(func(s *gpumon.Sample) { s.ECCCorrected = new(uint64(90e6)) }), 1, []string{"ecc gpu1 degraded"}},
		{"sram", gpu(func(s *gpumon.Sample) { s.SRAMThresholdExceeded = new(true) }), 1, []string{"ecc gpu1 degraded"}},
		{"recovery", gpu(func(s *gpumon.Sample) { s.Recovery = gpumon.RecoveryReboot }), 1, []string{"gpu-recovery gpu1 degraded"}},
		{"port down", func(s *telemetry.Snapshot) { s.Ports[0].Up = false }, 1, []string{"ib-down mlx5_0/1 degraded"}},
		{"port gone", func(s *telemetry.Snapshot) { s.Ports = s.Ports[1:] }, 1, []string{"ib-down mlx5_0/1 degraded"}},
		{"port slow", func(s *telemetry.Snapshot) { s.Ports[0].BitsPerSecond /= 4 }, 1, []string{"link-rate mlx5_0/1 degraded"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := newHost(t)
			h.sample(3)
			tt.fault(&h.snapshot)
			h.sample(tt.samples - 1)
			h.want()
			h.sample(1)
			h.want(tt.want...)
			h.restart("boot-1")
			h.sample(1)
			h.want(tt.want...)
			h.restoreHardware()
			h.sample(1)
			h.want()
			h.wantEvents()
		})
	}
}

func TestMonitor_FailedQueryClearsNoErrors(t *testing.T) {
	h := newHost(t)
	sample := &h.snapshot.GPUs[1].Sample
	for _, count := range []*uint64{new(uint64(1)), nil} {
		sample.ECCUncorrected = count
		h.sample(1)
		h.want("ecc gpu1 broken")
	}
}

func TestMonitor_SparesHealthyHardware(t *testing.T) {
	h := newHost(t)
	*h.snapshot.GPUs[0].Sample.PCIeWidth = 4 // in an x8 slot
	display := &h.snapshot.GPUs[1]
	display.GRES = ""
	*display.Sample.Temperature = 95
	h.snapshot.Ports = append(h.snapshot.Ports, telemetry.Port{Name: "mlx5_9/1", RDMA: true, IsVirtual: true, Up: true})
	h.sample(2)
	h.snapshot.Ports = h.snapshot.Ports[:2] // a container takes the virtual function, and eth0 goes
	h.sample(60)
	h.want("pcie-degraded gpu0 info")

	h.snapshot.Ports[0].Name = "ibp24s0/1"
	h.restart("boot-2")
	h.sample(2)
	h.want("pcie-degraded gpu0 info")

	h.SetFabricNICs([]string{"mlx5_1"})
	h.configure(func(c *health.NodeConfig) { c.Checks.MinPCIeWidth = 16 })
	h.sample(2)
	h.want("ib-down mlx5_1/1 degraded", "pcie-degraded gpu0 degraded")
	h.restart("boot-2") // the roles of the NICs are unknown until the leader sends them
	h.sample(2)
	h.want("ib-down mlx5_1/1 degraded", "pcie-degraded gpu0 degraded")
}

func TestMonitor_KeepsFaultsThatItCannotSee(t *testing.T) {
	h := newHost(t)
	h.snapshot.GPUs[0].Sample.RemapFailed = true
	h.sample(1)
	h.restart("boot-1")
	h.restoreHardware()
	h.snapshot.MonitorError = "timeout"
	h.sample(5)
	h.want("gpu-monitor  degraded", "row-remap gpu0 broken")
	h.snapshot.MonitorError = ""
	h.snapshot.GPUs[0].Sample.Lost = "lost"
	h.sample(5)
	h.want("gpu-lost gpu0 broken", "row-remap gpu0 broken")
}

func TestPorts_OutagesAndFlaps(t *testing.T) {
	h := newHost(t)
	port := &h.snapshot.Ports[0]
	h.sample(1)
	port.Up = false
	*port.LinkDowns++
	h.sample(31)
	h.want("ib-down mlx5_0/1 broken")
	h.restart("boot-1")
	h.sample(1)
	h.want("ib-down mlx5_0/1 broken")
	port.Up = true
	h.sample(1)
	h.wantEvents()

	for range maxFlaps {
		h.want()
		*port.LinkDowns++
		h.sample(10)
		h.wantEvents("link-flap 1 mlx5_0/1[] x1")
	}
	h.want("link-flap mlx5_0/1 degraded")
	h.sample(600)
	h.want()
}

func TestPorts_RisingErrors(t *testing.T) {
	h := newHost(t)
	port := &h.snapshot.Ports[0]
	*port.Errors = 50000 // long ago
	h.sample(10)
	*port.Errors += 5000 // one burst
	h.sample(1)
	h.want("link-errors mlx5_0/1 info")
	h.sample(180)
	h.want()
	for range 180 {
		*port.Errors += 10
		h.sample(1)
	}
	h.want("link-errors mlx5_0/1 degraded")
	h.restart("boot-1")
	h.sample(30)
	h.want("link-errors mlx5_0/1 degraded")
	h.sample(31)
	h.want()
}

func TestGPUErrors_JoinsOrigins(t *testing.T) {
	const line = "NVRM: Xid (PCI:0000:02:00): 79, GPU has fallen off the bus."
	steps := map[rune]func(*host, *kernelLog){
		'k': func(_ *host, log *kernelLog) { log.handleRecord(kmsg.Record{Seq: log.next, Text: line}) },
		'o': func(_ *host, log *kernelLog) {
			log.handleRecord(kmsg.Record{Seq: log.next, Text: "NVRM: GPU 0000:02:00.0: GPU has fallen off the bus."})
		},
		'm': func(h *host, _ *kernelLog) { h.HandleEvent(h.snapshot.GPUs[1], gpumon.Event{Index: 1, Xid: 79}) },
		'r': func(h *host, _ *kernelLog) {
			*h.snapshot.GPUs[1].Sample.Resets++
			h.sample(1)
		},
	}
	const once = "xid 79 gpu1[1] x1"
	for order, want := range map[string][]string{
		"m":    {once},
		"km":   {once},
		"mk":   {once},
		"kom":  {once},
		"kmkm": {"xid 79 gpu1[1] x2"},
		"kmr":  {once, "reset gpu1"},
		"krm":  {once, "reset gpu1", once},
		"mrkm": {once, "reset gpu1", once},
	} {
		t.Run(order, func(t *testing.T) {
			h := newHost(t)
			h.sample(1)
			log := &kernelLog{cfg: &h.cfg, gpuErrors: h.gpuErrors, live: true}
			for _, step := range order {
				steps[step](h, log)
			}
			h.wantEvents(want...)
		})
	}
}

func TestGPUErrors_BoundsVendorCodes(t *testing.T) {
	h := newHost(t)
	for code := range uint32(1000) {
		h.HandleEvent(h.snapshot.GPUs[0], gpumon.Event{Code: code + 1, Severity: "broken", Text: "HBM error"})
	}
	if f := h.cfg.Reporter.Findings()[0]; f.Severity != broken || f.Summary != "GPU error 1: HBM error" {
		t.Errorf("got %+v", f)
	}
	h.wantEvents("gpu-error 1 gpu0[0] x1", "gpu-error 2 gpu0[0] x1", "gpu-error 3 gpu0[0] x1", "gpu-error 4 gpu0[0] x1", "gpu-error 0 gpu0[0] x996")
}

func TestKernelLog_ReadsEachRecordOnce(t *testing.T) {
	h := newHost(t)
	var records []string
	logXid := func(priority int, age time.Duration, bus string, code int) {
		microseconds := clock.MonotonicMS()*1000 - age.Microseconds()
		records = append(records, fmt.Sprintf("%d,%d,%d,-;NVRM: Xid (PCI:0000:%s:00): %d, text\n", priority, len(records), microseconds, bus, code))
	}
	read := func() {
		h.write("dev/kmsg", strings.Join(records, ""))
		ctx, cancel := context.WithCancel(t.Context())
		log := &kernelLog{cfg: &h.cfg, gpuErrors: h.gpuErrors}
		log.follow(ctx, cancel)
	}
	logXid(4, time.Hour, "01", 48)
	logXid(4, time.Hour, "01", 79)
	logXid(4, time.Minute, "02", 119)
	logXid(12, 0, "02", 95) // written by a process
	read()
	h.wantEvents("xid 48 gpu0[0] x1", "xid 79 gpu0[0] x1", "xid 119 gpu1[1] x1")

	h.restart("boot-1")
	logXid(4, time.Hour, "ff", 62)
	read()
	h.wantEvents("xid 62 0000:ff:00[] x1")

	h.restart("boot-2")
	records = nil
	logXid(4, time.Hour, "01", 143)
	read()
	h.wantEvents("xid 143 gpu0[0] x1")
}

func TestKernelLog_OldMessagesCountOnlyIfTheDeviceIsStillDown(t *testing.T) {
	const (
		offBus     = "NVRM: Xid (PCI:0000:01:00): 79, GPU has fallen off the bus."
		nicTimeout = "mlx5_core 0000:5e:00.0: wait_func:1132:(pid 1): ENABLE_HCA(0x104) timeout. Will cause a leak of a command resource"
		portState  = "sys/bus/pci/devices/0000:5e:00.0/infiniband/mlx5_0/ports/1/state"
	)
	for _, tt := range []struct {
		name, text string
		age        time.Duration
		prepare    func(*host)
		want       health.Severity
	}{
		{"GPU works", offBus, time.Hour, func(*host) {}, info},
		{"GPU is lost", offBus, time.Hour, func(h *host) { h.snapshot.GPUs[0].Sample.Lost = "lost" }, broken},
		{"recent", offBus, time.Minute, func(*host) {}, broken},
		{"while the daemon was stopped", offBus, time.Hour, func(h *host) { h.restart("boot-1") }, broken},
		{"NIC works", nicTimeout, time.Minute, func(*host) {}, info},
		{"NIC works after each boot", nicTimeout, time.Minute, func(h *host) { h.restart("boot-2") }, info},
		{"NIC is down", nicTimeout, time.Minute, func(h *host) { h.write(portState, "1: DOWN\n") }, degraded},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := newHost(t)
			h.write(portState, "4: ACTIVE\n")
			h.sample(1)
			tt.prepare(h)
			log := &kernelLog{cfg: &h.cfg, gpuErrors: h.gpuErrors}
			log.handleRecord(kmsg.Record{Text: tt.text, SinceBoot: time.Duration(clock.MonotonicMS())*time.Millisecond - tt.age})
			if got := h.cfg.Reporter.Findings(); len(got) != 1 || got[0].Severity != tt.want {
				t.Errorf("got %+v, want one finding of severity %s", got, tt.want)
			}
		})
	}
}

func TestPCIe_WidthCountsOnlyUnderLoad(t *testing.T) {
	h := newHost(t)
	h.holdGPUs(true)
	s := &h.snapshot.GPUs[0].Sample
	h.sample(1)
	*s.PCIeWidth = 8
	for _, step := range []struct {
		load, resets uint64
		want         string
	}{{0, 0, "info"}, {90, 0, "degraded"}, {0, 0, "degraded"}, {0, 1, "info"}} {
		s.Utilization = &step.load
		s.Resets = &step.resets
		h.sample(2)
		h.want("pcie-degraded gpu0 " + step.want)
	}
}

func TestKernelLog_UnreadableIsOneLogLine(t *testing.T) {
	h := newHost(t)
	log := &kernelLog{cfg: &h.cfg, gpuErrors: h.gpuErrors}
	log.follow(t.Context(), func() {})
	if lines := strings.Count(h.logs.String(), "\n"); lines != 1 || len(h.cfg.Reporter.Findings()) != 0 {
		t.Errorf("got findings %v and the log:\n%s", h.cfg.Reporter.Findings(), &h.logs)
	}
}

func TestSelectMounts(t *testing.T) {
	mounts, err := mountinfo.GetMountsFromReader(strings.NewReader(`1 0 8:1 / / rw - ext4 /dev/sda1 rw
2 1 8:2 / /boot rw - ext4 /dev/sda2 rw
3 1 8:3 / /local rw - xfs /dev/sda3 rw
4 1 0:40 / /my\040data rw shared:1 - nfs4 fs:/data rw
5 1 0:40 /sub /bind rw - nfs4 fs:/data/sub rw
6 1 0:41 / /home rw - autofs auto.home rw
7 6 0:42 / /home/a rw - nfs4 fs:/home/a rw
8 6 0:43 / /home/b rw - nfs4 fs:/home/b rw
9 1 0:44 / /user rw - fuse.glusterfs x rw,user_id=1000,group_id=0
10 1 0:45 / /gluster rw - fuse.glusterfs x rw,user_id=0,group_id=0
`), nil)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, target := range selectMounts(mounts, []string{"/local", "/home/b", "/missing"}) {
		got = append(got, fmt.Sprint(target.path, " ", target.checkSpace))
	}
	want := []string{"/local true", "/home/b false", "/missing false", "/ true", "/my data false", "/gluster false"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestMounts_HangCostsOneGoroutine(t *testing.T) {
	h := newHost(t)
	h.write("proc/self/mountinfo", "40 1 0:40 / /shared rw - nfs4 fs:/shared rw\n")
	path := filepath.Join(h.root, "shared")
	if err := unix.Mkfifo(path, 0o600); err != nil { // blocks open(2)
		t.Fatal(err)
	}
	probe := &mountProbe{hostRoot: h.root, log: h.cfg.Log, pending: map[string]*mountQuery{}}
	s := h.newSource()
	poll := func() {
		h.now = h.now.Add(time.Second)
		s.run(h.now, func(p *poll) { probe.run(t.Context(), p) })
	}
	h.configure(func(c *health.NodeConfig) { c.Checks.MountTimeoutMS = 6 })
	before := runtime.NumGoroutine()
	for range 100 {
		poll()
	}
	h.want("mount-hang /shared degraded")
	if added := runtime.NumGoroutine() - before; added > 1 {
		t.Errorf("100 polls left %d goroutines", added)
	}

	writer, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	<-probe.pending["/shared"].done
	h.configure(func(c *health.NodeConfig) {
		c.Checks.MountTimeoutMS = 60000
		c.Mounts = []string{"/scratch"}
	})
	poll()
	h.want("mount-hang /scratch degraded")
}

func TestCheckFreeSpace(t *testing.T) {
	const mb = 256 // blocks
	for _, tt := range []struct {
		name string
		stat unix.Statfs_t
		full bool
	}{
		{"99% used", unix.Statfs_t{Blocks: 500_000 * mb, Bavail: 5000 * mb}, false},
		{"small", unix.Statfs_t{Blocks: 64 * mb, Bavail: 60 * mb, Files: 500, Ffree: 400}, false},
		{"image", unix.Statfs_t{Blocks: 2000 * mb, Flags: unix.ST_RDONLY}, false},
		{"unlimited", unix.Statfs_t{}, false},
		{"full", unix.Statfs_t{Blocks: 500_000 * mb, Bavail: 99 * mb}, true},
		{"no inodes", unix.Statfs_t{Blocks: 500_000 * mb, Bavail: 5000 * mb, Files: 1e6, Ffree: 10}, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			tt.stat.Bsize = 4096
			p := &poll{config: health.NodeConfig{Checks: health.DefaultCheckConfig()}}
			checkFreeSpace(p, "/", &tt.stat)
			if (len(p.findings) > 0) != tt.full {
				t.Errorf("findings = %v, want full = %t", p.findings, tt.full)
			}
		})
	}
}

func TestProbeCounters(t *testing.T) {
	h := newHost(t)
	s := h.newSource()
	poll := func(corrected, fatal int) {
		h.write("sys/devices/system/edac/mc/mc0/ce_count", fmt.Sprintln(corrected))
		h.write("sys/devices/system/edac/mc/mc1/ue_count", fmt.Sprintln(fatal-1))
		h.write("sys/bus/pci/devices/0000:02:00.0/aer_dev_correctable", fmt.Sprintf("RxErr 0\nTOTAL_ERR_COR %d\n", corrected))
		h.write("sys/bus/pci/devices/0000:02:00.0/aer_dev_fatal", fmt.Sprintf("DLP 0\nTOTAL_ERR_FATAL %d\n", fatal))
		h.now = h.now.Add(errorWindow)
		s.run(h.now, func(p *poll) {
			probeEDAC(p, h.host)
			probeAER(p, h.host, &h.snapshot)
		})
	}
	poll(5000, 1)
	poll(6000, 1)
	h.want()
	h.wantEvents()
	poll(7000, 2)
	h.want("edac mc0 info", "edac mc1 degraded", "pcie-errors gpu1 info")
	h.wantEvents("pcie-errors 2 gpu1[1] x1")
}

func TestLeaderClock(t *testing.T) {
	h := newHost(t)
	s := h.newSource()
	hear := func(after, leaderAhead time.Duration) {
		h.now = h.now.Add(after)
		h.clock.observe(h.now.Round(0).Add(leaderAhead), h.now)
		s.run(h.now, h.clock.probe)
		s.run(h.now.Add(time.Second), h.clock.probe)
	}
	hear(0, 0)
	hear(time.Hour, -time.Minute) // a delayed message
	hear(time.Second, -time.Minute)
	h.want()
	hear(recheckDelay, -time.Minute)
	h.want("clock-offset  info")
	h.restart("boot-1")
	s = h.newSource()
	s.run(h.now, h.clock.probe)
	h.want("clock-offset  info")
	hear(time.Second, time.Second)
	h.want()
	hear(time.Second, time.Minute)
	h.want("clock-offset  info")
}

func TestMonitor_ReportsHungProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		h.sample(1) // the ports are never read again
		release := make(chan struct{})
		probe := &periodicProbe{name: "stuck", interval: func() time.Duration { return time.Second }, run: func(context.Context, *poll) { <-release }}
		go h.repeat(t.Context(), probe, func() {})
		go h.watch(t.Context(), []*periodicProbe{probe})
		time.Sleep(probeTimeout)
		h.want()
		time.Sleep(probeTimeout)
		h.want("probe-hang ports degraded", "probe-hang stuck degraded")
		close(release)
		time.Sleep(2 * watchdogInterval)
		h.want("probe-hang ports degraded")
	})
}

// BenchmarkHandleSnapshot measures the checks of one second's readings of 8 GPUs and 8 ports.
func BenchmarkHandleSnapshot(b *testing.B) {
	h := newHost(b)
	h.snapshot = telemetry.Snapshot{}
	for i := range 8 {
		h.snapshot.GPUs = append(h.snapshot.GPUs, healthyGPU(i))
		h.snapshot.Ports = append(h.snapshot.Ports, telemetry.Port{Name: fmt.Sprintf("mlx5_%d/1", i), RDMA: true, Up: true})
	}
	for b.Loop() {
		h.sample(1)
	}
}
