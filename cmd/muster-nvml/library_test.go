//go:build cgo

package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/gres/gpumon"
	"muster/noded/host/inventory"
	"muster/noded/telemetry"
)

// TestMain lets the test binary act as muster-nvml when it is executed under that name.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "muster-nvml" {
		main()
		return
	}
	os.Exit(m.Run())
}

// installStandIn compiles testdata/nvml.c, makes child processes load it as NVML, and returns the
// path of muster-nvml.
func installStandIn(t testing.TB, flags ...string) string {
	t.Helper()
	dir := t.TempDir()
	args := append(flags, "-shared", "-fPIC", "-o", filepath.Join(dir, "libnvidia-ml.so.1"), "testdata/nvml.c")
	if out, err := exec.Command("cc", args...).CombinedOutput(); err != nil {
		t.Fatalf("cc: %v\n%s", err, out)
	}
	t.Setenv("LD_LIBRARY_PATH", dir)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(dir, "muster-nvml")
	if err := os.Symlink(self, program); err != nil {
		t.Fatal(err)
	}
	return program
}

func TestLibrary_ReadingsAndFaults(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	cmd := exec.CommandContext(ctx, installStandIn(t))
	cmd.Env = append(os.Environ(), "STANDIN_LOST=7", gpumon.IntervalVariable+"=250")
	cmd.Stderr = os.Stderr
	stdin, _ := cmd.StdinPipe() // these fail only if the command has started
	stdout, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer cancel()
	lines := bufio.NewScanner(stdout)
	waitFor := func(ok func(*gpumon.Message) bool) *gpumon.Message {
		t.Helper()
		for lines.Scan() {
			m, err := gpumon.Parse(lines.Bytes())
			if err != nil {
				t.Fatal(err)
			}
			if ok(m) {
				return m
			}
		}
		t.Fatal("muster-nvml exited")
		return nil
	}

	first := waitFor(func(*gpumon.Message) bool { return true })
	if len(first.Inventory) != 7 || len(first.Samples) != 8 || first.Samples[7].Lost != "GPU is lost" {
		t.Fatalf("first line: %+v; want 7 GPUs and a lost one", first)
	}
	if !*first.Samples[6].SRAMThresholdExceeded || first.Samples[2].SMActivity != nil {
		t.Errorf("first line: %+v; want the SRAM threshold of GPU 6 exceeded, and no activity yet", first)
	}
	sample := waitFor(func(m *gpumon.Message) bool { return m.Samples[2].SMActivity != nil }).Samples[2]
	if len(sample.Links) != 18 || *sample.Links[5].Errors != 3 || *sample.Links[6].Errors != 0 {
		t.Errorf("links: %+v; want 18, with 3 errors on link 5", sample.Links)
	}
	sample.Links = nil
	checkJSON(t, sample, `{"index":2,"uuid":"GPU-2","serial":"1652923000001","bus_id":"0000:30:00.0","model":"NVIDIA H100 80GB HBM3",`+
		`"driver_version":"570.86.15","firmware_version":"96.00.74.00.01","resets":0,`+
		`"utilization_percent":92,"memory_utilization_percent":40,"memory_used_bytes":32212254720,"memory_total_bytes":85899345920,`+
		`"processes":[{"pid":4002}],"sm_activity_percent":2,"sm_occupancy_percent":3,"tensor_activity_percent":5,`+
		`"pcie_receive_bytes_per_second":22020096,"pcie_send_bytes_per_second":20971520,`+
		`"link_receive_bytes_per_second":62914560,"link_send_bytes_per_second":63963136,`+
		`"temperature_celsius":61,"memory_temperature_celsius":70,"slowdown_temperature_celsius":89,`+
		`"power_milliwatts":650000,"energy_millijoules":5000000000,"sm_clock_mhz":1980,"memory_clock_mhz":2619,"throttle":["power_cap"],`+
		`"ecc_corrected":3,"ecc_uncorrected":0,"remapped_rows_correctable":1,"remapped_rows_uncorrectable":0,`+
		`"sram_threshold_exceeded":false,"pcie_generation":5,"pcie_max_generation":5,`+
		`"pcie_width":16,"pcie_max_width":16,"pcie_replays":2,"link_received_bytes":1048576,"link_sent_bytes":1048576,"fabric":"ready",`+
		`"fabric_health":{"access_timeout_recovery":false,"degraded_bandwidth":false,"route_recovery":false,"route_unhealthy":false},`+
		`"fabric_domain":"ab000000-0000-0000-0000-000000000001.7"}`)

	fmt.Fprintln(stdin, "3 79")
	checkJSON(t, waitFor(func(m *gpumon.Message) bool { return m.Event != nil }).Event, `{"index":3,"xid":79}`)
	later := waitFor(func(m *gpumon.Message) bool { return m.Samples != nil && m.Samples[3].Lost != "" })
	checkJSON(t, later.Samples[3], `{"index":3,"uuid":"GPU-3","serial":"1652923000001","bus_id":"0000:40:00.0","model":"NVIDIA H100 80GB HBM3",`+
		`"driver_version":"570.86.15","firmware_version":"96.00.74.00.01","lost":"GPU is lost","resets":0}`)
	if s := later.Samples[4]; s.Lost != "" || *s.Utilization != 94 {
		t.Errorf("GPU 4 is affected by the loss of GPU 3: %+v", s)
	}
}

