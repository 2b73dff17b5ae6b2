package telemetry

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"muster/gres"
	"muster/gres/gpumon"
	"muster/noded/host/hostio"
	"muster/noded/host/inventory"
)

// testSampler is a running Sampler with short delays.
type testSampler struct {
	t        *testing.T
	sampler  *Sampler
	changed  chan struct{}
	events   chan string
	warnings logCounter
}

// logCounter counts the lines written to it.
type logCounter struct{ lines atomic.Int32 }

func (c *logCounter) Write(b []byte) (int, error) {
	c.lines.Add(1)
	return len(b), nil
}

func startSampler(t *testing.T, cfg Config, silence time.Duration, gpus []inventory.GPU, command ...string) *testSampler {
	s := &testSampler{t: t, changed: make(chan struct{}, 1), events: make(chan string, 2*maxLinesPerSecond)}
	cfg.Log = slog.New(slog.NewTextHandler(&s.warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
	if cfg.HostRoot == "" {
		cfg.HostRoot = t.TempDir()
	}
	s.sampler = NewSampler(cfg)
	s.sampler.monitor.timing = timing{silence: silence, minBackoff: 20 * time.Millisecond, maxBackoff: 50 * time.Millisecond, minPublish: 10 * time.Millisecond}
	s.sampler.OnSnapshot(func(*Snapshot) {
		select {
		case s.changed <- struct{}{}:
		default:
		}
	})
	s.sampler.OnEvent(func(gpu GPU, e gpumon.Event) { s.events <- fmt.Sprint(gpu.Name, " ", e.Xid) })
	s.sampler.Configure(gpus, command)
	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		s.sampler.Run(ctx)
	}()
	t.Cleanup(func() {
		cancel()
		<-stopped
	})
	return s
}

func (s *testSampler) waitFor(what string, ok func(*Snapshot) bool) *Snapshot {
	s.t.Helper()
	timeout := time.After(30 * time.Second)
	for {
		latest := s.sampler.Latest()
		if latest != nil && ok(latest) {
			return latest
		}
		select {
		case <-s.changed:
		case <-timeout:
			s.t.Fatalf("timed out waiting for %s; latest snapshot: %+v", what, latest)
		}
	}
}

func (s *testSampler) first() *Snapshot {
	s.t.Helper()
	return s.waitFor("a snapshot", func(*Snapshot) bool { return true })
}

// wholeGPUs returns GPUs with the given PCI addresses, which may be empty.
func wholeGPUs(name string, vendor gres.Vendor, busIDs ...string) []inventory.GPU {
	var gpus []inventory.GPU
	for i, id := range busIDs {
		gpus = append(gpus, inventory.GPU{Number: i, BusID: id, Vendor: vendor, GRES: name, Devices: []inventory.Device{{Name: name, Index: uint32(i)}}})
	}
	return gpus
}

func oneGPU() []inventory.GPU { return wholeGPUs("gpu", gres.OtherVendor, "") }

// shell returns the command line of a script, in which sample prints a line of samples.
func shell(script string) []string {
	return []string{"/bin/sh", "-c", `sample() { echo '{"samples":[{"index":0}]}'; }; ` + script, "monitor"}
}

func writeFiles(t *testing.T, root string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		file := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSampler_FaultyMonitor(t *testing.T) {
	for _, c := range []struct {
		name, script string
		silence      time.Duration
		want         string
	}{
		{"exit", `echo Driver Not Loaded >&2; exit 1`, time.Minute, "exit status 1: Driver Not Loaded"},
		{"crash after one line", `sample; exit 2`, time.Minute, "exit status 2"},
		{"garbage", `echo oops; exit 1`, time.Minute, `invalid line "oops"`},
		{"silence", `sleep 600`, 50 * time.Millisecond, "no samples for 50ms"},
		{"only garbage", `while echo oops; do sleep 0.01; done`, 100 * time.Millisecond, "no samples for 100ms"},
		{"flood", `yes`, time.Minute, "more than 1000 lines"},
		{"flood of standard error", `yes >&2`, 50 * time.Millisecond, "no samples for 50ms"},
		{"overlong line", `cat /dev/zero`, time.Minute, "longer than 1 MiB"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := startSampler(t, Config{}, c.silence, oneGPU(), shell(c.script)...)
			failed := s.waitFor("a failure", func(s *Snapshot) bool { return s.MonitorError != "" })
			if !strings.Contains(failed.MonitorError, c.want) || failed.GPUs[0].Sample.Lost != "" {
				t.Errorf("snapshot %+v, want the error %q and no lost GPU", failed, c.want)
			}
			s.waitFor("several restarts", func(later *Snapshot) bool {
				if later.MonitorError != failed.MonitorError {
					t.Fatalf("the error changed to %q", later.MonitorError)
				}
				return later.At.Sub(failed.At) > 200*time.Millisecond
			})
			if n := s.warnings.lines.Load(); n > 2 {
				t.Errorf("logged %d lines, want at most one for invalid output and one for the failure", n)
			}
		})
	}
}

func TestSampler_Recovers(t *testing.T) {
	dir := t.TempDir()
	s := startSampler(t, Config{}, time.Minute, oneGPU(), shell(`[ -e `+dir+`/ok ] || exit 1; echo oops; sample; sample; sample; sleep 600`)...)
	if s.first().MonitorError == "" {
		t.Error("the first snapshot has no error")
	}
	writeFiles(t, dir, map[string]string{"ok": ""})
	s.waitFor("recovery", func(s *Snapshot) bool { return s.MonitorError == "" && !s.GPUsAt.IsZero() })
}

func TestSampler_MissingNVML(t *testing.T) {
	gpus := wholeGPUs("gpu", gres.NVIDIA, "0000:18:00.0")
	s := startSampler(t, Config{NVML: "/nonexistent/muster-nvml"}, time.Minute, gpus)
	if got := s.first(); !strings.Contains(got.MonitorError, "no such file") || got.GPUs[0].Sample.BusID != "0000:18:00.0" {
		t.Errorf("first snapshot %+v, want an error and the GPU's address", got)
	}
	s.sampler.Configure(gpus, []string{"none"})
	s.waitFor("monitoring to be off", func(s *Snapshot) bool { return s.Failure(&s.GPUs[0]) == `unmonitored: gpu_monitor is "none"` })
}

func TestSampler_EventAndReset(t *testing.T) {
	dir := t.TempDir()
	// The reset fails if the monitor is running, and the first time that it is tried.
	s := startSampler(t, Config{}, time.Minute, oneGPU(), shell(`cd `+dir+`
		if [ "$*" = "reset 0" ]; then kill -0 $(cat pid) && exit 1; [ -e tried ] && exit; touch tried; echo in use; exit 1; fi
		echo $$ >pid; sample; [ -e tried ] || echo '{"event":{"index":0,"xid":48}}'; sleep 600`)...)
	if got := <-s.events; got != "gpu0 48" {
		t.Errorf("event %q, want gpu0 48", got)
	}
	if err := s.sampler.ResetGPU(t.Context(), "gpu1"); err == nil {
		t.Error("reset an unknown GPU")
	}
	if err := s.sampler.ResetGPU(t.Context(), "gpu0"); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Errorf("first reset: %v, want the program's output", err)
	}
	if err := s.sampler.ResetGPU(t.Context(), "gpu0"); err != nil {
		t.Fatal(err)
	}
	got := s.waitFor("the reset", func(s *Snapshot) bool { return *s.GPUs[0].Sample.Resets == 1 })
	if got.MonitorError != "" || got.GPUs[0].LastXid != 0 {
		t.Errorf("after the reset: %+v", got)
	}
}

