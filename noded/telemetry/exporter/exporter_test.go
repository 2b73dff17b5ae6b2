package exporter

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"muster/api"
	"muster/gres/gpumon"
	"muster/noded/data/cache"
	"muster/noded/telemetry"
)

func testReadings(t *testing.T) Readings {
	message, err := gpumon.Parse([]byte(`{"samples":[{"index":0,"uuid":"GPU-a","bus_id":"0000:1b:00.0","model":"H100",
		"utilization_percent":97,"memory_utilization_percent":40,"memory_used_bytes":2097152,"memory_total_bytes":5242880,
		"temperature_celsius":61,"memory_temperature_celsius":70,"slowdown_temperature_celsius":89,"power_milliwatts":650500,
		"energy_millijoules":2000,"sm_clock_mhz":1980,"memory_clock_mhz":2619,"throttle":["power_cap"],"ecc_corrected":3,
		"ecc_uncorrected":0,"remapped_rows_correctable":1,"remapped_rows_uncorrectable":0,"pcie_width":8,"pcie_max_width":16,
		"pcie_replays":4,"links":[{"index":5,"up":false,"errors":7}],"link_received_bytes":1,"link_sent_bytes":2,"fabric":"ready",
		"fabric_health":{"route_unhealthy":true,"route_recovery":false},"sm_activity_percent":80,"tensor_activity_percent":0,
		"pcie_send_bytes_per_second":5,"sram_threshold_exceeded":false,"pcie_generation":1}]}`))
	if err != nil {
		t.Fatal(err)
	}
	return Readings{
		Snapshot: &telemetry.Snapshot{
			GPUsAt: time.Now(),
			GPUs: []telemetry.GPU{
				{Name: "gpu0", GRES: "gpu", Sample: message.Samples[0]},
				{Name: "gpu1", Number: 1, LastXid: 79, Sample: gpumon.Sample{Lost: "GPU is lost"}},
			},
			Ports: []telemetry.Port{{Name: "mlx5_0/1", RDMA: true, Up: true, BitsPerSecond: 400e9, SentBytes: new(uint64(9))}},
		},
		Assignments: []telemetry.Assignment{{Job: 7}},
		Jobs:        []api.JobLoad{{Job: 7, Attempt: 2, CPUMicroseconds: 1_500_000, RSSKB: 2}, {Job: 7, Attempt: 1}},
	}
}

func scrape(t *testing.T, readings Readings, dcgm bool) string {
	t.Helper()
	response := httptest.NewRecorder()
	handler := newHandler(Config{Node: "n1", DCGM: dcgm, Read: func() Readings { return readings }})
	handler.ServeHTTP(response, httptest.NewRequest("GET", "/metrics", nil))
	if response.Code != http.StatusOK {
		t.Fatalf("status %d: %s", response.Code, response.Body)
	}
	return response.Body.String()
}