// Calling a function that the library lacks would terminate the program.
func TestLibrary_OldDriver(t *testing.T) {
	out, err := exec.Command(installStandIn(t, "-DOLD_DRIVER"), "--once").CombinedOutput()
	if err != nil || !strings.Contains(string(out), `"throttle":["power_cap"]`) || !strings.Contains(string(out), `"memory_used_bytes":33285996544`) {
		t.Errorf("muster-nvml --once: %v\n%s", err, out)
	}
	if !strings.Contains(string(out), `"pcie_receive_bytes_per_second":2048,"pcie_send_bytes_per_second":1024`) || strings.Contains(string(out), "activity") {
		t.Errorf("without GPM, want the PCIe throughput and no activity:\n%s", out)
	}
}

func TestLibrary_ReportsLoaderMessage(t *testing.T) {
	program := installStandIn(t)
	if err := os.Truncate(filepath.Join(filepath.Dir(program), "libnvidia-ml.so.1"), 0); err != nil {
		t.Fatal(err)
	}
	const want = "libnvidia-ml.so.1: file too short"
	if out, err := exec.Command(program, "--once").CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
		t.Errorf("got %q and error %v, want a failure with %q", out, err, want)
	}
}

func checkJSON(t *testing.T, value any, want string) {
	t.Helper()
	if got, err := json.Marshal(value); err != nil || string(got) != want {
		t.Errorf("got %s, %v\nwant %s", got, err, want)
	}
}

// BenchmarkMonitoring measures the CPU time of muster-nvml, including its start, and of noded's
// sampler for 8 GPUs. An operation is one sample, which takes a second: use -benchtime 60x.
func BenchmarkMonitoring(b *testing.B) {
	sampler := telemetry.NewSampler(telemetry.Config{Log: slog.Default()})
	var gpus []inventory.GPU
	for i := range 8 {
		gpus = append(gpus, inventory.GPU{Number: i, GRES: "gpu"})
	}
	sampler.Configure(gpus, []string{installStandIn(b)})
	sampled := make(chan struct{}, 1)
	var sampledAt time.Time
	sampler.OnSnapshot(func(s *telemetry.Snapshot) {
		if s.GPUsAt != sampledAt && len(sampled) == 0 {
			sampledAt = s.GPUsAt
			sampled <- struct{}{}
		}
	})
	ctx, cancel := context.WithCancel(b.Context())
	stopped := make(chan struct{})
	self := cpuTime(b, syscall.RUSAGE_SELF)
	children := cpuTime(b, syscall.RUSAGE_CHILDREN)
	go func() {
		defer close(stopped)
		sampler.Run(ctx)
	}()
	<-sampled
	for b.Loop() {
		<-sampled
	}
	cancel()
	<-stopped
	b.ReportMetric(100*(cpuTime(b, syscall.RUSAGE_SELF)-self).Seconds()/b.Elapsed().Seconds(), "sampler-%core")
	b.ReportMetric(100*(cpuTime(b, syscall.RUSAGE_CHILDREN)-children).Seconds()/b.Elapsed().Seconds(), "monitor-%core")
}

func cpuTime(b *testing.B, who int) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(who, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