func TestDocumentedMonitor(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/gpu-monitor.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, example := range regexp.MustCompile("(?s)```json\n(.*?)```").FindAllSubmatch(page, -1) {
		if _, err := gpumon.Parse(example[1]); err != nil {
			t.Errorf("%s: %v", example[1], err)
		}
	}
	dir := t.TempDir()
	writeFiles(t, dir, map[string]string{
		"monitor":                         string(regexp.MustCompile("(?s)```sh\n(#!.*?)```").FindSubmatch(page)[1]),
		"0000:81:00.0/current_link_width": "16", "0000:81:00.0/max_link_width": "16",
		"0000:c1:00.0/current_link_width": "8", "0000:c1:00.0/max_link_width": "16",
	})
	gpus := wholeGPUs("npu", gres.OtherVendor, "0000:41:00.0", "0000:81:00.0", "0000:c1:00.0")
	s := startSampler(t, Config{}, time.Minute, gpus, "/bin/sh", filepath.Join(dir, "monitor"), dir)
	got := s.first()
	if got.MonitorError != "" || got.GPUs[0].Sample.Lost == "" || *got.GPUs[2].Sample.PCIeWidth != 8 {
		t.Errorf("snapshot %+v, want npu0 lost and npu2 with 8 lanes", got)
	}
	if err := s.sampler.ResetGPU(t.Context(), "npu0"); err == nil {
		t.Error("reset a GPU that the monitor does not report")
	}
	if err := s.sampler.ResetGPU(t.Context(), "npu2"); err != nil || hostio.Local(dir).Text("0000:c1:00.0/reset") != "1" {
		t.Errorf("npu2 was not reset: %v", err)
	}
}