func TestMetrics(t *testing.T) {
	const identity = `Hostname="n1",UUID="GPU-a",device="nvidia0",gpu="0",hostname="n1",`
	const model = `modelName="H100",pci_bus_id="00000000:1B:00.0"}`
	for _, c := range []struct {
		name          string
		change        func(*Readings)
		want, wantNot []string
	}{
		{"healthy and lost GPU", func(*Readings) {}, []string{
			`muster_gpu_monitor_up{node="n1"} 1`,
			`muster_gpu_utilization_ratio{gpu="0",node="n1",uuid="GPU-a"} 0.97`,
			`muster_gpu_fabric_ready{gpu="0",node="n1",uuid="GPU-a"} 0`,
			`muster_gpu_fabric_problem{gpu="0",node="n1",problem="route_unhealthy",uuid="GPU-a"} 1`,
			`muster_gpu_tensor_activity_ratio{gpu="0",node="n1",uuid="GPU-a"} 0`,
			`muster_gpu_pcie_transmit_bytes_per_second{gpu="0",node="n1",uuid="GPU-a"} 5`,
			`DCGM_FI_PROF_SM_ACTIVE{` + identity + `hpc_job="7",` + model + ` 0.8`,
			`muster_gpu_power_watts{gpu="0",node="n1",uuid="GPU-a"} 650.5`,
			`muster_gpu_sm_clock_hertz{gpu="0",node="n1",uuid="GPU-a"} 1.98e+09`,
			`muster_gpu_throttled{gpu="0",node="n1",reason="power_cap",uuid="GPU-a"} 1`,
			`muster_gpu_link_up{gpu="0",link="5",node="n1",uuid="GPU-a"} 0`,
			`muster_gpu_job_info{gpu="0",job_id="7",node="n1",uuid="GPU-a"} 1`,
			`muster_gpu_up{gpu="1",node="n1"} 0`,
			`muster_port_speed_bytes_per_second{node="n1",port="mlx5_0/1",type="rdma"} 5e+10`,
			`muster_job_cpu_seconds_total{job_id="7",node="n1"} 1.5`,
			`muster_job_memory_bytes{job_id="7",node="n1"} 2048`,
			`DCGM_FI_DEV_GPU_UTIL{` + identity + `hpc_job="7",` + model + ` 97`,
			`DCGM_FI_DEV_FB_FREE{` + identity + `hpc_job="7",` + model + ` 3`,
			`DCGM_FI_DEV_XID_ERRORS{Hostname="n1",device="nvidia1",gpu="1",hostname="n1"} 79`,
		}, []string{`muster_gpu_throttled{gpu="1"`}},
		{"idle GPU", func(r *Readings) { r.Assignments = nil },
			[]string{`DCGM_FI_DEV_GPU_UTIL{` + identity + model + ` 97`}, []string{"hpc_job", "muster_gpu_job_info"}},
		{"MIG slices", func(r *Readings) {
			r.Assignments = []telemetry.Assignment{{Job: 7, IsSlice: true, Instance: 1, Profile: "1g"}, {Job: 7, IsSlice: true, Instance: 2, Profile: "2g"}}
		}, []string{
			`DCGM_FI_DEV_GPU_TEMP{GPU_I_ID="2",GPU_I_PROFILE="2g",` + identity + `hpc_job="7",` + model + ` 61`,
			`DCGM_FI_DEV_FB_USED{` + identity + model + ` 2`,
		}, []string{"DCGM_FI_DEV_FB_USED{GPU_I_ID"}},
		{"failed monitor", func(r *Readings) { r.Snapshot.MonitorError = "exited" },
			[]string{`muster_gpu_monitor_up{node="n1"} 0`}, []string{"muster_gpu_utilization_ratio", "DCGM_"}},
		{"cache", func(r *Readings) { r.Cache = cache.Stats{Bytes: 5, MaxBytes: 9, Evictions: 2} }, []string{
			`muster_cache_bytes{node="n1"} 5`,
			`muster_cache_max_bytes{node="n1"} 9`,
			`muster_cache_evictions_total{node="n1"} 2`,
		}, nil},
		{"no snapshot", func(r *Readings) { r.Snapshot = nil }, nil, []string{"muster_gpu_"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			readings := testReadings(t)
			c.change(&readings)
			text := scrape(t, readings, true)
			for _, line := range c.want {
				if !strings.Contains(text, "\n"+line+"\n") {
					t.Errorf("missing: %s", line)
				}
			}
			for _, part := range c.wantNot {
				if strings.Contains(text, part) {
					t.Errorf("unexpected: %s", part)
				}
			}
		})
	}
}

// The linter is that of promtool check metrics, which rejects dcgm-exporter's names.
func TestMetrics_NativeNamesPassLint(t *testing.T) {
	problems, err := promlint.New(strings.NewReader(scrape(t, testReadings(t), false))).Lint()
	if err != nil || len(problems) > 0 {
		t.Errorf("problems: %v, %v", problems, err)
	}
}

func TestListen(t *testing.T) {
	cfg := Config{Address: "127.0.0.1:0", Node: "n1", Log: slog.New(slog.DiscardHandler), Read: func() Readings { return testReadings(t) }}
	first, err := Listen(cfg)
	if err != nil {
		t.Fatal(err)
	}
	go first.Run(t.Context())
	cfg.Address = net.JoinHostPort("127.0.0.1", fmt.Sprint(first.Port()))
	response, err := http.Get("http://" + cfg.Address + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if body, _ := io.ReadAll(response.Body); !strings.Contains(string(body), "muster_gpu_up") {
		t.Errorf("response: %s", body)
	}
	if second, err := Listen(cfg); err != nil || second.Port() != first.Port() {
		t.Errorf("Listen on a busy port: %v, %v; want an exporter with that port", second, err)
	}
	cfg.Address = "n1:http"
	if _, err := Listen(cfg); err == nil {
		t.Error("Listen accepted an invalid port")
	}
}
