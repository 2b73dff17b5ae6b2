package dispatch

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
)

// maxLoadBytes bounds the encoded load or GPU readings of one node.
const maxLoadBytes = 128 << 10

// decodeLoad returns the load in a heartbeat, or nil if it is implausible. A node without jobs and
// GPUs sends an empty load.
func decodeLoad(encoded []byte) *api.NodeLoad {
	load := &api.NodeLoad{}
	if len(encoded) > maxLoadBytes || wire.DecodeUntrusted(encoded, load) != nil {
		return nil
	}
	isSorted := slices.IsSortedFunc(load.Jobs, func(a, b api.JobLoad) int { return cmp.Compare(a.Job, b.Job) })
	hasInvalidJob := slices.ContainsFunc(load.Jobs, func(j api.JobLoad) bool { return !isValidLoad(&j.GPUs) })
	if len(load.Jobs) > api.MaxLoadJobs || !isSorted || hasInvalidJob || !isValidLoad(&load.GPUs) {
		return nil
	}
	return load
}

func isValidLoad(l *api.GPULoad) bool {
	return l.Measured <= maxDevices && max(l.Busy, l.Idle) <= l.Measured && l.UtilizationSum <= 100*uint64(l.Measured)
}

// decodeGPUUsage returns the GPU summary in a report, or nil if it is missing or implausible.
func decodeGPUUsage(encoded []byte) *job.GPUUsage {
	usage := &job.GPUUsage{}
	if len(encoded) == 0 || wire.DecodeUntrusted(encoded, usage) != nil || !usage.IsValid() {
		return nil
	}
	return usage
}

// GPUReadings asks a node for the latest sample of each of its GPUs.
func (d *Dispatcher) GPUReadings(ctx context.Context, node string) ([]api.GPUReading, error) {
	result, err := d.SendCommand(ctx, node, &pb.NodeCommand{Command: &pb.NodeCommand_ListGpus{ListGpus: &pb.Empty{}}})
	if err != nil {
		return nil, err
	}
	var readings api.GPUReadings
	if len(result.GetGpus()) > maxLoadBytes || wire.DecodeUntrusted(result.GetGpus(), &readings) != nil || len(readings.GPUs) > maxDevices {
		return nil, fmt.Errorf("node %s sent invalid GPU readings", node)
	}
	for i := range readings.GPUs {
		readings.GPUs[i].Node = node
	}
	return readings.GPUs, nil
}

// maxUsagePoints bounds the points of a node's usage history.
const maxUsagePoints = 1024

// UsageHistory asks a node for the usage of an attempt over time. It returns nil if the node does not
// send a plausible history.
func (d *Dispatcher) UsageHistory(ctx context.Context, node string, id job.ID, attempt uint32) *pb.UsageHistory {
	result, err := d.SendCommand(ctx, node, &pb.NodeCommand{Command: &pb.NodeCommand_UsageHistory{UsageHistory: &pb.Attempt{Job: uint32(id), Attempt: attempt}}})
	if err != nil {
		return nil
	}
	history := result.GetUsageHistory()
	if len(history.GetPoints()) > maxUsagePoints || len(history.GetGpus()) > maxDevices {
		return nil
	}
	for _, p := range history.GetPoints() {
		sum := float64(p.Cpus + p.MemoryMb + p.GpuPercent + p.GpuMemoryMb)
		if p.AgeMs < 0 || math.IsNaN(sum) || math.IsInf(sum, 0) {
			return nil
		}
	}
	return history
}
