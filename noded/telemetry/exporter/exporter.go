// Package exporter serves a node's GPU, network port and job metrics to Prometheus, under Muster's
// own names and under those of NVIDIA's dcgm-exporter.
package exporter

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"muster/api"
	"muster/internal/coalesce"
	"muster/internal/httpserver"
	"muster/noded/data/cache"
	"muster/noded/telemetry"
)

// Config configures an Exporter.
type Config struct {
	Address string // HOST:PORT to listen on; port 0 picks a free port
	Node    string
	DCGM    bool // also serve dcgm-exporter's names
	// Read returns the node's current readings. It is called concurrently and must not block.
	Read func() Readings
	// Disabled reports whether scrapes are currently refused. If it is nil, they never are.
	Disabled func() bool
	Log      *slog.Logger
}

// Readings holds everything that one scrape reports.
type Readings struct {
	Snapshot    *telemetry.Snapshot // may be nil
	Assignments []telemetry.Assignment
	Jobs        []api.JobLoad
	Cache       cache.Stats
}

// Exporter is the HTTP server for a node's metrics.
type Exporter struct {
	cfg      Config
	listener net.Listener // nil while the address is unavailable
	port     uint16
}

// Listen opens the exporter's port. It fails only if the address is invalid: if the port is busy,
// it logs that, and Run keeps trying.
func Listen(cfg Config) (*Exporter, error) {
	_, portText, err := net.SplitHostPort(cfg.Address)
	if err != nil {
		return nil, fmt.Errorf("metrics: %w", err)
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return nil, fmt.Errorf("metrics: address %s: invalid port", cfg.Address)
	}
	e := &Exporter{cfg: cfg, port: uint16(port)}
	e.listener, err = net.Listen("tcp", cfg.Address)
	if err != nil {
		cfg.Log.Error("failed to serve metrics; free the port or change --metrics", "err", err)
		return e, nil
	}
	e.port = uint16(e.listener.Addr().(*net.TCPAddr).Port)
	return e, nil
}

// Port returns the port of the metrics, even while it is busy, so that Prometheus reports the node
// as down instead of omitting it.
func (e *Exporter) Port() uint16 { return e.port }

// Run serves /metrics until ctx is canceled.
func (e *Exporter) Run(ctx context.Context) {
	handler := newHandler(e.cfg)
	for {
		if e.listener != nil {
			e.cfg.Log.Info("serving metrics", "address", e.listener.Addr())
			err := httpserver.Serve(ctx, e.listener, handler, e.cfg.Log)
			if ctx.Err() != nil {
				return
			}
			e.cfg.Log.Error("failed to serve metrics", "err", err)
		}
		select {
		case <-time.After(httpserver.RetryDelay):
		case <-ctx.Done():
			return
		}
		e.listener, _ = net.Listen("tcp", e.cfg.Address) // the first failure was logged
	}
}

func newHandler(cfg Config) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collector{cfg})
	mux := http.NewServeMux()
	// The node's CPUs belong to its jobs, so concurrent scrapes share one collection. A limit on scrapes in
	// flight would let any client keep Prometheus out, and a compressor would take more memory than the
	// response.
	metrics := promhttp.HandlerFor(sharedGatherer(registry), promhttp.HandlerOpts{DisableCompression: true})
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		if cfg.Disabled != nil && cfg.Disabled() {
			http.Error(w, "metrics is false in [access] of cluster.toml", http.StatusForbidden)
			return
		}
		metrics.ServeHTTP(w, r)
	})
	return mux
}

// sharedGatherer returns a Gatherer whose concurrent callers get the result of a single call to g.
func sharedGatherer(g prometheus.Gatherer) prometheus.Gatherer {
	var calls coalesce.Group[[]*dto.MetricFamily]
	return prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) { return calls.Do(context.Background(), g.Gather) })
}

// collector is an unchecked prometheus.Collector: which series and labels exist depends on the
// hardware.
type collector struct{ cfg Config }

func (collector) Describe(chan<- *prometheus.Desc) {}

func (c collector) Collect(out chan<- prometheus.Metric) {
	readings := c.cfg.Read()
	node := emitter{out: out}.with("node", c.cfg.Node)
	emitJobs(node, readings.Jobs)
	emitCache(node, readings.Cache)
	snapshot := readings.Snapshot
	if snapshot == nil {
		return
	}
	emitPorts(node, snapshot.Ports)
	if !snapshot.GPUsAt.IsZero() || snapshot.MonitorError != "" {
		node.gauge("muster_gpu_monitor_up", "Whether the GPU monitor works.", flag(snapshot.MonitorError == ""))
	}
	if snapshot.MonitorError != "" {
		return // a gap in a graph is better than stale values
	}
	for i := range snapshot.GPUs {
		gpu := &snapshot.GPUs[i]
		if snapshot.GPUsAt.IsZero() && gpu.Sample.Unmonitored == "" {
			continue // its monitor is starting
		}
		var assignments []telemetry.Assignment
		for _, a := range readings.Assignments {
			if a.GPU == gpu.Number {
				assignments = append(assignments, a)
			}
		}
		emitGPU(node, gpu, assignments)
		if c.cfg.DCGM {
			emitDCGM(emitter{out: out}, c.cfg.Node, gpu, assignments)
		}
	}
}

// emitter sends series that share a set of labels.
type emitter struct {
	out    chan<- prometheus.Metric
	labels prometheus.Labels
}

// with returns an emitter with more labels, given as pairs of name and value. It omits empty
// values.
func (e emitter) with(pairs ...string) emitter {
	labels := prometheus.Labels{}
	maps.Copy(labels, e.labels)
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			labels[pairs[i]] = strings.ToValidUTF8(pairs[i+1], "?")
		}
	}
	return emitter{out: e.out, labels: labels}
}

// gauge and counter send a series, unless value is nil.
func (e emitter) gauge(name, help string, value *float64) {
	e.emit(prometheus.GaugeValue, name, help, value)
}

func (e emitter) counter(name, help string, value *float64) {
	e.emit(prometheus.CounterValue, name, help, value)
}

func (e emitter) emit(kind prometheus.ValueType, name, help string, value *float64) {
	if value != nil {
		e.out <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, nil, e.labels), kind, *value)
	}
}

// number converts a reading, which may be nil.
func number(reading *uint64) *float64 { return scaled(reading, 1, 1) }

// scaled converts a reading, which may be nil, to another unit.
func scaled(reading *uint64, multiplier, divisor float64) *float64 {
	if reading == nil {
		return nil
	}
	return new(float64(*reading) * multiplier / divisor)
}

// flag returns 1 for true and 0 for false.
func flag(isSet bool) *float64 {
	if isSet {
		return new(1.0)
	}
	return new(0.0)
}
