package metrics

import (
	"compress/gzip"
	"context"
	"io"
	"strings"
	"syscall"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/sched"
	"muster/state"
	"muster/test/bench/schedbench"
)

// worldCore is a leader that consists only of a generated state. Its other methods panic.
type worldCore struct {
	service.Core
	world *schedbench.World
}

var priorityDiagnosis = sched.Diagnosis{Reasons: []job.PendingReason{{Reason: job.ReasonPriority}}}

func (c worldCore) Snapshot() *state.Snapshot                { return c.world.Snapshot() }
func (c worldCore) Aggregates() *service.Aggregates          { return &service.Aggregates{} }
func (c worldCore) Now() job.Time                            { return c.world.Now() }
func (c worldCore) Live(string) (api.NodeLive, bool)         { return api.NodeLive{FreeMemory: 1000}, true }
func (c worldCore) Diagnosis(job.ID) (sched.Diagnosis, bool) { return priorityDiagnosis, true }
func (worldCore) JobsKeepingDevices() []job.ID               { return nil }

// BenchmarkScrape measures computing and compressing each endpoint for 10,000 full nodes and
// 100,000 pending jobs. It leaves out the constant-time metrics of Raft and the leader's live figures.
func BenchmarkScrape(b *testing.B) {
	world, err := schedbench.New(schedbench.FullSize())
	if err != nil {
		b.Fatal(err)
	}
	e := &Exporter{
		Core:     worldCore{world: world},
		Recorder: newTestRecorder(),
		Live:     func(context.Context) *api.LiveMetrics { return &api.LiveMetrics{} },
	}
	e.Recorder.jobs.advance(world.Snapshot)
	endpoints := e.Endpoints()
	endpoints[0].Gather = func(ctx context.Context) ([]*dto.MetricFamily, error) {
		return e.gatherCluster(ctx, &families{})
	}
	for _, endpoint := range endpoints {
		b.Run(strings.TrimPrefix(endpoint.Path, "/"), func(b *testing.B) {
			before := cpuTime(b)
			for b.Loop() {
				compressor, _ := gzip.NewWriterLevel(io.Discard, gzip.BestSpeed) // the level is valid
				if err := endpoint.Write(b.Context(), compressor, nil); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64((cpuTime(b)-before).Milliseconds())/float64(b.N), "cpu-ms/op")
		})
	}
}

// cpuTime returns the CPU time of this process, including that of the garbage collector.
func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
