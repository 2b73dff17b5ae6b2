package views

import (
	"context"
	"math"
	"slices"
	"time"

	"muster/api"
	"muster/api/pb"
	v1 "muster/api/v1"
	"muster/ctld/nodecmd"
	"muster/ctld/service"
	"muster/gres"
	"muster/job"
)

// Bounds on a v1.JobTelemetry.
const (
	maxTelemetryNodes  = 1024
	maxSampledNodes    = 16
	maxTelemetryPoints = 240
)

// usageLifetime is how long callers share the responses of a job's nodes.
const usageLifetime = 2 * time.Second

// historyStartTolerance is how far apart the histories of nodes that started together may begin.
const historyStartTolerance = 10 * time.Second

type usageKey struct {
	job     job.ID
	attempt uint32
	node    string // "" for a sample of all nodes
}

// usageSample holds the responses of a job's nodes. It is immutable.
type usageSample struct {
	points      []v1.JobUsagePoint
	responses   int
	unreachable []string
	gpus        []*pb.DeviceUsage // of the first node
}

// telemetryReader fetches the usage of running jobs from their nodes.
type telemetryReader struct {
	recent expiringMap[usageKey, *usageSample]
}

func newTelemetryReader() *telemetryReader { return &telemetryReader{} }

func (t *telemetryReader) read(ctx context.Context, core service.Core, r *service.Request, q *v1.JobTelemetryQuery) (*v1.JobTelemetry, error) {
	found, err := findSingleJob(ctx, core, r, q.ID)
	if err != nil {
		return nil, err
	}
	j := found.latest()
	document := &v1.JobTelemetry{
		Private: !r.Visibility(found.snap, "usage").CanSeeJob(j),
		Nodes:   []string{}, Unreachable: []string{}, Points: []v1.JobUsagePoint{},
	}
	shares := workingShares(j)
	for _, s := range shares[:min(len(shares), maxTelemetryNodes)] {
		document.Nodes = append(document.Nodes, s.Name)
	}
	if q.Node != "" {
		shares = slices.DeleteFunc(shares, func(s *job.Share) bool { return s.Name != q.Node })
		if len(shares) == 0 {
			return nil, api.Errorf(api.ErrInvalid, "node %.64q is not allocated to job %s", q.Node, q.ID)
		}
	}
	if len(shares) == 0 {
		return document, nil
	}
	var readings []*pb.DeviceUsage
	switch {
	case document.Private:
	case j.State.IsActive():
		sample := t.sample(ctx, core, usageKey{j.ID, j.Attempt, q.Node}, shares)
		document.Points = sample.points
		document.SampledNodes = sample.responses
		document.Unreachable = sample.unreachable
		readings = sample.gpus
	default:
		document.Totals = usageTotals(found.reader.Record(j))
	}
	document.Node = describeShare(shares[0], readings)
	if n := found.snap.NodeByName(shares[0].Name); n != nil && !r.IsPrivate(found.snap, "nodes") {
		document.Node.Topology = new(buildTopology(n))
	}
	return document, nil
}

// workingShares returns the shares on which the latest attempt of a job runs or ran.
func workingShares(j *job.Job) []*job.Share {
	if j.State == job.Pending || j.Alloc == nil {
		return nil
	}
	var shares []*job.Share
	for i := range j.Alloc.Nodes {
		if s := &j.Alloc.Nodes[i]; !s.Spare && !s.Leaving {
			shares = append(shares, s)
		}
	}
	return shares
}

// sample asks nodes that are evenly spread over shares, beginning with the first.
func (t *telemetryReader) sample(ctx context.Context, core service.Core, key usageKey, shares []*job.Share) *usageSample {
	if sample, ok := t.recent.get(key); ok {
		return sample
	}
	nodes := make([]string, min(len(shares), maxSampledNodes))
	for i := range nodes {
		nodes[i] = shares[i*len(shares)/len(nodes)].Name
	}
	now := core.Now()
	var histories []*pb.UsageHistory // nil for a node that did not respond
	for _, reply := range nodecmd.UsageHistory(key.job, key.attempt).SendAll(ctx, core, nodes) {
		histories = append(histories, reply.Result)
	}
	sample := &usageSample{points: mergeHistories(histories, now), unreachable: []string{}, gpus: histories[0].GetGpus()}
	for i, history := range histories {
		if history == nil {
			sample.unreachable = append(sample.unreachable, nodes[i])
		} else {
			sample.responses++
		}
	}
	if ctx.Err() == nil {
		t.recent.set(key, sample, usageLifetime)
	}
	return sample
}

