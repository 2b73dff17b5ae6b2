package views

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"muster/api"
	"muster/api/convert"
	"muster/api/pb"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/ctld/nodes/nodecmd"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/gres"
	"muster/internal/hostlist"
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

func (t *telemetryReader) read(ctx context.Context, core service.Core, r *service.Request, q *viewrpc.JobTelemetryQuery) (*v1.JobTelemetry, error) {
	found, err := findSingleJob(ctx, core, r, q.ID)
	if err != nil {
		return nil, err
	}
	attempts := found.attempts
	if q.Attempt != 0 {
		attempts = slices.DeleteFunc(attempts, func(j *job.Job) bool { return j.Attempt.Number != q.Attempt-1 })
		if len(attempts) == 0 {
			return nil, api.Errorf(api.ErrInvalid, "job %s has no attempt %d", q.ID, q.Attempt)
		}
	}
	j := attempts[len(attempts)-1]
	document := &v1.JobTelemetry{
		Private:   !r.Visibility(found.snap, "usage").CanSeeJob(j),
		NodeNames: []string{}, Points: []v1.JobUsagePoint{},
	}
	shares := workingShares(j)
	for _, s := range shares[:min(len(shares), maxTelemetryNodes)] {
		document.NodeNames = append(document.NodeNames, s.Name)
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
		sample := t.sample(ctx, core, usageKey{j.ID, j.Attempt.Number, q.Node}, shares)
		document.Points = sample.points
		document.SampledNodeCount = sample.responses
		document.UnreachableNodes = hostlist.Compress(sample.unreachable)
		readings = sample.gpus
		usage, _ := readmodel.NewLoads(core, found.snap).GPUUsage(j) // a mean needs no complete sum
		document.GPUActivity = gpuActivity(usage)
	default:
		document.Totals = usageTotals(found.reader.Record(j))
		document.Points = profilePoints(j.Alloc.Profile)
		document.GPUActivity = gpuActivity(j.Alloc.GPUUsage)
	}
	document.Node = describeShare(shares[0], readings)
	if n := found.snap.NodeByName(shares[0].Name); n != nil && !r.IsPrivate(found.snap, "nodes") {
		document.Node.Topology = new(buildTopology(n))
	}
	return document, nil
}

// gpuActivity returns the activity in a summary, which may be nil, or nil if none was measured.
func gpuActivity(usage *job.GPUUsage) *v1.GPUActivity {
	if usage == nil || usage.Activity == (job.GPUActivity{}) {
		return nil
	}
	return new(convert.GPUActivity(&usage.Activity))
}

// workingShares returns the shares on which the latest attempt of a job runs or ran.
func workingShares(j *job.Job) []*job.Share {
	if j.State == job.Pending || j.Alloc == nil {
		return nil
	}
	var shares []*job.Share
	listed := j.Listed()
	for i := range listed.Nodes {
		shares = append(shares, &listed.Nodes[i])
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
	sample := &usageSample{points: mergeHistories(histories, now), gpus: histories[0].GetGpus()}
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
			// The history of a replacement node begins late, and says nothing about earlier times.
			hasBegun := begins[i] >= reference.AgeMs-historyStartTolerance.Milliseconds()
			if hasBegun {
				current = append(current, points[0])
			}
		}
		merged = append(merged, averagePoints(now-job.Time(reference.AgeMs), current))
	}
	return merged
}

func averagePoints(at job.Time, points []*pb.UsagePoint) v1.JobUsagePoint {
	var cpus, memoryMB, gpuPercent, gpuMemoryMB, read, written, network float64
	lowest := math.Inf(1)
	gpuNodes := 0
	for _, p := range points {
		cpus += float64(p.Cpus)
		memoryMB += float64(p.MemoryMb)
		read += float64(p.ReadKbPerS)
		written += float64(p.WrittenKbPerS)
		network += float64(p.NetworkKbPerS)
		if p.HasGpus {
			gpuNodes++
			gpuPercent += float64(p.GpuPercent)
			gpuMemoryMB += float64(p.GpuMemoryMb)
			lowest = min(lowest, float64(p.GpuPercent))
		}
	}
	n := len(points)
	point := v1.JobUsagePoint{
		Time: convert.Time(at), CPUs: roundedMean(cpus, n), Memory: meanBytes(memoryMB, n, v1.MiB),
		ReadPerSecond:    meanBytes(read, n, v1.KiB),
		WrittenPerSecond: meanBytes(written, n, v1.KiB),
		NetworkPerSecond: meanBytes(network, n, v1.KiB),
	}
	if gpuNodes > 0 {
		point.GPUPercent = new(roundedMean(gpuPercent, gpuNodes))
		point.LowestGPUPercent = new(roundedMean(lowest, 1))
		point.GPUMemory = new(meanBytes(gpuMemoryMB, gpuNodes, v1.MiB))
	}
	return point
}

