package swarm

import (
	"cmp"
	"math/rand/v2"
	"slices"

	"muster/api"
	"muster/api/pb"
	"muster/job"
)

func countGPUs(l *pb.Launch) (count uint32) {
	for _, d := range l.GetResources().GetDevices() {
		if d.Name == "gpu" {
			count += uint32(len(d.Index))
		}
	}
	return count
}

// utilization returns an invented percentage. Each job has a typical value, and one in eight is idle.
func utilization(id uint32) uint64 {
	if id%8 == 0 {
		return 0
	}
	return 45 + uint64(id*37%45) + rand.N[uint64](10)
}

// usageHistory returns invented usage of a job over the last ten minutes.
func (n *node) usageHistory(id uint32) *pb.UsageHistory {
	const points, intervalMS = 120, 5000
	history := new(pb.UsageHistory)
	for i := range int64(points) {
		percent := float32(utilization(id))
		history.Points = append(history.Points, &pb.UsagePoint{
			AgeMs: (points - i) * intervalMS, Cpus: percent / 100, MemoryMb: 1000, HasGpus: n.running[id] != nil && n.running[id].gpus > 0, GpuPercent: percent,
		})
	}
	return history
}

// load returns invented GPU readings.
func (n *node) load() *api.NodeLoad {
	load := new(api.NodeLoad)
	for id, attempt := range n.running {
		gpus := gpuLoad(attempt.gpus, utilization(id))
		load.Jobs = append(load.Jobs, api.JobLoad{Job: job.ID(id), Attempt: attempt.number, GPUs: gpus})
		load.GPUs.Add(&gpus)
	}
	slices.SortFunc(load.Jobs, func(a, b api.JobLoad) int { return cmp.Compare(a.Job, b.Job) })
	var installed uint32
	for _, d := range n.hardware.Devices {
		if d.Name == "gpu" {
			installed++
		}
	}
	free := gpuLoad(installed-min(installed, load.GPUs.Measured), 0)
	load.GPUs.Add(&free)
	return load
}

// gpuLoad returns the readings of GPUs that all have the same utilization.
func gpuLoad(gpus uint32, percent uint64) api.GPULoad {
	if gpus == 0 {
		return api.GPULoad{}
	}
	const memoryMB = 80 << 10
	count := uint64(gpus)
	load := api.GPULoad{
		Measured:       gpus,
		UtilizationSum: count * percent,
		MemoryUsedMB:   count * memoryMB * percent / 100,
		MemoryTotalMB:  count * memoryMB,
		Watts:          count * (70 + 6*percent),
		MaxCelsius:     uint32(32 + percent/2),
	}
	if percent > 0 {
		load.Busy = gpus
	}
	return load
}