// mergeHistories averages the histories of nodes at the times of the oldest history. Each node contributes
// its closest point.
func mergeHistories(histories []*pb.UsageHistory, now job.Time) []v1.JobUsagePoint {
	var series [][]*pb.UsagePoint
	var begins []int64 // the age of each series
	var oldest []*pb.UsagePoint
	for _, history := range histories {
		points := history.GetPoints()
		if len(points) == 0 {
			continue
		}
		series = append(series, points)
		begins = append(begins, points[0].AgeMs)
		if oldest == nil || points[0].AgeMs > oldest[0].AgeMs {
			oldest = points
		}
	}
	merged := []v1.JobUsagePoint{}
	for _, reference := range lastItems(oldest, maxTelemetryPoints) {
		var current []*pb.UsagePoint
		for i, points := range series {
			distance := func(p *pb.UsagePoint) int64 { return max(p.AgeMs-reference.AgeMs, reference.AgeMs-p.AgeMs) }
			for len(points) > 1 && distance(points[1]) <= distance(points[0]) {
				points = points[1:]
			}
			series[i] = points
			// The history of a restarted node daemon begins late, and says nothing about earlier times.
			hasBegun := begins[i] >= reference.AgeMs-historyStartTolerance.Milliseconds()
			if hasBegun {
				current = append(current, points[0])
			}
		}
		merged = append(merged, averagePoints(int64(now)-reference.AgeMs, current))
	}
	return merged
}

func averagePoints(at int64, points []*pb.UsagePoint) v1.JobUsagePoint {
	var cpus, memoryMB, gpuPercent, gpuMemoryMB float64
	lowest := math.Inf(1)
	gpuNodes := 0
	for _, p := range points {
		cpus += float64(p.Cpus)
		memoryMB += float64(p.MemoryMb)
		if p.HasGpus {
			gpuNodes++
			gpuPercent += float64(p.GpuPercent)
			gpuMemoryMB += float64(p.GpuMemoryMb)
			lowest = min(lowest, float64(p.GpuPercent))
		}
	}
	// Two decimals keep the document small.
	mean := func(sum float64, n int) float64 { return math.Round(100*sum/float64(max(n, 1))) / 100 }
	point := v1.JobUsagePoint{Time: at, CPUs: mean(cpus, len(points)), MemoryMB: mean(memoryMB, len(points))}
	if gpuNodes > 0 {
		point.GPUPercent = new(mean(gpuPercent, gpuNodes))
		point.LowestGPUPercent = new(mean(lowest, 1))
		point.GPUMemoryMB = new(mean(gpuMemoryMB, gpuNodes))
	}
	return point
}

func describeShare(share *job.Share, readings []*pb.DeviceUsage) *v1.JobNodeUsage {
	node := &v1.JobNodeUsage{Name: share.Name, CPUs: share.CPUs, MemoryMB: share.MemoryMB, GPUs: []v1.JobGPU{}}
	for _, held := range share.GRES {
		if !gres.IsAccelerator(held.Name) {
			continue
		}
		for index := range held.Index.All {
			gpu := v1.JobGPU{Name: deviceName(held.Name, index)}
			isReading := func(u *pb.DeviceUsage) bool { return u.Gres == held.Name && int(u.Index) == index }
			if i := slices.IndexFunc(readings, isReading); i >= 0 {
				gpu.Percent = new(min(readings[i].Percent, 100))
				gpu.MemoryMB = readings[i].MemoryMb
				gpu.TotalMemoryMB = readings[i].TotalMemoryMb
			}
			node.GPUs = append(node.GPUs, gpu)
		}
	}
	return node
}

func usageTotals(record *api.JobRecord) *v1.JobUsageTotals {
	usage := record.End.Usage
	cpuUS := usage.UserUS + usage.SystemUS
	for i := range record.Steps {
		if step := &record.Steps[i]; step.ID != job.BatchStep {
			cpuUS += step.Usage.UserUS + step.Usage.SystemUS
			usage.UpdatePeaks(&step.Usage)
		}
	}
	totals := &v1.JobUsageTotals{CPUMS: int64(cpuUS / 1000), PeakMemoryMB: usage.MaxRSSKB >> 10}
	if gpus := record.Alloc.GPUUsage; gpus != nil && gpus.MeasuredMS > 0 {
		totals.GPU = &v1.JobGPUTotals{
			MeanPercent: 100 * float64(gpus.UsedMS) / float64(gpus.MeasuredMS), PeakPercent: gpus.PeakUtilization,
			Unused: gpus.UnusedGPUs, PeakMemoryMB: gpus.PeakMemoryMB, TotalMemoryMB: gpus.MemoryMB,
		}
	}
	return totals
}