// roundedMean returns a mean with two decimals, which keep the document small.
func roundedMean[S float64 | uint64, N int | uint64](sum S, n N) float64 {
	return math.Round(100*float64(sum)/float64(max(n, 1))) / 100
}

// meanBytes returns the mean of sizes in the given unit.
func meanBytes[S float64 | uint64, N int | uint64](sum S, n N, unit v1.Bytes) v1.Bytes {
	return v1.Bytes(math.Round(float64(sum) * float64(unit) / float64(max(n, 1))))
}

// profilePoints returns the curves that were stored at the end of an attempt. profile may be nil.
func profilePoints(profile *job.Profile) []v1.JobUsagePoint {
	points := []v1.JobUsagePoint{}
	if profile == nil {
		return points
	}
	for i, p := range profile.Points() {
		if p.Seconds == 0 {
			continue
		}
		point := v1.JobUsagePoint{
			Time: convert.Time(profile.Middle(i)), CPUs: roundedMean(p.CPUHundredths, 100*p.Seconds), Memory: meanBytes(p.MemoryMB, p.Seconds, v1.MiB),
			ReadPerSecond:    meanBytes(p.ReadKB, p.Seconds, v1.KiB),
			WrittenPerSecond: meanBytes(p.WrittenKB, p.Seconds, v1.KiB),
			NetworkPerSecond: meanBytes(p.NetworkKB, p.Seconds, v1.KiB),
		}
		if p.GPUSeconds > 0 {
			point.GPUPercent = new(min(roundedMean(p.GPUPercent, p.GPUSeconds), 100))
			point.GPUMemory = new(meanBytes(p.GPUMemoryMB, p.GPUSeconds, v1.MiB))
		}
		points = append(points, point)
	}
	return points
}

func describeShare(share *job.Share, readings []*pb.DeviceUsage) *v1.JobNodeUsage {
	node := &v1.JobNodeUsage{Name: share.Name, CPUs: share.CPUs, Memory: convert.MiB(share.MemoryMB), GPUs: []v1.JobGPU{}}
	for _, held := range share.GRES {
		if !gres.IsAccelerator(held.Name) {
			continue
		}
		for index := range held.Index.All {
			gpu := v1.JobGPU{Name: deviceName(held.Name, index)}
			isReading := func(u *pb.DeviceUsage) bool { return u.Gres == held.Name && int(u.Index) == index }
			if i := slices.IndexFunc(readings, isReading); i >= 0 {
				gpu.Percent = new(min(readings[i].Percent, 100))
				gpu.Memory = convert.MiB(readings[i].MemoryMb)
				gpu.TotalMemory = convert.MiB(readings[i].TotalMemoryMb)
			}
			node.GPUs = append(node.GPUs, gpu)
		}
	}
	return node
}

func usageTotals(record *api.JobRecord) *v1.JobUsageTotals {
	used := &record.Period.Used
	totals := &v1.JobUsageTotals{
		CPUTime: convert.Milliseconds(used.CPUTime() / 1000), PeakMemory: v1.Bytes(used.PeakMemoryKB) * v1.KiB,
		AllocatedCPUTime: v1.Seconds(used.Of.CPUSeconds), AllocatedMemory: convert.MiB(used.Of.MemoryMB),
	}
	if gpus := record.Alloc.GPUUsage; gpus != nil && gpus.MeasuredMS > 0 {
		totals.GPU = &v1.JobGPUTotals{
			MeanPercent: 100 * float64(gpus.UsedMS) / float64(gpus.MeasuredMS), PeakPercent: gpus.PeakUtilization,
			Unused: gpus.UnusedGPUs, PeakMemory: convert.MiB(gpus.PeakMemoryMB), TotalMemory: convert.MiB(gpus.MemoryMB),
		}
	}
	return totals
}

// expiringMap holds values for a short time. Its zero value is empty, and it is safe for concurrent use.
type expiringMap[K comparable, V any] struct{ entries sync.Map }

func (m *expiringMap[K, V]) get(key K) (value V, ok bool) {
	entry, ok := m.entries.Load(key)
	if ok {
		value = entry.(V)
	}
	return value, ok
}

func (m *expiringMap[K, V]) set(key K, value V, lifetime time.Duration) {
	if _, isPresent := m.entries.LoadOrStore(key, value); !isPresent {
		time.AfterFunc(lifetime, func() { m.entries.Delete(key) })
	}
}
